package differential

// A request is one case. The cases run in order on the same servers, once for each form.
//
// Fields and bodies may use the variables of session.variable, and ${CASE.field} for a response header field of an earlier case.
type request struct {
	name   string // the request code, and after a slash what is special about the case
	fields string // "key=value; key=value"; message properties are "KEY:value,KEY:value"
	body   string
	until  string // repeat the request until its response's code, header and body match this expression
}

const (
	queue         = "topic=$topic; queueId=0"
	unknownQueue  = "topic=unknown; queueId=0"
	consumer      = "consumerGroup=$group; "
	popper        = "consumerGroup=$popGroup; "
	unknownGroup  = "consumerGroup=unknown; "
	topicSettings = "; defaultTopic=TBW102; readQueueNums=1; writeQueueNums=1; topicFilterType=SINGLE_TAG; topicSysFlag=0; order=false; perm="
	send          = "producerGroup=$producer; defaultTopic=TBW102; defaultTopicQueueNums=4; sysFlag=0; bornTimestamp=$now; flag=0; " +
		"reconsumeTimes=0; unitMode=false; batch=false; properties=UNIQ_KEY:$unique,WAIT:true,TAGS:tag,KEYS:key; "
	sendV2 = "a=$producer; b=$topic; c=TBW102; d=4; e=0; f=0; g=$now; h=0; j=0; k=false; m=false; i=UNIQ_KEY:$unique,WAIT:true"
	half   = send + queue + "; sysFlag=4; properties=UNIQ_KEY:$unique,TRAN_MSG:true,PGROUP:$producer"
	reply  = ",MSG_TYPE:reply,CORRELATION_ID:id,TTL:3000,REPLY_TO_CLIENT:"
	pull   = "queueOffset=0; maxMsgNums=1; sysFlag=4; commitOffset=0; suspendTimeoutMillis=0; subscription=*; subVersion=0; expressionType=TAG; "
	pop    = "maxMsgNums=1; invisibleTime=600000; pollTime=0; bornTime=$now; initMode=0; expType=TAG; exp=*; order=false; "
	poll   = "pollTime=0; bornTime=$now; "
	search = "; maxNum=1; beginTimestamp=0; endTimestamp=9000000000000"
	end    = "topic=$topic; producerGroup=$producer; fromTransactionCheck=false; "

	subscription = `{"classFilterMode":false,"topic":"$topic","subString":"tag","tagsSet":["tag"],"codeSet":[114586],"subVersion":1,"expressionType":"TAG"}`
	heartbeat    = `{"clientID":"$client","producerDataSet":[{"groupName":"$producer"}],"consumerDataSet":[{"groupName":"$group",` +
		`"consumeType":"CONSUME_PASSIVELY","messageModel":"CLUSTERING","consumeFromWhere":"CONSUME_FROM_FIRST_OFFSET","unitMode":false,` +
		`"subscriptionDataSet":[` + subscription + `]}]}`
	messageQueue = `{"topic":"$topic","brokerName":"broker-a","queueId":0}`
	locks        = `{"consumerGroup":"$group","clientId":"$client","mqSet":[` + messageQueue + `]}`
	assignment   = `"consumerGroup":"$group","clientId":"$client","strategyName":"AVG","messageModel":"CLUSTERING"}`
	policy       = `"policies":[{"policyType":"Custom","entries":[{"resource":"Topic:$topic","actions":["Pub"],"sourceIps":["127.0.0.1"],"decision":"Allow"}]}]}`
	dataVersion  = `{"counter":1,"stateVersion":0,"timestamp":1}`

	popLite    = "topic=$parent; clientId=$client; maxMsgNum=1; invisibleTime=600000; pollTime=0; bornTime=$now; "
	liteClient = `"clientId":"$client","group":"$liteGroup"`
	mapping    = `{"topic":"$static","scope":"__global__","totalQueues":1,"bname":"broker-b","epoch":1,"dirty":false,"hostedQueues":{"0":[` +
		`{"gen":0,"queueId":0,"bname":"broker-b","logicOffset":0,"startOffset":0,"endOffset":-1,"timeOfStart":-1,"timeOfEnd":-1}]}}`

	member       = "clusterName=$cluster; brokerName=$broker; "
	registration = member + "haServerAddr=$peer; compressed=false; "
	topics       = `{"filterServerList":[],"topicConfigSerializeWrapper":{"dataVersion":` + dataVersion + `,"topicConfigTable":{` +
		`"$routed":{"topicName":"$routed","readQueueNums":1,"writeQueueNums":1,"perm":6,"topicSysFlag":1},` +
		`"$listed":{"topicName":"$listed","readQueueNums":1,"writeQueueNums":1,"perm":6,"topicSysFlag":2}}}}`

	success = "^SUCCESS"
)

