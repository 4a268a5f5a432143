package exporter

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/common/expfmt"

	"github.com/quorate/quorate/internal/exporter/otlp"
	"github.com/quorate/quorate/internal/httplimit"
)

// Limits of the port, which anybody may speak to.
const (
	headerBytesMax  = 16 << 10
	readTimeout     = 5 * time.Second
	writeTimeout    = 30 * time.Second
	idleTimeout     = time.Minute
	connectionsMax  = 64
	scrapesAtOnce   = 2
	stopGracePeriod = time.Second
)

// Server answers /metrics, /live and what else its owner is asked about itself.
type Server struct {
	handler http.Handler
	logger  *slog.Logger

	registry *prometheus.Registry
	constant prometheus.Labels
	all      prometheus.Gatherer
	push     otlp.Config
}

// Check is what is asked at a path: 200 with Well, or 503 with why not.
type Check struct {
	Path, Well string
	Ask        func() error
}

// Exports is what a server shows.
type Exports struct {
	// Of makes the collectors, with the labels that are to be on every series.
	Of     func(labels prometheus.Labels) []prometheus.Collector
	Labels prometheus.Labels // beside those of Config
	Checks []Check           // beside /live
}

// New starts nothing.
func New(cfg Config, x Exports, logger *slog.Logger) (*Server, error) {
	labels, err := cfg.labels()
	if err != nil {
		return nil, err
	}
	constant := prometheus.Labels{}
	for name, value := range x.Labels {
		constant[name] = strings.ToValidUTF8(value, "_")
	}
	registry, process := prometheus.NewRegistry(), prometheus.NewRegistry()
	process.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	for _, c := range x.Of(constant) {
		if err := registry.Register(c); err != nil {
			return nil, fmt.Errorf("register metrics: %w", err)
		}
	}
	if cfg.Pushes() && cfg.Push.Delta {
		labels["aggregation"] = "delta" // as in RocketMQ
	}
	all := prometheus.Gatherers{withLabels(registry, labels), process}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(all, promhttp.HandlerOpts{
		MaxRequestsInFlight: scrapesAtOnce, Timeout: writeTimeout, ErrorHandling: promhttp.ContinueOnError,
		ErrorLog: slog.NewLogLogger(logger.Handler(), slog.LevelWarn),
	}))
	mux.Handle("GET /live", alive())
	for _, c := range x.Checks {
		mux.Handle("GET "+c.Path, health(c.Ask, c.Well))
	}
	return &Server{handler: mux, logger: logger, registry: registry, constant: constant, all: all, push: cfg.Push}, nil
}

// Push sends the metrics to the configured collector until ctx ends. port is the main port of the server.
func (s *Server) Push(ctx context.Context, port int) error {
	return otlp.Push(ctx, s.push, s.all, port, s.logger)
}

// Add registers a further collector.
func (s *Server) Add(of func(labels prometheus.Labels) prometheus.Collector) error {
	return s.registry.Register(of(s.constant))
}

func alive() http.Handler { return health(func() error { return nil }, "process is running") }

// health answers 200, or 503 with the reason, in one line.
func health(check func() error, well string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.Header().Set("Cache-Control", "no-store")
		text := well
		if err := check(); err != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
			text = strings.Join(strings.Fields(err.Error()), " ")
		}
		_, _ = fmt.Fprintln(w, text) // who asked is gone
	})
}

// Serve answers on l until ctx ends.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	h := &http.Server{
		Handler: s.handler, ReadHeaderTimeout: readTimeout, ReadTimeout: readTimeout, WriteTimeout: writeTimeout, IdleTimeout: idleTimeout,
		MaxHeaderBytes: headerBytesMax, ErrorLog: slog.NewLogLogger(s.logger.Handler(), slog.LevelDebug),
	}
	httplimit.Apply(h, connectionsMax)
	stopped := make(chan struct{})
	unwatch := context.AfterFunc(ctx, func() {
		defer close(stopped)
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopGracePeriod)
		defer cancel()
		if h.Shutdown(grace) != nil {
			_ = h.Close() // a scrape that does not end is cut
		}
	})
	err := h.Serve(l)
	if unwatch() {
		close(stopped)
	}
	<-stopped
	if errors.Is(err, http.ErrServerClosed) || ctx.Err() != nil {
		return nil //nolint:nilerr // asked to stop
	}
	return fmt.Errorf("serve metrics: %w", err)
}

// WriteText writes what a scrape of /metrics returns.
func (s *Server) WriteText(w io.Writer) error {
	families, err := s.all.Gather()
	for _, family := range families {
		if _, err := expfmt.MetricFamilyToText(w, family); err != nil {
			return err
		}
	}
	return err
}
