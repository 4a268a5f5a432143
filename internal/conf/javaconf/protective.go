package javaconf

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/conf"
)

// Servers is a set of kinds of server.
type Servers uint8

// The kinds of server.
const (
	Broker Servers = 1 << iota
	NameServer
	Controller
	Proxy
	everyServer = Broker | NameServer | Controller | Proxy
)

// Protection is a key of RocketMQ 4.9 to 5.5 that restricts who may connect or what a client may do. Such a key is never
// ignored: it takes effect, or its protective value stops the start. Keys that only shape load, such as thread pool sizes and
// cold-data control, are not protections.
type Protection struct {
	Key string
	// EnforcedBy are the servers that bind the key.
	EnforcedBy Servers
	// Current is the key's later name. rmq-proxy.json may use either.
	Current string
	// Remedy is set if a server that does not bind the key refuses to start when active reports true.
	Remedy string

	active func(v conf.Values, key string) bool
}

const (
	useClusterKey = "only brokers and proxies have this key. Remove it here, and protect NameServers and Controllers with clusterKeyFile"
	useBuiltIn    = "Java classes cannot be loaded, so the checks of this class would be skipped. " +
		"Express them as users and rules (`quorate acl`), then remove the key"
)

// Protections lists every such key.
func Protections() []Protection {
	all := []Protection{
		{Key: "aclEnable", EnforcedBy: Broker | Proxy, active: switchedOn, Remedy: useClusterKey},
		{Key: "authenticationEnabled", EnforcedBy: Broker | Proxy, active: switchedOn, Remedy: useClusterKey},
		{Key: "authorizationEnabled", EnforcedBy: Broker | Proxy, active: switchedOn, Remedy: useClusterKey},
		{Key: "enableACL", Current: "aclEnable", active: onlySwitch, Remedy: "only rmq-proxy.json has this key. Replace it with aclEnable=true"},
		{Key: "grpcTlsTestModeEnable", Current: "tlsTestModeEnable"},
		{Key: "grpcTlsCertPath", Current: "tlsCertPath"},
		{Key: "grpcTlsKeyPath", Current: "tlsKeyPath"},
		{
			Key: "enableCreateSysGroup", active: closesGroups,
			Remedy: "consumer groups named CID_RMQ_SYS_* are always created on first use. " +
				"Remove the key, and restrict them with authorizationEnabled=true and a Deny rule for Group:CID_RMQ_SYS_*",
		},
	}
	for _, step := range []string{"authentication", "authorization"} {
		for _, part := range []string{"Provider", "MetadataProvider", "Strategy"} {
			all = append(all, Protection{Key: step + part, active: customClass(step + "Enabled"), Remedy: useBuiltIn})
		}
	}
	for _, enforced := range []struct {
		by   Servers
		keys string
	}{
		{everyServer, `bindAddress useTLS tls.enable tls.test.mode.enable tls.ciphers tls.protocols
			tls.server.mode tls.server.need.client.auth tls.server.authClient tls.server.trustCertPath tls.server.certPath
			tls.server.keyPath tls.server.keyPassword tls.client.authServer tls.client.trustCertPath tls.client.certPath
			tls.client.keyPath tls.client.keyPassword`},
		{Broker | Controller | Proxy, `metricsPromExporterHost`},
		{Broker | NameServer | Controller, `configBlackList`},
		{Broker | Proxy, `innerClientAuthenticationCredentials enableTopicMessageTypeCheck`},
		{Broker, `initAuthenticationUser migrateAuthFromV1Enabled brokerPermission autoCreateTopicEnable autoCreateSubscriptionGroup
			clusterTopicEnable brokerTopicEnable rejectTransactionMessage rejectPullConsumerEnable validateSystemTopicWhenUpdateTopic
			allowRecallWhenBrokerNotWriteable recallMessageEnable enablePropertyFilter`},
		{NameServer, `enableAllTopicList enableTopicList`},
	} {
		for key := range strings.FieldsSeq(enforced.keys) {
			all = append(all, Protection{Key: key, EnforcedBy: enforced.by})
		}
	}
	return all
}

// Unenforced returns an error for each setting that asks a server with these fields for something that it would not do.
func Unenforced(fields []conf.Field, v conf.Values) map[string]error {
	refused := map[string]error{}
	for _, r := range Refusals() {
		if err := r.Check(v); err != nil {
			refused[r.Key] = err
		}
	}
	for _, p := range Protections() {
		bound := slices.ContainsFunc(fields, func(f conf.Field) bool { return f.Key == p.Key })
		if p.Remedy != "" && !bound && p.active(v, p.Key) {
			refused[p.Key] = fmt.Errorf("%s: %s=%.128s: %s", v[p.Key].Origin, p.Key, v[p.Key].Text, p.Remedy)
		}
	}
	return refused
}

// mayBe reports whether a boolean key has the given value, or one without an evident meaning.
func mayBe(want bool, v conf.Values, key string) bool {
	value, evident := Boolean(v[key].Text)
	return v[key].Text != "" && (value == want || !evident)
}

func switchedOn(v conf.Values, key string) bool { return mayBe(true, v, key) }

// onlySwitch is switchedOn for a key that is redundant beside another switch.
func onlySwitch(v conf.Values, key string) bool {
	return switchedOn(v, key) && !switchedOn(v, "aclEnable") && !switchedOn(v, "authorizationEnabled")
}

func closesGroups(v conf.Values, key string) bool {
	return mayBe(false, v, key) && mayBe(false, v, "autoCreateSubscriptionGroup")
}

// customClass accepts RocketMQ's own classes, whose checks are built in, and any class while its switch is off.
func customClass(enabled string) func(conf.Values, string) bool {
	return func(v conf.Values, key string) bool {
		class := Bare(v[key].Text)
		own := strings.HasPrefix(class, "org.apache.rocketmq.auth.") || strings.HasPrefix(class, "org.apache.rocketmq.proxy.auth.")
		return class != "" && !own && switchedOn(v, enabled)
	}
}

// CheckACLFileOption refuses a JVM option that names another ACL file than the one that would be enforced. The default file
// may still be RocketMQ's sample, whose passwords are public.
func CheckACLFileOption(jvm, v conf.Values) error {
	const option = "rocketmq.acl.plain.file"
	file := strings.TrimLeft(jvm[option].Text, "/")
	reads := switchedOn(v, "migrateAuthFromV1Enabled") || switchedOn(v, "aclEnable") && !switchedOn(v, "authenticationEnabled")
	if file == "" || file == "conf/plain_acl.yml" || !reads || v["aclPlainFile"].Text != "" {
		return nil
	}
	return fmt.Errorf("%s: -D%s is not read; set aclPlainFile to the full path of %s under ROCKETMQ_HOME", jvm[option].Origin, option, file)
}
