#!/usr/bin/env bash
# Runs a command beside a real one-node Kubernetes: API server, controllers, scheduler, kubelet and containerd. It runs in its own
# namespaces, has no route to any network, and ends with the command. There is no kube-proxy, so only headless services work.
#
# usage: scripts/lib/kubernetes.sh COMMAND [ARGUMENT]...
#
# The command has kubectl and helm, a folder $NODE, and `load_image NAME ENTRYPOINT [FILE]...`, which builds an image from host binaries.
# It needs root, micromamba, and Debian's containerd, runc, containernetworking-plugins, iproute2 and dnsmasq-base; else the exit code is 77.
#
# FLOTT_CACHE   where Kubernetes is kept; default ~/.cache/flott

set -euo pipefail

VERSION=1.34
TOOLS=${FLOTT_CACHE:-${HOME:-/tmp}/.cache/flott}/kubernetes-$VERSION
# The node, and the service `kubernetes`.
ADDRESS=10.96.0.1
export PATH=$TOOLS/bin:$PATH:/usr/sbin

left_out() { printf 'left out: %s\n' "$*" >&2; exit 77; }

# soon COMMAND...: waits until it succeeds.
soon() {
  local deadline=$((SECONDS + 180))
  until "$@" >/dev/null 2>&1; do
    [ "$SECONDS" -lt "$deadline" ] || { echo "timed out: $*" >&2; return 1; }
    sleep 0.5
  done
}

launch() { "$@" >"$NODE/$1.log" 2>&1 </dev/null & }

# The programs go to /opt, with the libraries they are linked with.
load_image() {
  local name=$1 image
  shift
  image=$(mktemp -d "$NODE/image.XXXXXX")
  mkdir -p "$image"/root/{opt,tmp}
  cp "$@" "$image/root/opt"
  strip --strip-debug "$image"/root/opt/*
  ldd "$@" | grep -oP '/\S+(?= \()' | sort -u | xargs cp --parents -t "$image/root"
  tar -C "$image/root" -cf "$image/layer.tar" .
  printf '{"os":"linux","architecture":"%s","config":{"Entrypoint":["/opt/%s"],"WorkingDir":"/tmp"},"rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' \
    "$(dpkg --print-architecture)" "${1##*/}" "$(sha256sum <"$image/layer.tar" | cut -c -64)" >"$image/config.json"
  printf '[{"Config":"config.json","RepoTags":["%s"],"Layers":["layer.tar"]}]' "$name" >"$image/manifest.json"
  tar -C "$image" -c manifest.json config.json layer.tar | ctr --namespace k8s.io images import - >/dev/null
  rm -rf "$image"
}

# Keeps the kubelet off the host's folders, kernel settings and other control groups.
isolate() {
  local folder kind options setting
  mount --make-rshared /
  for folder in /run /var/log /var/lib; do mount -t tmpfs none "$folder"; done
  for folder in /proc/sys/kernel /proc/sys/vm; do mount --bind -o ro "$folder" "$folder"; done
  # The kubelet insists on setting these; it gets copies.
  for setting in kernel/{panic,panic_on_oops,keys/root_maxkeys,keys/root_maxbytes} vm/{overcommit_memory,panic_on_oom}; do
    echo 0 >"/run/${setting##*/}"
    [ ! -e "/proc/sys/$setting" ] || mount --bind "/run/${setting##*/}" "/proc/sys/$setting"
  done
  findmnt --raw --noheadings --types cgroup,cgroup2 --output TARGET,FSTYPE,FS-OPTIONS | while read -r folder kind options; do
    umount "$folder" && mount -t "$kind" -o "$options" none "$folder"
  done
  hostname node
  ip link set lo up
  ip address add "$ADDRESS/32" dev lo
}

