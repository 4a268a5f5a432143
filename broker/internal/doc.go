// Package internal holds the broker's packages that are not part of Quorate's Go API. The package broker wires them together. Each folder
// has a doc.go:
//
//   - deliver has the ways of delivering messages beyond a plain send and pull.
//   - control has what operators allow, limit and change.
//   - backup has the copies outside the replica group.
//   - heal has what a broker repairs by itself, and imports none of the first three.
//   - state has the support that all of them share, and imports no other folder.
//   - testkit supports their tests.
//
// Two small packages stand beside them, and import no package of the broker: extension names the interfaces of type assertions between its
// parts, and limit has the size limits that several handlers share.
//
// The remaining packages belong to a folder and follow its rules, but stand beside it: access, dedup, light, logical, logid, parked, pop,
// quota, rewind, sendgate, tier, timer, tombstone and wallclock. Released fields and signatures have their types, so their import paths
// must not change.
package internal
