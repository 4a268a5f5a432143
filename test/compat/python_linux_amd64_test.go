package compat

import (
	"context"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/process"
)

// TestPythonRemotingClient runs the PyPI package rocketmq. Its wheel holds the C++ client 1.2, built for this platform only.
// The package has no transactions.
func TestPythonRemotingClient(t *testing.T) {
	needsProduct(t)
	t.Parallel()
	dir := installSDK(t, []string{"python/requirements.txt"}, "python3", "-m", "pip", "install",
		"-q", "--no-compile", "--disable-pip-version-check", "--only-binary", ":all:", "--target", "lib", "-r", "requirements.txt")
	c := startCluster(t, map[string]string{"messageDelayLevel": "1s 1s 1s 1s 1s"})
	for topic, entry := range map[string]*cluster{"Direct": c, "Proxied": throughProxy(t, c, nil)} {
		t.Run(topic, func(t *testing.T) {
			t.Parallel()
			createTopic(t, c, topic, 2)
			createTopic(t, c, "%RETRY%"+topic+"-retry", 1) // the client would find it only with its next route update
			p, err := process.Start(process.Spec{
				Name: "python", Path: "python3", Args: []string{"-u", "python/remoting.py", entry.nameServer, topic},
				Env: map[string]string{"HOME": t.TempDir(), "PYTHONPATH": dir + "/lib", "NAMESRV_ADDR": entry.nameServer},
			})
			require.NoError(t, err)
			t.Cleanup(p.Kill)
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			require.NoError(t, p.WaitOutput(ctx, "done\n"))

			ordered := []string{"orderly-0", "orderly-1", "orderly-2"}
			sent := append([]string{
				"sync", "tagged", "large", "batch-0", "batch-1", "batch-2", "oneway", "oneway-orderly", "delayed", "async",
			}, ordered...)
			for _, consumer := range []string{"push", "orderly", "pull"} {
				require.ElementsMatch(t, sent, linesAfter(p.Output(), consumer+" "), consumer)
			}
			require.Equal(t, ordered, slices.DeleteFunc(linesAfter(p.Output(), "orderly "), func(body string) bool {
				return !slices.Contains(ordered, body)
			}))
			require.Equal(t, []string{"tagged"}, linesAfter(p.Output(), "tag "))
			require.Equal(t, []string{"tagged retry 2"}, linesAfter(p.Output(), "retry "))
			require.Equal(t, []string{"to-all"}, linesAfter(p.Output(), "broadcast "))

			// The client's heartbeats have ordinals where RocketMQ's tools expect names.
			_, connection, err := exchange(ctx, c.broker, 203, map[string]string{"consumerGroup": topic + "-broadcast"}, nil)
			require.NoError(t, err)
			for _, name := range []string{"CPP", "BROADCASTING", "CONSUME_PASSIVELY", "CONSUME_FROM_LAST_OFFSET"} {
				require.Contains(t, string(connection), `"`+name+`"`)
			}
		})
	}
}
