package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/sys/oserr"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

// namesrvEnvironment is the variable that RocketMQ's tools read.
const namesrvEnvironment = "NAMESRV_ADDR"

const namesrvDefault = "127.0.0.1:9876"

const grpcPortKey = "grpcServerPort"

// target is which NameServers a command talks to, and how it came to them.
type target struct {
	addrs  []string
	origin string
}

// newTarget takes the flag, else the environment, else the default.
func newTarget(flag string) (target, error) {
	t := target{origin: "from -n"}
	text := flag
	if text == "" {
		text, t.origin = os.Getenv(namesrvEnvironment), "from "+namesrvEnvironment
	}
	if text == "" {
		text, t.origin = namesrvDefault, "default"
	}
	for addr := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ';' || r == ',' }) {
		if addr = strings.TrimSpace(addr); addr == "" {
			continue
		}
		if !strings.Contains(addr, ":") {
			addr += ":9876"
		}
		t.addrs = append(t.addrs, addr)
	}
	if len(t.addrs) == 0 {
		return t, usagef("no NameServer address in %q (%s)", text, t.origin)
	}
	return t, nil
}

func (t target) String() string { return strings.Join(t.addrs, ";") + " (" + t.origin + ")" }

// addTargetFlag gives a command and those below it -n.
func addTargetFlag(cmd *cobra.Command) {
	cmd.PersistentFlags().StringP("namesrv", "n", "", "NameServer addresses, separated by ';' (default $"+namesrvEnvironment+", else "+namesrvDefault+")")
	addTLSFlag(cmd)
	addCredentialFlags(cmd)
	cmd.PersistentFlags().BoolP("verbose", "v", false, "log connections and requests")
}

func addTLSFlag(cmd *cobra.Command) {
	cmd.PersistentFlags().String("tls-config", "", "connect with TLS, using this file of tls.client.* keys (default $"+tlsEnvironment+", else plaintext)")
}

func targetOf(cmd *cobra.Command) (target, error) {
	flag, err := cmd.Flags().GetString("namesrv")
	if err != nil {
		return target{}, err
	}
	return newTarget(flag)
}

// clientLogger writes warnings to standard error, everything with --verbose.
func clientLogger(cmd *cobra.Command) *slog.Logger {
	verbose, err := cmd.Flags().GetBool("verbose")
	return clientLoggerOf(cmd, err == nil && verbose)
}

func clientLoggerOf(cmd *cobra.Command, verbose bool) *slog.Logger {
	level := slog.LevelError
	if verbose {
		level = slog.LevelDebug
	}
	return slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), &slog.HandlerOptions{Level: level}))
}

// withAdmin runs fn with a client for administrative requests.
func withAdmin(cmd *cobra.Command, fn func(ctx context.Context, a *admin.Client) error) error {
	t, err := targetOf(cmd)
	if err != nil {
		return err
	}
	connection, err := connectionOf(cmd)
	if err != nil {
		return err
	}
	rc := remoting.NewClient(connection, clientLogger(cmd))
	err = fn(cmd.Context(), admin.New(rc, t.addrs))
	if closeErr := rc.Close(); err == nil {
		err = closeErr
	}
	return explain(err, t)
}

// withClient runs fn with a client for messages; background work of the client runs until fn returns.
func withClient(cmd *cobra.Command, cfg client.Config, fn func(ctx context.Context, c *client.Client) error) error {
	t, err := targetOf(cmd)
	if err != nil {
		return err
	}
	connection, err := connectionOf(cmd)
	if err != nil {
		return err
	}
	cfg.NameServers, cfg.TLS, cfg.Credentials = t.addrs, connection.TLS, connection.Credentials
	c, err := client.New(cfg, clientLogger(cmd))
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
	return explain(err, t)
}

// explainedError is a failure that says which address was used. One client may be at work within another's function.
type explainedError struct{ error }

func (e explainedError) Unwrap() error { return e.error }

// explained marks err as complete: no NameServer address is added to it.
func explained(err error) error { return explainedError{err} }

// tlsHint is for whoever met a server that hung up at once.
const tlsHint = "A server with tls.server.mode=enforcing closes plain connections. Set --tls-config or " + tlsEnvironment + " to a file of tls.client.* keys"

// explain adds which address was used to a failure.
func explain(err error, t target) error {
	if _, done := errors.AsType[explainedError](err); err == nil || done || errors.Is(err, admin.ErrIncomplete) {
		return err
	}
	if oserr.Is(err, syscall.ECONNREFUSED) {
		return explained(fmt.Errorf("%w\n  (NameServer %s)\n  Nothing is listening at the address that refused the connection. Start the server (for a trial: `quorate standalone`), or check -n and %s", err, t, namesrvEnvironment))
	}
	if admin.Is(err, protocol.NoPermission) {
		return explained(fmt.Errorf("%w\n  (NameServer %s)\n  %s", err, t, credentialsHint))
	}
	if errors.Is(err, remoting.ErrPeerClosed) {
		return explained(fmt.Errorf("%w\n  (NameServer %s)\n  %s", err, t, tlsHint))
	}
	return explained(fmt.Errorf("%w\n  (NameServer %s)", err, t))
}

// parseTime reads `now`, milliseconds since the epoch, a duration back (`-1h`), or a local date and time.
func parseTime(text string) (time.Time, error) {
	if text == "now" {
		return time.Now(), nil
	}
	if d, err := time.ParseDuration(text); err == nil && d <= 0 {
		return time.Now().Add(d), nil
	}
	var ms int64
	if n, err := fmt.Sscanf(text, "%d", &ms); n == 1 && err == nil && fmt.Sprint(ms) == text {
		return time.UnixMilli(ms), nil
	}
	for _, layout := range []string{"2006-01-02 15:04:05", "2006-01-02 15:04", "2006-01-02", time.RFC3339, javaTimeLayout} {
		if at, err := time.ParseInLocation(layout, text, time.Local); err == nil {
			return at, nil
		}
	}
	return time.Time{}, usagef("invalid time %q: use now, -1h, 2026-01-02 15:04 or epoch milliseconds", text)
}

// javaTimeLayout is `yyyy-MM-dd#HH:mm:ss:SSS`, after its last colon is made a dot.
const javaTimeLayout = "2006-01-02#15:04:05.000"

func millis(ms int64) string {
	if ms <= 0 {
		return "-"
	}
	return time.UnixMilli(ms).Format("2006-01-02 15:04:05.000")
}

func orDash(s string) string { return cmp.Or(s, "-") }
