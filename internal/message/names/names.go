// Package names has the names and prefixes of system topics, and one table of their traits. The names are stored in the
// CommitLog and known to RocketMQ (TopicValidator, MixAll), so they never change.
package names

import "strings"

// Topics.
const (
	Template      = "TBW102" // template of topics created by a send
	Benchmark     = "BenchmarkTest"
	Trace         = "RMQ_SYS_TRACE_TOPIC"
	Checkpoint    = "CHECKPOINT_TOPIC"
	SelfTest      = "SELF_TEST_TOPIC"
	OffsetMoved   = "OFFSET_MOVED_EVENT"
	Schedule      = "SCHEDULE_TOPIC_XXXX"
	Half          = TransactionPrefix + "HALF_TOPIC"
	OpHalf        = TransactionPrefix + "OP_HALF_TOPIC"
	CheckMaxTime  = "TRANS_CHECK_MAX_TIME_TOPIC"
	WheelTimer    = SystemPrefix + "wheel_timer"
	TimerProgress = SystemPrefix + "timer_progress"
	Parked        = SystemPrefix + "parked"
	QueueLocks    = SystemPrefix + "queue_locks"
	QueueEnds     = SystemPrefix + "queue_ends"
	Users         = SystemPrefix + "acl"
	Deletions     = SystemPrefix + "deletions"
	Tier          = SystemPrefix + "tier"
	LightQueues   = SystemPrefix + "lmq"
	Mirror        = SystemPrefix + "mirror"
	MirrorPending = SystemPrefix + "mirror_pending"
)

// Prefixes and suffixes.
const (
	SystemPrefix      = "rmq_sys_"
	RevivePrefix      = SystemPrefix + "REVIVE_LOG_"         // followed by a cluster name
	MemberPrefix      = SystemPrefix + "SYNC_BROKER_MEMBER_" // followed by a broker name; its route lists the replica group
	TransactionPrefix = "RMQ_SYS_TRANS_"
	RetryPrefix       = "%RETRY%"
	DeadLetterPrefix  = "%DLQ%"
	LMQPrefix         = "%LMQ%"
	ReplySuffix       = "_REPLY_TOPIC" // follows a cluster name
	SystemGroupPrefix = "CID_RMQ_SYS_" // of consumer groups
)

// ResentGroup is the consumer group whose offset on a dead-letter queue says how far all messages have been resent.
const ResentGroup = "TOOLS_CONSUMER"

// Trait is a set of properties of a topic.
type Trait uint8

const (
	// Reserved topics are refused to gRPC clients, and the console lists them as system topics.
	Reserved Trait = 1 << iota
	// System topics belong to the broker (TopicValidator.isSystemTopic). Their queues never count as unused.
	System
	// Listed topics are in every broker's list of system topics, whether or not they exist.
	Listed
	// BrokerOnly topics are refused to producers.
	BrokerOnly
	// Unsendable topics are refused by RocketMQ too (TopicValidator.isNotAllowedSendTopic).
	Unsendable
	// Internal topics hold the broker's state or the messages of other topics. No ACL wildcard covers them.
	Internal
	// Holding topics keep messages for the topic in their REAL_TOPIC property, whose access rights apply to them.
	Holding
)

const (
	system = Reserved | System
	closed = BrokerOnly | Unsendable
)

// table is searched in order, so a prefix follows the longer names that begin with it.
var table = [...]struct {
	name   string
	prefix bool
	traits Trait
}{
	{Template, false, system | Listed},
	{Benchmark, false, system | Listed},
	{Trace, false, system | Listed},
	{Checkpoint, false, system | Listed},
	{SelfTest, false, system | Listed | closed},
	{OffsetMoved, false, system | Listed | closed},
	{Schedule, false, system | Listed | closed | Internal | Holding},
	{Half, false, system | Listed | closed | Internal | Holding},
	{OpHalf, false, system | Listed | closed | Internal},
	{CheckMaxTime, false, system | Listed | closed | Internal | Holding},
	{WheelTimer, false, system | BrokerOnly | Internal | Holding},
	{TimerProgress, false, system | BrokerOnly | Internal},
	{Parked, false, system | BrokerOnly | Internal},
	{QueueLocks, false, system | BrokerOnly | Internal},
	{QueueEnds, false, system | BrokerOnly | Internal},
	{Users, false, system | BrokerOnly | Internal},
	{Deletions, false, system | BrokerOnly | Internal},
	{Tier, false, system | BrokerOnly | Internal},
	{LightQueues, false, system | BrokerOnly | Internal},
	{Mirror, false, system | BrokerOnly | Internal},
	{MirrorPending, false, system | BrokerOnly | Internal | Holding},
	{RevivePrefix, true, system | closed | Internal},
	{SystemPrefix + "TRACE_DATA_", true, system}, // clients write their traces here
	{SystemPrefix, true, system | Internal},
	{"RMQ_SYS_", true, Reserved},
}

// Is reports whether a topic has a trait. It does not allocate.
func Is[T ~string | ~[]byte](topic T, trait Trait) bool {
	for i := range table {
		row := &table[i]
		if n := len(row.name); (len(topic) == n || row.prefix && len(topic) > n) && string(topic[:n]) == row.name {
			return row.traits&trait != 0
		}
	}
	return false
}

// Owner returns the name of a topic without the prefix of a retry or dead-letter topic. The rest then begins with the consumer group.
func Owner(topic string) string {
	return strings.TrimPrefix(strings.TrimPrefix(topic, RetryPrefix), DeadLetterPrefix)
}

// With returns the topics that have a trait, without those that only a prefix covers.
func With(trait Trait) (topics []string) {
	for _, row := range table {
		if !row.prefix && row.traits&trait != 0 {
			topics = append(topics, row.name)
		}
	}
	return topics
}

// DeletedAtProperty is a CommitLog offset in a mirror's record of QueueEnds. The queue's records before it belong to a deleted topic.
const DeletedAtProperty = "QUORATE_DELETED_AT"
