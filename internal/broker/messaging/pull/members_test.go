package pull_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/broker/messaging/pull"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/testkit/rig"
)

// member is a consumer of the group g with a connection of its own.
type member struct {
	t        *testing.T
	r        *rig.Rig
	client   *remoting.Client
	language protocol.Language

	protocol.SubscriptionData
}

func startForMembers(t *testing.T) *rig.Rig {
	t.Helper()
	return start(t, rig.Options{TCP: true, Pull: func(r *pull.Reloadable) { r.PropertyFilter = true }})
}

func connect(t *testing.T, r *rig.Rig, language protocol.Language, kind, expression string, version int64) *member {
	t.Helper()
	m := &member{t: t, r: r, client: remoting.NewClient(remoting.ClientConfig{ConnectTimeout: time.Minute}, r.Logger), language: language}
	m.SubscriptionData = protocol.SubscriptionData{Topic: "T", ExpressionType: kind, SubString: expression, SubVersion: version}
	if kind == protocol.ExpressionTag {
		m.TagsSet = []string{expression}
	}
	t.Cleanup(func() { m.client.Close() })
	return m
}

func (m *member) invoke(req protocol.Request, body []byte) *protocol.Command {
	m.t.Helper()
	cmd := protocol.NewRequest(req, body)
	cmd.Language, cmd.Version = m.language, protocol.Version4_9_4-1
	response, err := m.client.Invoke(m.t.Context(), m.r.Addr, cmd)
	require.NoError(m.t, err)
	return response
}

func (m *member) join() *member {
	m.t.Helper()
	body, err := fastjson.Marshal(protocol.HeartbeatData{ClientID: m.Topic + m.SubString, ConsumerDataSet: []protocol.ConsumerData{{
		GroupName: "g", ConsumeType: protocol.ConsumePassively, MessageModel: protocol.Clustering, SubscriptionDataSet: []protocol.SubscriptionData{m.SubscriptionData},
	}}})
	require.NoError(m.t, err)
	require.Zero(m.t, m.invoke(&protocol.HeartbeatRequest{}, body).Code)
	return m
}

func (m *member) pull() *protocol.Command {
	m.t.Helper()
	request := from(0, flags(0))
	request.Subscription, request.ExpressionType = "", m.ExpressionType
	if m.language == protocol.Java { // the Go client sends no version
		request.SubVersion = m.SubVersion
	}
	return m.invoke(request, nil)
}

func TestEachMemberIsFilteredByItsOwnSubscription(t *testing.T) {
	const tag, sql = protocol.ExpressionTag, protocol.ExpressionSQL92
	for name, c := range map[string]struct {
		language                    protocol.Language
		oldKind, old, newKind, next string
	}{
		"tags":          {protocol.Java, tag, "paid", tag, "sent"},
		"tags in Go":    {protocol.Go, tag, "paid", tag, "sent"},
		"SQL92":         {protocol.Java, sql, "TAGS = 'paid'", sql, "TAGS = 'sent'"},
		"tags to SQL92": {protocol.Java, tag, "paid", sql, "TAGS = 'sent'"},
		"SQL92 to tags": {protocol.Java, sql, "TAGS = 'paid'", tag, "sent"},
	} {
		t.Run(name, func(t *testing.T) {
			r := startForMembers(t)
			fill(t, r, slices.Repeat([]string{"paid"}, 10)...)
			fill(t, r, "sent")
			older := connect(t, r, c.language, c.oldKind, c.old, 1).join()
			newer := connect(t, r, c.language, c.newKind, c.next, 2).join()
			require.Len(t, bodies(t, older.pull()), 10)
			require.Equal(t, []string{"sent-0"}, bodies(t, newer.pull()))

			require.Zero(t, newer.invoke(&protocol.UnregisterClientRequest{ClientID: "T" + c.next, ConsumerGroup: "g"}, nil).Code)
			require.Len(t, bodies(t, older.join().pull()), 10, "the deployment was rolled back")
		})
	}
}

func TestAMemberPullsATopicThatTheLastHeartbeatLacks(t *testing.T) {
	r := startForMembers(t)
	fill(t, r, "paid", "sent")
	older, newer := connect(t, r, protocol.Java, protocol.ExpressionTag, "paid", 1).join(), connect(t, r, protocol.Java, protocol.ExpressionTag, "paid", 2)
	newer.Topic = "U"
	newer.join()
	require.Equal(t, []string{"paid-0"}, bodies(t, older.pull()))
}

func TestAPullBeforeItsHeartbeatIsNotFilteredByAnotherMember(t *testing.T) {
	const tag, sql = protocol.ExpressionTag, protocol.ExpressionSQL92
	r := startForMembers(t)
	fill(t, r, "paid", "sent")
	connect(t, r, protocol.Java, tag, "sent", 5).join()
	require.Equal(t, []string{"paid-0", "sent-1"}, bodies(t, connect(t, r, protocol.Java, tag, "paid", 1).pull()), "Java filters tags itself")
	for _, m := range []*member{connect(t, r, protocol.Go, tag, "paid", 2), connect(t, r, protocol.Java, sql, "TAGS = 'paid'", 3)} {
		require.EqualValues(t, protocol.SubscriptionNotLatest, m.pull().Code)
		require.Equal(t, []string{"paid-0"}, bodies(t, m.join().pull()))
	}
	forwarded := connect(t, r, protocol.Java, sql, "TAGS = 'paid'", 3)
	require.Equal(t, []string{"paid-0"}, bodies(t, forwarded.pull()), "the version identifies the member")
}

// Java gives its subscription a new version at each rebalance, and skips that heartbeat while it is sending another.
func TestAJavaPullByTagsDoesNotWaitForASkippedHeartbeat(t *testing.T) {
	r := startForMembers(t)
	fill(t, r, "paid", "sent")
	byTags := connect(t, r, protocol.Java, protocol.ExpressionTag, "paid", 1).join()
	byTags.SubVersion = 2
	require.Equal(t, []string{"paid-0", "sent-1"}, bodies(t, byTags.pull()))
	require.Equal(t, []string{"paid-0"}, bodies(t, byTags.join().pull()))

	bySQL := connect(t, r, protocol.Java, protocol.ExpressionSQL92, "TAGS = 'paid'", 3).join()
	bySQL.SubVersion = 4
	require.EqualValues(t, protocol.SubscriptionNotLatest, bySQL.pull().Code, "the expression may have changed")
}
