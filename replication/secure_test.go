package replication_test

import (
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/ha/group"
	"github.com/quorate/quorate/internal/clusterauth"
	"github.com/quorate/quorate/replication"
)

// TLS cannot resume a write after a deadline, so a blocked write is supervised in another way than in plaintext.
func TestEncryptedReplicaThatStopsReadingIsStalledThenClosed(t *testing.T) {
	silentAfter(t, 2*time.Second)
	timing.Stall = 100 * time.Millisecond
	file := filepath.Join(t.TempDir(), "cluster.key")
	require.NoError(t, os.WriteFile(file, []byte(clusterauth.NewKey()), 0o600))
	cluster, err := clusterauth.FromKeyFile(clusterauth.Require, file)
	require.NoError(t, err)
	m := (&master{node: openLog(t, false), cluster: cluster}).serve(t, false, false, 2, 1)
	m.write(t, 6000) // more than the socket buffers hold

	raw := dialRaw(t, m)
	require.NoError(t, raw.(*net.TCPConn).SetReadBuffer(4<<10))
	conn, err := cluster.Handshake(t.Context(), raw, clusterauth.HA)
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		_, err := conn.Write(replication.AppendReport(nil, replication.Report{MaxOffset: 1}))
		return err != nil || len(m.kinds("stalled")) > 0
	}, time.Minute, 20*time.Millisecond)
	require.NotEmpty(t, m.kinds("stalled"))
	m.closedFor(t, group.ErrSilent)
}
