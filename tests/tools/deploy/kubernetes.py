#!/usr/bin/env python3
"""Runs the commands of the Kubernetes guide on a real node, with the image and the manifests of tools/deploy. Scales to
five pods and back, restarts them while one is down, replaces a volume during a DNS outage, and restores a backup. A client
writes throughout, and no confirmed write may be lost. Too slow for CI. Needs root, cgroup v1, debootstrap and micromamba."""

import argparse
import hashlib
import itertools
import json
import re
import shutil
import sys
import tempfile
import textwrap
import threading
import time
from pathlib import Path

sys.dont_write_bytecode = True

from machine import Failed, Machine, expect_equal, make_root, run, within  # noqa: E402
from peers.resp import Client, ReplyError  # noqa: E402

ROOT = Path(__file__).resolve().parents[3]
DEPLOY = ROOT / "tools/deploy"
CONDA_PACKAGES = ["kubernetes-server=1.34.3", "kubernetes-node=1.34.3", "kubernetes-client=1.34.3",
                  "etcd=3.4.16", "coredns=1.8.4"]
CONDA_PROGRAMS = ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "kubelet", "kubectl",
                  "etcd", "coredns"]
NODE_PACKAGES = "buildah, containerd, containernetworking-plugins, iproute2, iptables, nftables, openssl, procps, runc"
ADMIN_LIBRARIES = "libsnappy1v5, liburing2"
# No registry is needed: a minimal root stands in for the base image, and the given programs for the stage that compiles.
BUILD_IMAGES = """export BUILDAH_ISOLATION=chroot
mount --mkdir -t tmpfs images /var/lib/containers
base=$(buildah from scratch)
buildah add $base base.tar /
buildah config --env PATH=/usr/sbin:/usr/bin $base
buildah commit $base debian:13-slim
buildah config --entrypoint '["sleep", "infinity"]' --user 65535 $base
buildah commit $base docker-archive:pause.tar:localhost/pause:1
install -D -t built/programs phoenix-{peer,admin}
install -D /dev/null built/licences/copyright
mkdir context
buildah build --pull-never --network host --ulimit nofile=1024:1024 --ulimit nproc=1024:1024 --build-context build=built \
    --file Dockerfile --tag peer context
buildah push peer docker-archive:peer.tar:phoenix-peer:1.0"""
BOOT = """install -D -m 644 -t tools/deploy kubernetes*.yaml
install phoenix-admin /usr/local/bin
exec ./kubernetes_node.sh"""
ADMIN = "kubectl exec {pod} -- phoenix-admin {command} 127.0.0.1:7901 --cluster phoenix --secret-file /etc/phoenix/secret"
PATIENCE = 600  # seconds for anything that must happen
HOLD = 45  # seconds for which a fault lasts: longer than the caches of DNS, and shorter than the hook's wait
OUTAGE_MAX = 15  # seconds without a consensus write. Far below HOLD, so that a lost majority cannot pass


def prepare(folder, programs):
    """Makes the node's root and the images in `folder`, unless they are there. Returns the root and the images."""
    root, base, conda = folder / "root", folder / "base.tar", folder / "conda"
    if not base.exists():
        make_root(root)
        run("tar", "--create", "--file", base, "--directory", root, "--exclude", "./var/cache/apt/*", ".")
    if not (root / "usr/local/bin" / CONDA_PROGRAMS[-1]).exists():
        make_root(root, NODE_PACKAGES, ADMIN_LIBRARIES)
        run("micromamba", "create", "--yes", "--root-prefix", folder / "mamba", "--prefix", conda,
            "--override-channels", "--channel", "conda-forge", *CONDA_PACKAGES)
        for name in CONDA_PROGRAMS:
            shutil.copy(conda / "bin" / name, root / "usr/local/bin")
    sources = [DEPLOY / "Dockerfile", *programs]
    digest = hashlib.sha256(b"".join(file.read_bytes() for file in sources)).hexdigest()
    images = [folder / f"images-{digest[:12]}" / name for name in ("pause.tar", "peer.tar")]
    if not images[-1].exists():
        with Machine(root, "exec sleep infinity", [base, *sources], is_online=True) as builder:
            builder.run(BUILD_IMAGES, PATIENCE)
            images[0].parent.mkdir(exist_ok=True)
            for image in images:
                shutil.copy(builder.path(f"root/{image.name}"), image)
    return root, images


