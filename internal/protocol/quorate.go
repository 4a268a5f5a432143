package protocol

// Requests that only this product has. Their codes lie between 29000 and 29099, where RocketMQ has none; a broker of
// RocketMQ answers them with REQUEST_CODE_NOT_SUPPORTED. Never renumber.

// GetHAStateRequest is QUORATE_HA_STATE: everything one acknowledgement depends on, as this broker sees it now.
type GetHAStateRequest struct {
	Members *bool `ext:"members"` // also ask the Controllers for the members of the replica group
}

func (*GetHAStateRequest) Code() RequestCode { return CodeQuorateHAState }

// ExplainAckRequest is QUORATE_EXPLAIN_ACK: how the record that starts at a physical offset was acknowledged.
type ExplainAckRequest struct {
	Offset int64 `ext:"offset,required"`
}

func (*ExplainAckRequest) Code() RequestCode { return CodeQuorateExplainAck }

// ListEventsRequest is QUORATE_LIST_EVENTS: events with a number above After, at most Max of them, the newest.
type ListEventsRequest struct {
	After int64 `ext:"after"`
	Max   int32 `ext:"max"`
}

func (*ListEventsRequest) Code() RequestCode { return CodeQuorateListEvents }

// DrainRequest is QUORATE_DRAIN, to a broker whose role Controllers give: it hands its mastership over, and is not elected
// until it is resumed or starts anew.
type DrainRequest struct {
	Resume *bool `ext:"resume"` // undoes it
}

func (*DrainRequest) Code() RequestCode { return CodeQuorateDrain }

// DrainResponse says who is master then.
type DrainResponse struct {
	MasterBrokerID int64  `ext:"masterBrokerId"`
	MasterAddress  string `ext:"masterAddress"`
	MasterEpoch    int32  `ext:"masterEpoch"`
	ClosedMillis   int64  `ext:"closedMillis"` // nobody was master for so long; 0: the broker was none
}

// SyncTablesRequest is QUORATE_SYNC_TABLES, from a master under Controllers to a replica of its sync-state set, where topics and
// groups changed, or to one that is to enter it. The answer says that the replica has them.
type SyncTablesRequest struct {
	MasterEpoch int32 `ext:"masterEpoch,required"` // a replica that knows a later one refuses
	Progress    *bool `ext:"progress"`             // consumer offsets and delay progress, too
	Deletions   *bool `ext:"deletions"`            // fail while a topic deletion still waits for the replica's log
}

func (*SyncTablesRequest) Code() RequestCode { return CodeQuorateSyncTables }

// What a broker may lack to take messages (HAState.Lacks). Scripts match them: more may be added, none renamed.
const (
	LacksRegistration = "registration" // no Controller has given it an id yet
	LacksMaster       = "master"       // the group waits for an election
	LacksRole         = "role"         // another broker is master, or a static one is a replica
	LacksPromotion    = "promotion"    // it is becoming master
	LacksLease        = "lease"
	LacksDrain        = "drain"
	LacksStore        = "store" // a write failed, or the disk is full
	LacksReplicas     = "replicas"
	LacksRoom         = "room" // too many writes wait
)

// FieldPassedOn marks a request that a drained broker asks the master for its client; nobody passes it on again. In the answer
// PassedOnUnstored says that nothing came of it, a send was refused before the append, so that the drained broker may ask again.
const (
	FieldPassedOn    = "quoratePassedOn"
	PassedOnUnstored = "unstored"
)

// FieldDiskFull accompanies PassedOnUnstored if a send was refused for a full disk, which can last much longer than a failover.
const FieldDiskFull = "quorateDiskFull"

