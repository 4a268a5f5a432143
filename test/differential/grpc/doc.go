// Package grpc sends every RPC of the gRPC API to Quorate, in the forms of the official SDKs, and compares the responses with recorded
// ones of RocketMQ 5.5.0's proxy. `go test -record` runs RocketMQ and rewrites the recording.
package grpc