var brokerCases = []request{
	// Topics and consumer groups.
	{"UPDATE_AND_CREATE_TOPIC", "topic=$topic" + topicSettings + "6", "", ""},
	{"UPDATE_AND_CREATE_TOPIC/read-only", "topic=$readOnly" + topicSettings + "4", "", ""},
	{"UPDATE_AND_CREATE_TOPIC/write-only", "topic=$writeOnly" + topicSettings + "2", "", ""},
	{"UPDATE_AND_CREATE_TOPIC/illegal name", "topic=a b" + topicSettings + "6", "", ""},
	{"UPDATE_AND_CREATE_TOPIC/system topic", "topic=SCHEDULE_TOPIC_XXXX" + topicSettings + "6", "", ""},
	{"UPDATE_AND_CREATE_TOPIC/unknown attribute", "attributes=+unknown=1; topic=$topic" + topicSettings + "6", "", ""},
	{"UPDATE_AND_CREATE_TOPIC_LIST", "", `{"topicConfigList":[{"topicName":"$empty","readQueueNums":1,"writeQueueNums":1,"perm":6},` +
		`{"topicName":"$forbidden","readQueueNums":1,"writeQueueNums":1,"perm":6}]}`, ""},
	{"GET_TOPIC_CONFIG", "topic=$topic", "", ""},
	{"GET_TOPIC_CONFIG/unknown topic", "topic=unknown", "", ""},
	{"GET_ALL_TOPIC_CONFIG", "", "", ""},
	{"GET_ALL_TOPIC_CONFIG/page", "topicSeq=0; maxTopicNum=2", "", ""},
	{"GET_SYSTEM_TOPIC_LIST_FROM_BROKER", "", "", ""},
	{"UPDATE_AND_CREATE_SUBSCRIPTIONGROUP", "", `{"groupName":"$group"}`, ""},
	{"UPDATE_AND_CREATE_SUBSCRIPTIONGROUP/illegal name", "", `{"groupName":"a b"}`, ""},
	{"UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST", "", `{"groupConfigList":[{"groupName":"$popGroup"},{"groupName":"$orderly"},{"groupName":"$disabled","consumeEnable":false}]}`, ""},
	{"GET_SUBSCRIPTIONGROUP_CONFIG", "group=$group", "", ""},
	{"GET_SUBSCRIPTIONGROUP_CONFIG/unknown group", "group=unknown", "", ""},
	{"UPDATE_AND_GET_GROUP_FORBIDDEN", "group=$group; topic=$forbidden; readable=false", "", ""},
	{"GET_ALL_SUBSCRIPTIONGROUP_CONFIG", "", "", ""},
	{"GET_ALL_SUBSCRIPTIONGROUP_CONFIG/page", "groupSeq=0; maxGroupNum=2", "", ""},

	// Clients.
	{"HEART_BEAT", "", heartbeat, ""},
	{"HEART_BEAT/fingerprint", "", `{"heartbeatFingerprint":7,"withoutSub":false,` + heartbeat[1:], ""},
	{"CHECK_CLIENT_CONFIG", "", `{"clientId":"$client","group":"$group","subscriptionData":` + subscription + `}`, ""},
	{"CHECK_CLIENT_CONFIG/bad SQL", "", `{"clientId":"$client","group":"$group","subscriptionData":{"topic":"$topic","subString":"a >","expressionType":"SQL92"}}`, ""},
	{"GET_CONSUMER_LIST_BY_GROUP", consumer, "", ""},
	{"GET_CONSUMER_LIST_BY_GROUP/unknown group", unknownGroup, "", ""},
	{"GET_CONSUMER_CONNECTION_LIST", consumer, "", ""},
	{"GET_CONSUMER_CONNECTION_LIST/unknown group", unknownGroup, "", ""},
	{"GET_PRODUCER_CONNECTION_LIST", "producerGroup=$producer", "", ""},
	{"GET_PRODUCER_CONNECTION_LIST/unknown group", "producerGroup=unknown", "", ""},
	{"GET_ALL_PRODUCER_INFO", "", "", ""},
	{"GET_CONSUMER_RUNNING_INFO", consumer + "clientId=$client; jstackEnable=false", "", ""},
	{"GET_CONSUMER_RUNNING_INFO/unknown client", consumer + "clientId=unknown; jstackEnable=false", "", ""},
	{"INVOKE_BROKER_TO_GET_CONSUMER_STATUS", "topic=$topic; group=$group", "", ""},
	{"INVOKE_BROKER_TO_GET_CONSUMER_STATUS/unknown group", "topic=$topic; group=unknown", "", ""},
	{"QUERY_SUBSCRIPTION_BY_CONSUMER", "topic=$topic; group=$group", "", ""},
	{"QUERY_SUBSCRIPTION_BY_CONSUMER/unknown group", "topic=$topic; group=unknown", "", ""},
	{"LOCK_BATCH_MQ", "", locks, ""},
	{"LOCK_BATCH_MQ/locked", "", `{"consumerGroup":"$group","clientId":"other","mqSet":[` + messageQueue + `]}`, ""},
	{"UNLOCK_BATCH_MQ", "", locks, ""},

	// Sends.
	{"SEND_MESSAGE", send + queue, "body", ""},
	{"SEND_MESSAGE/unknown topic", send + unknownQueue, "body", ""},
	{"SEND_MESSAGE/unknown queue", send + "topic=$topic; queueId=9", "body", ""},
	{"SEND_MESSAGE/read-only topic", send + "topic=$readOnly; queueId=0", "body", ""},
	{"SEND_MESSAGE/system topic", send + "topic=SCHEDULE_TOPIC_XXXX; queueId=0", "body", ""},
	{"SEND_MESSAGE/illegal topic", send + "topic=a b; queueId=0", "body", ""},
	{"SEND_MESSAGE/too large", send + queue, "$large", ""},
	{"SEND_MESSAGE/missing field", "topic=$topic", "body", ""},
	{"SEND_MESSAGE_V2", sendV2, "body", ""},
	{"SEND_BATCH_MESSAGE", sendV2 + "; m=true", "$batch", ""},
	{"SEND_MESSAGE/delay level", send + queue + "; properties=UNIQ_KEY:$unique,DELAY:18", "body", ""},
	{"SEND_MESSAGE/short delay", send + "topic=$writeOnly; queueId=0; properties=UNIQ_KEY:$unique,DELAY:1", "body", ""},
	{"SEND_MESSAGE/timer", send + queue + "; properties=UNIQ_KEY:$unique,TIMER_DELAY_SEC:3600", "body", ""},
	{"SEND_MESSAGE/timer too late", send + queue + "; properties=UNIQ_KEY:$unique,TIMER_DELAY_SEC:999999999", "body", ""},
	{"GET_TIMER_METRICS", "", "", "$topic"},
	{"GET_TIMER_CHECK_POINT", "", "", ""},
	{"RECALL_MESSAGE", "producerGroup=$producer; topic=$topic; recallHandle=${SEND_MESSAGE/timer.recallHandle}", "", ""},
	{"RECALL_MESSAGE/bad handle", "producerGroup=$producer; topic=$topic; recallHandle=bad", "", ""},
	{"RECALL_MESSAGE/unknown topic", "producerGroup=$producer; topic=unknown; recallHandle=${SEND_MESSAGE/timer.recallHandle}", "", ""},
	{"SEND_REPLY_MESSAGE", send + queue + "; properties=UNIQ_KEY:$unique" + reply + "$client", "body", ""},
	{"SEND_REPLY_MESSAGE_V2", sendV2 + reply + "$client", "body", ""},
	{"SEND_REPLY_MESSAGE_V2/unknown client", sendV2 + reply + "unknown", "body", ""},
	{"SEND_MESSAGE/half", half, "body", ""},
	{"END_TRANSACTION", end + "commitOrRollback=8; msgId=${SEND_MESSAGE/half.transactionId}; tranStateTableOffset=${SEND_MESSAGE/half.queueOffset}; commitLogOffset=${SEND_MESSAGE/half.offset}", "", ""},
	{"SEND_MESSAGE/second half", half, "body", ""},
	{"RESUME_CHECK_HALF_MESSAGE", "topic=$topic; msgId=${SEND_MESSAGE/second half.msgId}", "", ""},
	{"RESUME_CHECK_HALF_MESSAGE/bad id", "topic=$topic; msgId=bad", "", ""},
	{"END_TRANSACTION/rollback", end + "commitOrRollback=12; msgId=${SEND_MESSAGE/second half.transactionId}; tranStateTableOffset=${SEND_MESSAGE/second half.queueOffset}; commitLogOffset=${SEND_MESSAGE/second half.offset}", "", ""},
	{"END_TRANSACTION/unknown message", end + "commitOrRollback=8; msgId=id; tranStateTableOffset=0; commitLogOffset=999999999", "", ""},

	// Offsets and queries. The queue has two single messages, a batch of two, three replies and a committed message.
	{"GET_MAX_OFFSET", queue, "", "offset=[7-9]"},
	{"GET_MAX_OFFSET/unknown topic", unknownQueue, "", ""},
	{"GET_MIN_OFFSET", queue, "", ""},
	{"GET_MIN_OFFSET/unknown topic", unknownQueue, "", ""},
	{"SEARCH_OFFSET_BY_TIMESTAMP", queue + "; timestamp=$now", "", ""},
	{"SEARCH_OFFSET_BY_TIMESTAMP/unknown topic", unknownQueue + "; timestamp=$now", "", ""},
	{"GET_EARLIEST_MSG_STORETIME", queue, "", ""},
	{"GET_EARLIEST_MSG_STORETIME/unknown topic", unknownQueue, "", ""},
	{"QUERY_MESSAGE", "topic=$topic; key=key" + search, "", success},
	{"QUERY_MESSAGE/unique key", "topic=$topic; _UNIQUE_KEY_QUERY=true; key=${SEND_MESSAGE.transactionId}" + search, "", ""},
	{"QUERY_MESSAGE/unknown key", "topic=$topic; key=unknown" + search, "", ""},
	{"VIEW_MESSAGE_BY_ID", "topic=$topic; offset=${SEND_MESSAGE.offset}", "", ""},
	{"VIEW_MESSAGE_BY_ID/delay level", "topic=$topic; offset=${SEND_MESSAGE/delay level.offset}", "", ""},
	{"VIEW_MESSAGE_BY_ID/timer", "topic=$topic; offset=${SEND_MESSAGE/timer.offset}", "", ""},
	{"VIEW_MESSAGE_BY_ID/half", "topic=$topic; offset=${SEND_MESSAGE/half.offset}", "", ""},
	{"VIEW_MESSAGE_BY_ID/unknown message", "topic=$topic; offset=999999999", "", ""},
	{"QUERY_CONSUME_QUEUE", consumer + queue + "; index=0; count=2", "", ""},
	{"QUERY_CONSUME_QUEUE/unknown group", unknownGroup + queue + "; index=0; count=2", "", ""},
	{"QUERY_CONSUME_QUEUE/unknown topic", unknownQueue + "; index=0; count=2", "", ""},
	{"QUERY_CONSUME_QUEUE/after the end", queue + "; index=99; count=2", "", ""},
	{"GET_TOPIC_STATS_INFO", "topic=$topic", "", ""},
	{"GET_TOPIC_STATS_INFO/unknown topic", "topic=unknown", "", ""},

	// Pulls and consumer offsets.
	{"PULL_MESSAGE", pull + consumer + queue, "", ""},
	{"PULL_MESSAGE/batch", pull + consumer + queue + "; queueOffset=2", "", ""},
	{"PULL_MESSAGE/no message", pull + consumer + "topic=$empty; queueId=0", "", ""},
	{"PULL_MESSAGE/no match", pull + consumer + queue + "; subscription=other", "", ""},
	{"PULL_MESSAGE/after the end", pull + consumer + queue + "; queueOffset=99", "", ""},
	{"PULL_MESSAGE/unknown topic", pull + consumer + unknownQueue, "", ""},
	{"PULL_MESSAGE/unknown queue", pull + consumer + "topic=$topic; queueId=9", "", ""},
	{"PULL_MESSAGE/unknown group", pull + unknownGroup + queue, "", ""},
	{"PULL_MESSAGE/disabled group", pull + "consumerGroup=$disabled; " + queue, "", ""},
	{"PULL_MESSAGE/write-only topic", pull + consumer + "topic=$writeOnly; queueId=0", "", ""},
	{"PULL_MESSAGE/forbidden topic", pull + consumer + "topic=$forbidden; queueId=0; sysFlag=0", "", ""},
	{"PULL_MESSAGE/no subscription", pull + popper + queue + "; sysFlag=0", "", ""},
	{"PULL_MESSAGE/newer tags", pull + consumer + queue + "; sysFlag=0; subVersion=2", "", ""},
	{"PULL_MESSAGE/newer subscription", pull + consumer + queue + "; sysFlag=0; subVersion=2; expressionType=SQL92", "", ""},
	{"PULL_MESSAGE/bad SQL", pull + consumer + queue + "; expressionType=SQL92; subscription=a >", "", ""},
	{"LITE_PULL_MESSAGE", pull + consumer + queue + "; sysFlag=20", "", ""},
	{"QUERY_CONSUMER_OFFSET/no offset", consumer + queue + "; setZeroIfNotFound=false", "", ""},
	{"UPDATE_CONSUMER_OFFSET", consumer + queue + "; commitOffset=1", "", ""},
	{"UPDATE_CONSUMER_OFFSET/unknown topic", consumer + unknownQueue + "; commitOffset=1", "", ""},
	{"QUERY_CONSUMER_OFFSET", consumer + queue, "", ""},
	{"QUERY_CONSUMER_OFFSET/unknown topic", consumer + "topic=absent; queueId=0", "", ""},
	{"QUERY_CONSUMER_OFFSET/unused queue", consumer + "topic=$empty; queueId=0", "", ""},
	{"QUERY_CONSUMER_OFFSET/unknown group", unknownGroup + queue, "", ""},
	{"GET_ALL_CONSUMER_OFFSET", "", "", ""},
	{"GET_ALL_DELAY_OFFSET", "", "", `"offsetTable":{"?\d`},
	{"GET_CONSUME_STATS", consumer + "topic=$topic", "", ""},
	{"GET_CONSUME_STATS/unknown group", unknownGroup, "", ""},
	{"GET_CONSUME_STATS/unknown topic", consumer + "topic=absent", "", ""},
	{"GET_BROKER_CONSUME_STATS", "isOrder=false", "", ""},
	{"QUERY_TOPIC_CONSUME_BY_WHO", "topic=$topic", "", ""},
	{"QUERY_TOPIC_CONSUME_BY_WHO/unknown topic", "topic=absent", "", ""},
	{"QUERY_TOPICS_BY_CONSUMER", "group=$group", "", ""},
	{"QUERY_TOPICS_BY_CONSUMER/unknown group", "group=unknown", "", ""},
	{"QUERY_CONSUME_TIME_SPAN", "topic=$topic; group=$group", "", ""},
	{"QUERY_CONSUME_TIME_SPAN/unknown topic", "topic=unknown; group=$group", "", ""},
	{"QUERY_CORRECTION_OFFSET", "topic=$topic; compareGroup=$group", "", ""},
	{"CLONE_GROUP_OFFSET", "srcGroup=$group; destGroup=$disabled; topic=$topic; offline=false", "", ""},
	{"INVOKE_BROKER_TO_RESET_OFFSET", "topic=$topic; group=$group; timestamp=0; isForce=true; queueId=-1", "", ""},
	{"INVOKE_BROKER_TO_RESET_OFFSET/after the end", queue + "; group=$group; timestamp=0; isForce=true; offset=99", "", ""},
	{"INVOKE_BROKER_TO_RESET_OFFSET/unknown topic", "topic=unknown; group=$group; timestamp=0; isForce=true", "", ""},
	{"INVOKE_BROKER_TO_RESET_OFFSET/unknown group", "topic=$topic; group=unknown; timestamp=0; isForce=true", "", ""},
	{"UPDATE_CONSUMER_OFFSET/unknown group", "consumerGroup=absent; " + queue + "; commitOffset=1", "", ""},
	{"CONSUME_MESSAGE_DIRECTLY", consumer + "clientId=$client; topic=$topic; msgId=${SEND_MESSAGE.msgId}", "", ""},
	{"CONSUME_MESSAGE_DIRECTLY/unknown client", consumer + "clientId=unknown; topic=$topic; msgId=${SEND_MESSAGE.msgId}", "", ""},
	{"CONSUMER_SEND_MSG_BACK", "group=$group; offset=${SEND_MESSAGE.offset}; delayLevel=18; unitMode=false; maxReconsumeTimes=16", "", ""},
	{"CONSUMER_SEND_MSG_BACK/dead letter", "group=$group; offset=${SEND_MESSAGE.offset}; delayLevel=-1; originTopic=$topic; unitMode=false", "", ""},
	{"CONSUMER_SEND_MSG_BACK/unknown group", "group=unknown; offset=${SEND_MESSAGE.offset}; delayLevel=0; unitMode=false", "", ""},
	{"CONSUMER_SEND_MSG_BACK/unknown message", "group=$group; offset=999999999; delayLevel=0; unitMode=false", "", ""},
	{"PULL_MESSAGE/dead letter", pull + consumer + "topic=%DLQ%$group; queueId=0", "", success},

	// POP.
	{"QUERY_ASSIGNMENT", "", `{"topic":"$topic",` + assignment, `"queueId"`},
	{"QUERY_ASSIGNMENT/unknown topic", "", `{"topic":"unknown",` + assignment, ""},
	{"SET_MESSAGE_REQUEST_MODE", "", `{"topic":"$topic","consumerGroup":"$group","mode":"POP","popShareQueueNum":0}`, ""},
	{"SET_MESSAGE_REQUEST_MODE/retry topic", "", `{"topic":"%RETRY%$group","consumerGroup":"$group","mode":"POP"}`, ""},
	{"QUERY_ASSIGNMENT/POP", "", `{"topic":"$topic",` + assignment, ""},
	{"GET_ALL_MESSAGE_REQUEST_MODE", "", "", ""},
	{"NOTIFICATION", poll + popper + queue, "", ""},
	{"NOTIFICATION/unknown topic", poll + popper + unknownQueue, "", ""},
	{"NOTIFICATION/unknown group", poll + unknownGroup + queue, "", ""},
	{"POLLING_INFO", popper + queue, "", ""},
	{"POLLING_INFO/unknown topic", popper + unknownQueue, "", ""},
	{"POLLING_INFO/unknown group", unknownGroup + queue, "", ""},
	{"PEEK_MESSAGE", popper + queue + "; maxMsgNums=1", "", ""},
	{"PEEK_MESSAGE/no message", popper + "topic=$empty; queueId=0; maxMsgNums=1", "", ""},
	{"PEEK_MESSAGE/unknown topic", popper + unknownQueue + "; maxMsgNums=1", "", ""},
	{"PEEK_MESSAGE/unknown group", unknownGroup + queue + "; maxMsgNums=1", "", ""},
	{"POP_MESSAGE", pop + popper + queue, "", success},
	{"POP_MESSAGE/orderly", pop + "consumerGroup=$orderly; " + queue + "; order=true", "", ""},
	{"POP_MESSAGE/no message", pop + popper + "topic=$empty; queueId=0", "", ""},
	{"POP_MESSAGE/too many", pop + popper + queue + "; maxMsgNums=33", "", ""},
	{"POP_MESSAGE/unknown topic", pop + popper + unknownQueue, "", ""},
	{"POP_MESSAGE/unknown queue", pop + popper + "topic=$topic; queueId=9", "", ""},
	{"POP_MESSAGE/unknown group", pop + unknownGroup + queue, "", ""},
	{"POP_MESSAGE/disabled group", pop + "consumerGroup=$disabled; " + queue, "", ""},
	{"POP_MESSAGE/write-only topic", pop + popper + "topic=$writeOnly; queueId=0", "", ""},
	{"CHANGE_MESSAGE_INVISIBLETIME", popper + queue + "; offset=0; invisibleTime=600000; extraInfo=${POP_MESSAGE.receipt}", "", ""},
	{"CHANGE_MESSAGE_INVISIBLETIME/unknown topic", popper + unknownQueue + "; offset=0; invisibleTime=1; extraInfo=${POP_MESSAGE.receipt}", "", ""},
	{"CHANGE_MESSAGE_INVISIBLETIME/after the end", popper + queue + "; offset=99; invisibleTime=1; extraInfo=${POP_MESSAGE.receipt}", "", ""},
	{"ACK_MESSAGE", popper + queue + "; offset=0; extraInfo=${CHANGE_MESSAGE_INVISIBLETIME.receipt}", "", ""},
	{"ACK_MESSAGE/again", popper + queue + "; offset=0; extraInfo=${CHANGE_MESSAGE_INVISIBLETIME.receipt}", "", ""},
	{"ACK_MESSAGE/unknown topic", popper + unknownQueue + "; offset=0; extraInfo=${POP_MESSAGE.receipt}", "", ""},
	{"ACK_MESSAGE/after the end", popper + queue + "; offset=99; extraInfo=${POP_MESSAGE.receipt}", "", ""},
	{"BATCH_ACK_MESSAGE", "", `{"brokerName":"broker-a","acks":[{"c":"$popGroup","t":"$topic","r":"0","so":0,"q":0,"rq":${POP_MESSAGE.reviveQid},"pt":${POP_MESSAGE.popTime},"it":600000,"b":"AQ=="}]}`, ""},
	{"BATCH_ACK_MESSAGE/empty", "", `{"brokerName":"broker-a","acks":[]}`, ""},

	// Users and ACLs.
	{"AUTH_CREATE_USER", "username=$user", `{"username":"$user","password":"secret","userType":"Normal"}`, ""},
	{"AUTH_CREATE_USER/again", "username=$user", `{"username":"$user","password":"secret","userType":"Normal"}`, ""},
	{"AUTH_CREATE_USER/other password", "username=$user", `{"username":"$user","password":"other","userType":"Normal"}`, ""},
	{"AUTH_UPDATE_USER", "username=$user", `{"username":"$user","password":"changed"}`, ""},
	{"AUTH_UPDATE_USER/unknown user", "username=unknown", `{"username":"unknown","password":"changed"}`, ""},
	{"AUTH_GET_USER", "username=$user", "", ""},
	{"AUTH_GET_USER/unknown user", "username=unknown", "", ""},
	{"AUTH_LIST_USER", "filter=$user", "", ""},
	{"AUTH_LIST_USER/no match", "filter=unknown", "", ""},
	{"AUTH_CREATE_ACL", "subject=User:$user", `{"subject":"User:$user",` + policy, ""},
	{"AUTH_CREATE_ACL/unknown user", "subject=User:unknown", `{"subject":"User:unknown",` + policy, ""},
	{"AUTH_UPDATE_ACL", "subject=User:$user", `{"subject":"User:$user",` + policy, ""},
	{"AUTH_GET_ACL", "subject=User:$user", "", ""},
	{"AUTH_GET_ACL/unknown user", "subject=User:unknown", "", ""},
	{"AUTH_LIST_ACL", "subjectFilter=$user", "", ""},
	{"AUTH_LIST_ACL/no match", "subjectFilter=unknown", "", ""},
	{"AUTH_DELETE_ACL", "subject=User:$user", "", ""},
	{"AUTH_DELETE_USER", "username=$user", "", ""},
	{"AUTH_DELETE_USER/unknown user", "username=unknown", "", ""},

	// The broker.
	{"UPDATE_BROKER_CONFIG", "", "fileReservedTime=100", ""},
	{"UPDATE_BROKER_CONFIG/protected key", "", "brokerConfigPath=other", ""},
	{"GET_BROKER_CONFIG", "", "", ""},
	{"GET_BROKER_RUNTIME_INFO", "", "", `"putTps":"\d`},
	{"VIEW_BROKER_STATS_DATA", "statsName=TOPIC_PUT_NUMS; statsKey=$topic", "", ""},
	{"VIEW_BROKER_STATS_DATA/group", "statsName=GROUP_GET_NUMS; statsKey=$topic@$group", "", ""},
	{"VIEW_BROKER_STATS_DATA/retries", "statsName=SNDBCK_PUT_NUMS; statsKey=$topic@$group", "", ""},
	{"VIEW_BROKER_STATS_DATA/broker", "statsName=BROKER_PUT_NUMS; statsKey=DefaultCluster", "", ""},
	{"VIEW_BROKER_STATS_DATA/unknown topic", "statsName=TOPIC_PUT_NUMS; statsKey=unknown", "", ""},
	{"GET_BROKER_HA_STATUS", "", "", ""},
	{"EXCHANGE_BROKER_HA_INFO", "", "", ""},
	{"NOTIFY_MIN_BROKER_ID_CHANGE", "minBrokerId=0; brokerName=broker-a; minBrokerAddr=$server", "", ""},
	{"GET_BROKER_EPOCH_CACHE/no Controller", "", "", ""},

	// Removal.
	{"UNREGISTER_CLIENT", "clientID=$client; producerGroup=$producer; consumerGroup=$group", "", ""},
	{"UNREGISTER_CLIENT/unknown client", "clientID=unknown; consumerGroup=unknown", "", ""},
	{"DELETE_SUBSCRIPTIONGROUP", "groupName=$group; cleanOffset=true", "", ""},
	{"DELETE_SUBSCRIPTIONGROUP/unknown group", "groupName=unknown; cleanOffset=false", "", ""},
	{"DELETE_TOPIC_IN_BROKER", "topic=$topic", "", ""},
	{"DELETE_TOPIC_IN_BROKER/unknown topic", "topic=unknown", "", ""},
	{"DELETE_TOPIC_IN_BROKER/system topic", "topic=SCHEDULE_TOPIC_XXXX", "", ""},
	{"CLEAN_UNUSED_TOPIC", "", "", ""},
	{"CLEAN_EXPIRED_CONSUMEQUEUE", "", "", ""},
	{"DELETE_EXPIRED_COMMITLOG", "", "", ""},
}

