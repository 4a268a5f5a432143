//go:build deploy

package deploy

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// applyImage applies the Dockerfile's final stage to hosts and returns its entry point. The archive replaces the build stage.
func applyImage(t *testing.T, hosts ...*host) (entrypoint []string) {
	built := t.TempDir()
	tool(t, "sh", "-ec", `mkdir "$1/src"; cd "$1/src"; tar -xzf "$0" --strip-components=1; mv THIRD_PARTY_LICENSES bin`, artifact(t, tarball), built)
	text := strings.ReplaceAll(read(t, repo(t, "deploy/Dockerfile")), "\\\n", "")
	for _, h := range hosts {
		for line := range strings.Lines(text[strings.LastIndex(text, "\nFROM "):]) {
			switch instruction, rest, _ := strings.Cut(strings.TrimSpace(line), " "); instruction {
			case "", "#", "FROM", "EXPOSE":
			case "RUN":
				h.sh(rest)
			case "COPY":
				from, words := repo(t, "."), strings.Fields(rest)
				if words[0] == "--from=build" {
					from, words = built, words[1:]
				}
				for _, source := range words[:len(words)-1] {
					h.sh(`mkdir -p "$2"; if [ -d "$1" ]; then cp -R "$1/." "$2"; else cp "$1" "$2"; fi`, filepath.Join(from, source), words[len(words)-1])
				}
			case "ENV":
				h.env = append(h.env, strings.Fields(rest)...)
			case "USER":
				h.user, _, _ = strings.Cut(rest, ":")
			case "WORKDIR":
				h.dir = rest
			case "ENTRYPOINT":
				require.NoError(t, json.Unmarshal([]byte(rest), &entrypoint))
			default:
				t.Fatalf("the test does not emulate %s", instruction)
			}
		}
		require.Equal(t, "3000\n", h.sh("id -u"))
	}
	return entrypoint
}

func TestImageAcceptsRocketMQCommands(t *testing.T) {
	t.Parallel()
	h := newHost(t, "container", "")
	h.env = append(h.env, "run="+applyImage(t, h)[0])
	for command, want := range map[string]string{
		"$run sh mqnamesrv":                                      "listenPort=9876",
		"$run nameserver":                                        "listenPort=9876",
		"NODE_ROLE=nameserver $run":                              "listenPort=9876",
		"$run broker":                                            "storePathRootDir=/home/rocketmq/store",
		"$run ./mqbroker -n 127.0.0.9:9876":                      "namesrvAddr=127.0.0.9:9876",
		"$run sh mqbroker -c ../conf/broker.conf":                "brokerName=broker-a",
		"$run controller -c $ROCKETMQ_HOME/conf/controller.conf": "controllerDLegerSelfId=n0",
		"QUORATE_HOST=127.0.0.9 $run":                            "brokerIP1=127.0.0.9",
	} {
		require.Contains(t, h.sh(command+" -p"), want, command)
	}
}
