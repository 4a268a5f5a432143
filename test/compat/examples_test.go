package compat

import (
	"context"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/javapeer"
	"github.com/quorate/quorate/test/process"
)

// TestExamples runs the programs in examples/ against a standalone broker. They keep the default 3 s timeouts, which
// include class loading, so the test does not share the CPU with other JVMs.
func TestExamples(t *testing.T) {
	t.Run("go", func(t *testing.T) {
		dir := t.TempDir()
		_, err := process.Run(exec.CommandContext(t.Context(), "go", "build", "-C", "../../examples/go", "-o", dir, "./..."))
		require.NoError(t, err)
		runExamples(t, func(name, nameServer string) process.Spec {
			return process.Spec{Name: name, Path: filepath.Join(dir, strings.ToLower(name)), Args: []string{"-n", nameServer}}
		})
	})
	t.Run("java", func(t *testing.T) {
		peer, dir := openJava(t, javapeer.V5), t.TempDir()
		sources, err := filepath.Glob("../../examples/java/*.java")
		require.NoError(t, err)
		require.NoError(t, peer.Compile(t.Context(), dir, sources...))
		c := runExamples(t, func(name, nameServer string) process.Spec { return peer.Spec(dir, name, nil, nameServer) })

		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		out, err := peer.Run(ctx, dir, "Timer", nil, "", c.nameServer)
		require.NoError(t, err)
		require.Contains(t, out, "recalled ")
		c.quorate(t, "group", "set-mode", "billing", "orders", "pop")
		consumer, err := process.Start(peer.Spec(dir, "PopConsumer", nil, c.nameServer))
		require.NoError(t, err)
		t.Cleanup(consumer.Kill)
		require.NoError(t, consumer.WaitOutput(ctx, "received invoice"))
		require.NotContains(t, consumer.Output(), "received book")
	})
}

// runExamples runs the producers of one language and checks the output of its consumer.
func runExamples(t *testing.T, spec func(name, nameServer string) process.Spec) *cluster {
	t.Helper()
	c := startQuorate(t, nil)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	_, err := process.Run(exec.CommandContext(ctx, quorateBinary, "topic", "create", "orders", "-n", c.nameServer))
	require.NoError(t, err)
	start := func(name string) *process.Process {
		p, err := process.Start(spec(name, c.nameServer))
		require.NoError(t, err)
		t.Cleanup(p.Kill)
		return p
	}

	for _, name := range []string{"Transaction", "Ordered", "Producer"} {
		p := start(name)
		select {
		case <-p.Done():
			require.Zero(t, p.ExitCode(), p.Tail())
		case <-ctx.Done():
			require.FailNow(t, name+" did not exit", p.Tail())
		}
	}

	consumer := start("Consumer")
	want := []string{"charged", "created", "packed", "shipped", "book", "pen", "ink", "reminder"}
	for _, body := range want {
		require.NoError(t, consumer.WaitOutput(ctx, "received "+body))
	}
	var got []string
	for _, match := range regexp.MustCompile(`(?m)^received (\w+)`).FindAllStringSubmatch(consumer.Output(), -1) {
		got = append(got, match[1])
	}
	require.ElementsMatch(t, want, got)
	require.Regexp(t, "created.*packed.*shipped", strings.Join(got, " "))
	return c
}
