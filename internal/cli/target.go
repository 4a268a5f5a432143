package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/admin/backupadmin"
	"github.com/quorate/quorate/internal/client"
	"github.com/quorate/quorate/internal/remoting"
)

// NamesrvEnvironment is the variable that RocketMQ's tools read.
const NamesrvEnvironment = "NAMESRV_ADDR"

const NamesrvDefault = "127.0.0.1:" + namesrvPort

const namesrvPort = "9876"

const GRPCPortKey = "grpcServerPort"

// Target is which NameServers a command talks to, and how it came to them.
type Target struct {
	Addrs  []string
	Origin string
	// Context and Proxies come from the saved context that applies, if any.
	Context string
	Proxies []string
}

// OriginDefault is the Origin of a target that no flag, variable or context names.
const OriginDefault = "default"

// NewTarget takes the flag, else the environment, else the default.
func NewTarget(flag string) (Target, error) {
	t := Target{Origin: "from -n"}
	text := flag
	if text == "" {
		text, t.Origin = os.Getenv(NamesrvEnvironment), "from "+NamesrvEnvironment
	}
	if text == "" {
		text, t.Origin = NamesrvDefault, OriginDefault
	}
	if t.Addrs = SplitAddresses(text, namesrvPort); len(t.Addrs) == 0 {
		return t, Usagef("no NameServer address in %q (%s)", text, t.Origin)
	}
	return t, nil
}

// SplitAddresses reads addresses that are separated by ';' or ','. One without a port gets the default.
func SplitAddresses(text, defaultPort string) (addrs []string) {
	for addr := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ';' || r == ',' }) {
		if addr = strings.TrimSpace(addr); addr == "" {
			continue
		}
		if !strings.Contains(addr, ":") {
			addr += ":" + defaultPort
		}
		addrs = append(addrs, addr)
	}
	return addrs
}

func (t Target) String() string { return strings.Join(t.Addrs, ";") + " (" + t.Origin + ")" }

// AddTargetFlag gives a command and those below it -n, --context and the flags for credentials.
func AddTargetFlag(cmd *cobra.Command) {
	AddConnectionFlags(cmd)
	AddContextFlag(cmd)
}

// AddConnectionFlags is AddTargetFlag without --context.
func AddConnectionFlags(cmd *cobra.Command) {
	cmd.PersistentFlags().StringP("namesrv", "n", "", "NameServer addresses, separated by ';' (default $"+NamesrvEnvironment+", else the context's, else "+NamesrvDefault+")")
	AddTLSFlag(cmd)
	AddCredentialFlags(cmd)
	cmd.PersistentFlags().BoolP("verbose", "v", false, "log connections and requests")
}

func AddTLSFlag(cmd *cobra.Command) {
	cmd.PersistentFlags().String("tls-config", "", "connect with TLS, using this file of tls.client.* keys (default $"+TLSEnvironment+", else the context's, else plaintext)")
}

// TargetOf takes -n, else the context that --context names, else the environment, else the current context, else the default.
func TargetOf(cmd *cobra.Command) (Target, error) {
	flag := OptionalFlag(cmd, "namesrv")
	saved, err := ContextOf(cmd)
	switch {
	case err != nil:
		return Target{}, err
	case saved.Name == "":
		return NewTarget(flag)
	case flag == "" && (OptionalFlag(cmd, "context") != "" || os.Getenv(NamesrvEnvironment) == ""):
		return Target{Addrs: saved.NameServers, Origin: "from context " + saved.Name, Context: saved.Name, Proxies: saved.Proxies}, nil
	}
	t, err := NewTarget(flag)
	t.Origin, t.Context = t.Origin+", with context "+saved.Name, saved.Name
	if saved.Has(t.Addrs) { // else the context only lends its files to another cluster
		t.Proxies = saved.Proxies
	}
	return t, err
}

// ClientLogger writes warnings to standard error, everything with --verbose.
func ClientLogger(cmd *cobra.Command) *slog.Logger {
	verbose, err := cmd.Flags().GetBool("verbose")
	return ClientLoggerOf(cmd, err == nil && verbose)
}

func ClientLoggerOf(cmd *cobra.Command, verbose bool) *slog.Logger {
	level := slog.LevelError
	if verbose {
		level = slog.LevelDebug
	}
	return slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), &slog.HandlerOptions{Level: level}))
}

// WithAdmin runs fn with a client for administrative requests.
func WithAdmin(cmd *cobra.Command, fn func(ctx context.Context, a *admin.Client) error) error {
	return WithGroup(cmd, "", func(ctx context.Context, g backupadmin.Group) error { return fn(ctx, g.Admin) })
}

// WithGroup is WithAdmin for the operations on a replica group's backup.
func WithGroup(cmd *cobra.Command, name string, fn func(ctx context.Context, g backupadmin.Group) error) error {
	t, err := TargetOf(cmd)
	if err != nil {
		return err
	}
	connection, err := ConnectionOf(cmd)
	if err != nil {
		return err
	}
	rc := remoting.NewClient(connection, ClientLogger(cmd))
	a := admin.New(rc, t.Addrs).WithProxies(t.Proxies)
	if usesOwnShare(cmd) {
		a = a.OwnShare()
	}
	err = fn(WithWarnings(cmd), backupadmin.Group{Name: name, Admin: a, Client: rc})
	if closeErr := rc.Close(); err == nil {
		err = closeErr
	}
	return Explain(err, t)
}

// WithClient runs fn with a client for messages; background work of the client runs until fn returns.
func WithClient(cmd *cobra.Command, cfg client.Config, fn func(ctx context.Context, c *client.Client) error) error {
	t, err := TargetOf(cmd)
	if err != nil {
		return err
	}
	connection, err := ConnectionOf(cmd)
	if err != nil {
		return err
	}
	cfg.NameServers, cfg.TLS, cfg.Credentials = t.Addrs, connection.TLS, connection.Credentials
	if cfg.Dial == nil {
		cfg.Dial = connection.Dial
	}
	c, err := client.New(cfg, ClientLogger(cmd))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(cmd.Context())
	background := make(chan error, 1)
	go func() { background <- c.Run(ctx) }()
	err = fn(ctx, c)
	cancel()
	if runErr := <-background; err == nil {
		err = runErr
	}
	if closeErr := c.Close(); err == nil {
		err = closeErr
	}
	return Explain(err, t)
}

// explainedError is a failure that says which address was used. One client may be at work within another's function.
type explainedError struct{ error }

func (e explainedError) Unwrap() error { return e.error }

// Explained marks err as complete: no NameServer address is added to it.
func Explained(err error) error { return explainedError{err} }

// TLSHint is for whoever met a server that hung up at once.
const TLSHint = "A server with tls.server.mode=enforcing closes plain connections. Set --tls-config or " + TLSEnvironment + " to a file of tls.client.* keys"

// Explain adds which address was used to a failure.
func Explain(err error, t Target) error {
	if _, done := errors.AsType[explainedError](err); err == nil || done || errors.Is(err, admin.ErrIncomplete) {
		return err
	}
	if advice := adviceFor(err, t); advice != "" {
		return Explained(fmt.Errorf("%w\n  (NameServer %s)\n  %s", err, t, advice))
	}
	return Explained(fmt.Errorf("%w\n  (NameServer %s)", err, t))
}

func Millis(ms int64) string {
	if ms <= 0 {
		return "-"
	}
	return time.UnixMilli(ms).Format("2006-01-02 15:04:05.000")
}

func OrDash(s string) string { return cmp.Or(s, "-") }
