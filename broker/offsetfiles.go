package broker

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/quorate/quorate/internal/condition"
	"github.com/quorate/quorate/internal/fastjson"
	"github.com/quorate/quorate/internal/filesum"
	"github.com/quorate/quorate/store/checkpoint"
)

// repairOffsetFiles reports the offset files that are damaged, and replaces them with what the store has recovered. It runs before
// their owners load them, which report a file that cannot be recovered.
func (b *Broker) repairOffsetFiles() {
	var failed error
	for _, name := range checkpoint.OffsetFiles() {
		content, err := b.store.ReadConfigFile(name)
		if errors.Is(err, fs.ErrNotExist) && !b.cfg.lacksConfigFile(name+filesum.CopySuffix) {
			failed = errors.Join(failed, b.store.RemoveConfigFile(name)) // its copy would make the next start wait for the file
		}
		if err != nil || !b.store.ConfigFileDamaged(name) {
			continue
		}
		detail := "is damaged; its offsets come from a good copy, which may redeliver messages"
		if field := fastjson.MissingTableField(name, content); field != "" {
			detail = "has no " + field + " field; the broker starts without its offsets"
		}
		b.conditions.Raise(condition.MetadataDamaged, "config/"+name+" "+detail)
		if failed = errors.Join(failed, b.store.WriteConfigFile(name, content)); failed == nil {
			b.conditions.Clear(condition.MetadataDamaged)
		}
	}
	if failed != nil {
		b.logger.Error("cannot replace a damaged offset file; the next change of offsets retries", "error", failed)
	}
}

// metadataRepaired ends the report that repairOffsetFiles or openPeers had to leave, unless another file is still damaged.
func (b *Broker) metadataRepaired() {
	membersKnown := b.peers == nil || b.peers.Unreadable() == nil
	if membersKnown && !b.fileUnrepaired && !slices.ContainsFunc(checkpoint.OffsetFiles(), b.store.ConfigFileDamaged) {
		b.conditions.Clear(condition.MetadataDamaged)
	}
}
