// Package otlptest is an OTLP gRPC collector on loopback, for tests.
package otlptest

import (
	"context"
	"net"
	"slices"
	"sync"
	"testing"

	collector "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	metrics "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// Request is one accepted export.
type Request struct {
	Headers  metadata.MD
	Instance string
	Metrics  []*metrics.Metric
}

// Collector records the requests that it accepts.
type Collector struct {
	collector.UnimplementedMetricsServiceServer

	Addr  string
	admit func(context.Context) error

	mu       sync.Mutex
	requests []Request
}

// Start serves until the test ends. A request is refused if admit returns an error.
func Start(t *testing.T, admit func(context.Context) error) *Collector {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c, server := &Collector{Addr: l.Addr().String(), admit: admit}, grpc.NewServer()
	collector.RegisterMetricsServiceServer(server, c)
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(l) }) // fails only if the test ends first
	t.Cleanup(func() {
		server.Stop()
		serving.Wait()
	})
	return c
}

// AdmitAll accepts every request.
func AdmitAll(context.Context) error { return nil }

// Export implements the service.
func (c *Collector) Export(ctx context.Context, in *collector.ExportMetricsServiceRequest) (*collector.ExportMetricsServiceResponse, error) {
	if err := c.admit(ctx); err != nil {
		return nil, err
	}
	var r Request
	r.Headers, _ = metadata.FromIncomingContext(ctx)
	for _, resource := range in.GetResourceMetrics() {
		for _, a := range resource.GetResource().GetAttributes() {
			if a.GetKey() == "service.instance.id" {
				r.Instance = a.GetValue().GetStringValue()
			}
		}
		for _, scope := range resource.GetScopeMetrics() {
			r.Metrics = append(r.Metrics, scope.GetMetrics()...)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests = append(c.requests, r)
	return &collector.ExportMetricsServiceResponse{}, nil
}

// Requests returns the accepted requests in order.
func (c *Collector) Requests() []Request {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.requests)
}

// Named returns every accepted metric with a name.
func (c *Collector) Named(name string) (found []*metrics.Metric) {
	for _, r := range c.Requests() {
		for _, m := range r.Metrics {
			if m.GetName() == name {
				found = append(found, m)
			}
		}
	}
	return found
}