def guide_blocks(heading):
    """Returns the code blocks in a section of the guide."""
    section = re.search(rf"^## {heading}\n(.*?)^## ", (ROOT / "docs/operating/kubernetes.md").read_text(), re.M | re.S)[1]
    return [textwrap.dedent(block) for block in re.findall(r"(?:^    .*\n)+", section, re.M)]


class Cluster:
    """The operator's view of the StatefulSet."""

    def __init__(self, machine):
        self.machine = machine
        self.service = self.run("kubectl get service phoenix -o jsonpath={.spec.clusterIP}")
        self.password = self.run("kubectl get secret phoenix -o jsonpath={.data.password} | base64 --decode")

    def run(self, script):
        return self.machine.run(script, PATIENCE)

    def connect(self, host, timeout=30):
        client = Client(6379, host, timeout)
        client("AUTH", self.password)
        return client

    def pods(self):
        listed = json.loads(self.run("kubectl get pods --selector app=phoenix -o json"))
        return {pod["metadata"]["name"]: pod for pod in listed["items"]}

    def until_healthy(self, count):
        """Waits until `count` pods are ready, and their verdict is `ok`."""
        self.run("kubectl rollout status statefulset phoenix")
        self.machine.until(ADMIN.format(pod="phoenix-0", command="health"), "the verdict ok", PATIENCE)
        pods = self.pods()
        verdict = json.loads(self.run("kubectl get --raw /api/v1/namespaces/default/pods/phoenix-0:9121/proxy/health"))
        members = [member["id"] for member in verdict["members"]]
        expect_equal((sorted(pods), members), ([f"phoenix-{number}" for number in range(count)], list(range(1, count + 1))),
                     f"{count} pods are healthy, and they are the members")
        expect_equal({pod["status"]["containerStatuses"][0]["restartCount"] for pod in pods.values()}, {0}, "no peer has crashed")


class Writer(threading.Thread):
    """Writes new keys through the service, each with its name as the value, and records those that were confirmed. For
    ordinary keys, that takes a WAIT for a second copy."""

    def __init__(self, cluster, prefix):
        super().__init__(daemon=True)
        self.cluster, self.prefix = cluster, prefix
        self.confirmed = []  # the key, the time before its SET, and the time of the confirmation
        self.failures = []
        self.is_stopped = False

    def run(self):
        keys = (f"{self.prefix}{number}" for number in itertools.count())
        while not self.is_stopped:
            try:
                with self.cluster.connect(self.cluster.service, timeout=2) as client:
                    while not self.is_stopped:
                        self.write(client, next(keys))
                        time.sleep(0.05)
            except (OSError, ReplyError) as failure:
                self.failures.append(str(failure))
                time.sleep(0.1)

    def write(self, client, key):
        begun = time.monotonic()
        if client("SET", key, key) == "OK" and (self.prefix == "raft:" or client("WAIT", 1, 1000) >= 1):
            self.confirmed.append((key, begun, time.monotonic()))

    def has_written_since(self, moment):
        return self.confirmed and self.confirmed[-1][1] > moment

    def longest_outage(self, since):
        moments = [since, *(end for _, _, end in self.confirmed if end > since), time.monotonic()]
        return max(later - earlier for earlier, later in zip(moments, moments[1:]))


