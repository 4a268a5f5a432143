package main

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestMissingProtectionStopsTheStartBeforeAnyFile(t *testing.T) {
	t.Setenv("ROCKETMQ_HOME", t.TempDir()) // has no plain_acl.yml
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, line := range []string{
		"aclEnable=true", "aclEnable=true # prod", "aclEnable=${ACL}", "\ufeffauthorizationEnabled=TRUE ", "authorizationEnabled=yes",
		"namesrv.aclEnable=true", "controller.authenticationEnabled=on", "enableDLegerCommitLog=true # x", "useTLS=perhaps",
		"tls.server.mode=strict", "tls.server.certPath=missing.pem", "flushDiskType=SYNC_FLSH", "brokerRole=MASTER", "inSyncReplicas=two",
	} {
		data, file := t.TempDir(), textFile(t, "broker.conf", line+"\nignoreUnsupportedState=true\n")
		var out bytes.Buffer
		words := strings.Fields("quorate standalone --nodes 2 --namesrv-port 0 --broker-port 0 --controller-port 0 --console-port 0")
		require.Equal(t, exitUsage, run(ctx, append(words, "--data", data, "-c", file), &out, &out), line)
		require.Contains(t, out.String(), regexp.MustCompile(`(\w+)=`).FindStringSubmatch(line)[1])
		created, err := os.ReadDir(data)
		require.NoError(t, err)
		require.Empty(t, created, line)
	}
	code, r := lintFile(t, textFile(t, "broker.conf", "aclEnable=false\nauthenticationEnabled=False\nenableLmq=false\n"))
	require.Equal(t, exitOK, code, r.Problems)
	code, stdout, _ := command(t, "upgrade", "advise", textFile(t, "broker.conf", "enableDLegerCommitLog=true\nenableLmq=true # mqtt\n"))
	require.Equal(t, exitFailed, code)
	require.Regexp(t, `(?s)enableLmq=false.*enableDLegerCommitLog=false`, stdout)
}

func TestTLSFromJVMOptions(t *testing.T) {
	cert, key := selfSigned(t, t.TempDir())
	file := textFile(t, "tls.properties", "tls.test.mode.enable=false\ntls.server.mode=permissive\ntls.server.certPath="+cert+" # PEM\n"+
		"tls.server.keyPath="+key+"\ntls.client.authServer=true # verify\ntls.client.trustCertPath="+cert+"\n")
	for options, verified := range map[string]int{" -Dtls.config.file=" + file: exitOK, "": exitFailed} {
		t.Setenv("JAVA_OPT", "")
		t.Setenv("JAVA_OPT_EXT", "-Xmx1g -Dtls.server.mode=enforcing"+options)
		// The broker can register with the enforcing NameServer only through useTLS.
		out, _, stop := standalone(t, "--memory", "--set", "tls.enable=false", "--set", "useTLS=true")
		list := []string{"node", "ls", "-n", regexp.MustCompile(`namesrv (\S+)`).FindStringSubmatch(out.String())[1]}
		plain, _, _ := command(t, list...)
		atBroker := []string{"admin", "brokerStatus", "-n", list[3], "-b", regexp.MustCompile(`broker +(127\S+)`).FindStringSubmatch(out.String())[1]}
		plainAtBroker, _, _ := command(t, atBroker...)
		withFile, _, _ := command(t, append(list, "--tls-config", file)...)
		t.Setenv("JAVA_OPT", "-Dtls.enable=true")
		withOption, _, _ := command(t, list...)
		withOptionAtBroker, _, _ := command(t, atBroker...)
		stop()
		require.Equal(t, []int{exitFailed, exitOK}, []int{plainAtBroker, withOptionAtBroker}, options)
		require.Equal(t, []int{exitFailed, verified, exitOK}, []int{plain, withFile, withOption}, options)
	}
	t.Setenv("JAVA_OPT_EXT", "-Dtls.config.file="+filepath.Join(t.TempDir(), "missing"))
	for _, role := range []string{"broker", "namesrv", "controller"} {
		code, _, stderr := command(t, role, "-p")
		require.Equal(t, exitUsage, code)
		require.Contains(t, stderr, tlsFileKey)
	}
}
