package broker

import (
	"errors"
	"io/fs"
	"path"

	"github.com/quorate/quorate/broker/event"
	"github.com/quorate/quorate/internal/observe/condition"
	"github.com/quorate/quorate/internal/storage/filesum"
	"github.com/quorate/quorate/internal/storage/storefiles"
)

// repairFiles repairs the files whose checksum is in a side file. It runs before their owners write them. A failure stops nothing,
// because readers use the copy of a damaged file.
func (b *Broker) repairFiles() {
	for _, name := range storefiles.Paths(storefiles.Summed) {
		fsys, file := b.cfg.files(), path.Join(b.cfg.Store.RootDir, name)
		if name == "config/members.json" {
			if _, err := fsys.Stat(file); errors.Is(err, fs.ErrNotExist) {
				continue // its side file must stay, because it tells a lost list from one that never existed
			}
		}
		switch damaged, err := filesum.Repair(fsys, file); {
		case damaged && err != nil:
			b.fileUnrepaired = true
			b.logger.Error("metadata file is damaged and cannot be replaced; using its copy", "file", file, "error", err)
			b.conditions.Raise(condition.MetadataDamaged, name+" is damaged and cannot be replaced, so its copy is in use; "+
				"free space or repair the disk, and restart the broker: "+err.Error())
		case damaged:
			b.logger.Warn("damaged or missing metadata file restored from its copy; check the disk if this recurs", "file", file)
			b.events.Add(event.Event{Kind: event.Repaired, Replica: event.NoReplica, Reason: name})
		case err != nil:
			b.logger.Warn("cannot restore a missing metadata file or remove its side file", "file", file, "error", err)
		}
	}
}

// metadataRepaired ends the condition that openPeers raised for the list of members, unless another file is still damaged.
func (b *Broker) metadataRepaired() {
	if !b.fileUnrepaired {
		b.conditions.Clear(condition.MetadataDamaged)
	}
}

// adoptFiles adds checksums to the files that another program wrote. It runs after their owners have loaded them, so that
// an incomplete table, or an edit that stops the start, does not replace the copy of the last saved version.
func (b *Broker) adoptFiles() {
	for _, name := range storefiles.Paths(storefiles.Summed) {
		if b.store.ConfigFileDamaged(path.Base(name)) {
			continue
		}
		file := path.Join(b.cfg.Store.RootDir, name)
		if err := filesum.Adopt(b.cfg.files(), file); err != nil {
			b.logger.Warn("cannot save the checksum of a metadata file; damage to it would go unnoticed", "file", file, "error", err)
		}
	}
}
