// Package grpcapi tests the gRPC MessagingService with raw stubs against real brokers. test/compat covers the official clients.
package grpcapi
