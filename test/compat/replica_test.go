package compat

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/javapeer"
)

// sendRaw sends one message to a broker and returns the response code.
func sendRaw(t *testing.T, broker, body string) int {
	t.Helper()
	code, err := trySend(t, broker, body)
	require.NoError(t, err)
	return code
}

// trySend is sendRaw to a broker that may not be there.
func trySend(t *testing.T, broker, body string) (code int, err error) {
	t.Helper()
	head, _, err := exchange(t.Context(), broker, 10, map[string]string{
		"producerGroup": "pg", "topic": "Replicated", "defaultTopic": "TBW102", "defaultTopicQueueNums": "1", "queueId": "0",
		"sysFlag": "0", "bornTimestamp": fmt.Sprint(time.Now().UnixMilli()), "flag": "0", "properties": "KEYS\x01" + body + "\x02",
	}, []byte(body))
	if err != nil {
		return 0, err
	}
	return codeOf(t, head), nil
}

// codeOf is the response code in a JSON header.
func codeOf(t *testing.T, head []byte) int {
	t.Helper()
	var h struct{ Code int }
	require.NoError(t, json.Unmarshal(head, &h), "%q", head)
	return h.Code
}

// sameLogs waits until replica has the bytes of every file of master.
func sameLogs(t *testing.T, master, replica *cluster) {
	t.Helper()
	files, err := os.ReadDir(filepath.Join(master.store, "commitlog"))
	require.NoError(t, err)
	require.Greater(t, len(files), 1, "the log rolled")
	written := 0
	for _, f := range files {
		want, err := os.ReadFile(filepath.Join(master.store, "commitlog", f.Name()))
		require.NoError(t, err)
		want = bytes.TrimRight(want, "\x00")
		if len(want) == 0 {
			continue // made ahead
		}
		written++
		eventually(t, "file "+f.Name()+" is the same on both", func() bool {
			got, err := os.ReadFile(filepath.Join(replica.store, "commitlog", f.Name()))
			return err == nil && bytes.Equal(want, bytes.TrimRight(got, "\x00"))
		})
	}
	require.Greater(t, written, 1)
}

const (
	ok                = 0
	flushSlaveTimeout = 12
)

// replicated sends until the master has its replica, and then enough to roll the log: each is acknowledged by both.
func replicated(t *testing.T, master *cluster) {
	t.Helper()
	eventually(t, "the master has a replica that acknowledges", func() bool { return sendRaw(t, master.broker, "first") == ok })
	for i := range 60 {
		require.Equal(t, ok, sendRaw(t, master.broker, fmt.Sprintf("%d-%s", i, bytes.Repeat([]byte{'x'}, 700))))
	}
}

// requireNoAcknowledgement requires that a send times out on a master whose replica is down.
func requireNoAcknowledgement(t *testing.T, master *cluster) {
	t.Helper()
	setTimeout := func(millis string) {
		a, err := invoke(t.Context(), master.broker, 25, nil, []byte("slaveTimeout="+millis))
		require.NoError(t, err)
		require.Equal(t, ok, a.Code, a.Remark)
	}
	setTimeout("200")
	require.Equal(t, flushSlaveTimeout, sendRaw(t, master.broker, "alone"))
	setTimeout(syncMaster()["slaveTimeout"])
}

func syncMaster() map[string]string {
	return map[string]string{"brokerRole": "SYNC_MASTER", "totalReplicas": "2", "inSyncReplicas": "2", "slaveTimeout": "10000"}
}

func slave() map[string]string {
	return map[string]string{"brokerRole": "SLAVE", "brokerId": "1", "slaveReadEnable": "true"}
}

