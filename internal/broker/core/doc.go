// Package core groups the write path and what every feature of the broker uses:
//
//   - write is the one path by which a record enters the log and is acknowledged.
//   - sendgate refuses sends to a retiring replica group or a paused topic, and tombstone refuses writes to a deleted topic.
//   - parked sets aside the records that a background task can never deliver.
//   - meter counts messages and requests, and event keeps the broker's recent history for operators.
//   - share restricts a list to the names that its caller may see.
//   - limit has the size limits that several handlers share, and wallclock notices a wrong clock.
//
// The other packages support a replicated state, such as timers, POP or users, which is derived from CommitLog records:
//
//   - logread reads its records and reports damage.
//   - staged appends a master's own records, and waits for their acknowledgement later.
//   - replicagroup is its view of the replica group: Master and Notifier for a change, and Copier for what a replica fetches.
//   - feature withholds a kind of record while a replica runs a release that cannot read it.
//   - changelog orders a metadata table by its last changes, and paging divides it into responses.
//
// A state reads its own records from the local store, and consumers' messages through visible.Store. Its system topic is a row in
// internal/message/names. If the previous release cannot read its records, it needs a feature.Name that is listed in
// feature.Supported. Its entry in internal/broker/states.go also says what a replica fetches, which files a backup has, and what
// runtime information operators see.
package core
