// Package storage groups the parts of the storage engine that are not exported. The package store is built on them, and brokers and
// replication use some of them directly:
//
//   - logsum keeps checksums of CommitLog records in side files, and filesum does that for metadata files.
//   - damage lists the places that are known to be damaged, until the broker has repaired them.
//   - journal persists the changes of a metadata table without rewriting it.
//   - lightqueue is the index of LMQs and lite topics.
//   - storefiles lists the files of a store, and how each is treated.
//   - synctime measures fsyncs.
//
// They may import message and the base packages, but not store. What needs a whole store, such as a restore, belongs in objectstore.
//
// logsum, lightqueue, damage and synctime belong to this folder, but stand directly in internal, because the released API names their
// types.
package storage
