#!/bin/bash
# node.sh DIRECTORY: a Kubernetes cluster of one node, as the first process of new pid, mount, network and
# UTS namespaces. It prints "ready", and ends when its standard input closes. There is no route out, no DNS
# and no kube-proxy: pods reach the API server and the volumes at 10.99.0.1.
set -eu
[[ $$ == 1 && -z $(ip route) ]] || { echo 'this needs namespaces of its own' >&2; exit 1; }
home=$1
cd "$home"
mkdir -p lib/kubelet log/glusterfs cni
cgroups=()

within() {
  local end=$((SECONDS + $1))
  until "${@:2}" &>/dev/null; do
    ((SECONDS < end)) || { echo "timed out: ${*:2}" >&2; return 1; }
    sleep 0.2
  done
}
daemon() { "${@:2}" </dev/null &>>"$home/log/$1.log" & disown; }

isolate() {
  mount -t tmpfs tmpfs /run
  mount --bind lib /var/lib
  mount --bind log /var/log
  mount --bind /var/lib/kubelet /var/lib/kubelet
  mount --make-shared /var/lib/kubelet
  mount --make-shared /run
  ip link set lo up
  ip address add 10.99.0.1/24 dev lo
  hostname server1
  printf '127.0.0.1 localhost\n10.99.0.1 server1\n' >hosts
  echo 'nameserver 127.0.0.1' >resolv.conf
  for name in hosts resolv.conf; do mount --bind $name /etc/$name; done

  # kubelet must not change the machine's sysctls. The values on which it insists are plain files.
  mount --bind /proc/sys /proc/sys
  mount --bind /proc/sys/net /proc/sys/net
  mount -o remount,bind,ro /proc/sys
  for setting in vm/{overcommit_memory=1,panic_on_oom=0} kernel/{panic=10,panic_on_oops=1} \
    kernel/keys/root_max{keys=1000000,bytes=25000000}; do
    echo "${setting#*=}" >"${setting##*/}"
    mount --bind "$home/${setting##*/}" "/proc/sys/${setting%=*}"
  done
}

# The node gets new cgroups below the caller's, and sees no others. `anchor` keeps their namespace.
create_cgroups() {
  local kind path parent fd kinds=()
  mkfifo moved
  daemon anchor sh -c 'read _ <moved; exec unshare --cgroup sleep infinity'
  anchor=$!
  while IFS=: read -r _ kind path; do
    [[ $kind ]] || continue
    parent=/sys/fs/cgroup/${kind#name=}$path
    mkdir "$parent/${home##*/}"
    exec {fd}<"$parent"
    cgroups+=("/proc/self/fd/$fd/${home##*/}")
    kinds+=("$kind")
    if [[ $kind == cpuset ]]; then
      for name in cpus mems; do cat "$parent/cpuset.$name" >"${cgroups[-1]}/cpuset.$name"; done
    fi
    echo $anchor >"${cgroups[-1]}/cgroup.procs"
  done </proc/self/cgroup
  echo >moved
  within 10 grep -qx sleep /proc/$anchor/comm
  umount --lazy /sys
  mount -t sysfs sysfs /sys
  mount -o remount,bind,ro /sys
  mount -t tmpfs tmpfs /sys/fs/cgroup
  for kind in "${kinds[@]}"; do
    path=/sys/fs/cgroup/${kind#name=}
    mkdir "$path"
    nsenter -t $anchor --cgroup mount -t cgroup -o "${kind/name=/none,name=}" cgroup "$path"
    [[ $(<"$path/cgroup.procs") == "$anchor" ]]
  done
}

in_cgroups() {
  for cgroup in "${cgroups[@]}"; do echo $BASHPID >"$cgroup/cgroup.procs"; done
  exec nsenter -t $anchor --cgroup "$@"
}

remove_cgroups() {
  local left=0
  for cgroup in "${cgroups[@]}"; do
    [[ -d $cgroup ]] || continue
    kill -9 $(find "$cgroup" -name cgroup.procs -exec cat {} +) || true
    find "$cgroup" -depth -type d -delete || left=1
  done
  return $left
}

start_control_plane() {
  local token etcd=http://127.0.0.1:2379 api=https://10.99.0.1
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >tokens
  openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=test -addext subjectAltName=IP:10.99.0.1 \
    -keyout key -out cert 2>/dev/null
  install -m 600 /dev/stdin config <<END
apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
clusters: [{name: test, cluster: {server: "$api", certificate-authority: $home/cert}}]
users: [{name: test, user: {token: "$token"}}]
END
  daemon etcd etcd --data-dir /run/etcd --listen-client-urls $etcd --advertise-client-urls $etcd
  # The first service address is the server's own, so that pods find it without kube-proxy.
  daemon apiserver kube-apiserver --etcd-servers $etcd --bind-address 10.99.0.1 --advertise-address 10.99.0.1 \
    --secure-port 443 --service-cluster-ip-range 10.99.0.0/24 --tls-cert-file cert --tls-private-key-file key \
    --token-auth-file tokens --service-account-issuer $api --service-account-key-file key \
    --service-account-signing-key-file key --authorization-mode RBAC --allow-privileged
  within 180 curl -sf --cacert cert $api/readyz
  local common=(--kubeconfig config --leader-elect=false --secure-port 0)
  daemon controllers kube-controller-manager "${common[@]}" --root-ca-file cert \
    --service-account-private-key-file key --flex-volume-plugin-dir "$home/flex"
  daemon scheduler kube-scheduler "${common[@]}"
}

start_node() {
  cat >containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/base:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni = { bin_dir = "/usr/lib/cni", conf_dir = "$home/cni" }
END
  cat >cni/test.conf <<END
{"cniVersion": "0.4.0", "name": "test", "type": "ptp",
 "ipam": {"type": "host-local", "subnet": "10.97.0.0/24", "routes": [{"dst": "10.99.0.1/32"}]}}
END
  cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
protectKernelDefaults: true
failCgroupV1: false
failSwapOn: false
makeIPTablesUtilChains: false
oomScoreAdj: $(</proc/self/oom_score_adj)
imageGCHighThresholdPercent: 100
evictionHard: {nodefs.available: 100Mi}
volumePluginDir: $home/flex
volumeStatsAggPeriod: 5s
END
  daemon containerd in_cgroups containerd --config containerd.toml
  within 60 ctr version
  daemon kubelet in_cgroups kubelet --config kubelet.yaml --kubeconfig "$home/config" --node-ip 10.99.0.1
}

trap 'within 60 remove_cgroups' EXIT
isolate
create_cgroups
start_control_plane
start_node
echo ready
cat
