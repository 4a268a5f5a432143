package compat

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/javapeer"
)

func TestOnlyAJavaConsumerWithoutLimitsGetsLargerResponses(t *testing.T) {
	needsProduct(t)
	t.Parallel()
	direct := startQuorate(t, nil)
	for version, c := range map[string]*cluster{javapeer.V4: direct, javapeer.V5: throughProxy(t, direct, nil)} {
		topic := "backlog" + version[:1]
		createTopic(t, direct, topic, 1)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		out, err := javaProgram(t, version, "Backlog").Run(ctx, t.TempDir(), "Backlog", nil, "", c.nameServer, topic)
		cancel()
		require.NoError(t, err)
		require.Contains(t, out, "interval 32\nthreshold 32\nbatch 32\n")
		var largest int
		_, err = fmt.Sscanf(out, "default %d", &largest)
		require.NoError(t, err, out)
		require.Greater(t, largest, 32)
	}
}
