package compat

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/javapeer"
)

func TestJavaClientsReusedMessagesAreDeduplicated(t *testing.T) {
	needsProduct(t)
	t.Parallel()
	c := startQuorate(t, map[string]string{"dedupWindowMillis": "3600000", "flushDiskType": "SYNC_FLUSH"})
	for _, version := range []string{javapeer.V5, javapeer.V4} {
		peer, topic, in := openJava(t, version), unique("Dedup"), new(inbox)
		createTopic(t, c, topic, 4)
		require.NoError(t, peer.Compile(t.Context(), t.TempDir(), "java/Dedup.java"))
		_, err := peer.Run(t.Context(), t.TempDir(), "Dedup", nil, "", c.nameServer, topic)
		require.NoError(t, err)
		want := []string{"transaction", "reused", "reused", "reused", "reused", strings.Repeat("compressed", 500), "delayed", "a", "b", "a"}
		in.add(drainSoon(t, c, topic, len(want))...)
		require.ElementsMatch(t, want, in.bodies(), version)
	}
}
