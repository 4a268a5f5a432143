package proxyjson

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"
	"pgregory.net/rapid"
)

var reader = Reader{Home: "home", Keys: []string{"namesrvAddr", "grpcServerPort"}}

const sample = `{
  // RocketMQ's deployment guide spells the key like this.
  "nameSrvAddr": "127.0.0.1:9876", grpc_server_port: 18081, "proxyMode": 'LOCAL',
  "brokerConfigPath": "配置/broker.conf", "unset": null, "empty": "", "user": {"username":"a"},
}
`

func TestFileIsReadHoweverSaved(t *testing.T) {
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(sample)
	require.NoError(t, err)
	for _, text := range []string{sample, "\ufeff" + sample, strings.ReplaceAll(sample, "\n", "\r\n"), wide} {
		f, err := reader.Parse("file", []byte(text))
		require.NoError(t, err)
		require.Equal(t, map[string]string{"namesrvAddr": "127.0.0.1:9876", "grpcServerPort": "18081", "user": `{"username":"a"}`}, f.Values.Texts())
		require.Equal(t, []string{"LOCAL", "配置/broker.conf"}, []string{f.Mode, f.BrokerConfig})
	}
}

func TestCertificateIsUsedOutsideTestMode(t *testing.T) {
	f, err := reader.Parse("file", []byte(`{"tlsTestModeEnable": false, "tlsCertPath": "a.crt", "tlsKeyPassword": "p"}`))
	require.NoError(t, err)
	require.Equal(t, map[string]string{
		"tls.server.certPath": "a.crt", "tls.server.keyPath": filepath.FromSlash("home/conf/tls/rocketmq.key"), "tls.server.keyPassword": "p",
	}, f.Values.Texts())

	f, err = reader.Parse("file", []byte(`{"tlsCertPath": "a.crt"}`))
	require.NoError(t, err)
	require.Empty(t, f.Values)
	require.Len(t, f.Warnings, 1)
}

func TestFormerProtectiveKeysTakeEffect(t *testing.T) {
	on := map[string]string{"aclEnable": "true"}
	for text, want := range map[string]map[string]string{
		`{"enableACL": true}`:                     on,
		`{"enable_acl": "TRUE"}`:                  on,
		`{"isEnableACL": 1}`:                      on,
		`{"enableACL": true, "aclEnable": false}`: on,
		`{"enableACL": false, "aclEnable": true}`: on,
		`{"enableACL": false}`:                    {},
		`{"grpcTlsTestModeEnable": true}`:         {},
		`{"grpcTlsTestModeEnable": false, "grpcTlsCertPath": "old.crt", "tlsCertPath": "a.crt", "grpcTlsKeyPath": "a.key"}`: {
			"tls.server.certPath": "a.crt", "tls.server.keyPath": "a.key",
		},
	} {
		f, err := reader.Parse("file", []byte(text))
		require.NoError(t, err, text)
		require.Equal(t, want, f.Values.Texts(), text)
	}
	_, err := reader.Parse("file", []byte(`{"enableACL": "maybe"}`))
	require.ErrorContains(t, err, "aclEnable")
}

func TestInvalidFileIsRefused(t *testing.T) {
	for _, text := range []string{
		"", "grpcServerPort=1", `{"grpcServerPort": 1`, `[1]`, `{"tlsTestModeEnable": "maybe"}`, `{"namesrvAddr": "a", "nameSrvAddr": "b"}`,
		"{}" + strings.Repeat(" ", fileBytesMax),
	} {
		_, err := reader.Parse("my.json", []byte(text))
		require.ErrorContains(t, err, "my.json", "%.40s", text)
	}
}

func TestValuesRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := rapid.MapOf(rapid.StringMatching(`x\w{0,8}`), rapid.StringMatching(`\w.*\w`)).Draw(t, "values")
		text, err := json.Marshal(want)
		require.NoError(t, err)
		f, err := reader.Parse("file", text)
		require.NoError(t, err)
		require.Equal(t, want, f.Values.Texts())
	})
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(sample))
	f.Fuzz(func(t *testing.T, text []byte) {
		file, err := reader.Parse("file", text)
		if err != nil {
			return
		}
		for key, value := range file.Values {
			require.NotContains(t, ownKeys, key)
			require.NotEmpty(t, value.Text)
		}
	})
}
