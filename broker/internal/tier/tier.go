// Package tier copies a replica group's CommitLog and metadata to object storage, and reads archived messages from there
// (docs/adr/0035-tiered-storage.md).
package tier