// A Java replica follows our master: it sees DefaultHA to the byte, or it would not follow.
func TestJavaReplicaFollowsOurMaster(t *testing.T) {
	needsProduct(t)
	t.Parallel()
	peer := openJava(t, javapeer.V5)
	ns := startNameServer(t)
	set := syncMaster()
	set["bindAddress"], set["brokerIP2"] = "127.0.0.1", "127.0.0.2" // the capture listens on the advertised HA address
	master := startOurBroker(t, ns.nameServer, filepath.Join(t.TempDir(), "master"), set)
	port := haPort(t, master.broker)
	wire := startCapture(t, net.JoinHostPort("127.0.0.2", port), net.JoinHostPort("127.0.0.1", port))
	requireNoAcknowledgement(t, master)
	replica := startJavaBroker(t, peer, ns.nameServer, filepath.Join(t.TempDir(), "replica"), slave())
	replicated(t, master)
	sameLogs(t, master, replica)
	replica.kill()
	wire.check(t, master)
	requireNoAcknowledgement(t, master)
	replica.start(t.Context())
	replicated(t, master)
	sameLogs(t, master, replica)
}

// Our replica follows a Java master.
func TestOurReplicaFollowsAJavaMaster(t *testing.T) {
	needsProduct(t)
	t.Parallel()
	peer := openJava(t, javapeer.V5)
	ns := startNameServer(t)
	master := startJavaBroker(t, peer, ns.nameServer, filepath.Join(t.TempDir(), "master"), syncMaster())
	wire := startCapture(t, "127.0.0.1:0", net.JoinHostPort("127.0.0.1", haPort(t, master.broker)))
	set, dir := slave(), filepath.Join(t.TempDir(), "replica")
	set["haMasterAddress"] = wire.addr
	replica := startOurBroker(t, ns.nameServer, dir, set)
	replicated(t, master)
	sameLogs(t, master, replica)
	replica.stop()
	wire.check(t, master)
	requireNoAcknowledgement(t, master)
	replica = startOurBroker(t, ns.nameServer, dir, slave()) // finds the HA port through the NameServer
	replicated(t, master)
	sameLogs(t, master, replica)
	eventually(t, "the replica has the master's topic and serves it", func() bool {
		head, _, err := exchange(t.Context(), replica.broker, 11, map[string]string{
			"consumerGroup": "cg", "topic": "Replicated", "queueId": "0", "queueOffset": "0", "maxMsgNums": "32", "sysFlag": "4", "commitOffset": "0",
			"suspendTimeoutMillis": "0", "subscription": "*", "subVersion": "0", "expressionType": "TAG",
		}, nil)
		require.NoError(t, err)
		return codeOf(t, head) == ok
	})
}

// Java's mqadmin haStatus shows our pair from both ends.
func TestMQAdminShowsOurReplication(t *testing.T) {
	t.Parallel()
	needsProduct(t)
	peer := openJava(t, javapeer.V5)
	ns := startNameServer(t)
	master := startOurBroker(t, ns.nameServer, filepath.Join(t.TempDir(), "master"), syncMaster())
	replica := startOurBroker(t, ns.nameServer, filepath.Join(t.TempDir(), "replica"), slave())
	replicated(t, master)
	printed := mqadmin(t, peer, ns.nameServer, "haStatus -n "+ns.nameServer+" -c DefaultCluster", "haStatus -n "+ns.nameServer+" -b "+replica.broker)
	require.Regexp(t, `#MasterAddr\s+`+master.broker+`\n#MasterCommitLogMaxOffset\s+[1-9]\d*\n#SlaveNum\s+1\n#InSyncSlaveNum\s+1\n`, printed[0])
	require.Regexp(t, `127\.0\.0\.1:\d+\s+[1-9]\d*\s+0\s+[\d.]+\s+OK\s+[1-9]\d*`, printed[0])
	require.Regexp(t, `#MasterAddr\s+127\.0\.0\.1:\d+\n#CommitLogMaxOffset\s+[1-9]\d*\n#TransferSpeed\(KB/s\)\s+[\d.]+\n#LastReadTime\s+\d{4}-\S+ \S+\n`, printed[1])
}
