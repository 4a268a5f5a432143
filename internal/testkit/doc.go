// Package testkit groups the support for the tests of several layers. The rig that starts whole clusters is test/cluster.
//
//   - memnet provides an in-memory network, and membucket an in-memory bucket.
//   - wait polls for a condition, and testseed provides the seed of a randomized test.
//   - fstest copies stores, nocontexts hides the user's saved contexts, and lacking ends a test that this machine cannot run.
//   - nametest, otlptest, poptest, sqltest and trunktest have the inputs, peers and checkers for one subject each.
//
// Only tests may import them. They may import remoting, protocol, message, internal/objectstore, internal/ops and the base packages.
package testkit
