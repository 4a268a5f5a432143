// Package internal holds the code that is not part of Quorate's Go API. Its base packages are in no folder. Every package may import
// them, and they import only each other:
//
//   - conf binds configuration keys. Its subpackages read files as RocketMQ does, and describe the keys.
//   - vfs is the file system, with a crashable one for tests, and sys is the rest of the operating system.
//   - lifecycle starts and stops goroutines, and watermark is an offset that they can wait for.
//   - fastjson is RocketMQ's JSON dialect, crc computes the checksums of records, and buildinfo has the version.
//   - names has the system topics, and the rules for the names of topics and consumer groups.
//
// The other packages are in folders, whose doc.go says what belongs there. From the bottom up they are observe; storage, security and wire;
// objectstore, cluster and handlers; and ops.
//
// Some packages belong to a folder and follow its rules, but stand beside it: bucket, clusterauth, clustersettings, condition, damage,
// descriptors, exporter, filter, lightqueue, logsum, nameservers, openports, static and synctime. Released fields and signatures
// have their types, so their import paths must not change. Avoid internal types in new exported names, which would add to this list.
//
// Three entries are not part of the product: testkit supports tests, gen generates reference pages, and lint tests the shape of the
// repository, including the rules for imports.
package internal
