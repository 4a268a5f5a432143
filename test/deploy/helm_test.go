//go:build deploy

package deploy

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

const chart = "deploy/helm/quorate"

// manifest has the fields of Kubernetes objects that the tests use.
type manifest struct {
	Kind     string
	Metadata struct {
		Name        string
		Annotations map[string]string
	}
	Data map[string]string
	Spec struct {
		Replicas, MaxUnavailable int
		ServiceName, Type        string
		Ports                    []struct{ Port, NodePort int }
		PublishNotReadyAddresses bool
		Selector                 map[string]any
		VolumeClaimTemplates     []manifest
		Template                 struct {
			Metadata struct{ Labels map[string]any }
			Spec     struct {
				TopologySpreadConstraints []struct {
					TopologyKey   string
					LabelSelector map[string]any
				}
				Containers []container
				Volumes    []struct {
					Name              string
					ConfigMap, Secret struct{ Name, SecretName string }
				}
			}
		}
	}
}

type container struct {
	Name, Image string
	Command     []string
	Env         []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef     struct{ FieldPath string }
			SecretKeyRef struct{ Name, Key string }
		}
	}
	Ports []struct {
		Name          string
		ContainerPort json.Number
	}
	VolumeMounts                                []struct{ Name, MountPath string }
	StartupProbe, LivenessProbe, ReadinessProbe probe
}

type probe struct{ HTTPGet struct{ Path, Port string } }

// render returns the chart's objects by "Kind/name".
func render(t *testing.T, args ...string) map[string]manifest {
	objects := map[string]manifest{}
	for text := range strings.SplitSeq(tool(t, "helm", append([]string{"template", "mq", chart, "--namespace", "test"}, args...)...), "\n---\n") {
		var tree any
		require.NoError(t, yaml.Unmarshal([]byte(text), &tree))
		asJSON, err := json.Marshal(tree) // JSON matches field names without tags
		require.NoError(t, err)
		var m manifest
		require.NoError(t, json.Unmarshal(asJSON, &m))
		objects[m.Kind+"/"+m.Metadata.Name] = m
	}
	return objects
}

// startPod gives a host the volumes and the environment of a pod of set, and runs its command.
func startPod(t *testing.T, h *host, set manifest, objects map[string]manifest) server {
	c := set.Spec.Template.Spec.Containers[0]
	mounts := map[string]string{}
	for _, m := range c.VolumeMounts {
		mounts[m.Name] = m.MountPath
	}
	for _, claim := range set.Spec.VolumeClaimTemplates {
		h.as("0").sh(`install -d -g $1 -m 2775 "$2"`, h.user, mounts[claim.Metadata.Name])
	}
	for _, v := range set.Spec.Template.Spec.Volumes {
		for name, content := range objects["ConfigMap/"+v.ConfigMap.Name].Data {
			h.write(mounts[v.Name]+"/"+name, content)
		}
		for name, encoded := range objects["Secret/"+v.Secret.SecretName].Data {
			content, err := base64.StdEncoding.DecodeString(encoded)
			require.NoError(t, err)
			h.write(mounts[v.Name]+"/"+name, string(content))
		}
	}
	h.as("0").sh("mount -o bind,ro /home /home") // readOnlyRootFilesystem
	pod, _, _ := strings.Cut(h.name, ".")
	fields := map[string]string{"metadata.name": pod}
	for _, e := range c.Env {
		h.env = append(h.env, e.Name+"="+cmp.Or(e.Value, fields[e.ValueFrom.FieldRef.FieldPath]))
	}
	return h.start(c.Command...)
}

func awaitProbes(h *host, c container) {
	ports := map[string]string{}
	for _, p := range c.Ports {
		ports[p.Name] = p.ContainerPort.String()
	}
	for _, p := range []probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
		h.until("curl -fsS $1:$2$3", h.name, ports[p.HTTPGet.Port], p.HTTPGet.Path)
	}
}