// controlledCases go to the master of a group in Controller mode.
var controlledCases = []request{
	{"GET_BROKER_EPOCH_CACHE", "", "", `"epoch"`},
	{"SEND_MESSAGE/creates topic", send + queue, "body", success},
	{"HEART_BEAT/creates group", "", heartbeat, ""},
	{"PULL_MESSAGE/creates group", pull + popper + queue, "", success},
	{"UPDATE_AND_CREATE_TOPIC/before a reset", "topic=$reset" + topicSettings + "6", "", ""},
	{"UPDATE_CONSUMER_OFFSET/before a reset", consumer + "topic=$reset; queueId=0; commitOffset=0", "", ""},
	{"INVOKE_BROKER_TO_RESET_OFFSET/by clients", "topic=$reset; group=$group; timestamp=0; isForce=true", "", ""},
	{"UPDATE_CONSUMER_OFFSET/no client", popper + "topic=$reset; queueId=0; commitOffset=0", "", ""},
	{"INVOKE_BROKER_TO_RESET_OFFSET/no client", "topic=$reset; group=$popGroup; timestamp=0; isForce=true", "", ""},

	// Lite topics.
	{"UPDATE_AND_CREATE_TOPIC/lite", "attributes=+message.type=LITE,+lite.topic.expiration=60; topic=$parent" + topicSettings + "6", "", ""},
	{"UPDATE_AND_CREATE_SUBSCRIPTIONGROUP/lite", "", `{"groupName":"$liteGroup","attributes":{"+lite.bind.topic":"$parent"}}`, ""},
	{"LITE_SUBSCRIPTION_CTL", "", `{"subscriptionSet":[{"action":"PARTIAL_ADD","liteTopicSet":["a"],"topic":"$parent",` + liteClient + `}]}`, ""},
	{"LITE_SUBSCRIPTION_CTL/empty", "", `{"subscriptionSet":[]}`, ""},
	{"POP_LITE_MESSAGE/no message", popLite + "consumerGroup=$liteGroup", "", ""},
	{"SEND_MESSAGE/lite", send + "topic=$parent; queueId=0; properties=UNIQ_KEY:$unique,__LITE_TOPIC:a", "body", ""},
	{"POP_LITE_MESSAGE", popLite + "consumerGroup=$liteGroup", "", success},
	{"POP_LITE_MESSAGE/other group", popLite + "consumerGroup=$group", "", ""},
	{"GET_BROKER_LITE_INFO", "", "", ""},
	{"GET_PARENT_TOPIC_INFO", "topic=$parent", "", ""},
	{"GET_PARENT_TOPIC_INFO/unknown topic", "topic=unknown", "", ""},
	{"GET_LITE_TOPIC_INFO", "parentTopic=$parent; liteTopic=a", "", ""},
	{"GET_LITE_CLIENT_INFO", "parentTopic=$parent; group=$liteGroup; clientId=$client; maxCount=10", "", ""},
	{"GET_LITE_GROUP_INFO", "group=$liteGroup; liteTopic=a; topK=1", "", ""},
	{"TRIGGER_LITE_DISPATCH", "group=$liteGroup; clientId=$client", "", ""},

	// Static topics.
	{"UPDATE_AND_CREATE_STATIC_TOPIC", "force=false; topic=$static" + topicSettings + "6", mapping, ""},
	{"GET_TOPIC_CONFIG/static", "topic=$static; lo=true", "", ""},
	{"SEND_MESSAGE/static", send + "topic=$static; queueId=0", "body", ""},
	{"PULL_MESSAGE/static", pull + consumer + "topic=$static; queueId=0", "", success},

	{"NOTIFY_BROKER_ROLE_CHANGED", "masterAddress=$server; masterEpoch=1; syncStateSetEpoch=1; masterBrokerId=1", `{"syncStateSet":[1],"syncStateSetEpoch":1}`, ""},
}

