package tiered

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/quorate/quorate/internal/bucket"
)

// Options are those of Verify and Restore.
type Options struct {
	// Manifest names one other than the newest, with or without its directory.
	Manifest string
	// Progress receives the bytes that were read and their total. It may be nil.
	Progress func(done, total int64)
}

// Report describes a backup.
type Report struct {
	Manifest string
	// BackupTime is in Unix milliseconds. It is 0 if the backup is off, and the bucket has only the archive.
	BackupTime int64
	// LogBegin and LogEnd are CommitLog offsets, and Records counts the records between them.
	LogBegin, LogEnd, Records int64
	ArchivedFiles             int
	// ReservedHours is the default retention with which the archive was kept.
	ReservedHours int64
	// Objects and Bytes count what was read.
	Objects, Bytes int64
	// Damage has a line for each invalid record, and for each damaged or missing object that Verify found.
	Damage []string
}

// job is one run of Verify or Restore.
type job struct {
	Options
	Report

	bucket   bucket.Bucket
	manifest *Manifest
	chain    []Link
	total    int64
}

func begin(ctx context.Context, b bucket.Bucket, o Options) (j *job, err error) {
	j = &job{Options: o, bucket: patient{Timed{b}}}
	if j.manifest, err = j.choose(ctx); err != nil {
		return j, err
	}
	m := j.manifest
	j.Report = Report{Manifest: m.Name, BackupTime: m.Time, ArchivedFiles: len(m.Catalog.Files), ReservedHours: m.ReservedHours}
	if m.Time != 0 {
		j.LogBegin, j.LogEnd = m.Begin, m.End
	}
	j.chain, err = Chain(ctx, j.bucket, m.Spans)
	for _, l := range j.chain {
		j.total += l.Piece.Size()
	}
	return j, err
}

// choose reads the manifest. A running master may delete it between the listing and the read.
func (j *job) choose(ctx context.Context) (m *Manifest, err error) {
	for range attempts {
		all, failed := Manifests(ctx, j.bucket)
		if failed != nil {
			return nil, failed
		}
		if len(all) == 0 {
			return nil, ErrNoManifest
		}
		i := len(all) - 1
		if j.Options.Manifest != "" {
			i = slices.IndexFunc(all, func(o bucket.Object) bool { return path.Base(o.Name) == path.Base(j.Options.Manifest) })
		}
		if i < 0 {
			return nil, fmt.Errorf("there is no manifest %q; the newest is %s", j.Options.Manifest, all[len(all)-1].Name)
		}
		if m, err = ReadManifest(ctx, j.bucket, all[i]); errors.Is(err, ErrDamaged) && i > 0 {
			err = fmt.Errorf("%w; to use the one before it, add --manifest %s", err, path.Base(all[i-1].Name))
		}
		if !errors.Is(err, bucket.ErrNotFound) {
			break
		}
	}
	return m, err
}

// count notes an object that was read.
func (j *job) count(bytes int64) {
	j.Objects, j.Bytes = j.Objects+1, j.Bytes+bytes
	if j.Progress != nil {
		j.Progress(min(j.Bytes, j.total), j.total)
	}
}

// Verify reads every object that a manifest lists, and checks all checksums and the records of the log. It changes nothing, and the
// replica group may be running. Damage is in the report. An error means that the check is incomplete.
func Verify(ctx context.Context, b bucket.Bucket, o Options) (Report, error) {
	j, err := begin(ctx, b, o)
	if errors.Is(err, ErrDamaged) {
		return Report{Damage: []string{err.Error()}}, nil
	}
	if err != nil {
		return j.Report, err
	}
	files := j.manifest.Catalog.Files
	for i := range files {
		_, bytes := files[i].Size()
		j.total += bytes
	}
	var found []finding
	note := func(f finding) error {
		if !errors.Is(f.err, ErrDamaged) && !errors.Is(f.err, bucket.ErrNotFound) {
			return f.err
		}
		found = append(found, f)
		return nil
	}
	if err := j.readLog(ctx, func(int64, []byte) error { return nil }, note); err != nil {
		return j.Report, err
	}
	for i := range files {
		if err := j.verifyFile(ctx, &files[i], note); err != nil {
			return j.Report, err
		}
	}
	return j.report(ctx, found)
}

// finding is a failed read of an archive object or, without one, of the log up to an offset.
type finding struct {
	err    error
	object string
	logEnd int64
}

// report leaves out the missing objects that a running master has dropped since the job began.
func (j *job) report(ctx context.Context, found []finding) (Report, error) {
	newest := j.manifest
	if len(found) > 0 && j.Options.Manifest == "" {
		var err error
		if newest, err = j.choose(ctx); err != nil {
			return j.Report, err
		}
	}
	for _, f := range found {
		_, listed := newest.Catalog.Lists(f.object)
		if listed || f.logEnd > newest.Begin || errors.Is(f.err, ErrDamaged) {
			j.Damage = append(j.Damage, f.err.Error())
		}
	}
	return j.Report, nil
}

func (j *job) verifyFile(ctx context.Context, f *File, note func(finding) error) error {
	tables, err := f.ReadTables(ctx, j.bucket)
	var dir *Directory
	if err == nil {
		dir, err = f.ReadDirectory(ctx, j.bucket)
	}
	if err != nil {
		return note(finding{err: err, object: f.indexName()})
	}
	j.count(f.FenceBytes + f.DirectoryBytes)
	for n, t := range tables {
		content := make([]byte, t.size())
		if err = j.bucket.Get(ctx, f.keysName(n), 0, content); err == nil {
			err = eachEntry(f.keysName(n), content, func(Hash, int) {})
		}
		if err := note(finding{err: err, object: f.keysName(n)}); err != nil {
			return err
		}
		j.count(int64(len(content)))
	}
	for blocks := dir.Blocks; len(blocks) > 0; {
		run := Run(blocks, f.End-f.Begin) // a whole object
		if blocks = blocks[len(run):]; !f.Has(run[0].Class) {
			continue
		}
		content, err := f.ReadRun(ctx, j.bucket, run)
		if err := note(finding{err: err, object: f.dataName(run[0].Class, int(run[0].Object))}); err != nil {
			return err
		}
		j.count(int64(len(content)))
	}
	return nil
}
