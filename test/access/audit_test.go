package access

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/protocol"
)

func TestEachChangeWritesOneAuditLineWithTheOldAndNewValues(t *testing.T) {
	r := newRig(t)
	_, root := r.lone(brokerIn(t.TempDir(), secured()))
	topic := func(perm int32) *protocol.CreateTopicRequest {
		return &protocol.CreateTopicRequest{Topic: "U", ReadQueueNums: 1, WriteQueueNums: 1, Perm: perm, TopicFilterType: "SINGLE_TAG"}
	}
	group := &protocol.UpdateAndCreateSubscriptionGroupRequest{}
	for _, c := range []struct {
		request  protocol.Request
		body     any
		resource string
		values   string
	}{
		{topic(4), nil, "Topic:U", `old=\(absent\) new=".*perm=4, readQueueNums=1`},
		{topic(6), nil, "Topic:U", `old="perm=4" new="perm=6"`},
		{send("New"), []byte("x"), "Topic:New", `old=\(absent\) new=".*topicName=New`},
		{group, map[string]any{"groupName": "g", "consumeEnable": false}, "Group:g", `old=\(absent\) new=".*consumeEnable=false`},
		{group, map[string]any{"groupName": "g"}, "Group:g", `old="consumeEnable=false" new="consumeEnable=true"`},
		{&protocol.ResetOffsetRequest{Group: "g", Topic: "U", Timestamp: -1, IsForce: true}, nil, "Group:g", `old="offset.U.0=\(unset\)" new="offset.U.0=0"`},
		{&protocol.CloneGroupOffsetRequest{SrcGroup: "g", DestGroup: "h", Topic: "U"}, nil, "Group:h", `new="offset.U.0=0"`},
		{&protocol.DeleteOffsetsRequest{Group: "g", Topic: "U"}, nil, "Group:g", `old="offset.U.0=0" new="offset.U.0=\(unset\)"`},
		{&protocol.SetMessageRequestModeRequest{}, map[string]any{"consumerGroup": "g", "topic": "U", "mode": "POP"}, "Group:g", `new="mode.U=POP"`},
		{&protocol.UpdateGroupForbiddenRequest{Group: "g", Topic: "U", Readable: new(false)}, nil, "Group:g", `old="readable.U=true" new="readable.U=false"`},
		{&protocol.PurgeTopicRequest{Topic: "U", BeforeMillis: 1000}, nil, "Topic:U", `new="purgedBefore=1970-01-01T00:00:01Z"`},
		{&protocol.DeleteTopicRequest{Topic: "U"}, nil, "Topic:U", `old=".*perm=6.*" new=\(absent\)`},
		{&protocol.DeleteSubscriptionGroupRequest{GroupName: "g"}, nil, "Group:g", `old=".*groupName=g.*" new=\(absent\)`},
		{&protocol.SetQuotaRequest{Resource: "Topic:s-*", Topics: new(int64(5))}, nil, "Topic:s-*", `old=\(absent\) new=".*quota.topics=5`},
		{&protocol.SetQuotaRequest{Resource: "Topic:s-*", Topics: new(int64(6))}, nil, "Topic:s-*", `old="quota.topics=5" new="quota.topics=6"`},
		{&protocol.DeleteQuotaRequest{Resource: "Topic:s-*"}, nil, "Topic:s-*", `new=\(absent\)`},
		{&protocol.CreateUserRequest{Username: "u"}, protocol.UserInfo{Password: secret("u")}, "User:u", `old=\(absent\) new="password=\(hidden\), userStatus=enable`},
		{&protocol.UpdateUserRequest{Username: "u"}, protocol.UserInfo{Password: secret("v")}, "User:u", `old="password=\(hidden\)" new="password=\(changed\)"`},
		{&protocol.CreateACLRequest{Subject: "User:u"}, policy("Allow Pub Topic:T"), "User:u", `old=".*Topic:T=\(unset\)" new=".*Pub.*"`},
		{&protocol.DeleteACLRequest{Subject: "User:u"}, nil, "User:u", `old=".*Pub.*" new=".*Topic:T=\(unset\)"`},
		{&protocol.DeleteUserRequest{Username: "u"}, nil, "User:u", `new=\(absent\)`},
		{&protocol.UpdateBrokerConfigRequest{}, []byte("fileReservedTime=1"), "Broker:", `old="fileReservedTime=72" new="fileReservedTime=1"`},
	} {
		before := len(r.logged("administrative change"))
		root.must(c.request, c.body)
		lines := r.logged("administrative change")[before:]
		require.Len(t, lines, 1, "%v", c.request.Code())
		require.Regexp(t, `user=User:root address=127.0.0.1:\d+ `, lines[0])
		require.Contains(t, lines[0], "resource="+c.resource)
		require.Regexp(t, c.values, lines[0])
		require.NotContains(t, lines[0], canary)
	}
	before := len(r.logged("administrative change"))
	root.must(&protocol.SetQuotaRequest{Resource: "Topic:T", SendRate: new(int64(1)), DryRun: new(true)}, nil)
	root.must(&protocol.PurgeTopicRequest{Topic: "New", DryRun: true}, nil)
	require.Len(t, r.logged("administrative change"), before, "a dry run is no change")
}
