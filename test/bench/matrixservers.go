package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/quorate/quorate/test/javapeer"
)

// featureKeys enable the features that are off by default, in both systems.
var featureKeys = map[string]string{"enablePropertyFilter": "true", "enableLmq": "true", "enableMultiDispatch": "true", "timerWheelEnable": "true"}

// matrixSystem is one cluster, by interface.
type matrixSystem map[string]*deployment

func newMatrixSystem(direct, proxied *deployment) matrixSystem {
	grpc := *proxied
	grpc.name, grpc.addr = proxied.name+", gRPC", proxied.grpcAddr
	return matrixSystem{viaDirect: direct, viaProxy: proxied, viaGRPC: &grpc}
}

// startSystems returns Quorate, the baseline and RocketMQ. They share one JVM for each protocol's client.
func (r *matrixRun) startSystems(ctx context.Context, dir string, undo *cleanup) (all []matrixSystem, err error) {
	var authorities []string
	for i, b := range r.builds() {
		h, err := startWithFeatures(ctx, dir, b, i, undo)
		if err != nil {
			return nil, err
		}
		all, authorities = append(all, newMatrixSystem(h.direct(), h.proxied())), append(authorities, h.adminFile("ca.crt"))
	}
	if r.peers {
		id, err := r.peerCertificates(ctx, dir)
		if err != nil {
			return nil, err
		}
		both, err := r.startRocketMQCluster(ctx, dir, id, featureKeys, undo)
		if err == nil {
			err = allowReplies(ctx, r.binary, "DefaultCluster", both[0].connection)
		}
		if err != nil {
			return nil, err
		}
		all, authorities = append(all, newMatrixSystem(both[0], both[1])), append(authorities, id.adminFile("ca.crt"))
	}
	return all, startFeatureClients(ctx, dir, all, authorities, undo)
}

func startWithFeatures(ctx context.Context, dir string, b build, subnet int, undo *cleanup) (*hosts, error) {
	h, err := generateHosts(ctx, dir, b, fmt.Sprintf("127.81.%d.", subnet), "--secure")
	if err != nil {
		return nil, err
	}
	for _, ip := range h.ips {
		file := filepath.Join(h.dir, ip, "broker.conf")
		conf, err := os.ReadFile(file)
		for _, key := range slices.Sorted(maps.Keys(featureKeys)) {
			conf = fmt.Appendf(conf, "%s = %s\n", key, featureKeys[key])
		}
		if err := errors.Join(err, os.WriteFile(file, conf, 0o600)); err != nil {
			return nil, err
		}
	}
	if err := h.startAll(ctx, undo); err != nil {
		return nil, err
	}
	return h, errors.Join(createAppUser(ctx, b.binary, h.connection()), allowReplies(ctx, b.binary, b.name, h.connection()))
}

func allowReplies(ctx context.Context, binary, cluster string, connection []string) error {
	return command(ctx, binary, append([]string{"acl", "rule", "set", appUser, "Pub", "Topic:" + cluster + "_REPLY_TOPIC"}, connection...)...)
}

func startFeatureClients(ctx context.Context, dir string, all []matrixSystem, authorities []string, undo *cleanup) error {
	trusted := filepath.Join(dir, "trusted.crt")
	peer, errPeer := javapeer.Open(ctx, javapeer.V5)
	sdk, errSDK := javapeer.GRPCClassPath(ctx)
	if err := errors.Join(errPeer, errSDK, concatenate(trusted, authorities...)); err != nil {
		return err
	}
	options := slices.Concat(signIn, trusting(trusted), []string{"--sun-misc-unsafe-memory-access=allow", "--enable-native-access=ALL-UNNAMED"})
	remoting, err := startClient(ctx, dir, peer.ClassPath(), "RemotingFeature", options...)
	if err != nil {
		return err
	}
	undo.add(remoting.stop)
	grpc, err := startClient(ctx, dir, sdk, "GrpcFeature", options...)
	if err != nil {
		return err
	}
	undo.add(grpc.stop)
	for _, s := range all {
		s[viaDirect].client, s[viaProxy].client, s[viaGRPC].client = remoting, remoting, grpc
	}
	return nil
}