var nameServerCases = []request{
	{"PUT_KV_CONFIG", "namespace=space; key=key; value=value", "", ""},
	{"GET_KV_CONFIG", "namespace=space; key=key", "", ""},
	{"GET_KV_CONFIG/unknown key", "namespace=space; key=unknown", "", ""},
	{"GET_KVLIST_BY_NAMESPACE", "namespace=space", "", ""},
	{"GET_KVLIST_BY_NAMESPACE/unknown namespace", "namespace=unknown", "", ""},
	{"DELETE_KV_CONFIG", "namespace=space; key=key", "", ""},
	{"REGISTER_BROKER", registration + "brokerId=0; brokerAddr=$peer", topics, ""},
	{"REGISTER_BROKER/replica", registration + "brokerId=1; brokerAddr=$replica", topics, ""},
	{"REGISTER_BROKER/bad checksum", registration + "brokerId=0; brokerAddr=$peer; bodyCrc32=1", topics, ""},
	{"BROKER_HEARTBEAT", member + "brokerAddr=$peer", "", ""},
	{"QUERY_DATA_VERSION", member + "brokerId=0; brokerAddr=$peer", dataVersion, ""},
	{"QUERY_DATA_VERSION/unknown broker", "clusterName=unknown; brokerName=unknown; brokerId=0; brokerAddr=$peer", dataVersion, ""},
	{"GET_BROKER_MEMBER_GROUP", member, "", ""},
	{"GET_BROKER_MEMBER_GROUP/unknown broker", "clusterName=unknown; brokerName=unknown", "", ""},
	{"GET_ROUTEINFO_BY_TOPIC", "topic=$routed", "", success},
	{"GET_ROUTEINFO_BY_TOPIC/standard JSON", "topic=$routed; acceptStandardJsonOnly=true", "", ""},
	{"GET_ROUTEINFO_BY_TOPIC/unknown topic", "topic=unknown", "", ""},
	{"GET_BROKER_CLUSTER_INFO", "", "", ""},
	{"GET_ALL_TOPIC_LIST_FROM_NAMESERVER", "", "", ""},
	{"GET_TOPICS_BY_CLUSTER", "cluster=$cluster", "", ""},
	{"GET_TOPICS_BY_CLUSTER/unknown cluster", "cluster=unknown", "", ""},
	{"GET_SYSTEM_TOPIC_LIST_FROM_NS", "", "", ""},
	{"GET_UNIT_TOPIC_LIST", "", "", ""},
	{"GET_HAS_UNIT_SUB_TOPIC_LIST", "", "", ""},
	{"GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST", "", "", ""},
	{"WIPE_WRITE_PERM_OF_BROKER", "brokerName=$broker", "", ""},
	{"WIPE_WRITE_PERM_OF_BROKER/unknown broker", "brokerName=unknown", "", ""},
	{"ADD_WRITE_PERM_OF_BROKER", "brokerName=$broker", "", ""},
	{"REGISTER_TOPIC_IN_NAMESRV", "topic=$added", `{"queueDatas":[{"brokerName":"$broker","readQueueNums":1,"writeQueueNums":1,"perm":6}]}`, ""},
	{"DELETE_TOPIC_IN_NAMESRV", "topic=$added", "", ""},
	{"DELETE_TOPIC_IN_NAMESRV/unknown topic", "topic=unknown; clusterName=$cluster", "", ""},
	{"UNREGISTER_BROKER/replica", member + "brokerId=1; brokerAddr=$replica", "", ""},
	{"UNREGISTER_BROKER", member + "brokerId=0; brokerAddr=$peer", "", ""},
	{"UPDATE_NAMESRV_CONFIG", "", "orderMessageEnable=false", ""},
	{"UPDATE_NAMESRV_CONFIG/protected key", "", "kvConfigPath=other", ""},
	{"GET_NAMESRV_CONFIG", "", "", ""},
}

