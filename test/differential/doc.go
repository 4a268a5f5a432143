// Package differential sends every request code that Quorate serves, in each client's form, and compares the responses with recorded
// ones of RocketMQ 5.5.1. After a change of the cases, `go test ./test/differential -record` runs RocketMQ and rewrites the recording.
package differential
