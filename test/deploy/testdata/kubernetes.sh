#!/bin/sh
# A Kubernetes cluster inside a test host of boot.sh: the control plane, CoreDNS, and nodes in namespaces of their own.
# usage: kubernetes.sh TOOLS-DIR NODES
# The nodes load /opt/kube/*.tar as images. Nothing here writes a cgroup or a sysctl of the machine, or has a route to the outside.
set -eu
[ $$ = 1 ] || { echo "run this only in new namespaces" >&2; exit 1; }
tools=$1 nodes=$2 hub=10.200.0.1
cd /opt/kube

# background NAME COMMAND...
background() {
	log=/opt/kube/$1.log
	shift
	"$@" >"$log" 2>&1 &
}

control_plane() {
	ip link add lan up type bridge
	ip addr add $hub/24 dev lan
	echo 1 >/proc/sys/net/ipv4/ip_forward
	openssl req -x509 -newkey rsa:2048 -nodes -keyout key -out crt -days 2 -subj /CN=test \
		-addext "subjectAltName=IP:$hub,IP:10.96.0.1,IP:127.0.0.1" 2>/dev/null
	token=$(openssl rand -hex 16)
	echo "$token,admin,admin,system:masters" >tokens
	(umask 077 && cat >"$KUBECONFIG") <<-END
		{"current-context": "test", "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
		"clusters": [{"name": "test", "cluster": {"server": "https://$hub:6443", "certificate-authority": "$PWD/crt"}}],
		"users": [{"name": "admin", "user": {"token": "$token"}}]}
	END
	background etcd etcd --data-dir etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 \
		--listen-peer-urls http://127.0.0.1:2380
	background apiserver kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address $hub --advertise-address $hub \
		--tls-cert-file crt --tls-private-key-file key --token-auth-file tokens --authorization-mode RBAC \
		--service-cluster-ip-range 10.96.0.0/16 --service-account-key-file key --service-account-signing-key-file key \
		--service-account-issuer https://$hub:6443 --kubelet-preferred-address-types InternalIP
	until kubectl get --raw /readyz >/dev/null 2>&1; do
		kill -0 $!
		sleep 1
	done
	background controller-manager kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 \
		--service-account-private-key-file key --root-ca-file crt --flex-volume-plugin-dir /opt/kube/flex
	[ "$nodes" != 0 ] || return 0
	background scheduler kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0
	printf '.:53 {\n bind %s\n errors\n kubernetes cluster.local in-addr.arpa {\n  kubeconfig %s test\n }\n}\n' $hub "$KUBECONFIG" >Corefile
	background coredns coredns -conf Corefile

	for n in $(seq "$nodes"); do
		background "n$n" unshare --mount --net --pid --uts --ipc --cgroup --fork --kill-child --mount-proc sh "$0" "$tools" "$nodes" "$n"
		until [ -d "n$n" ]; do sleep 0.2; done
		ip link add "n$n" type veth peer name eth0 netns $!
		ip link set "n$n" master lan up
		ip route add "10.244.$n.0/24" via "10.200.0.1$n"
	done
	ip route add 10.96.0.0/16 via 10.200.0.11

	# Every node can mount every volume, as with a cloud's disks.
	{
		echo '{"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": "kubernetes.io/no-provisioner",
			"metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
			"volumeBindingMode": "WaitForFirstConsumer", "allowVolumeExpansion": true}'
		for v in $(seq 30); do
			mkdir -p "volumes/$v"
			echo '{"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "pv'"$v"'"}, "spec": {"capacity": {"storage": "1Ti"},
				"accessModes": ["ReadWriteOnce"], "storageClassName": "local", "local": {"path": "'"$PWD/volumes/$v"'"}, "nodeAffinity":
				{"required": {"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}]}}}}'
		done
	} | kubectl create -f - >/dev/null
}

# node NUMBER
node() {
	n=$1
	hostname "n$n"
	mkdir "n$n"
	cd "n$n"
	until ip link show eth0 >/dev/null 2>&1; do sleep 0.2; done
	ip link set lo up
	ip addr add "10.200.0.1$n/24" dev eth0
	ip link set eth0 up
	ip route add default via $hub
	for other in $(seq "$nodes"); do [ "$other" = "$n" ] || ip route add "10.244.$other.0/24" via "10.200.0.1$other"; done
	echo 1 >/proc/sys/net/ipv4/ip_forward

	# The kubelet reads cgroups, and gets a read-only view of them.
	hierarchy=$(stat -fc %T /sys/fs/cgroup)
	mount -t sysfs sysfs /sys
	if [ "$hierarchy" = cgroup2fs ]; then
		mount -t cgroup2 cgroup2 /sys/fs/cgroup
		mount -o remount,bind,ro /sys/fs/cgroup
	else
		mount -t tmpfs tmpfs /sys/fs/cgroup
		for c in cpu cpuacct cpuset memory devices freezer blkio pids; do
			mkdir /sys/fs/cgroup/$c
			mount -t cgroup -o $c cgroup /sys/fs/cgroup/$c
			mount -o remount,bind,ro /sys/fs/cgroup/$c
		done
	fi
	mount -o remount,bind,ro /sys
	# The kubelet would set these for the whole machine. It sees files that already have its values, and only net.* is writable.
	mount --bind /proc/sys /proc/sys
	mount --bind /proc/sys/net /proc/sys/net
	mount -o remount,bind,ro /proc/sys
	for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 kernel/keys/root_maxkeys=1000000 \
		kernel/keys/root_maxbytes=25000000; do
		file=$(mktemp -p "$PWD")
		echo "${setting#*=}" >"$file"
		mount --bind "$file" "/proc/sys/${setting%=*}"
	done
	mkdir lib log cni
	mount --bind lib /var/lib
	mount --bind log /var/log
	mount -t tmpfs tmpfs /run
	mount --make-rshared /

	printf '#!/bin/sh\nLD_LIBRARY_PATH=%s exec %s --cgroup-manager=disabled "$@"\n' "$(echo "$tools"/debian/usr/lib/*-linux-gnu)" "$(command -v crun)" >crun
	chmod +x crun
	echo '{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isDefaultGateway": true, "hairpinMode": true,
		"ipam": {"type": "host-local", "subnet": "10.244.'"$n"'.0/24"}}]}' >cni/pods.conflist
	cat >containerd.toml <<-END
		version = 2
		disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
		[plugins."io.containerd.grpc.v1.cri"]
		sandbox_image = "localhost/pause:1"
		disable_cgroup = true
		disable_apparmor = true
		restrict_oom_score_adj = true
		cni = { bin_dir = "$tools/debian/usr/lib/cni", conf_dir = "$PWD/cni" }
		[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
		runtime_type = "io.containerd.runc.v2"
		options = { BinaryName = "$PWD/crun" }
	END
	background "containerd$n" containerd -c containerd.toml
	until ctr version >/dev/null 2>&1; do sleep 0.5; done
	for image in /opt/kube/*.tar; do ctr -n k8s.io images import "$image"; done
	cat >kubelet.yaml <<-END
		---
		{ apiVersion: kubelet.config.k8s.io/v1beta1, kind: KubeletConfiguration, address: 10.200.0.1$n, clusterDNS: [$hub],
		clusterDomain: cluster.local, resolvConf: "", cgroupsPerQOS: false, enforceNodeAllocatable: [], oomScoreAdj: 0, failSwapOn: false,
		makeIPTablesUtilChains: false, localStorageCapacityIsolation: false, imageGCHighThresholdPercent: 100, volumePluginDir: $PWD/flex,
		evictionHard: { memory.available: 1Mi }, authentication: { anonymous: { enabled: true }, webhook: { enabled: false } },
		authorization: { mode: AlwaysAllow } }
	END
	background "kubelet$n" kubelet --config kubelet.yaml --kubeconfig "$KUBECONFIG" --node-ip "10.200.0.1$n" --housekeeping-interval 60s
	background "kube-proxy$n" kube-proxy --kubeconfig "$KUBECONFIG" --proxy-mode nftables --cluster-cidr 10.244.0.0/16 --oom-score-adj 0 \
		--conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
}

if [ $# = 3 ]; then node "$3"; else control_plane; fi
echo started
# As process 1, this shell must go on reaping orphans.
while :; do
	sleep 3600 &
	wait
done
