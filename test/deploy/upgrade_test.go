//go:build deploy

package deploy

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// apiKinds are the kinds that the chart uses, by API path.
var apiKinds = map[string][]string{
	"/api/v1":         {"ConfigMap", "Secret", "Service", "PersistentVolumeClaim"},
	"/apis/apps/v1":   {"StatefulSet", "Deployment"},
	"/apis/policy/v1": {"PodDisruptionBudget"},
}

// apiServer serves objects as a Kubernetes API server does, and returns the flags that connect `helm template` to it.
func apiServer(t *testing.T, objects map[string]manifest) []string {
	responses := map[string]any{
		"/version": json.RawMessage(`{"major": "1", "minor": "33", "gitVersion": "v1.33.0"}`),
		"/api":     json.RawMessage(`{"kind": "APIVersions", "versions": ["v1"]}`),
		"/apis": json.RawMessage(`{"kind": "APIGroupList", "groups": [{"name": "apps", "versions": [{"groupVersion": "apps/v1", "version": "v1"}]},
			{"name": "policy", "versions": [{"groupVersion": "policy/v1", "version": "v1"}]}]}`),
	}
	for path, kinds := range apiKinds {
		version := path[strings.Index(path[1:], "/")+2:]
		var resources []any
		for _, kind := range kinds {
			plural := strings.ToLower(kind) + "s"
			resources = append(resources, map[string]any{"name": plural, "kind": kind, "namespaced": true})
			for key, m := range objects {
				if name, ok := strings.CutPrefix(key, kind+"/"); ok {
					responses[path+"/namespaces/test/"+plural+"/"+name] = map[string]any{
						"apiVersion": version, "kind": kind, "data": m.Data, "spec": map[string]int{"replicas": m.Spec.Replicas},
						"metadata": map[string]any{"name": name, "annotations": withReleaseName(m.Metadata.Annotations)},
					}
				}
			}
		}
		responses[path] = map[string]any{"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": version, "resources": resources}
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response, ok := responses[r.URL.Path]
		if !ok {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(response); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(server.Close)
	file := filepath.Join(t.TempDir(), "kubeconfig")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `{"current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c"}}],
		"clusters": [{"name": "c", "cluster": {"server": %q}}]}`, server.URL), 0o600))
	return []string{"--dry-run=server", "--disable-openapi-validation", "--kubeconfig", file}
}

// withReleaseName adds the annotation that Helm puts on every object of a release.
func withReleaseName(annotations map[string]string) map[string]string {
	all := map[string]string{"meta.helm.sh/release-name": "mq"}
	maps.Copy(all, annotations)
	return all
}

// volumesOf returns what `helm uninstall` leaves of a release.
func volumesOf(objects map[string]manifest) map[string]manifest {
	volumes := map[string]manifest{}
	for key, m := range objects {
		if name, ok := strings.CutPrefix(key, "StatefulSet/"); ok {
			for i := range m.Spec.Replicas {
				volumes[fmt.Sprintf("PersistentVolumeClaim/data-%s-%d", name, i)] = manifest{}
			}
		}
	}
	return volumes
}

// installed returns the objects of a new release and its volumes.
func installed(t *testing.T, values string) map[string]manifest {
	objects := render(t, "--set", values)
	maps.Copy(objects, volumesOf(objects))
	return objects
}

func upgradeFlags(t *testing.T, live map[string]manifest, values string) []string {
	return append(apiServer(t, live), "--is-upgrade", "--set", values)
}

func requireRefused(t *testing.T, reason string, args ...string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "helm", append([]string{"template", "mq", repo(t, chart), "--namespace", "test"}, args...)...).CombinedOutput()
	require.Error(t, err, "%q", args)
	require.Contains(t, string(out), reason)
}

func TestHelmRefusesSizesThatStopWrites(t *testing.T) {
	t.Parallel()
	const shrink, controllers = "Shrink a replica group", "Change the number of Controllers"
	for _, c := range []struct{ from, to, refusal string }{
		{"broker.replicas=3", "broker.replicas=1", shrink},
		{"broker.replicas=5,broker.config.inSyncReplicas=2,broker.config.minInSyncReplicas=2", "broker.replicas=3", shrink},
		{"broker.replicas=5,broker.config.inSyncReplicas=4", "broker.replicas=3", shrink},
		{"broker.replicas=5", "broker.replicas=3", ""},
		{"broker.replicas=4", "broker.replicas=3", ""},
		{"broker.replicas=1", "broker.replicas=3", ""},
		{"broker.replicas=1,controller.replicas=1", "broker.replicas=1,controller.replicas=1", ""},
		{"controller.replicas=3", "controller.replicas=1", controllers},
		{"controller.replicas=3", "controller.replicas=5,controller.resizeTo=3", controllers},
		{"controller.replicas=5", "controller.replicas=3,controller.resizeTo=3", ""},
	} {
		if flags := upgradeFlags(t, installed(t, c.from), c.to); c.refusal == "" {
			render(t, flags...)
		} else {
			requireRefused(t, c.refusal, flags...)
		}
	}
	reinstall := apiServer(t, volumesOf(render(t)))
	render(t, reinstall...)
	requireRefused(t, shrink, append(reinstall, "--set", "broker.replicas=1")...)
	requireRefused(t, controllers, append(reinstall, "--set", "controller.replicas=1")...)
	requireRefused(t, "exceeds broker.replicas", "--set", "broker.replicas=1,broker.config.inSyncReplicas=2")
	requireRefused(t, "probes", "--set", "broker.config.metricsExporterType=DISABLE")
}

