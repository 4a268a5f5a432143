package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/embed"
)

// One file of TLS keys is for all servers of the process, as in RocketMQ, and for what these say to each other.
func TestTLSOfStandaloneIsForAllItsServers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cert, key := selfSigned(t, dir)
	file := filepath.Join(dir, "tls.properties")
	text := "tls.server.mode=enforcing\ntls.server.certPath=" + cert + "\ntls.server.keyPath=" + key +
		"\ntls.client.authServer=true\ntls.client.trustCertPath=" + cert + "\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, nodes := range []string{"1", "3"} {
		out, errs, stop := standalone(t, "--memory", "--nodes", nodes, "--controller-port", "0", "--console-port", "0", "--set", "tls.config.file="+file)
		own := regexp.MustCompile(`namesrv (\S+)`).FindStringSubmatch(out.String())[1]
		if code, stdout, stderr := command(t, "msg", "send", "hello", "one", "-n", own, "--tls-config", file); code != exitOK {
			t.Errorf("--nodes %s: exit %d\n%s%s%s", nodes, code, stdout, stderr, errs)
		}
		if code, _, _ := command(t, "cluster", "ls", "-n", own); code != exitFailed {
			t.Errorf("--nodes %s: the NameServer takes plain connections", nodes)
		}
		stop()
	}
}

// TestCommandsReachServersThatEnforceTLS: with the client's keys in a file, from the flag or from the environment, and
// without them the failure names the remedy.
func TestCommandsReachServersThatEnforceTLS(t *testing.T) {
	dir := t.TempDir()
	cert, key := selfSigned(t, dir)
	secure := map[string]string{
		"tls.server.mode": "enforcing", "tls.server.certPath": cert, "tls.server.keyPath": key, "tls.enable": "true",
	}
	cfg := embed.Standalone("")
	cfg.Host = "127.0.0.1"
	cfg.NameServers[0].Port, cfg.NameServers[0].Settings = 0, secure
	cfg.Brokers[0].Port, cfg.Brokers[0].Settings = 0, secure
	n, err := embed.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := n.Stop(); err != nil {
			t.Error(err)
		}
	}()
	t.Setenv(namesrvEnvironment, n.NameServers()[0])
	file := filepath.Join(dir, "client.properties")
	if err := os.WriteFile(file, []byte("tls.client.authServer=true\ntls.client.trustCertPath="+cert+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if code, stdout, stderr := command(t, "node", "ls"); code != exitFailed || !strings.Contains(stderr, "--tls-config or QUORATE_TLS_CONFIG to a file") {
		t.Errorf("plain: exit %d\n%s%s", code, stdout, stderr)
	}
	if code, stdout, stderr := command(t, "node", "ls", "--tls-config", file); code != exitOK || !strings.Contains(stdout, n.Brokers()[0]) {
		t.Errorf("--tls-config: exit %d\n%s%s", code, stdout, stderr)
	}
	t.Setenv(tlsEnvironment, file)
	for words, want := range map[string]string{
		"admin clusterList":  "#Cluster Name",
		"bench produce -q 1": " 0 failed",
		"msg send hello one": "SEND_OK",
		"doctor":             "reachable, master",
	} {
		if code, stdout, stderr := command(t, strings.Fields(words)...); code != exitOK || !strings.Contains(stdout, want) {
			t.Errorf("%s: exit %d\n%s%s", words, code, stdout, stderr)
		}
	}
}

// selfSigned writes a certificate that is its own authority, and its key.
func selfSigned(t *testing.T, dir string) (cert, key string) {
	t.Helper()
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "test"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, k.Public(), k)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(k)
	if err != nil {
		t.Fatal(err)
	}
	cert, key = filepath.Join(dir, "server.pem"), filepath.Join(dir, "server.key")
	for path, block := range map[string]*pem.Block{cert: {Type: "CERTIFICATE", Bytes: der}, key: {Type: "PRIVATE KEY", Bytes: private}} {
		if err := os.WriteFile(path, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return cert, key
}
