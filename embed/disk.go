package embed

import (
	"github.com/quorate/quorate/internal/bucket"
	"github.com/quorate/quorate/internal/vfs"
)

// OnBucket replaces the objects that tieredStoreUrl names for the broker's replica group: tests put faults there.
func (b Broker) OnBucket(objects bucket.Bucket) Broker {
	b.bucket = objects
	return b
}

// OnDisk keeps the broker's store on fsys instead of the machine's disk: drills put faults there.
func (b Broker) OnDisk(fsys vfs.FS) Broker {
	b.fs = fsys
	return b
}
