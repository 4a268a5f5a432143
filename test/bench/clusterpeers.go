package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/quorate/quorate/internal/base/ports"
	"github.com/quorate/quorate/test/bench/results"
	"github.com/quorate/quorate/test/javapeer"
	"github.com/quorate/quorate/test/process"
)

const rootCredentials = `{"accessKey":"root","secretKey":"` + aclPassword + `"}`

// peerCertificates generates a cluster that never runs. The peers use its certificates.
func (c *comparison) peerCertificates(ctx context.Context, dir string) (*hosts, error) {
	return generateHosts(ctx, dir, build{"peers", c.binary}, "127.0.0.", "--secure")
}

// startRocketMQCluster runs three brokers in Controller mode, and returns them without and with a proxy. Links between its
// servers are not encrypted: replication cannot be. more are further keys of the brokers.
func (c *comparison) startRocketMQCluster(ctx context.Context, dir string, id *hosts, more map[string]string, undo *cleanup) ([]*deployment, error) {
	peer, err := javapeer.Open(ctx, javapeer.V5)
	if err != nil {
		return nil, err
	}
	tls := []string{
		"-Dtls.server.mode=permissive", "-Dtls.test.mode.enable=false",
		"-Dtls.server.certPath=" + id.hostFile("server.crt"), "-Dtls.server.keyPath=" + id.hostFile("server.key"),
	}
	ns, err := peer.StartNameServer(ctx, filepath.Join(dir, "rocketmq-namesrv"), tls...)
	if err != nil {
		return nil, err
	}
	undo.kill(ns.Process)
	controller, err := peer.StartController(ctx, filepath.Join(dir, "rocketmq-controller"))
	if err != nil {
		return nil, err
	}
	undo.kill(controller.Process)
	d := &deployment{name: results.RocketMQ, addr: ns.Addr, pids: []int{ns.PID(), controller.PID()}}
	for i := range 3 {
		keys := rocketMQKeys(mode{copies: 3, needed: 2, flush: true, acl: true}, i)
		maps.Copy(keys, map[string]string{
			"enableControllerMode": "true", "controllerAddr": controller.Addr, "brokerId": "-1", "brokerRole": "SLAVE", "minInSyncReplicas": "2",
			"innerClientAuthenticationCredentials": rootCredentials,
		})
		maps.Copy(keys, more)
		b, err := peer.StartBroker(ctx, javapeer.BrokerConfig{
			Dir: filepath.Join(dir, "rocketmq-"+strconv.Itoa(i)), NameServer: ns.Addr, Set: keys, Measure: true, Options: slices.Concat(steadyJVM, tls),
		})
		if err != nil {
			return nil, err
		}
		undo.kill(b.Process)
		d.pids = append(d.pids, b.PID())
	}
	credentials := filepath.Join(dir, "root.yml")
	if err := os.WriteFile(credentials, []byte("accessKey: root\nsecretKey: "+aclPassword+"\n"), 0o600); err != nil {
		return nil, err
	}
	connection := []string{"-n", ns.Addr, "--credentials", credentials}
	if err := errors.Join(createTopic(ctx, c.binary, officialTopic, connection...), prepareForLoad(ctx, c.binary, connection)); err != nil {
		return nil, err
	}
	// A master refuses sends until a replica is in its SyncStateSet.
	if err := command(ctx, c.binary, append([]string{"msg", "send", "Probe", "ready"}, connection...)...); err != nil {
		return nil, err
	}
	proxy, port, err := startRocketMQProxy(ctx, peer, filepath.Join(dir, "rocketmq-proxy"), ns.Addr, id, undo)
	if err != nil {
		return nil, err
	}
	d.connection = connection
	proxied := &deployment{
		name: d.name + ", proxy", addr: process.Loopback(port), grpcAddr: process.Loopback(port + 1), topic: secondTopic,
		pids: append(slices.Clone(d.pids), proxy.PID()), connection: connection,
	}
	return []*deployment{d, proxied}, nil
}