class Load:
    """A writer of consensus keys, and one of ordinary keys."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.consensus, self.ordinary = self.writers = Writer(cluster, "raft:"), Writer(cluster, "plain:")
        for writer in self.writers:
            writer.start()

    def stop(self):
        for writer in self.writers:
            writer.is_stopped = True
            writer.join()

    def until_writing(self):
        now = time.monotonic()
        within(PATIENCE, lambda: all(writer.has_written_since(now) for writer in self.writers),
               lambda: f"confirmed writes ({[writer.failures[-1:] for writer in self.writers]})")

    def keys(self, writer):
        return [key for key, _, _ in writer.confirmed]

    def expect_nothing_lost(self):
        """Reads all confirmed writes at each pod. Consensus keys must be there at once, and ordinary keys soon."""
        consensus, ordinary = self.keys(self.consensus), self.keys(self.ordinary)
        for name, pod in self.cluster.pods().items():
            with self.cluster.connect(pod["status"]["podIP"]) as client:
                if lost := missing(client, consensus):
                    raise Failed(f"expected all consensus keys at {name}, but {len(lost)} are missing: {lost[:5]}")
                within(10, lambda: not missing(client, ordinary),
                       lambda: f"the keys {missing(client, ordinary)[:5]} at {name}")
        print(f"right: each pod has all {len(consensus)} consensus writes and {len(ordinary)} ordinary writes", flush=True)


def missing(client, keys):
    return [key for key, value in zip(keys, client.pipeline(("GET", key) for key in keys), strict=True) if value != key]


def identities(cluster):
    return {name: pod["metadata"]["uid"] for name, pod in cluster.pods().items()}


def scale_up(cluster, _):
    cluster.run(guide_blocks("Scale")[0])
    cluster.until_healthy(5)


def apply_again(cluster, _):
    before = identities(cluster)
    cluster.run("kubectl apply -f tools/deploy/kubernetes.yaml")
    cluster.until_healthy(5)
    expect_equal(identities(cluster), before, "applying the manifest again keeps all five pods")


def scale_down(cluster, _):
    cluster.run(guide_blocks("Scale")[1])
    begun = time.monotonic()
    cluster.run("kubectl wait --for delete --timeout 5m pod/phoenix-{3,4}")
    expect_equal(time.monotonic() - begun < 100, True, "the hook does not hold pods that have left")
    cluster.until_healthy(3)


def restart_with_pod_down(cluster, load):
    # The new pod 0 cannot be scheduled until the node is uncordoned.
    cluster.run("kubectl cordon node\nkubectl delete pod phoenix-0")
    before = identities(cluster)
    cluster.run("kubectl rollout restart statefulset phoenix\n"
                "kubectl wait --for jsonpath={.metadata.deletionTimestamp} --timeout 1m pod/phoenix-2")
    begun = time.monotonic()
    time.sleep(HOLD)
    pods = cluster.pods()
    expect_equal(pods["phoenix-0"]["status"]["phase"], "Pending", "pod 0 is still down")
    expect_equal(pods["phoenix-2"]["metadata"]["uid"], before["phoenix-2"], f"the hook has held the deleted pod 2 for {HOLD} s")
    refusal = cluster.run(ADMIN.format(pod="phoenix-2", command="may-stop") + " || true").splitlines()[0]
    expect_equal("would lose its majority" in refusal, True, f"its peer still runs, and says why ({refusal})")
    outage = load.consensus.longest_outage(begun)
    expect_equal(outage < OUTAGE_MAX, True, f"the majority has remained meanwhile (longest outage: {outage:.1f} s)")
    cluster.run("kubectl uncordon node")
    cluster.until_healthy(3)
    expect_equal(set(identities(cluster).values()) & set(before.values()), set(), "the rollout has replaced all pods")


def replace_volume_without_dns(cluster, _):
    volume = "kubectl get pvc data-phoenix-1 -o jsonpath={.spec.volumeName}"
    old = cluster.run(volume)
    cluster.run("kill -STOP $(pidof coredns)")
    cluster.run(guide_blocks("Replace a volume")[0])
    cluster.machine.until("kubectl wait --for jsonpath={.status.phase}=Running pod/phoenix-1", "the new pod to run", PATIENCE)
    expect_equal(cluster.run(volume) != old, True, "pod 1 has a new volume")
    time.sleep(HOLD)
    status = cluster.pods()["phoenix-1"]["status"]
    expect_equal(status["containerStatuses"][0]["ready"], False, f"the empty pod is not ready after {HOLD} s without DNS")
    cluster.run("kill -CONT $(pidof coredns)\nkubectl wait --for condition=Ready --timeout 5m pod/phoenix-1")
    cluster.until_healthy(3)


def run_cron_job(cluster, _):
    cluster.run(guide_blocks("Back up and restore")[0] + "kubectl wait --for condition=Complete --timeout 5m job/first-backup")
    volume = cluster.run("kubectl get pvc phoenix-backups -o jsonpath={.spec.volumeName}")
    folder = cluster.run(f"kubectl get pv {volume} -o jsonpath={{.spec.local.path}}")
    expect_equal(len(cluster.run(f"ls {folder}").split()), 1, "the job has stored one file")
    print(cluster.run(f"phoenix-admin verify {folder}/phoenix-*.backup"))


def restore_fetched_backup(cluster, load):
    """Ends the load, since a restore replaces the cluster."""
    _, fetch, restore = guide_blocks("Back up and restore")
    print("\nrestore_fetched_backup", flush=True)
    load.stop()
    cluster.run(fetch)
    with cluster.connect(cluster.service) as client:
        client.pipeline(("DEL", load.keys(writer)[0]) for writer in load.writers)
    print(cluster.run(restore))
    cluster.until_healthy(3)
    load.expect_nothing_lost()


STEPS = [scale_up, apply_again, scale_down, restart_with_pod_down, replace_volume_without_dns, run_cron_job]


def run_step(step, cluster, load):
    print(f"\n{step.__name__}", flush=True)
    begun, failures_before = time.monotonic(), len(load.consensus.failures)
    step(cluster, load)
    load.until_writing()
    outage, failures = load.consensus.longest_outage(begun), load.consensus.failures[failures_before:]
    load.expect_nothing_lost()
    print(f"took {time.monotonic() - begun:.0f} s; {len(failures)} failed attempts at consensus writes {sorted(set(failures))}")
    expect_equal(outage < OUTAGE_MAX, True, f"the longest outage of consensus writes is short ({outage:.1f} s)")


def check(machine):
    machine.until("test -e /run/booted", "Kubernetes to start", PATIENCE)
    machine.until("kubectl get serviceaccount default", "the controllers to start", PATIENCE)
    machine.join_network()
    # The unedited manifest runs phoenix-peer, which also needs a password.
    password = '--from-literal=password="$(head -c 24 /dev/urandom | base64)"'
    machine.run(guide_blocks("Start")[0].replace("generic phoenix", f"generic phoenix {password}"), PATIENCE)
    cluster = Cluster(machine)
    cluster.until_healthy(3)
    load = Load(cluster)
    load.until_writing()
    for step in STEPS:
        run_step(step, cluster, load)
    restore_fetched_backup(cluster, load)


def show_state(machine):
    print(machine.run("set +e\ntail --lines 8 *.log | cut -c -300\nkubectl get pods,pvc\nkubectl get events | tail --lines 30\n"
                      "kubectl logs --selector app=phoenix --prefix --tail 30\ntrue"), file=sys.stderr)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in ("peer", "admin"):
        parser.add_argument(name, type=Path, help=f"the program phoenix-{name}, linked with -static-libstdc++")
    parser.add_argument("--root", type=Path, help="a folder that keeps the Debian root and the images for further runs")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="phoenix-kubernetes-") as folder:
        try:
            root, images = prepare((given.root or Path(folder)).resolve(), [given.peer, given.admin])
            files = [*images, *DEPLOY.glob("kubernetes*.yaml"), Path(__file__).with_name("kubernetes_node.sh"), given.admin]
            with Machine(root, BOOT, files, cgroup_v1=True) as machine:
                try:
                    check(machine)
                except (Failed, OSError, ReplyError):
                    show_state(machine)
                    raise
        except Failed as failure:
            sys.exit(f"FAILED: {failure}")
    print("passed")


if __name__ == "__main__":
    main()
