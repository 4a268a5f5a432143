// Package lifetime is the randomized test of a cluster's whole life. It runs real brokers, Controllers, NameServers and a proxy
// on fake time, mixes clients, operators, retention and faults, and checks what consumers receive against a ledger.
// TestOrdinaryLife runs only ordinary events, and checks that they cause no needless repeat, wait or election.
//
// A feature joins with one file that calls register: see locks_test.go for a small one. docs/development/testing.md lists the flags, and
// docs/development/testing/invariants.md what is checked.
package lifetime
