// Package testkit groups the support for the tests of the broker's features:
//
//   - memlog is a log in memory, with faults on demand.
//   - rig connects the parts that clients' requests need around a real store.
//
// Only tests may import them. They may import the broker's exported subpackages and the layers below the servers, but no other folder of
// broker/internal.
package testkit
