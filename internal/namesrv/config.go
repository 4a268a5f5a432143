package namesrv

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/quorate/quorate/internal/base/descriptors"
	"github.com/quorate/quorate/internal/base/vfs"
	"github.com/quorate/quorate/internal/cluster/openports"
	"github.com/quorate/quorate/internal/conf/javakeys"
	"github.com/quorate/quorate/internal/observe/exporter"
	"github.com/quorate/quorate/internal/remoting"
)

// Config configures a NameServer. Keys and defaults are RocketMQ's (NamesrvConfig, NettyServerConfig) unless a comment
// says they are ours.
type Config struct {
	ListenPort      int           `conf:"listenPort,important" bounds:"0..65535"`
	BindAddress     string        `conf:"bindAddress"`
	IdleTimeout     time.Duration `conf:"serverChannelMaxIdleTimeSeconds,s" bounds:"0..2147483647"` // 0: never
	KVConfigPath    string        `conf:"kvConfigPath,important"`                                   // "": key-value settings live in memory only
	ConfigStorePath string        `conf:"configStorePath,important"`                                // where changes made at run time are kept; "": nowhere
	ProductEnvName  string        `conf:"productEnvName"`                                           // shown, and nothing else
	// WithController says that a Controller runs beside it, from the same file; whoever composes the process starts it.
	WithController bool `conf:"enableControllerInNamesrv"`

	// ConfigBlackList names keys that requests may not change.
	ConfigBlackList []string `conf:"configBlackList"`

	// AdminFile holds the account that may administer this server without cluster credentials; ours.
	AdminFile string `conf:"clusterAdminFile"`
	// AnonymousFrom lists the hosts besides this one that are served without credentials; ours.
	AnonymousFrom string `conf:"allowAnonymousFrom"`
	// RestrictTopicLists serves the lists of topics only to those who may read the whole cluster; ours.
	RestrictTopicLists bool `conf:"restrictTopicLists"`

	Reloadable

	Metrics exporter.Config // ours: shown, on the loopback unless told otherwise, where its port is named

	// Bounds, ours.
	BrokersMax      int `conf:"namesrvBrokersMax" bounds:"1..1000000"`
	TopicsMax       int `conf:"namesrvTopicsMax" bounds:"1..10000000"`
	KVEntriesMax    int `conf:"namesrvKVEntriesMax" bounds:"0..10000000"`
	ConnectionsMax  int `conf:"namesrvConnectionsMax" bounds:"1..1000000"`
	NoticesQueueMax int `conf:"namesrvNoticesQueueMax" bounds:"1..1000000"` // notices of a new lowest broker id not yet sent

	Limits    remoting.Limits     // zero fields are remoting's defaults
	TLS       *remoting.TLSMode   // nil: plaintext
	ClientTLS *remoting.ClientTLS // towards brokers, for notices
	OpenPorts *openports.List     // of the process, for doctor; may be nil
	Dial      remoting.Dialer     // towards brokers; nil is TCP
	FS        vfs.FS              // nil is the operating system's
	Slots     *descriptors.Slots  // of the process's connections; nil: bounded by ConnectionsMax only

	// Starting, if set, holds clients' requests for routes, brokers and topics until it is closed.
	Starting <-chan struct{}
}

// Reloadable is what UPDATE_NAMESRV_CONFIG may change: every key outside of it is refused, whatever it is.
type Reloadable struct {
	ScanInterval                 time.Duration `conf:"scanNotActiveBrokerInterval,ms" bounds:"1..2147483647"`
	SupportActingMaster          bool          `conf:"supportActingMaster"`
	NotifyMinBrokerIDChanged     bool          `conf:"notifyMinBrokerIdChanged"`
	OrderMessageEnable           bool          `conf:"orderMessageEnable"`
	ReturnOrderTopics            bool          `conf:"returnOrderTopicConfigToBroker"`
	EnableAllTopicList           bool          `conf:"enableAllTopicList"`
	EnableTopicList              bool          `conf:"enableTopicList"`
	DeleteTopicsWithRegistration bool          `conf:"deleteTopicWithBrokerRegistration"`
	NeedWaitForService           bool          `conf:"needWaitForService"`
	WaitForService               time.Duration `conf:"waitSecondsForService,s" bounds:"0..2147483647"`
}

// DefaultConfig returns RocketMQ's defaults.
func DefaultConfig() Config {
	home, err := os.UserHomeDir()
	if err != nil {
		home = "." // no home: beside the process, as relative paths are
	}
	// No port for figures unless it is named: the default one is that of the broker beside, whose file may name it.
	metrics := exporter.DefaultConfig()
	metrics.Port = 0
	return Config{
		ListenPort: 9876, BindAddress: "0.0.0.0", IdleTimeout: 120 * time.Second,
		KVConfigPath:    filepath.Join(home, "namesrv", "kvConfig.json"),
		ConfigStorePath: filepath.Join(home, "namesrv", "namesrv.properties"),
		ProductEnvName:  "center",
		ConfigBlackList: []string{"configBlackList", "configStorePath", "kvConfigPath"},
		Reloadable: Reloadable{
			ScanInterval: 5 * time.Second, ReturnOrderTopics: true, EnableAllTopicList: true, EnableTopicList: true,
			WaitForService: 45 * time.Second,
		},
		Metrics: metrics, BrokersMax: 10_000, TopicsMax: 1_000_000, KVEntriesMax: 100_000, ConnectionsMax: 50_000, NoticesQueueMax: 4096,
	}
}

// UnusedKeys are keys of RocketMQ's NameServer that have no effect here, with the reason.
var UnusedKeys = javakeys.Namesrv()

// Validate reports relations between settings that cannot work.
func (c Config) Validate() error {
	for key, n := range map[string]int{
		"namesrvBrokersMax": c.BrokersMax, "namesrvTopicsMax": c.TopicsMax, "namesrvNoticesQueueMax": c.NoticesQueueMax,
	} {
		if n < 1 {
			return fmt.Errorf("%s: %d must be at least 1", key, n)
		}
	}
	if c.ScanInterval <= 0 {
		return fmt.Errorf("scanNotActiveBrokerInterval: %v must be positive", c.ScanInterval)
	}
	if c.KVConfigPath != "" && c.KVConfigPath == c.ConfigStorePath {
		return fmt.Errorf("kvConfigPath and configStorePath are the same file %s", c.KVConfigPath)
	}
	return c.Metrics.Validate()
}
