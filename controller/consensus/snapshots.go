package consensus

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/hashicorp/raft"
)

// snapshotStore keeps the newest snapshot. One is taken only whole, with the size that was announced, and after the
// machine has found that it could restore it.
type snapshotStore struct{ g *guarded }

func (g *guarded) snapshots() raft.SnapshotStore { return &snapshotStore{g} }

// ErrSnapshot is a snapshot that is refused. Match with errors.Is.
var ErrSnapshot = errors.New("snapshot refused")

// Create implements raft.SnapshotStore.
func (s *snapshotStore) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	return &snapshotSink{store: s, meta: raft.SnapshotMeta{
		Version: version, ID: fmt.Sprintf("%d-%d", term, index), Index: index, Term: term, Configuration: configuration, ConfigurationIndex: configurationIndex,
	}}, nil
}

// List implements raft.SnapshotStore.
func (s *snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	meta, _, err := s.read()
	if err != nil || meta == nil {
		return nil, err
	}
	return []*raft.SnapshotMeta{meta}, nil
}

// Open implements raft.SnapshotStore.
func (s *snapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, data, err := s.read()
	if err != nil {
		return nil, nil, err
	}
	if meta == nil || meta.ID != id {
		return nil, nil, fmt.Errorf("%w: snapshot %.40q not found", ErrStorage, id)
	}
	return meta, io.NopCloser(bytes.NewReader(data)), nil
}

func (s *snapshotStore) read() (*raft.SnapshotMeta, []byte, error) {
	encoded, data, err := s.g.snapshot()
	if err != nil || encoded == nil {
		return nil, nil, err
	}
	meta, sum, err := decodeMeta(encoded)
	switch {
	case err != nil:
		return nil, nil, err
	case meta.Size != int64(len(data)) || sum != crc32.Checksum(data, castagnoli):
		return nil, nil, fmt.Errorf("%w: snapshot %s does not match its metadata", ErrStorage, meta.ID)
	}
	return meta, data, nil
}

// snapshotSink collects one snapshot.
type snapshotSink struct {
	store *snapshotStore
	meta  raft.SnapshotMeta
	data  bytes.Buffer
	over  bool
	done  bool
}

// ID implements raft.SnapshotSink.
func (s *snapshotSink) ID() string { return s.meta.ID }

// Write implements io.Writer.
func (s *snapshotSink) Write(b []byte) (int, error) {
	if int64(s.data.Len()+len(b)) > s.store.g.bytesMax {
		s.over = true
		return 0, fmt.Errorf("%w: more than %d bytes", ErrSnapshot, s.store.g.bytesMax)
	}
	return s.data.Write(b)
}

// Close keeps the snapshot.
func (s *snapshotSink) Close() error {
	if s.done || s.over {
		return fmt.Errorf("%w: the snapshot was cancelled or is too large", ErrSnapshot)
	}
	s.done = true
	data := s.data.Bytes()
	if err := s.store.g.check(data); err != nil {
		return fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	s.meta.Size = int64(len(data))
	meta := encodeMeta(&s.meta, crc32.Checksum(data, castagnoli))
	return s.store.g.write(func() error { return s.store.g.putSnapshot(meta, data) })
}

// Cancel implements raft.SnapshotSink.
func (s *snapshotSink) Cancel() error {
	s.done = true
	s.data.Reset()
	return nil
}
