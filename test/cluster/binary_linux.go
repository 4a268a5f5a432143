package cluster

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/test/process"
)

// binary is a run in a process of its own.
type binary struct {
	node    *Node
	process *process.Process
	killed  atomic.Bool
}

func launchBinary(n *Node) (_ run, err error) {
	c := n.cluster
	if c.binary == "" && n.Binary == "" {
		if c.binary, err = process.Build(c.Context(), c.TempDir()); err != nil {
			return nil, err
		}
	}
	var lines strings.Builder
	for key, value := range n.Settings() {
		fmt.Fprintf(&lines, "%s=%s\n", key, value)
	}
	file := filepath.Join(n.Dir, string(n.role)+".conf")
	if err := os.WriteFile(file, []byte(lines.String()), 0o600); err != nil {
		return nil, err
	}
	r := &binary{node: n}
	r.process, err = process.Start(process.Spec{Name: n.String(), Path: cmp.Or(n.Binary, c.binary), Args: []string{string(n.role), "-c", file}, Env: Keys{"HOME": n.Dir}})
	return r, err
}

func (r *binary) ready(ctx context.Context) error {
	path := "/live" // a Controller is not ready before its peers have started
	if r.node.role == broker {
		path = "/ready"
	}
	return r.process.WaitFor(ctx, "serve "+path, func() bool {
		status, _, err := r.node.cluster.get(r.node.place.metrics, path)
		return err == nil && status == http.StatusOK
	})
}

func (r *binary) done() <-chan struct{} { return r.process.Done() }

func (r *binary) stop() error {
	if err := r.process.Stop(patience); err != nil {
		return err
	}
	if code := r.process.ExitCode(); code != 0 && !r.killed.Load() {
		return fmt.Errorf("exit code %d:\n%s", code, r.process.Tail())
	}
	return nil
}

func (r *binary) kill() {
	r.killed.Store(true)
	r.process.Kill()
}

func (r *binary) log() string { return r.process.Output() }