// HAState answers QUORATE_HA_STATE. Offsets are physical and exclusive, times are ms since 1970.
type HAState struct {
	Broker     string `json:"broker"`
	BrokerID   int64  `json:"brokerId"`
	Addr       string `json:"addr"`
	Role       string `json:"role"` // ASYNC_MASTER, SYNC_MASTER, SLAVE
	Now        int64  `json:"now"`
	Epoch      int32  `json:"epoch"` // 0 at a replica
	Appended   int64  `json:"appended"`
	Written    int64  `json:"written"`
	Durable    int64  `json:"durable"`
	Confirmed  int64  `json:"confirmed"`
	Dispatched int64  `json:"dispatched"`        // consumers find what is below
	Lacks      string `json:"lacks,omitempty"`   // the one thing that is missing for sends to be taken; "": nothing
	Refused    string `json:"refused,omitempty"` // the same in a sentence
	SyncFlush  bool   `json:"syncFlush"`
	ReplicaAck string `json:"replicaAck"`

	// Under Controllers.
	Controlled  bool  `json:"controlled"`
	Leases      bool  `json:"leases"`      // it writes under leases only
	LeaseMillis int64 `json:"leaseMillis"` // what is left of it, 0 without one
	Unfenced    bool  `json:"unfenced"`    // the group has brokers, or Controllers, without leases and fences
	Drained     bool  `json:"drained"`
	PassedOn    int64 `json:"passedOn"`    // requests of clients that a drained broker asked the master for, since its start
	Masterships int64 `json:"masterships"` // since its start

	Policy   HAPolicy        `json:"policy"`
	Required HARequired      `json:"required"`
	Replicas []HAReplica     `json:"replicas"` // at a master
	Follows  *HAFollows      `json:"follows,omitempty"`
	Counts   []HADegradation `json:"degradations"`
	Epochs   []HAEpoch       `json:"epochs"` // of the log; empty: none were kept

	Failover *HAFailover `json:"failover,omitempty"` // nil outside Controller mode

	// Members are the brokers that the Controllers list, also stopped ones. Only on request.
	Members []ReplicaIdentity `json:"members,omitempty"`

	// The log's identity.
	LogIdentity     string             `json:"logIdentity,omitempty"`
	LogUnverified   bool               `json:"logUnverified,omitempty"`   // no master has accepted the log yet
	ForeignLog      string             `json:"foreignLog,omitempty"`      // why the log is refused
	RefusedReplicas []HARefusedReplica `json:"refusedReplicas,omitempty"` // at a master
}

// HARefusedReplica is a running broker that cannot replicate, because its log is foreign or its id is taken.
type HARefusedReplica struct {
	ID   int64  `json:"id"`
	Addr string `json:"addr"` // for clients
}

// HAFailover holds the settings, besides the write quorum, that all brokers of a replica group should share.
type HAFailover struct {
	DedupWindowMillis int64 `json:"dedupWindowMillis"`
	EarlyElection     bool  `json:"enableEarlyElection"`
	ReplicateLocks    bool  `json:"replicateQueueLocks"`
}

// HAEpoch is where an epoch of the log begins.
type HAEpoch struct {
	Epoch int32 `json:"epoch"`
	Start int64 `json:"start"`
}

// HAPolicy is what was asked for by configuration.
type HAPolicy struct {
	Mode            string `json:"mode"` // plain, acting, controller
	TotalReplicas   int    `json:"totalReplicas"`
	InSyncReplicas  int    `json:"inSyncReplicas"`
	MinInSync       int    `json:"minInSyncReplicas"`
	AutoInSync      bool   `json:"enableAutoInSyncReplicas"`
	AllInSyncSet    bool   `json:"allAckInSyncStateSet"`
	MaxGapNotInSync int64  `json:"haMaxGapNotInSync"`
	ReplicaTimeout  int64  `json:"slaveTimeout"`
	// Default says that inSyncReplicas is not set, so that InSyncReplicas is 2 once the replica group has had a second member.
	Default bool `json:"inSyncReplicasDefault,omitempty"`
}

// HARequired is how many copies the next send needs, and why.
type HARequired struct {
	Copies       int    `json:"copies"`
	All          bool   `json:"all"`
	InSync       int    `json:"inSync"`
	Alive        int    `json:"alive"`
	SyncStateSet int    `json:"syncStateSet"`
	Degraded     bool   `json:"degraded"`
	Refused      bool   `json:"refused"`
	Why          string `json:"why"`
}

// Unmet reports whether sends are taken and stored, and cannot be acknowledged: fewer brokers are in sync than must have them.
func (r HARequired) Unmet() bool { return !r.Refused && r.Copies > r.InSync }

