package main

import (
	"context"
	"crypto/hmac"
	"crypto/sha1" //nolint:gosec // the protocol prescribes HMAC-SHA1
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/client/grpcclient"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/test/bench/load"
	"github.com/quorate/quorate/test/bench/results"
	"github.com/quorate/quorate/test/process"
)

// Sends in flight that saturate a limited server, and still finish well within their deadline.
const remotingInFlight, grpcInFlight = 2000, 300

// dialer opens the connection with a number.
type dialer func(ctx context.Context, topic string, i int) (load.Sender, error)

// bottleneck is a running system, of which some servers get a CPU quota.
type bottleneck struct {
	limited  []*process.Process
	admin    *admin.Client
	inFlight int
	warmUp   time.Duration
	dial     dialer
	master   *process.Process // nil without failover

	// For the official clients.
	grpc        bool
	entry       string // their NameServer or endpoint
	javaOptions []string
	dialJava    dialer
}

func startBottleneck(ctx context.Context, name, binary, dir string, undo *cleanup) (*bottleneck, error) {
	switch name {
	case "standalone":
		data := filepath.Join(dir, "data")
		undo.add(func() error { return os.RemoveAll(data) })
		s, err := process.StartStandalone(ctx, process.StandaloneConfig{Binary: binary, Data: data, Log: filepath.Join(dir, "quorate.log")})
		if err != nil {
			return nil, err
		}
		undo.kill(s.Process)
		return singleBroker(ctx, binary, &remotingSystem{broker: s.Broker, nameServer: s.NameServer, main: s.Process}, time.Second, undo)
	case "rocketmq":
		s, err := startJava(ctx, dir, mode{copies: 1, needed: 1, sheds: true})
		if err != nil {
			return nil, err
		}
		undo.add(s.Stop)
		b, err := singleBroker(ctx, binary, &s.remotingSystem, time.Minute, undo)
		b.inFlight /= 4 // more would queue for longer than it allows
		return b, err
	case "brokers", "proxy", "grpc":
		return securedBottleneck(ctx, name, binary, dir, undo)
	}
	return nil, errors.New("the bottlenecks are standalone, brokers, proxy, grpc and rocketmq")
}

func singleBroker(ctx context.Context, binary string, s *remotingSystem, warmUp time.Duration, undo *cleanup) (*bottleneck, error) {
	client := remoting.NewClient(remoting.ClientConfig{}, slog.New(slog.DiscardHandler))
	undo.add(client.Close)
	b := &bottleneck{limited: []*process.Process{s.main}, admin: admin.New(client, []string{s.nameServer}), inFlight: remotingInFlight, warmUp: warmUp, entry: s.nameServer}
	b.dial = func(ctx context.Context, topic string, i int) (load.Sender, error) {
		return load.NewRemoting(ctx, s.broker, nil, func() *load.Send {
			return load.NewSend(load.Send{Topic: topic, Queues: sendQueues, Body: bodyBytes, Group: i})
		}), nil
	}
	return b, errors.Join(createTopic(ctx, binary, officialTopic, "-n", s.nameServer), createTopic(ctx, binary, secondTopic, "-n", s.nameServer))
}

// securedBottleneck limits the three brokers together, or the proxy that the clients use.
func securedBottleneck(ctx context.Context, name, binary, dir string, undo *cleanup) (*bottleneck, error) {
	undo.add(func() error { return os.RemoveAll(filepath.Join(dir, results.Quorate+"-data")) })
	m, err := startSecured(ctx, dir, build{results.Quorate, binary}, 0, "", crowd{queues: 1}, undo)
	if err != nil {
		return nil, err
	}
	config, err := m.clientTLS()
	if err := errors.Join(err, createTopic(ctx, binary, secondTopic, m.connection()...)); err != nil {
		return nil, err
	}
	proxy, running := service{"proxy", m.replicas()[0]}, m.running()
	b := &bottleneck{limited: []*process.Process{running[proxy]}, admin: m.admin, inFlight: remotingInFlight, warmUp: time.Second}
	b.master, b.entry, b.javaOptions = running[brokerAt(m.master)], proxy.ip+":8080", slices.Concat(signIn, trusting(m.adminFile("ca.crt")))
	b.dial = func(ctx context.Context, topic string, i int) (load.Sender, error) {
		return load.NewRemoting(ctx, proxy.ip+":8080", config, func() *load.Send {
			return load.NewSend(load.Send{
				Topic: topic, Queues: sendQueues, Body: bodyBytes, Group: i, Broker: replicaGroup,
				User: appUser, Signer: hmac.New(sha1.New, []byte(aclPassword)),
			})
		}), nil
	}
	switch name {
	case "brokers":
		b.limited = nil
		for _, ip := range m.ips {
			b.limited = append(b.limited, running[brokerAt(ip)])
		}
	case "grpc":
		b.grpc, b.inFlight, b.entry = true, grpcInFlight, proxy.ip+":8081"
		b.dial = func(ctx context.Context, topic string, _ int) (load.Sender, error) {
			return load.NewGRPC(ctx, grpcclient.Config{Addr: b.entry, TLS: config, AccessKey: appUser, SecretKey: aclPassword}, topic, bodyBytes), nil
		}
	}
	return b, nil
}