func TestHelmChartSwitchesOverOnTermination(t *testing.T) {
	t.Parallel()
	// The lease outlasts the test, so only a graceful switchover can produce a new master.
	objects := render(t, "--set", "controller.config.controllerLeaseDurationMillis=600000,controller.config.controllerLeaseMarginMillis=100000",
		"--set", "console.enabled=true,console.passwordSecret=passwords")
	var names []string
	var sets []manifest // of each pod
	for _, name := range []string{"mq-broker-a", "mq-controller", "mq-namesrv"} {
		set, budget := objects["StatefulSet/"+name], objects["PodDisruptionBudget/"+name].Spec
		service, labels := objects["Service/"+set.Spec.ServiceName].Spec, set.Spec.Template.Metadata.Labels
		require.True(t, service.PublishNotReadyAddresses)
		require.Equal(t, 1, budget.MaxUnavailable)
		require.Equal(t, []any{labels, labels, labels}, []any{service.Selector, set.Spec.Selector["matchLabels"], budget.Selector["matchLabels"]})
		for i := range set.Spec.Replicas {
			names, sets = append(names, fmt.Sprintf("%s-%d.%s.test.svc.cluster.local", name, i, set.Spec.ServiceName)), append(sets, set)
		}
	}
	const proxy = "mq-proxy.test.svc.cluster.local" // one pod stands for the Service
	names, sets = append(names, proxy), append(sets, objects["Deployment/mq-proxy"])
	require.Equal(t, objects["Deployment/mq-proxy"].Spec.Template.Metadata.Labels, objects["Service/mq-proxy"].Spec.Selector)
	hosts := newNetwork(t, append(names, "console")...)
	applyImage(t, hosts...)
	console, hosts := hosts[len(names)], hosts[:len(names)]
	var pods []server
	for i, h := range hosts {
		pods = append(pods, startPod(t, h, sets[i], objects))
	}
	for i, h := range hosts {
		awaitProbes(h, sets[i].Spec.Template.Spec.Containers[0])
	}
	out, changed := hosts[0].try("quorate node config set 127.0.0.1:10911 fileReservedTime=99")
	require.False(t, changed, "a change that cannot be saved must fail: %s", out)

	out, changed = hosts[0].try("QUORATE_CLUSTER_KEY_FILE= quorate admin updateKvConfig -s space -k key -v value")
	require.False(t, changed, "administration needs the cluster key: %s", out)
	hosts[0].sh("quorate admin updateKvConfig -s space -k key -v value")
	hosts[0].until("quorate cluster ls | grep :10911")
	report, _ := hosts[0].try("quorate doctor --proxy $1:8080", proxy) // other brokers may still be registering
	for _, port := range []string{"10911", "10909", "8080", "5557", "5558", "5559", "5560"} {
		require.Regexp(t, ":"+port+" on .*unprotected", report)
	}
	require.NotRegexp(t, ":(9876|9877|10912) on .*unprotected", report)

	line := console.sh("echo test-password | quorate console passwd admin")
	objects["Secret/passwords"] = manifest{Data: map[string]string{"console.passwd": base64.StdEncoding.EncodeToString([]byte(line))}}
	require.Equal(t, objects["Deployment/mq-console"].Spec.Template.Metadata.Labels, objects["Service/mq-console"].Spec.Selector)
	startPod(t, console, objects["Deployment/mq-console"], objects).await("Console ready")
	checkConsoleLogin(hosts[0], console, "test-password")

	old := checkFailover(t, pods[:3], "TERM")
	require.Zero(t, old.ExitCode())
	hosts[3].until("quorate msg send orders proxied -n $1:8080", proxy)
	sendOverGRPC(hosts[3], proxy+":8081")

	// The replacement pod has the same name and another address.
	for _, h := range hosts {
		h.as("0").sh(`sed -i "/ $1/s/^[^ ]*/198.18.0.99/" /etc/hosts`, old.host.name)
	}
	old.host.as("0").sh("PATH=$PATH:/sbin; ip addr flush dev lan; ip addr add 198.18.0.99/24 dev lan")
	old.host.start(sets[0].Spec.Template.Spec.Containers[0].Command...)
	require.NotEqual(t, slices.Index(hosts, old.host), master(hosts[:3]))
}

