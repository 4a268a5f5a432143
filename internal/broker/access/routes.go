package access

import (
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/security/acl"
)

// class says which callers may send a request at all.
type class uint8

const (
	classUndeclared class = iota // none
	classMessaging               // users, also with a gRPC signature
	classAdmin                   // users
	classSuper                   // superusers
	classInternal                // superusers, over a member connection if the cluster requires those
)

// declaration is what a request code requires.
type declaration struct {
	class     class
	audited   bool // logged with its outcome
	dryRuns   bool // with the header field dryRun, the request changes nothing and is not logged
	shared    bool // a user without the right may ask for a share.Share of the response
	polls     bool // checked again after a long poll
	registers bool // the handler keeps the caller, to push messages to it later
	quiet     bool // unsigned attempts are routine, and are denied without an audit entry
	needs     []collector
	record    *recordNeed
}

// declared has one entry for every route of a broker. A second action is a fallback; see need.
var declared = map[protocol.RequestCode]declaration{
	// Producers.
	protocol.CodeSendMessage:        messaging(topic("topic", acl.Pub), lmqs("properties")),
	protocol.CodeSendReplyMessage:   messaging(topic("topic", acl.Pub)),
	protocol.CodeRecallMessage:      messaging(topic("topic", acl.Pub)),
	protocol.CodeSendMessageV2:      messaging(topic("b", acl.Pub), lmqs("i")),
	protocol.CodeSendBatchMessage:   messaging(topic("b", acl.Pub), lmqs("i")),
	protocol.CodeSendReplyMessageV2: messaging(topic("b", acl.Pub)),
	protocol.CodeEndTransaction:     messaging().onRecord("commitLogOffset", acl.Pub),

	// Consumers.
	protocol.CodePullMessage:                messaging(topic("topic", acl.Sub), puller).longPoll(),
	protocol.CodeLitePullMessage:            messaging(topic("topic", acl.Sub), group("consumerGroup", acl.Sub)).longPoll(),
	protocol.CodePopMessage:                 messaging(topic("topic", acl.Sub), group("consumerGroup", acl.Sub)).longPoll(),
	protocol.CodeNotification:               messaging(topic("topic", acl.Sub), group("consumerGroup", acl.Sub)).longPoll(),
	protocol.CodePeekMessage:                messaging(topic("topic", acl.Sub), group("consumerGroup", acl.Sub)),
	protocol.CodeAckMessage:                 messaging(acknowledgement),
	protocol.CodeChangeMessageInvisibleTime: messaging(acknowledgement),
	protocol.CodeBatchAckMessage:            messaging(body(batchAck)),
	protocol.CodeConsumerSendMsgBack:        messaging(group("group", acl.Sub)).onRecord("offset", acl.Sub),
	protocol.CodeHeartBeat:                  {class: classMessaging, registers: true, needs: []collector{body(heartbeat)}},
	protocol.CodeUnregisterClient:           messaging(optional(acl.Group, "consumerGroup", acl.Sub)),
	protocol.CodeCheckClientConfig:          messaging(body(clientConfig)),
	protocol.CodeQueryAssignment:            messaging(body(assignment)),
	protocol.CodeLockBatchMQ:                messaging(body(locks)),
	protocol.CodeUnlockBatchMQ:              messaging(body(locks)),
	protocol.CodeResolveClient:              messaging(resolution),
	protocol.CodeGetConsumerListByGroup:     messaging(group("consumerGroup", acl.Sub|acl.Get)),
	protocol.CodeQueryConsumerOffset:        messaging(topic("topic", acl.Sub|acl.Get), offsetOwner(acl.Sub|acl.Get)),
	protocol.CodeUpdateConsumerOffset:       messaging(topic("topic", acl.Sub|acl.Update), offsetOwner(acl.Sub|acl.Update)),
	protocol.CodeSearchOffsetByTimestamp:    messaging(topic("topic", acl.Get, acl.Sub)),
	protocol.CodeGetMaxOffset:               messaging(topic("topic", acl.Get, acl.Sub)),
	protocol.CodeGetMinOffset:               messaging(topic("topic", acl.Get, acl.Sub)),
	protocol.CodeGetEarliestMsgStoreTime:    messaging(topic("topic", acl.Get, acl.Sub)),

	// Lite topics.
	protocol.CodePopLiteMessage:      messaging(topic("topic", acl.Sub), group("consumerGroup", acl.Sub)).longPoll(),
	protocol.CodeLiteSubscriptionCtl: messaging(body(liteSubscriptions)),
	protocol.CodeGetBrokerLiteInfo:   query(cluster(acl.Get)),
	protocol.CodeGetParentTopicInfo:  query(topic("topic", acl.Get)),
	protocol.CodeGetLiteTopicInfo:    query(topic("parentTopic", acl.Get)),
	protocol.CodeGetLiteClientInfo:   query(topic("parentTopic", acl.Get), group("group", acl.Get)),
	protocol.CodeGetLiteGroupInfo:    query(group("group", acl.Get)),
	protocol.CodeTriggerLiteDispatch: query(group("group", acl.Get)),

	// Stored messages.
	protocol.CodeQueryMessage:           query(topic("topic", acl.Sub|acl.Get)),
	protocol.CodeViewMessageByID:        query().onRecord("offset", acl.Get, acl.Sub),
	protocol.CodeConsumeMessageDirectly: change(group("consumerGroup", acl.Sub)).onRecord("msgId", acl.Sub),
	protocol.CodeResumeCheckHalfMessage: change().onRecord("msgId", acl.Update),

	// Dead letters.
	protocol.CodeQuorateListResent: query(topic("topic", acl.Sub|acl.Get)),
	protocol.CodeQuorateMarkResent: query(topic("topic", acl.Sub|acl.Update), offsetOwner(acl.Sub|acl.Update)),

	// Topics.
	protocol.CodeUpdateAndCreateTopic:       change(topic("topic", acl.Create)),
	protocol.CodeUpdateAndCreateTopicList:   change(body(newTopics)),
	protocol.CodeUpdateAndCreateStaticTopic: change(topic("topic", acl.Create)),
	protocol.CodeDeleteTopicInBroker:        change(topic("topic", acl.Delete)),
	protocol.CodeGetTopicConfig:             query(topic("topic", acl.Get)),
	protocol.CodeGetTopicStatsInfo:          query(topic("topic", acl.Get)),
	protocol.CodeQueryTopicConsumeByWho:     query(topic("topic", acl.Get)),
	protocol.CodeQueryConsumeQueue:          query(topic("topic", acl.Get), optional(acl.Group, "consumerGroup", acl.Get)),

	// Consumer groups.
	protocol.CodeUpdateAndCreateSubscriptionGroup:     change(body(newGroup)),
	protocol.CodeUpdateAndCreateSubscriptionGroupList: change(body(newGroups)),
	protocol.CodeDeleteSubscriptionGroup:              change(group("groupName", acl.Delete)),
	protocol.CodeQuoratePurgeTopic:                    change(topic("topic", acl.Delete)).withDryRun(),
	protocol.CodeQuorateDeleteOffsets:                 change(group("group", acl.Delete)).withDryRun(),
	protocol.CodeSetMessageRequestMode:                change(body(requestMode)),
	protocol.CodeInvokeBrokerToResetOffset:            change(topic("topic", acl.Update), group("group", acl.Update)),
	protocol.CodeUpdateAndGetGroupForbidden:           change(topic("topic", acl.Update), group("group", acl.Update)),
	protocol.CodeCloneGroupOffset:                     change(group("destGroup", acl.Update), optional(acl.Topic, "topic", acl.Update)),
	protocol.CodeGetSubscriptionGroupConfig:           query(group("group", acl.Get)),
	protocol.CodeQueryTopicsByConsumer:                query(group("group", acl.Get)),
	protocol.CodeGetConsumerConnectionList:            query(group("consumerGroup", acl.Get)),
	protocol.CodeGetConsumerRunningInfo:               query(group("consumerGroup", acl.Get)),
	protocol.CodeGetConsumeStats:                      query(group("consumerGroup", acl.Get), optional(acl.Topic, "topic", acl.Get), topicList),
	protocol.CodeInvokeBrokerToGetConsumerStatus:      query(topic("topic", acl.Get), group("group", acl.Get)),
	protocol.CodeQueryConsumeTimeSpan:                 query(topic("topic", acl.Get), group("group", acl.Get)),
	protocol.CodeQuerySubscriptionByConsumer:          query(group("group", acl.Get), optional(acl.Topic, "topic", acl.Get)),
	protocol.CodeQueryCorrectionOffset:                query(topic("topic", acl.Get), group("compareGroup", acl.Get)),
	protocol.CodePollingInfo:                          query(topic("topic", acl.Get), group("consumerGroup", acl.Get)),

	// The broker as a whole.
	protocol.CodeGetAllTopicConfig:             list(acl.Get | acl.List),
	protocol.CodeGetAllSubscriptionGroupConfig: list(acl.Get | acl.List),
	protocol.CodeGetSystemTopicListFromBroker:  list(acl.Get | acl.List),
	protocol.CodeGetBrokerConfig:               list(acl.Get),
	protocol.CodeGetBrokerRuntimeInfo:          query(cluster(acl.Get)),
	protocol.CodeGetAllConsumerOffset:          query(cluster(acl.Get)),
	protocol.CodeGetAllDelayOffset:             query(cluster(acl.Get)),
	protocol.CodeGetTimerCheckPoint:            query(cluster(acl.Get)),
	protocol.CodeGetTimerMetrics:               query(cluster(acl.Get)),
	protocol.CodeGetAllMessageRequestMode:      list(acl.Get),
	protocol.CodeGetProducerConnectionList:     query(cluster(acl.Get)),
	protocol.CodeGetAllProducerInfo:            query(cluster(acl.Get)),
	protocol.CodeViewBrokerStatsData:           query(cluster(acl.Get)),
	protocol.CodeGetBrokerConsumeStats:         query(cluster(acl.Get)),
	protocol.CodeGetBrokerHAStatus:             query(cluster(acl.Get)),
	protocol.CodeGetBrokerEpochCache:           query(cluster(acl.Get)),
	protocol.CodeQuorateHAState:                query(cluster(acl.Get)),
	protocol.CodeQuorateExplainAck:             query(cluster(acl.Get)),
	protocol.CodeQuorateListOpenPorts:          query(cluster(acl.Get)),
	protocol.CodeQuorateListEvents:             query(cluster(acl.Get)),
	protocol.CodeQuorateListParked:             list(acl.Get),
	protocol.CodeQuorateQueueEnds:              query(cluster(acl.Get)),
	protocol.CodeQuorateListTimers:             list(acl.Get),
	protocol.CodeQuorateListClients:            list(acl.Get),
	protocol.CodeQuorateListMembers:            list(acl.Get),
	protocol.CodeQuorateListBacklogs:           list(acl.Get),
	protocol.CodeQuorateListTransactions:       list(acl.Get),
	protocol.CodeQuorateConfigSources:          query(cluster(acl.Get)),
	protocol.CodeQuorateCheckConfig:            query(cluster(acl.Update)),
	protocol.CodeUpdateBrokerConfig:            change(cluster(acl.Update)),
	protocol.CodeCleanExpiredConsumeQueue:      change(cluster(acl.Update)),
	protocol.CodeCleanUnusedTopic:              change(cluster(acl.Update)),
	protocol.CodeDeleteExpiredCommitLog:        change(cluster(acl.Update)),
	protocol.CodeQuorateDrain:                  change(cluster(acl.Update)),
	protocol.CodeQuorateResendParked:           change(cluster(acl.Update)),
	protocol.CodeQuorateSetLogLevel:            change(cluster(acl.Update)),

	protocol.CodeQuorateGetDiagnostics: {class: classSuper, audited: true},

	protocol.CodeQuorateTierStatus: query(cluster(acl.Get)),

	protocol.CodeQuorateListTopicSizes: list(acl.Get | acl.List),

	// Quotas.
	protocol.CodeQuorateListQuotas:  list(acl.Get),
	protocol.CodeQuorateSetQuota:    change(cluster(acl.Update)).withDryRun(),
	protocol.CodeQuorateDeleteQuota: change(cluster(acl.Update)).withDryRun(),

	// Mirrors. Their appends bypass the checks of a send.
	protocol.CodeQuorateMirrorStatus: query(cluster(acl.Get)),
	protocol.CodeQuorateChangeMirror: {class: classSuper, audited: true},
	protocol.CodeQuorateMirrorEnds:   {class: classSuper},
	protocol.CodeQuorateMirrorAppend: {class: classSuper},
	protocol.CodeQuorateMirrorRound:  {class: classSuper},

	// Drains, retirements and pauses.
	protocol.CodeQuorateGetScaling:     query(cluster(acl.Get)),
	protocol.CodeQuorateListTopicUsage: query(cluster(acl.Get)),
	protocol.CodeQuorateClaim:          query(cluster(acl.Update)), // the audit log has the changes under a claim, not its renewals
	protocol.CodeQuorateChangeScaling:  change(cluster(acl.Update)),

	// Users and policies.
	protocol.CodeAuthCreateUser:     change(cluster(acl.Update)),
	protocol.CodeAuthUpdateUser:     change(cluster(acl.Update)),
	protocol.CodeAuthDeleteUser:     change(cluster(acl.Update)),
	protocol.CodeAuthCreateACL:      change(cluster(acl.Update)),
	protocol.CodeAuthUpdateACL:      change(cluster(acl.Update)),
	protocol.CodeAuthDeleteACL:      change(cluster(acl.Update)),
	protocol.CodeAuthGetUser:        query(cluster(acl.Get)),
	protocol.CodeAuthListUser:       query(cluster(acl.Get)),
	protocol.CodeAuthGetACL:         query(cluster(acl.Get)),
	protocol.CodeAuthListACL:        query(cluster(acl.Get)),
	protocol.CodeQuorateCheckAccess: messaging(otherUser),
	protocol.CodeQuorateWhoAmI:      {class: classMessaging, quiet: true},
	protocol.CodeQuorateExportUsers: {class: classSuper, audited: true},

	// The checksum of a single byte reveals it, whatever its topic.
	protocol.CodeQuorateLogChecksums: {class: classSuper},

	// It destroys messages of any topic.
	protocol.CodeQuorateAcceptLoss: {class: classSuper, audited: true},

	protocol.CodeQuorateBackupNow:         {class: classSuper, audited: true},
	protocol.CodeQuorateAcceptArchiveLoss: {class: classSuper, audited: true},

	// It lets the broker give up messages that the forgotten member may have.
	protocol.CodeQuorateForgetMember: {class: classSuper, audited: true},

	// Between servers.
	protocol.CodeNotifyMinBrokerIDChange: {class: classInternal, quiet: true},
	protocol.CodeNotifyBrokerRoleChanged: {class: classInternal, quiet: true},
	protocol.CodeExchangeBrokerHAInfo:    {class: classInternal},
	protocol.CodeQuorateSyncTables:       {class: classInternal},
	protocol.CodeQuorateSetAddresses:     {class: classInternal, audited: true},
	protocol.CodeQuorateSyncUsers:        {class: classInternal},
	protocol.CodeQuorateReadLog:          {class: classInternal},
	protocol.CodeQuorateSyncTier:         {class: classInternal},
	protocol.CodeQuorateClusterKeys:      {class: classInternal},
}

// Declares reports whether a request code has a declaration. The gate denies all others.
func Declares(code protocol.RequestCode) bool { return declared[code].class != classUndeclared }

func messaging(needs ...collector) declaration {
	return declaration{class: classMessaging, needs: needs}
}

func query(needs ...collector) declaration { return declaration{class: classAdmin, needs: needs} }

func change(needs ...collector) declaration {
	return declaration{class: classAdmin, audited: true, needs: needs}
}

// list is a query whose handler applies a share.Share.
func list(actions acl.Action) declaration {
	return declaration{class: classAdmin, shared: true, needs: []collector{cluster(actions)}}
}

func (d declaration) withDryRun() declaration {
	d.dryRuns = true
	return d
}

func (d declaration) longPoll() declaration {
	d.polls = true
	return d
}

func (d declaration) onRecord(field string, actions ...acl.Action) declaration {
	d.record = &recordNeed{field: field, actions: actions}
	return d
}
