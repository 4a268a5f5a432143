package lifetime

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"

	"github.com/quorate/quorate/internal/base/vfs"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/test/cluster"
)

// Each audit compares the stored bytes that every member reports with its CommitLog files.
var _ = register(func(w *world) []action {
	compared := w.effect("comparison of stored bytes")
	w.onAudit = append(w.onAudit, func() {
		for _, n := range w.members {
			var reported, stored map[string]int64
			var unreadable, err error
			same := poll(recoveryTime, func() bool {
				stored, unreadable = bytesInFiles(n)
				reported, err = w.reportedBytes(n)
				return unreadable != nil || err == nil && maps.Equal(reported, stored)
			})
			if !same {
				w.violate("the stored bytes of topics equal the CommitLog", "%s reports %v (%s), and has %v", n, reported, result(err), stored)
			} else if unreadable == nil { // the scrub has yet to find that damage
				compared()
			}
		}
	})
	return nil
})

func (w *world) reportedBytes(n *cluster.Node) (map[string]int64, error) {
	body, err := w.call(n.Addr(), &protocol.ListTopicSizesRequest{}, nil, nil)
	if err != nil {
		return nil, err
	}
	var list protocol.TopicSizeList
	err = json.Unmarshal(body, &list)
	bytes := map[string]int64{}
	for _, t := range list.Topics {
		if t.Bytes != 0 {
			bytes[t.Name] = t.Bytes
		}
	}
	return bytes, err
}

func bytesInFiles(n *cluster.Node) (map[string]int64, error) {
	dir, bytes := path.Join(storeDir, "commitlog"), map[string]int64{}
	files, err := n.Disk.ReadDir(dir)
	for _, f := range files {
		rest, err := vfs.ReadFile(n.Disk, path.Join(dir, f.Name))
		if err != nil {
			return nil, err
		}
		for len(rest) >= message.BlankSize {
			if size, _ := message.RecordHead(rest); size == 0 {
				break
			}
			r, err := message.DecodeRecord(rest, false)
			if errors.Is(err, message.ErrBlank) {
				break
			} else if err != nil {
				return nil, fmt.Errorf("%s: %w", f.Name, err)
			}
			topic := string(r.Topic)
			if waitsFor := r.Properties.Get(message.RealTopic); waitsFor != "" && names.Is(topic, names.Holding) {
				topic = waitsFor
			}
			bytes[topic], rest = bytes[topic]+int64(r.Size), rest[r.Size:]
		}
	}
	return bytes, err
}
