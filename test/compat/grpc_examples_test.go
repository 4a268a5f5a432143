package compat

import (
	"context"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/process"
)

func TestSmokeGRPCGoClientSendsAndReceives(t *testing.T) {
	require.Contains(t, runQuickstart(t, quickstart(t, "go"), startGRPCStandalone(t, nil).endpoint, nil), "received hello from go")
}

// TestGRPCExamples runs the four official clients with default settings against a standalone with default settings, and with
// credentials against one with access control. Their 3 s timeouts include class loading, so the test is not parallel.
func TestGRPCExamples(t *testing.T) {
	plain, protected := startGRPCStandalone(t, nil), startProtectedGRPC(t)
	var greetings []string
	for _, language := range []string{"go", "java", "node", "python"} {
		t.Run(language, func(t *testing.T) {
			spec := quickstart(t, language)
			greetings = append(greetings, "received hello from "+language)
			anonymous := runQuickstart(t, spec, plain.endpoint, nil)
			signed := runQuickstart(t, spec, protected.endpoint, map[string]string{"ACCESS_KEY": greeter, "SECRET_KEY": greeterSecret})
			for _, greeting := range greetings {
				require.Contains(t, anonymous, greeting)
				require.Contains(t, signed, greeting)
			}
		})
	}
}

func runQuickstart(t *testing.T, spec process.Spec, endpoint string, env map[string]string) (output string) {
	spec.Args, spec.Env = append(slices.Clone(spec.Args), endpoint), maps.Clone(spec.Env)
	maps.Copy(spec.Env, env)
	p, err := process.Start(spec)
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	context.AfterFunc(ctx, p.Kill)
	require.Zero(t, p.ExitCode(), p.Tail())
	return p.Output()
}