func TestHelmAddsGRPCLimitsOnlyToNewClusters(t *testing.T) {
	t.Parallel()
	const unchanged, ownKey = "proxy.replicas=2", "clusterAuth.existingSecret=mine"
	current, earlier := installed(t, unchanged), installed(t, "proxy.grpcLimits=false")
	clear(earlier["ConfigMap/mq-proxy"].Metadata.Annotations)
	for name, c := range map[string]struct {
		flags   []string
		limited bool
	}{
		"install":                      {apiServer(t, nil), true},
		"install with a key":           {append(apiServer(t, map[string]manifest{"Secret/mine": {}}), "--set", ownKey), true},
		"upgrade of a new cluster":     {upgradeFlags(t, current, unchanged), true},
		"upgrade of an earlier chart":  {upgradeFlags(t, earlier, unchanged), false},
		"upgrade with reused values":   {upgradeFlags(t, earlier, "proxy.grpcLimits=null,proxy.service=null,proxy.remotingAccessAddr=null,controller.resizeTo=null"), false},
		"upgrade that requests them":   {upgradeFlags(t, earlier, "proxy.grpcLimits=true"), true},
		"install over earlier volumes": {apiServer(t, volumesOf(earlier)), false},
		"helm template":                {[]string{"--set", ownKey}, false},
	} {
		keys := strings.Fields(render(t, c.flags...)["ConfigMap/mq-proxy"].Data["proxy.conf"])
		for _, key := range []string{"maxUserPropertySize=16384", "maxDelayTimeMills=86400000", "proxyGrpcRefuseUnknownTopics=true"} {
			require.Equal(t, c.limited, slices.Contains(keys, key), "%s: %s", name, key)
		}
	}
	require.Subset(t, strings.Fields(render(t, "--set", "proxy.config.proxyGrpcRefuseUnknownTopics=false,proxy.config.maxDelayTimeMills=0")["ConfigMap/mq-proxy"].Data["proxy.conf"]),
		[]string{"proxyGrpcRefuseUnknownTopics=false", "maxDelayTimeMills=0"})
}

func TestHelmPublishesTheProxy(t *testing.T) {
	t.Parallel()
	objects := render(t, "--set", "proxy.service.type=NodePort,proxy.service.nodePorts.remoting=30080,proxy.service.nodePorts.grpc=30081",
		"--set", "proxy.groupPorts.broker-a=30091,proxy.remotingAccessAddr=node.test,proxy.service.annotations.internal=true")
	service := objects["Service/mq-proxy"]
	require.Equal(t, "NodePort [{8080 30080} {8081 30081} {30091 30091}]", fmt.Sprint(service.Spec.Type, " ", service.Spec.Ports))
	require.Equal(t, map[string]string{"internal": "true"}, service.Metadata.Annotations)
	require.Contains(t, strings.Fields(objects["ConfigMap/mq-proxy"].Data["proxy.conf"]), "remotingAccessAddr=node.test:30080")

	objects = render(t, "--set", "proxy.service.type=LoadBalancer,proxy.remotingAccessAddr=mq.test")
	require.Contains(t, strings.Fields(objects["ConfigMap/mq-proxy"].Data["proxy.conf"]), "remotingAccessAddr=mq.test")
	requireRefused(t, "nodePorts.remoting", "--set", "proxy.service.type=NodePort,proxy.remotingAccessAddr=node.test")
	requireRefused(t, "needs proxy.service.type", "--set", "proxy.service.nodePorts.grpc=30081")
}

// The steps are those of "Shrink a replica group" in the guide.
func TestHelmGroupShrinksToOneBroker(t *testing.T) {
	t.Parallel()
	const small = "namesrv.replicas=1,controller.replicas=1,broker.config.passOnMillis=0"
	const lowered = small + ",broker.config.inSyncReplicas=1,broker.config.minInSyncReplicas=1"
	live := installed(t, small)
	var names []string
	sets := []string{"mq-broker-a", "mq-broker-a", "mq-broker-a", "mq-controller", "mq-namesrv"}
	for i, ordinal := range []int{0, 1, 2, 0, 0} {
		names = append(names, fmt.Sprintf("%s-%d.%[1]s.test.svc.cluster.local", sets[i], ordinal))
	}
	hosts := newNetwork(t, names...)
	applyImage(t, hosts...)
	var pods []server
	for i, h := range hosts {
		pods = append(pods, startPod(t, h, live["StatefulSet/"+sets[i]], live))
	}
	upgrade := func(values string) {
		maps.Copy(live, render(t, upgradeFlags(t, live, values)...))
		set := live["StatefulSet/mq-broker-a"]
		for i := set.Spec.Replicas - 1; i >= 0; i-- {
			require.Zero(t, pods[i].stop("TERM"))
			hosts[i].write("/etc/quorate/broker.conf", live["ConfigMap/mq-broker-a"].Data["broker.conf"])
			pods[i] = hosts[i].start(set.Spec.Template.Spec.Containers[0].Command...)
			master(hosts[:set.Spec.Replicas])
		}
	}
	client := hosts[4]
	master(hosts[:3])
	client.until("quorate topic create orders")
	client.until("quorate msg send orders before-shrinking")

	upgrade(lowered)
	for _, h := range hosts[1:3] {
		h.until("quorate drain 127.0.0.1:10911")
	}
	for _, pod := range pods[1:3] {
		require.Zero(t, pod.stop("TERM"))
	}
	client.until(`curl -fs $1:5558/metrics | grep "^rmq_group_sync_state_set_size.* 1$"`, names[3])
	scaled := live["StatefulSet/mq-broker-a"]
	scaled.Spec.Replicas = 1
	live["StatefulSet/mq-broker-a"] = scaled
	upgrade(lowered + ",broker.replicas=1")
	client.until("quorate msg send orders after-shrinking")
	client.until("quorate msg tail orders --from start --follow=false | grep before-shrinking")
}
