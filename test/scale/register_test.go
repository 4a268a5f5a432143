package scale_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/base/vfs"
	"github.com/quorate/quorate/internal/protocol"
)

var deleteAbsent = map[string]string{"deleteTopicWithBrokerRegistration": "true"}

func TestPartialRegistrationKeepsOtherRoutes(t *testing.T) {
	for name, keys := range map[string]map[string]string{
		"default": nil,
		"single":  {"enableSingleTopicRegister": "true"},
		"split":   {"enableSplitRegistration": "true", "splitRegistrationSize": "1"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := start(t, single(vfs.NewMemory(8<<30), keys, deleteAbsent))
				c.createTopic("Old")
				c.createTopic("New")
				c.heartbeat("g")
				synctest.Wait()
				for _, topic := range []string{"Old", "New", "%RETRY%g"} {
					require.NotNil(t, c.route(topic), topic)
				}
				c.must(&protocol.DeleteTopicRequest{Topic: "New"}, nil)
				require.Nil(t, c.route("New"))
				require.NotNil(t, c.route("Old"))

				require.Zero(t, c.ask(c.node.NameServers()[0], &protocol.WipeWritePermOfBrokerRequest{BrokerName: "b"}, nil).Code)
				time.Sleep(time.Minute)
				require.EqualValues(t, 4, c.route("Old").QueueDatas[0].Perm, "periodic registration preserves wipeWritePerm")
				c.must(&protocol.UpdateBrokerConfigRequest{}, []byte("brokerPermission=2"))
				synctest.Wait()
				for _, topic := range []string{"Old", "TBW102", "%RETRY%g"} {
					require.EqualValues(t, 2, c.route(topic).QueueDatas[0].Perm, topic)
				}
			})
		})
	}
}

func TestTableLargerThanAFrameIsRegisteredAndPaged(t *testing.T) {
	const topics = 30_000 // about 19 MB
	name := func(i int) string { return fmt.Sprintf("%%DLQ%%%0245d", i) }
	text := []byte(`{"topicConfigTable":{"first":{}`)
	for i := range topics {
		text = fmt.Appendf(text, `,"%s":{"perm":6,"readQueueNums":1,"writeQueueNums":1}`, name(i))
	}
	synctest.Test(t, func(t *testing.T) {
		fsys := vfs.NewMemory(8 << 30)
		require.NoError(t, fsys.MkdirAll("/store/config"))
		require.NoError(t, vfs.WriteFile(fsys, "/store/config/topics.json", append(text, "}}"...)))
		c := start(t, single(fsys, map[string]string{"splitMetadataSize": "1000000"}, deleteAbsent))
		var routed protocol.TopicList
		require.NoError(t, fastjson.Unmarshal(c.ask(c.node.NameServers()[0], &protocol.GetAllTopicListFromNameServerRequest{}, nil).Body, &routed))
		require.Greater(t, len(routed.TopicList), topics)

		require.EqualValues(t, protocol.SystemError, c.ask(c.master, &protocol.GetAllTopicConfigRequest{}, nil).Code)
		seen := 0
		for seen < len(routed.TopicList)-1 { // as RocketMQ's clients page
			var page protocol.TopicConfigSerializeWrapper
			require.NoError(t, fastjson.Unmarshal(c.ask(c.master, &protocol.GetAllTopicConfigRequest{TopicSeq: new(int32(seen))}, nil).Body, &page))
			require.NotEmpty(t, page.TopicConfigTable)
			seen += len(page.TopicConfigTable)
		}
		require.Len(t, routed.TopicList, seen)
	})
}

// withTopics starts a broker that has this many topics with a maximum age, and a quarter as many consumer groups.
func withTopics(t *testing.T, count int, keys map[string]string) *cluster {
	t.Helper()
	topics, groups := []byte(`{"topicConfigTable":{"first":{}`), []byte(`{"subscriptionGroupTable":{"first":{}`)
	for i := range count {
		if topics = fmt.Appendf(topics, `,"topic%d":{"readQueueNums":8,"writeQueueNums":8,"attributes":{"quorate.max.age.ms":"60000"}}`, i); i%4 == 0 {
			groups = fmt.Appendf(groups, `,"group%d":{}`, i)
		}
	}
	fsys := vfs.NewMemory(8 << 30)
	require.NoError(t, fsys.MkdirAll("/store/config"))
	require.NoError(t, vfs.WriteFile(fsys, "/store/config/topics.json", append(topics, "}}"...)))
	require.NoError(t, vfs.WriteFile(fsys, "/store/config/subscriptionGroup.json", append(groups, "}}"...)))
	return start(t, single(fsys, keys, nil))
}

func TestPeriodicWorkAndSingleChangesCostTheSameWithMoreTopics(t *testing.T) {
	steps := map[string]func(c *cluster, name string){
		"period": func(*cluster, string) { time.Sleep(30 * time.Second) },
		"topic": func(c *cluster, name string) {
			c.createTopic(name)
			c.must(&protocol.DeleteTopicRequest{Topic: name}, nil)
			require.Zero(c, c.ask(c.node.NameServers()[0], &protocol.DeleteTopicFromNamesrvRequest{Topic: name}, nil).Code)
		},
		"group": func(c *cluster, name string) {
			c.must(&protocol.UpdateAndCreateSubscriptionGroupRequest{}, fmt.Appendf(nil, `{"groupName":%q}`, name))
			c.must(&protocol.DeleteSubscriptionGroupRequest{GroupName: name, CleanOffset: true}, nil)
		},
	}
	for name, step := range steps {
		var bytes []int64
		for _, topics := range []int{400, 4000} {
			synctest.Test(t, func(t *testing.T) {
				c := withTopics(t, topics, map[string]string{"tieredStoreUrl": "file://" + t.TempDir()})
				step(c, "first")                // the first change after a start writes the whole table
				synctest.Sleep(5 * time.Minute) // the first backup and its check, and the work that is due at the last instant
				before := allocated()
				for i := range 4 {
					step(c, fmt.Sprint("name", i))
				}
				synctest.Wait()
				bytes = append(bytes, allocated()-before)
			})
		}
		require.Less(t, bytes[1], 2*bytes[0], "bytes allocated for each %s", name)
	}
}

func TestPeriodicRegistrationRestoresRoutesAndMarksOrderedTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withTopics(t, 2, nil)
		nameServer := c.node.NameServers()[0]
		require.Zero(t, c.ask(nameServer, &protocol.PutKVConfigRequest{Namespace: "ORDER_TOPIC_CONFIG", Key: "topic0", Value: "b:8"}, nil).Code)
		time.Sleep(40 * time.Second)
		require.Contains(t, string(c.ask(c.master, &protocol.GetTopicConfigRequest{Topic: "topic0"}, nil).Body), `"order":true`)

		require.Zero(t, c.ask(nameServer, &protocol.DeleteTopicFromNamesrvRequest{Topic: "topic1"}, nil).Code)
		require.Nil(t, c.route("topic1"))
		time.Sleep(40 * time.Second)
		require.NotNil(t, c.route("topic1"))
	})
}
