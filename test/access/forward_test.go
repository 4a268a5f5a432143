package access

import (
	"crypto/x509"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/protocol"
)

// The replica's connection to its master is a cluster member's, which may change anything. A forwarded change must not gain from that.
func TestReplicaForwardsChangesWithOnlyTheCallersRights(t *testing.T) {
	r := newRig(t)
	issue := r.newCA()
	g := r.linkedGroup(secured(), func() settings { return issue(x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth) })
	root, replica := r.connect(g.master.Brokers()[0], nil).as("root"), g.replica.Brokers()[0]
	member := r.presenting(issue(x509.ExtKeyUsageClientAuth)).at(replica)
	r.await("the stored first user", func() bool { return len(r.logged("users stored")) > 0 })
	client := root.create("client", "Allow Pub,Sub Topic:T", "Allow Sub Group:G").at(replica)
	owner := root.create("owner", "Allow Create,Update,Delete Topic:T", "Allow Create,Update,Delete Group:G").at(replica)
	request := sampleRequests("", 0)
	for _, code := range []protocol.RequestCode{
		protocol.CodeUpdateAndCreateTopic, protocol.CodeUpdateAndCreateTopicList, protocol.CodeUpdateAndCreateSubscriptionGroup,
		protocol.CodeUpdateAndCreateSubscriptionGroupList, protocol.CodeUpdateAndGetGroupForbidden, protocol.CodeSetMessageRequestMode,
		protocol.CodeQuorateDeleteOffsets, protocol.CodeQuoratePurgeTopic, protocol.CodeDeleteSubscriptionGroup, protocol.CodeDeleteTopicInBroker,
	} {
		before, named := state(root), "request="+code.String()+" "
		require.Equal(t, unauthenticated, outcome(client.as("").invoke(request(code))), code)
		require.Equal(t, unauthorized, outcome(client.invoke(request(code))), code)
		require.Contains(t, string(member.invoke(request(code)).Remark), "send changes made with the cluster key to the master", code)
		require.Equal(t, before, state(root), code)
		require.Len(t, r.logged("access denied", "User:client", named), 1, code)

		response := owner.invoke(request(code))
		require.Zero(t, response.Code, "%v: %s", code, response.Remark)
		require.NotEqual(t, before, state(root), code)
		r.await("the audit entry", func() bool { return len(r.logged("administrative change", "User:owner", named, "SUCCESS")) > 0 })
		require.Len(t, r.logged("administrative change", named), 1, "only the master writes one")
	}
}
