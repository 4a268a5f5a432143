package access

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/protocol"
)

func TestBrokerWarnsOfRulesWithoutEffect(t *testing.T) {
	r := newRig(t)
	_, root := r.lone(brokerIn(t.TempDir(), secured()))
	root.create("u", "Allow Pub Topic:team%*")
	root.gets(protocol.NoPermission, &protocol.CreateACLRequest{Subject: "User:unknown"}, policy("Allow Pub Namespace:team"))
	require.Empty(t, r.logged("has no effect"))
	root.must(&protocol.CreateACLRequest{Subject: "User:u"}, policy("Allow Pub Namespace:team", "Allow Sub Topic:%RETRY%g"))
	require.Len(t, r.logged("level=WARN", "has no effect", "user=u", "Namespace:team", "Topic:team%*"), 1)
	require.Len(t, r.logged("level=WARN", "has no effect", "Group:g"), 1)
}

func TestReplicaForwardsATopicDeletionWithItsUsersRights(t *testing.T) {
	r := newRig(t)
	g := r.group(secured())
	root := r.connect(g.master.Brokers()[0], nil).as("root")
	root.must(&protocol.CreateTopicRequest{Topic: "Doomed", ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6, TopicFilterType: "SINGLE_TAG"}, nil)
	sender, owner := root.create("sender", "Allow Pub Topic:Doomed"), root.create("owner", "Allow Delete Topic:Doomed")
	replica, deletion := g.replica.Brokers()[0], &protocol.DeleteTopicRequest{Topic: "Doomed"}
	sender.at(replica).gets(protocol.NoPermission, deletion, nil)
	root.must(&protocol.GetTopicConfigRequest{Topic: "Doomed"}, nil)
	r.await("the replica to know the rule", func() bool { return owner.at(replica).ask(deletion, nil).Code == 0 })
	require.NotZero(t, root.ask(&protocol.GetTopicConfigRequest{Topic: "Doomed"}, nil).Code)
}
