#!/usr/bin/env bash
# The first process of the machine in kubernetes.py: a cluster of one node, with the images pause.tar and peer.tar.
set -euo pipefail

serve() { "$@" >"$1.log" 2>&1 & }

# Only the settings of this network namespace become writable. The kubelet finds the values that it wants in plain files.
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,rw /proc/sys/net
for pair in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1; do
    file=$(mktemp -p /run)
    echo "${pair#*=}" >"$file"
    mount --bind "$file" "/proc/sys/${pair%=*}"
done
ln -s null /dev/kmsg
# The root is an overlay, which cannot hold the overlays of the containers.
for folder in /var/lib/{containerd,kubelet}; do mount --mkdir -t tmpfs node "$folder"; done

hostname node
echo "127.0.0.1 localhost node" >/etc/hosts
ip link set lo up
ip link add pods type bridge
ip address add 10.244.0.1/24 dev pods
ip link set pods up
ip route add default dev pods
echo 1 | tee /proc/sys/net/ipv4/ip_forward >/proc/sys/net/bridge/bridge-nf-call-iptables

mkdir -p /etc/cni/net.d /etc/containerd
cat >/etc/cni/net.d/pods.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{
  "type": "bridge", "bridge": "pods", "isGateway": true, "hairpinMode": true,
  "ipam": {"type": "host-local", "subnet": "10.244.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}
END
cat >/etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
disable_hugetlb_controller = true
cni.bin_dir = "/usr/lib/cni"
END
cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [10.244.0.1]
clusterDomain: cluster.local
resolvConf: ""
failSwapOn: false
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 10Mi}
featureGates: {KubeletInUserNamespace: true}
END
# The times are those of kubeadm. The template stands in for an upstream server, which knows no pods.
cat >Corefile <<END
.:53 {
    kubernetes cluster.local {
        kubeconfig .kube/config local
        ttl 30
    }
    cache 30
    template ANY ANY phoenix-peers {
        rcode NXDOMAIN
    }
}
END

token=$(openssl rand -hex 16)
echo "$token,admin,admin,system:masters" >tokens
openssl genrsa -out accounts.key 2048
kubectl config set-cluster local --server https://127.0.0.1:6443 --insecure-skip-tls-verify
kubectl config set-credentials admin --token "$token"
kubectl config set-context local --cluster local --user admin
kubectl config use-context local

serve containerd
serve etcd --data-dir /run/etcd
serve kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address 10.244.0.1 \
    --service-cluster-ip-range 10.96.0.0/24 --cert-dir certs --token-auth-file tokens \
    --kubelet-preferred-address-types InternalIP --service-account-issuer https://localhost \
    --service-account-key-file accounts.key --service-account-signing-key-file accounts.key \
    --feature-gates MutatingAdmissionPolicy=true --runtime-config admissionregistration.k8s.io/v1beta1=true
until kubectl get --raw /readyz; do sleep 2; done
# The processor time that five pods request would not fit on a machine with two cores.
kubectl create -f - <<END
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicy
metadata: {name: small-requests}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  reinvocationPolicy: Never
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: '[JSONPatch{op: "replace", path: "/spec/containers/0/resources/requests/cpu", value: "300m"}]'
---
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicyBinding
metadata: {name: small-requests}
spec: {policyName: small-requests}
END
for image in pause peer; do ctr --namespace k8s.io images import $image.tar; done
for each in controller-manager scheduler; do serve kube-$each --kubeconfig .kube/config --secure-port 0 --leader-elect=false; done
serve kubelet --kubeconfig .kube/config --config kubelet.yaml --node-ip 10.244.0.1
# The zeros leave the kernel's settings alone.
serve kube-proxy --kubeconfig .kube/config --proxy-mode nftables --cluster-cidr 10.244.0.0/24 --oom-score-adj 0 \
    --conntrack-{max-per-core,tcp-timeout-established,tcp-timeout-close-wait}=0
serve coredns

for number in {1..8}; do
    mkdir -p /volumes/$number
    cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume-$number}
spec:
  capacity: {storage: 10Gi}
  accessModes: [ReadWriteOnce]
  local: {path: /volumes/$number}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: Exists}]}]}}
END
done | kubectl create -f -
kubectl label namespace default pod-security.kubernetes.io/enforce=restricted
touch /run/booted
wait
