#!/usr/bin/env bash
# PID 1 of one machine: starts a cluster of real nodes. e2e/src/real/machine.rs runs it in new network, PID, mount, UTS and IPC
# namespaces, in the machine's directory, which has pki/ and the kubeconfigs. Killing it ends every pod and every mount.
#
# Variables: NAME, ADDRESS, GATEWAY, CGROUP, TESTBED and NODE (programs), IMAGES (a directory of OCI archives), POD_IMAGE, NODES (1 or 2).
#
# With two nodes, the script runs once more with the argument `second`, in the directory second/ and in namespaces inside the machine's.
set -euo pipefail
[ $$ = 1 ] || { echo "this script changes mounts and routes: it runs only as PID 1 of its own namespaces" >&2; exit 2; }

# CoreDNS has an address of its own, because the load balancer of hanse-dns takes port 53 of the machine's address.
if [[ $ADDRESS == *:* ]]; then
  PREFIX=64 PODS=fd00:244::/64 SERVICES=fd00:96::/112 CLUSTER_DNS=fd00:245::10 ANYWHERE=::/0
  # Without the search for duplicates, an address works at once.
  for link in all default; do echo 0 >/proc/sys/net/ipv6/conf/$link/accept_dad; done
else
  PREFIX=24 PODS=10.244.0.0/16 SERVICES=10.96.0.0/16 CLUSTER_DNS=10.245.0.10 ANYWHERE=0.0.0.0/0
fi
OWN_PODS=${PODS/%16/24}
# The ends of the link between the nodes, and the pods of the second node.
FIRST=10.250.0.1 SECOND=10.250.0.2 SECOND_PODS=10.244.1.0/24

# Waits up to two minutes until a command succeeds.
await() {
  local deadline=$((SECONDS + 120))
  until "$@" >/dev/null 2>&1; do
    [ $SECONDS -lt $deadline ] || { "$@"; return; }
    sleep 0.2
  done
}

# start PROGRAM COMPONENT ARGUMENTS...
start() { "$@" >>"logs/$2.log" 2>&1 & }

network() {
  echo "$NAME" >/proc/sys/kernel/hostname
  await ip link show eth0
  ip link set lo up
  ip address add "$ADDRESS/$PREFIX" dev eth0
  ip link set eth0 up
  # The gateway forwards nothing, but the addresses of Services need a route.
  ip route add default via "$GATEWAY"
}

# The first node routes between the pods of both nodes, and hides them all behind the machine's address.
start_second_node() {
  mkdir -p disks second/logs
  ln -sfn ../disks ../pki --target-directory=second
  sed "s/127.0.0.1/$ADDRESS/" admin.kubeconfig >second/admin.kubeconfig
  env --chdir=second NAME="$NAME-2" CGROUP="$CGROUP-2" ADDRESS=$SECOND GATEWAY=$FIRST \
    unshare --net --pid --mount --uts --ipc --kill-child --mount-proc bash "$0" second >>second/logs/boot.log 2>&1 &
  echo $! >second/pid
  await has_own_network $!
  ip link add second type veth peer name eth0 netns $!
  ip address add $FIRST/24 dev second
  ip link set second up
  ip route add $SECOND_PODS via $SECOND
  echo 1 >/proc/sys/net/ipv4/ip_forward
  iptables -t nat -A POSTROUTING -o eth0 -s 10.0.0.0/8 -j MASQUERADE
}

has_own_network() { [ "$(readlink "/proc/$1/ns/net")" != "$(readlink /proc/self/ns/net)" ]; }

mounts() {
  mkdir -p kubelet pod-logs sysctl cni volume
  chmod 777 volume
  # Sockets, the state of CNI and links to logs have fixed paths.
  for directory in /run /var/lib /var/log; do mount -t tmpfs tmpfs $directory; done
  mkdir /var/lib/kubelet
  mount --bind kubelet /var/lib/kubelet
  mount --make-shared /var/lib/kubelet
  # The kubelet wants these settings, which hold for the whole host. It reads plain files instead.
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    echo "${setting#*=}" >"sysctl/${setting##*/}"
    mount --bind "sysctl/${setting##*/}" "/proc/sys/${setting%=*}"
  done
}