func TestHelmValuesAreAppliedAndValidated(t *testing.T) {
	t.Parallel()
	tool(t, "helm", "lint", "--strict", chart)
	objects := render(t, "--set", "broker.groups={a,b},broker.replicas=5,clusterAuth.existingSecret=mine,controller.imageTag=new",
		"--set", "proxy.groupPorts.a=8081,proxy.groupPorts.b=8082",
		"--set-json", `broker.config.maxMessageSize=8388608,controller.config.controllerAutoInit=false`)
	require.Subset(t, strings.Fields(objects["ConfigMap/mq-b"].Data["broker.conf"]),
		[]string{"brokerName=b", "inSyncReplicas=3", "flushDiskType=SYNC_FLUSH", "maxMessageSize=8388608"})
	require.Contains(t, objects["ConfigMap/mq-controller"].Data["controller.conf"], "controllerAutoInit=false")
	require.Equal(t, "quorate:new", objects["StatefulSet/mq-controller"].Spec.Template.Spec.Containers[0].Image)
	require.Contains(t, objects["ConfigMap/mq-proxy"].Data["proxy.conf"], "proxyGroupPorts=a:8081,b:8082")
	require.Contains(t, objects["ConfigMap/mq-proxy"].Data["proxy.conf"], "grpcServerPort=0")
	require.NotContains(t, objects, "Secret/mine")
	require.NotContains(t, objects, "Deployment/mq-console")
	require.NotContains(t, objects, "Deployment/mq-mirror")
	require.Contains(t, render(t, "--set", "mirror.from=10.0.0.1:9876,mirror.sourceSecret=source"), "Deployment/mq-mirror")
	require.Contains(t, render(t, "--set", "console.enabled=true,broker.config.authenticationEnabled=true"), "Deployment/mq-console")
	version := regexp.MustCompile(`sourceVersion = "(.*)"`).FindStringSubmatch(read(t, repo(t, "internal/buildinfo/buildinfo.go")))[1]
	require.Contains(t, read(t, repo(t, chart+"/Chart.yaml")), "\nversion: "+version+"\n")
	for _, bad := range []string{
		"controller.replicas=2", "broker.groups={a,a}", "broker.groups={namesrv}", "broker.groups={" + strings.Repeat("a", 50) + "}", "console.enabled=true",
	} {
		require.Error(t, exec.Command("helm", "template", "mq", repo(t, chart), "--set", bad).Run(), bad)
	}
}

func TestHelmChartSpreadsEachStatefulSetOverZones(t *testing.T) {
	t.Parallel()
	plain, spread := render(t), render(t, "--set", "zoneSpread=true")
	for _, name := range []string{"StatefulSet/mq-namesrv", "StatefulSet/mq-controller", "StatefulSet/mq-broker-a"} {
		require.Empty(t, plain[name].Spec.Template.Spec.TopologySpreadConstraints, name)
		constraints := spread[name].Spec.Template.Spec.TopologySpreadConstraints
		require.Len(t, constraints, 1, name)
		require.Equal(t, "topology.kubernetes.io/zone", constraints[0].TopologyKey)
		require.Equal(t, spread[name].Spec.Selector, constraints[0].LabelSelector)
	}
}

func TestHelmChartConfiguresTheTier(t *testing.T) {
	t.Parallel()
	config := func(objects map[string]manifest) string { return objects["ConfigMap/mq-broker-a"].Data["broker.conf"] }
	pod := func(objects map[string]manifest, name string) container {
		return objects["StatefulSet/"+name].Spec.Template.Spec.Containers[0]
	}
	require.NotRegexp(t, "tieredStore|objectStore", config(render(t)))
	require.NotRegexp(t, "tieredStore|objectStore", config(render(t, "--set", "broker.tier=null")), "helm upgrade --reuse-values")

	s3 := render(t, "--set", "broker.tier.url=s3://backups/mq,broker.tier.endpoint=http://127.0.0.1:8333,broker.tier.region=r",
		"--set", "broker.tier.pathStyle=true,broker.tier.existingSecret=keys,broker.tier.serviceAccountName=mq")
	require.Subset(t, strings.Fields(config(s3)),
		[]string{"tieredStoreUrl=s3://backups/mq", "objectStoreEndpoint=http://127.0.0.1:8333", "objectStoreRegion=r", "objectStorePathStyle=true"})
	require.Contains(t, fmt.Sprint(pod(s3, "mq-broker-a").Env), "{keys AWS_SECRET_ACCESS_KEY}")
	require.NotContains(t, fmt.Sprint(pod(s3, "mq-namesrv").Env), "AWS")

	directory := render(t, "--set", "broker.tier.url=file:///mnt/tier,broker.tier.existingClaim=shared")
	require.Contains(t, fmt.Sprint(pod(directory, "mq-broker-a").VolumeMounts), "{tier /mnt/tier}")
	for _, value := range []string{"url=file:///mnt/tier", "existingClaim=shared", "url=backups", "secretKey=x"} {
		out, err := exec.CommandContext(t.Context(), "helm", "template", "mq", repo(t, chart), "--set", "broker.tier."+value).CombinedOutput()
		require.Error(t, err, value)
		require.Contains(t, string(out), "tier")
	}
}
