package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/quorate/quorate/internal/bucket"
	"github.com/quorate/quorate/internal/tiered"
)

func isLost(err error) bool {
	return errors.Is(err, bucket.ErrNotFound) || errors.Is(err, tiered.ErrDamaged)
}

// deleteExpired is one deletion round.
func (m *term) deleteExpired(ctx context.Context) error {
	if err := m.claim(ctx); err != nil {
		return err
	}
	if err := m.checkOwner(ctx); err != nil {
		return err
	}
	return errors.Join(m.dropExpired(ctx), m.sweep(ctx))
}

// sweeper deletes the objects that neither a stored manifest nor any later one lists.
type sweeper struct {
	*term
	base *tiered.Manifest
	// attempts counts those of the archiver that had ended before base. A later one's objects may yet be listed.
	attempts int64
	// keep protects everything that earlier writers have stored.
	keep   bool
	fenced bool
}

func (m *term) sweep(ctx context.Context) error {
	s := &sweeper{term: m, attempts: m.archiver.ended.Load()}
	if err := m.settle(ctx, m.deps.Store.Appended().Load()); err != nil { // the records of those attempts are decided
		return err
	}
	m.backup.turn.Lock()
	lost, err := m.lostManifest(ctx)
	if err == nil {
		err = m.round(ctx, lost)
	}
	s.base = m.backup.last
	m.backup.turn.Unlock()
	if err != nil {
		return err
	}
	s.keep = m.deps.Now().UnixMilli() < s.base.Catalog.KeepUntil || m.deps.Clock.Doubt() != nil
	if err := s.sweepLog(ctx); err != nil {
		return err
	}
	found, err := s.sweepArchive(ctx)
	if err != nil {
		return err
	}
	return errors.Join(s.sweepManifests(ctx), s.repairLog(ctx), s.repairArchive(ctx, found))
}

// lostManifest reports whether the bucket has lost the last manifest, which an idle broker would never replace. It requires the turn.
func (m *term) lostManifest(ctx context.Context) (bool, error) {
	last := m.backup.last
	if last == nil {
		return false, nil
	}
	all, err := tiered.Manifests(ctx, m.bucket)
	if err != nil || slices.ContainsFunc(all, func(o bucket.Object) bool { return o.Name == last.Name }) {
		return false, err
	}
	m.deps.Logger.Error("the bucket has lost the newest manifest; writing another", "manifest", last.Name)
	return true, nil
}

// owns reports whether an object is this master's to delete.
func (s *sweeper) owns(name string) (w tiered.Writer, owned bool) {
	w, ok := tiered.WriterOf(name)
	return w, ok && (w == s.writer || w.Before(s.writer) && !s.keep)
}

// fence precedes the first deletion. Afterwards no kept manifest lists more than base does, and every successor continues from one
// of them, because none existed when they were stored. So it does not matter how late a deletion arrives.
func (s *sweeper) fence(ctx context.Context) error {
	if s.fenced {
		return nil
	}
	if err := s.replaceManifests(ctx); err != nil {
		return err
	}
	if err := s.checkOwner(ctx); err != nil {
		return err
	}
	if err := s.deps.Broker.Prove(ctx); err != nil {
		return err
	}
	s.fenced = true
	return s.sweepManifests(ctx)
}

func (s *sweeper) replaceManifests(ctx context.Context) error {
	b := &s.backup
	b.turn.Lock()
	defer b.turn.Unlock()
	for len(b.kept) < manifestsKept || b.kept[0].begin < s.base.Begin || b.kept[0].seq < s.base.Catalog.Seq {
		if err := s.round(ctx, true); err != nil {
			return err
		}
	}
	return nil
}

func (s *sweeper) remove(ctx context.Context, name string) error {
	if err := s.fence(ctx); err != nil {
		return err
	}
	return s.bucket.Delete(ctx, name)
}

// sweepManifests deletes the manifests before those that this writer keeps.
func (s *sweeper) sweepManifests(ctx context.Context) error {
	s.backup.turn.Lock()
	kept := slices.Clone(s.backup.kept)
	s.backup.turn.Unlock()
	if len(kept) < manifestsKept {
		return nil
	}
	all, err := tiered.Manifests(ctx, s.bucket)
	for _, o := range all {
		if _, owned := s.owns(o.Name); owned && err == nil && o.Name < kept[0].name {
			err = s.bucket.Delete(ctx, o.Name)
		}
	}
	return err
}

func (s *sweeper) sweepLog(ctx context.Context) error {
	var previous tiered.Piece // if it is needed, unless this one supersedes it
	return s.bucket.List(ctx, tiered.LogDir, func(o bucket.Object) error {
		p, ok := tiered.ParsePiece(o.Name)
		if _, owned := s.owns(o.Name); !ok || !owned {
			return nil
		}
		uses := func(span tiered.Span) bool { return span.Writer == p.Writer && span.From < p.To && p.From < span.To }
		if !slices.ContainsFunc(s.base.Spans, uses) && (p.Writer != s.writer || p.To <= s.base.Begin) {
			return s.remove(ctx, o.Name)
		}
		superseded := previous
		if previous = p; superseded.Writer == p.Writer && superseded.From == p.From {
			return s.bucket.Delete(ctx, superseded.Name())
		}
		return nil
	})
}

// sweepArchive returns how many of its objects each file has, by its Begin.
func (s *sweeper) sweepArchive(ctx context.Context) (found map[int64]int64, err error) {
	found = map[int64]int64{}
	return found, s.bucket.List(ctx, tiered.ArchiveDir, func(o bucket.Object) error {
		if f, listed := s.base.Catalog.Lists(o.Name); listed {
			found[f.Begin]++
			return nil
		}
		if w, owned := s.owns(o.Name); !owned || w == s.writer && tiered.AttemptOf(o.Name) > s.attempts {
			return nil
		}
		return s.remove(ctx, o.Name)
	})
}

// repairLog has the next backup upload the pieces that the bucket has lost.
func (s *sweeper) repairLog(ctx context.Context) error {
	chain, err := s.lastingChain(ctx, s.base.Spans)
	if err != nil {
		return err
	}
	s.pieces.Store(int64(len(chain)))
	if s.base.Time == 0 {
		return nil
	}
	b := &s.backup
	b.turn.Lock()
	defer b.turn.Unlock()
	for _, gap := range tiered.Gaps(tiered.Covered(chain), s.base.Begin, s.base.End) {
		s.deps.Logger.Error("the bucket has lost a part of the backup; uploading it again", "from_offset", gap.From, "to_offset", gap.To)
		b.spans, b.tail = slices.Concat(tiered.Clip(b.spans, 0, gap.From), tiered.Clip(b.spans, gap.To, b.last.End)), tiered.Piece{}
	}
	return nil
}

// repairArchive archives a file again if the bucket has lost one of its objects, and reports it if the file is no longer local.
func (s *sweeper) repairArchive(ctx context.Context, found map[int64]int64) (failed error) {
	for _, f := range s.base.Catalog.Files {
		if objects, _ := f.Size(); found[f.Begin] == objects {
			continue
		}
		if f.Begin < s.deps.Store.Begin() {
			failed = fmt.Errorf("the bucket has lost objects of %s%s; quorate tier verify lists them", tiered.ArchiveDir, f.Name)
			continue
		}
		s.deps.Logger.Error("the bucket has lost objects of an archived file; archiving it again", "file", f.Name)
		if err := s.archiveFile(ctx, f.Begin); err != nil {
			return err
		}
	}
	return failed
}