var controllerCases = []request{
	{"CONTROLLER_GET_METADATA_INFO", "", "", "isLeader=true"},
	{"CONTROLLER_GET_NEXT_BROKER_ID", member, "", success},
	{"CONTROLLER_APPLY_BROKER_ID", member + "appliedBrokerId=1; registerCheckCode=$peer;1", "", ""},
	{"CONTROLLER_APPLY_BROKER_ID/taken", member + "appliedBrokerId=1; registerCheckCode=$replica;1", "", ""},
	{"CONTROLLER_APPLY_BROKER_ID/replica", member + "appliedBrokerId=2; registerCheckCode=$replica;1", "", ""},
	{"CONTROLLER_REGISTER_BROKER", member + "brokerId=1; brokerAddress=$peer; invokeTime=$now", "", ""},
	{"CONTROLLER_REGISTER_BROKER/unknown broker", "clusterName=unknown; brokerName=unknown; brokerId=1; brokerAddress=$peer; invokeTime=$now", "", ""},
	{"BROKER_HEARTBEAT/Controller", member + "brokerId=1; brokerAddr=$peer; epoch=0; maxOffset=0; confirmOffset=0; heartbeatTimeoutMills=600000; electionPriority=1", "", ""},
	{"CONTROLLER_ELECT_MASTER", member + "brokerId=1; designateElect=false", "", success},
	{"CONTROLLER_ELECT_MASTER/again", member + "brokerId=1; designateElect=false", "", ""},
	{"CONTROLLER_ELECT_MASTER/unknown broker", "clusterName=unknown; brokerName=unknown; brokerId=1; designateElect=false", "", ""},
	{"CONTROLLER_REGISTER_BROKER/replica", member + "brokerId=2; brokerAddress=$replica; invokeTime=$now", "", ""},
	{"BROKER_HEARTBEAT/replica", member + "brokerId=2; brokerAddr=$replica; epoch=1; maxOffset=0; confirmOffset=0; heartbeatTimeoutMills=600000; electionPriority=1", "", ""},
	{"CONTROLLER_GET_SYNC_STATE_DATA", "", `["$broker"]`, ""},
	{"CONTROLLER_GET_SYNC_STATE_DATA/unknown broker", "", `["unknown"]`, ""},
	{"CONTROLLER_ALTER_SYNC_STATE_SET", member + "masterBrokerId=1; masterEpoch=1", `{"syncStateSet":[1,2],"syncStateSetEpoch":1}`, ""},
	{"CONTROLLER_ALTER_SYNC_STATE_SET/old epoch", member + "masterBrokerId=1; masterEpoch=0", `{"syncStateSet":[1],"syncStateSetEpoch":2}`, ""},
	{"CONTROLLER_ALTER_SYNC_STATE_SET/not master", member + "masterBrokerId=2; masterEpoch=1", `{"syncStateSet":[2],"syncStateSetEpoch":2}`, ""},
	{"CONTROLLER_GET_REPLICA_INFO", member, "", ""},
	{"CONTROLLER_GET_REPLICA_INFO/unknown broker", "brokerName=unknown", "", ""},
	{"GET_BROKER_MEMBER_GROUP/Controller", member, "", ""},
	{"CLEAN_BROKER_DATA/alive", member + "isCleanLivingBroker=false", "", ""},
	{"CLEAN_BROKER_DATA", member + "isCleanLivingBroker=true", "", ""},
	{"CLEAN_BROKER_DATA/unknown broker", "clusterName=unknown; brokerName=unknown; isCleanLivingBroker=false", "", ""},
	{"UPDATE_CONTROLLER_CONFIG", "", "notifyBrokerRoleChanged=true", ""},
	{"UPDATE_CONTROLLER_CONFIG/protected key", "", "configStorePath=other", ""},
	{"GET_CONTROLLER_CONFIG", "", "", ""},
}
