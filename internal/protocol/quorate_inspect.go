package protocol

// FieldGRPCClient marks a heartbeat that a proxy sends for a gRPC client.
const FieldGRPCClient = "quorateGrpcClient"

// ListClientsRequest is QUORATE_LIST_CLIENTS: the producers and consumers that are registered with a broker.
type ListClientsRequest struct{}

func (*ListClientsRequest) Code() RequestCode { return CodeQuorateListClients }

// ClientList is the response to ListClientsRequest.
type ClientList struct {
	Clients []ClientEntry `json:"clients"`
	Total   int           `json:"total"` // exceeds len(Clients) if the list was truncated
}

// ClientEntry is one client's membership in one group.
type ClientEntry struct {
	ID       string `json:"id"`
	Addr     string `json:"addr"`
	Group    string `json:"group"`
	Consumer bool   `json:"consumer"`
	Language string `json:"language"`
	Version  int32  `json:"version"`
	Proxied  bool   `json:"proxied"`
	GRPC     bool   `json:"grpc"`
	TLS      *bool  `json:"tls,omitempty"`  // nil if unknown, as it is behind a proxy that the broker cannot verify
	User     string `json:"user,omitempty"` // whose signature the broker has verified
}

// ListMembersRequest is QUORATE_LIST_MEMBERS: a page of a broker's online consumer groups, with each member's settings.
type ListMembersRequest struct {
	After    string `ext:"after"`           // the last group of the previous page
	OwnShare bool   `ext:"quorateOwnShare"` // FieldOwnShare
}

func (*ListMembersRequest) Code() RequestCode { return CodeQuorateListMembers }

// ListTransactionsRequest is QUORATE_LIST_TRANSACTIONS: a master's undecided half messages, in queue order.
type ListTransactionsRequest struct{}

func (*ListTransactionsRequest) Code() RequestCode { return CodeQuorateListTransactions }

// TransactionList is the response to ListTransactionsRequest.
type TransactionList struct {
	Transactions []OpenTransaction `json:"transactions"`
	More         bool              `json:"more"` // the list was truncated
}

// OpenTransaction is a half message that is neither committed nor rolled back.
type OpenTransaction struct {
	UniqueKey      string `json:"uniqueKey"`
	Topic          string `json:"topic"`
	ProducerGroup  string `json:"producerGroup"`
	ProducerOnline bool   `json:"producerOnline"`
	PhysicalOffset int64  `json:"physicalOffset"`
	BornMillis     int64  `json:"bornMillis"`
	Checks         int    `json:"checks"`
}

// GetConfigSourcesRequest is QUORATE_CONFIG_SOURCES: where a broker's settings came from.
type GetConfigSourcesRequest struct{}

func (*GetConfigSourcesRequest) Code() RequestCode { return CodeQuorateConfigSources }

// ConfigSources is the response to GetConfigSourcesRequest.
type ConfigSources struct {
	Sources  map[string]string `json:"sources"` // by key; absent for keys that the user did not set
	LogLevel string            `json:"logLevel"`
}

// SetLogLevelRequest is QUORATE_SET_LOG_LEVEL. The level (debug, info, warn or error) applies until the broker restarts.
type SetLogLevelRequest struct {
	Level string `ext:"level"`
}

func (*SetLogLevelRequest) Code() RequestCode { return CodeQuorateSetLogLevel }

// Election is a completed election of a master.
type Election struct {
	At     int64  `json:"at"` // ms
	Epoch  int32  `json:"epoch"`
	Winner int64  `json:"winner"`
	Reason string `json:"reason"`
}

// ListBacklogsRequest is QUORATE_LIST_BACKLOGS: the lag of every consumer group at a broker, summed per topic.
type ListBacklogsRequest struct{}

func (*ListBacklogsRequest) Code() RequestCode { return CodeQuorateListBacklogs }

// BacklogList is the response to ListBacklogsRequest.
type BacklogList struct {
	Groups map[string][]TopicBacklog `json:"groups"`
	// LMQGroups lists the groups that also pop LMQs, whose lag only GET_CONSUME_STATS reports.
	LMQGroups []string `json:"lmqGroups,omitempty"`
}

// TopicBacklog is one group's lag on one topic.
type TopicBacklog struct {
	Topic string  `json:"topic"`
	Lag   int64   `json:"lag,omitempty"`
	Rate  float64 `json:"rate,omitempty"` // messages consumed per second
}