// startRocketMQProxy runs a proxy in cluster mode, with TLS for its clients and ACL, and returns its remoting port. Its gRPC port is the next.
func startRocketMQProxy(ctx context.Context, peer *javapeer.Peer, dir, nameServer string, id *hosts, undo *cleanup) (*process.Process, int, error) {
	port, err := ports.ForBroker()
	if err != nil {
		return nil, 0, err
	}
	conf, err := json.Marshal(map[string]any{
		"namesrvAddr": nameServer, "rocketMQClusterName": "DefaultCluster", "remotingListenPort": port, "grpcServerPort": port + 1,
		"localServeAddr": "127.0.0.1", "remotingAccessAddr": "127.0.0.1",
		"tlsTestModeEnable": false, "tlsCertPath": id.hostFile("server.crt"), "tlsKeyPath": id.hostFile("server.key"),
		"enableAclRpcHookForClusterMode": true, "innerClientAuthenticationCredentials": rootCredentials,
		"authenticationEnabled": true, "authenticationMetadataProvider": "org.apache.rocketmq.proxy.auth.ProxyAuthenticationMetadataProvider",
		"authorizationEnabled": true, "authorizationMetadataProvider": "org.apache.rocketmq.proxy.auth.ProxyAuthorizationMetadataProvider",
		// The unthrottled load has more requests in flight than the default queue holds.
		"remotingSendThreadPoolQueueCapacity": 50_000, "remotingWaitTimeMillsInSendQueue": 60_000, "remotingWaitTimeMillsInPullQueue": 60_000,
	})
	file := filepath.Join(dir, "rmq-proxy.json")
	if err := errors.Join(err, os.MkdirAll(dir, 0o700), os.WriteFile(file, conf, 0o600)); err != nil {
		return nil, 0, err
	}
	options := append([]string{
		"-XX:-UseSerialGC", "-XX:+UseG1GC", "-Xms1g", "-Xmx1g", "-XX:TieredStopAtLevel=4", "-XX:MaxDirectMemorySize=1g", "-Dtls.server.mode=permissive",
		// The proxy drops a response while that much waits for its client. The default is 64 KiB.
		"-Dcom.rocketmq.remoting.write.buffer.high.water.mark=67108864", "-Dcom.rocketmq.remoting.write.buffer.low.water.mark=33554432",
	}, steadyJVM...)
	proxy, err := process.Start(peer.Spec(dir, "org.apache.rocketmq.proxy.ProxyStartup", options, "-pc", file))
	if err != nil {
		return nil, 0, err
	}
	undo.kill(proxy)
	return proxy, port, proxy.WaitOutput(ctx, "startup successfully")
}

// startKafkaCluster runs three secured brokers and their Java client.
func startKafkaCluster(ctx context.Context, dir string, id *hosts, options []string, undo *cleanup) (*deployment, error) {
	k, err := securedKafka(dir, id)
	if err != nil {
		return nil, err
	}
	return startKafkaWithClient(ctx, k, 3, undo, append(slices.Clone(options), "-Dtrust="+id.adminFile("ca.crt"))...)
}

// securedKafka configures TLS, passwords and ACLs, also between the brokers.
func securedKafka(dir string, id *hosts) (*kafkaCluster, error) {
	keystore := filepath.Join(dir, "kafka.pem")
	if err := concatenate(keystore, id.hostFile("server.key"), id.hostFile("server.crt")); err != nil {
		return nil, err
	}
	return &kafkaCluster{dir: dir, more: map[string]string{
		"listener.security.protocol.map": "BROKER:SASL_SSL,CONTROLLER:PLAINTEXT",
		"ssl.keystore.type":              "PEM", "ssl.keystore.location": keystore,
		"ssl.truststore.type": "PEM", "ssl.truststore.location": id.adminFile("ca.crt"),
		"sasl.enabled.mechanisms": "PLAIN", "sasl.mechanism.inter.broker.protocol": "PLAIN",
		"listener.name.broker.plain.sasl.jaas.config": fmt.Sprintf("org.apache.kafka.common.security.plain.PlainLoginModule required "+
			`username="admin" password=%[1]q user_admin=%[1]q user_%[2]s=%[1]q;`, aclPassword, appUser),
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:admin;User:ANONYMOUS",
	}}, nil
}
