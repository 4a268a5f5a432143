package backupformat

import (
	"context"
	"errors"
	"slices"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/hiding"
	"github.com/quorate/quorate/internal/objectstore/bucket"
)

// TopicReader receives a topic from a backup.
type TopicReader interface {
	// Begin gets the report with the manifest's files. It returns the topic, and where that began at the manifest's time.
	Begin(Report) (topic string, start hiding.Start, err error)
	// Take gets each message, in order within its queue. The record is valid only during the call.
	Take(r *message.Record, encoded []byte) error
}

// ReadTopic reads one topic's messages from the archive and the log of a backup. It continues after lost objects, which the report lists.
// The order of the messages is the same each time.
func ReadTopic(ctx context.Context, b bucket.Bucket, o Options, into TopicReader) (Report, error) {
	j, err := begin(ctx, b, o)
	if err != nil {
		return j.Report, err
	}
	m := j.manifest
	if m.Time == 0 {
		return j.Report, errBackupOff
	}
	topic, start, err := into.Begin(j.Report)
	if err != nil {
		return j.Report, err
	}
	take := func(r *message.Record, encoded []byte) error {
		if string(r.Topic) != topic || start.Judge(r) != hiding.Visible || !queued(r, encoded) {
			return nil
		}
		return into.Take(r, encoded)
	}
	files := m.Catalog.After(max(start.Offset, m.Catalog.Topics[topic].Floor))
	for i := 0; i < len(files) && files[i].Begin < m.Begin; i++ {
		f := &files[i]
		dir, err := reread(func() (*Directory, error) { return f.ReadDirectory(ctx, j.bucket) })
		if err != nil {
			err = j.note(finding{err: err, object: f.indexName()})
		} else {
			blocks := slices.DeleteFunc(dir.Blocks, func(b Block) bool { return dir.TopicOf(b) != topic })
			err = j.readBlocks(ctx, f, blocks, func(records []byte) error { return eachRecord(records, take) })
		}
		if err != nil {
			return j.failed(ctx, err)
		}
	}
	scan := recordScan{fileSize: m.FileSize, visit: take}
	if err := j.readLog(ctx, j.readLink, scan.take); err != nil {
		return j.failed(ctx, err)
	}
	return j.report(ctx, false)
}

// failed returns an error with the damage that was found before it.
func (j *job) failed(ctx context.Context, cause error) (Report, error) {
	report, err := j.report(ctx, false)
	return report, errors.Join(cause, err)
}