control_plane() {
  local token
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >tokens.csv
  openssl genrsa -out accounts.key 2048 2>/dev/null
  cat >"$KUBECONFIG" <<CONFIG
clusters: [{name: node, cluster: {server: "https://$ADDRESS", certificate-authority: apiserver.crt}}]
users: [{name: admin, user: {token: "$token"}}]
contexts: [{name: node, context: {cluster: node, user: admin}}]
current-context: node
CONFIG
  launch etcd --data-dir /var/lib/etcd
  launch kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address "$ADDRESS" --advertise-address "$ADDRESS" --secure-port 443 \
    --cert-dir . --service-cluster-ip-range 10.96.0.0/24 --authorization-mode RBAC --token-auth-file tokens.csv \
    --kubelet-preferred-address-types InternalIP --service-account-issuer https://kubernetes.default.svc \
    --service-account-key-file accounts.key --service-account-signing-key-file accounts.key
  soon kubectl get --raw /readyz
  launch kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 --root-ca-file apiserver.crt \
    --service-account-private-key-file accounts.key --flex-volume-plugin-dir "$NODE/plugins"
  launch kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0
}

node() {
  mkdir cni
  cat >cni/pods.conf <<CONFIG
{"cniVersion": "0.4.0", "name": "pods", "type": "bridge", "isGateway": true,
 "ipam": {"type": "host-local", "subnet": "10.88.0.0/24", "routes": [{"dst": "$ADDRESS/32"}]}}
CONFIG
  cat >containerd.toml <<CONFIG
version = 2
root = "$NODE/containerd"
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "pause:1"
restrict_oom_score_adj = true
cni = {bin_dir = "/usr/lib/cni", conf_dir = "$NODE/cni"}
CONFIG
  cat >kubelet.yaml <<CONFIG
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupsPerQOS: false
enforceNodeAllocatable: []
failSwapOn: false
makeIPTablesUtilChains: false
evictionHard: {memory.available: 100Mi}
imageGCHighThresholdPercent: 100
volumePluginDir: $NODE/plugins
resolvConf: ""
clusterDNS: [$ADDRESS]
clusterDomain: cluster.local
CONFIG
  launch containerd --config containerd.toml
  soon ctr version
  printf '#include <unistd.h>\nint main(void) { return pause(); }\n' | cc -x c -o pause -
  load_image pause:1 "$NODE/pause"
  launch kubelet --config kubelet.yaml --kubeconfig "$KUBECONFIG" --root-dir "$NODE/kubelet" --node-ip "$ADDRESS"
}

# Resolves the pods of headless services.
names() {
  local dns form='{{range .items}}{{if and .spec.subdomain .status.podIP}}'
  form+='{{.status.podIP}} {{.spec.hostname}}.{{.spec.subdomain}}.{{.metadata.namespace}}.svc.cluster.local{{"\n"}}{{end}}{{end}}'
  launch dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --local=/#/ --addn-hosts="$NODE/hosts"
  dns=$!
  while sleep 1; do
    ! kubectl get pods --all-namespaces -o go-template="$form" >hosts || kill -HUP "$dns"
  done
}

if [ "${1:-}" != --inside ]; then
  [ $# -gt 0 ] || { sed -n '2,10s/^# \{0,1\}//p' "$0" >&2; exit 2; }
  [ "$(id -u)" = 0 ] || left_out "a kubelet needs root"
  { hash containerd runc ip dnsmasq 2>/dev/null && [ -x /usr/lib/cni/bridge ]; } \
    || left_out "run: apt-get install containerd runc containernetworking-plugins iproute2 dnsmasq-base"
  [ -x "$TOOLS/bin/kubelet" ] || micromamba create -y -q -p "$TOOLS" -c conda-forge kubernetes-{server,node,client}="$VERSION" kubernetes-helm etcd \
    || left_out "micromamba is missing, or cannot fetch Kubernetes"
  NODE=$(mktemp -d -t flott-node.XXXXXX)
  trap 'rm -rf "$NODE"' EXIT
  NODE=$NODE unshare --net --mount --uts --ipc --cgroup --pid --mount-proc --kill-child "$0" --inside "$@"
  exit
fi

[ $$ = 1 ] || { echo "kubernetes.sh: --inside is for internal use" >&2; exit 2; }
shift
unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
export KUBECONFIG=$NODE/kubeconfig KUBECACHEDIR=$NODE/cache
export -f load_image soon
isolate
cd "$NODE"
control_plane
node
launch names
{ soon kubectl wait --for condition=Ready node/node && soon kubectl get serviceaccount default; } || { tail -n 5 ./*.log >&2; exit 1; }
cd "$OLDPWD"
"$@"