cgroups() {
  if [ -f /sys/fs/cgroup/cgroup.controllers ]; then
    # The kubelet exits if its cgroup lacks one of these controllers that the kernel has, and systemd does not enable them all.
    for controller in cpu cpuset memory hugetlb pids; do
      if grep -qw "$controller" /sys/fs/cgroup/cgroup.controllers; then echo "+$controller" >/sys/fs/cgroup/cgroup.subtree_control; fi
    done
    mkdir -p "/sys/fs/cgroup/$CGROUP"
    return
  fi
  for controller in /sys/fs/cgroup/*/; do mkdir -p "$controller$CGROUP"; done
  for file in cpuset.cpus cpuset.mems; do cat /sys/fs/cgroup/cpuset/$file >"/sys/fs/cgroup/cpuset/$CGROUP/$file"; done
}

# Gives the control plane and the daemons of this machine their own share of the processor. Otherwise a kernel with autogroups counts them,
# the daemons of all other machines and the test's commands as one process, and a few busy pods starve every API server.
reserve_processor() {
  local system=/sys/fs/cgroup/cpu/$CGROUP-system
  [ ! -f /sys/fs/cgroup/cgroup.controllers ] || system=/sys/fs/cgroup/$CGROUP-system
  mkdir -p "$system"
  echo 0 >"$system/cgroup.procs"
}

api_server() {
  start "$TESTBED" etcd --data-dir=etcd --log-level=warn --unsafe-no-fsync
  start "$TESTBED" kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address="$ADDRESS" \
    --tls-cert-file=pki/server.crt --tls-private-key-file=pki/server.key --client-ca-file=pki/ca.crt \
    --service-account-issuer=https://kubernetes.default.svc.cluster.local --service-account-key-file=pki/service-accounts.pub \
    --service-account-signing-key-file=pki/service-accounts.key --service-cluster-ip-range=$SERVICES \
    --authorization-mode=Node,RBAC --allow-privileged --kubelet-preferred-address-types=InternalIP \
    --kubelet-client-certificate=pki/admin.crt --kubelet-client-key=pki/admin.key
}

controllers() {
  start "$TESTBED" kube-controller-manager --kubeconfig=controller-manager.kubeconfig --leader-elect=false --secure-port=0 \
    --root-ca-file=pki/ca.crt --service-account-private-key-file=pki/service-accounts.key --use-service-account-credentials
  start "$TESTBED" kube-scheduler --kubeconfig=scheduler.kubeconfig --leader-elect=false --secure-port=0
}

runtime() {
  # Routed links need no module br_netfilter, and keep the address of a pod that calls a Service.
  local masquerades=true
  [ "$NODES" = 1 ] || masquerades=false
  cat >cni/pods.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{
  "type": "ptp", "ipMasq": $masquerades,
  "ipam": {"type": "host-local", "subnet": "$OWN_PODS", "routes": [{"dst": "$ANYWHERE"}]}
}]}
END
  cat >containerd.toml <<END
version = 2
root = "$PWD/containerd"
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "$POD_IMAGE"
  restrict_oom_score_adj = true
  disable_apparmor = true
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "/usr/lib/cni"
    conf_dir = "$PWD/cni"
END
  start env containerd --config containerd.toml
  await ctr version
  [ ! -f imported ] || return 0
  for image in "$IMAGES"/*.tar; do ctr --namespace k8s.io images import "$image"; done
  touch imported
}

node() {
  cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {x509: {clientCAFile: $PWD/pki/ca.crt}}
cgroupDriver: cgroupfs
cgroupRoot: /$CGROUP
clusterDNS: ["$CLUSTER_DNS"]
clusterDomain: cluster.local
enforceNodeAllocatable: []
evictionHard: {memory.available: 10Mi}
failCgroupV1: false
failSwapOn: false
# An imported image cannot be pulled again.
imageGCHighThresholdPercent: 100
localStorageCapacityIsolation: false
oomScoreAdj: 0
podLogsDir: $PWD/pod-logs
protectKernelDefaults: true
resolvConf: ""
volumePluginDir: /var/lib/kubelet/volume-plugins
END
  start "$NODE" kubelet --config=kubelet.yaml --kubeconfig=admin.kubeconfig --node-ip="$ADDRESS"
  # The limits of conntrack hold for the whole host; 0 leaves them alone.
  start "$NODE" kube-proxy --kubeconfig=admin.kubeconfig --cluster-cidr=$PODS --oom-score-adj=0 --conntrack-max-per-core=0 \
    --conntrack-min=0 --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0
  [ "$NODES" = 1 ] || start "$NODE" disks admin.kubeconfig "$PWD/disks" "$@"
}

dns() {
  ip address add "$CLUSTER_DNS" dev lo scope host
  # Answers are cached for 30 s, as in most clusters.
  cat >Corefile <<END
.:53 {
  bind $CLUSTER_DNS
  cache 30
  kubernetes cluster.local {
    kubeconfig admin.kubeconfig
    ttl 30
  }
}
END
  start "$NODE" coredns
}

network
if [ "${1:-}" = second ]; then
  OWN_PODS=$SECOND_PODS
elif [ "$NODES" = 2 ]; then
  start_second_node
fi
mounts
cgroups
reserve_processor
[ $# = 1 ] || api_server
runtime
await "${TESTBED%/*}/kubectl" --kubeconfig=admin.kubeconfig get --raw=/readyz
if [ $# = 1 ]; then
  node
else
  controllers
  node controller
  dns
fi
wait