// HAReplica is one replica as its master sees it.
type HAReplica struct {
	ID             int64  `json:"id"`
	Addr           string `json:"addr"`
	Dialect        string `json:"dialect"` // quorate, rocketmq, rocketmq-auto; "" when it is not connected
	Connected      bool   `json:"connected"`
	Alive          bool   `json:"alive"` // says a NameServer
	Received       int64  `json:"received"`
	Flushed        int64  `json:"flushed"` // −1: it does not say
	Sent           int64  `json:"sent"`
	Gap            int64  `json:"gap"`
	SilentMillis   int64  `json:"silentMillis"` // since it owes an acknowledgement; 0: it owes none
	BytesPerSecond int64  `json:"bytesPerSecond"`
	InSet          bool   `json:"inSet"` // its acknowledgements are judged
	Acks           bool   `json:"acks"`  // they count: it is connected, no learner, and has not stalled
	InSync         bool   `json:"inSync"`
	Why            string `json:"why,omitempty"` // it is not in sync
}

// HAFollows is a replica's view of its master.
type HAFollows struct {
	Master         string `json:"master"`
	HAAddr         string `json:"haAddr"`
	Connected      bool   `json:"connected"`
	MasterEnd      int64  `json:"masterEnd"`
	BytesPerSecond int64  `json:"bytesPerSecond"`
	Why            string `json:"why,omitempty"` // it is not connected
}

// HADegradation counts how often the required copies changed from one number to another for a reason.
type HADegradation struct {
	From   int    `json:"from"`
	To     int    `json:"to"` // 0: refused
	Reason string `json:"reason"`
	Times  int64  `json:"times"`
}

// AckExplanation answers QUORATE_EXPLAIN_ACK.
type AckExplanation struct {
	Broker   string `json:"broker"`
	Offset   int64  `json:"offset"`
	End      int64  `json:"end"`
	Topic    string `json:"topic"`
	QueueID  int32  `json:"queueId"`
	Queue    int64  `json:"queueOffset"`
	Stored   int64  `json:"storeTimestamp"`
	NoWait   bool   `json:"noWait"` // waitStoreMsgOK=false: its sender asked for no proof
	Epoch    int32  `json:"epoch"`  // of the record
	Current  int32  `json:"currentEpoch"`
	Decision string `json:"decision"` // exact: the decision itself; rule: only the rule that was in force; none
	Why      string `json:"why,omitempty"`

	Decided  int64           `json:"decided"` // when
	Until    int64           `json:"until"`   // with rule: when it last decided
	First    int64           `json:"firstEnd"`
	Last     int64           `json:"lastEnd"`
	Appends  int64           `json:"appends"` // decided at once
	Policy   string          `json:"policy"`
	AckBy    string          `json:"ackBy"`
	Flush    bool            `json:"flush"`
	Copies   int             `json:"copies"`
	InSync   int             `json:"inSync"`
	Degraded bool            `json:"degraded"`
	Set      []int64         `json:"set"`
	Written  int64           `json:"written"`
	Durable  int64           `json:"durable"`
	Replicas []AckReplica    `json:"replicas"`
	Label    string          `json:"label"` // durability
	Proved   int             `json:"durableReplicas"`
	Held     int             `json:"receivedReplicas"`
	Error    string          `json:"error,omitempty"` // it was not acknowledged
	Now      []AckReplica    `json:"now"`
	Events   []EventListItem `json:"events,omitempty"`
}

// AckReplica is where a replica stood.
type AckReplica struct {
	ID       int64 `json:"id"`
	Received int64 `json:"received"`
	Flushed  int64 `json:"flushed"`
	Covers   bool  `json:"covers"`
}

// EventList answers QUORATE_LIST_EVENTS, oldest first.
type EventList struct {
	Broker string          `json:"broker"`
	Oldest int64           `json:"oldest"` // number of the oldest event that is kept
	Events []EventListItem `json:"events"`
}

// EventListItem is one event; Replica is −1 where it is about none, From and To are required copies.
type EventListItem struct {
	Number  int64  `json:"number"`
	At      int64  `json:"at"`
	Kind    string `json:"kind"`
	Replica int64  `json:"replica"`
	Addr    string `json:"addr,omitempty"`
	From    int    `json:"from"`
	To      int    `json:"to"`
	Reason  string `json:"reason,omitempty"`
}

// ExtRegisterPart is an ext field of REGISTER_BROKER whose body is not the broker's whole topic table: "i/n" for part i of n,
// counted from 1, or "0/0" for changed topics only, if any. RocketMQ ignores it.
const ExtRegisterPart = "quoratePart"

// ExtRegisterDeleted is an ext field of a master's REGISTER_BROKER, with the comma-separated topics that it has deleted.
const ExtRegisterDeleted = "quorateDeleted"
