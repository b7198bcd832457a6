#!/usr/bin/env python3
"""Plays the life of the StatefulSet in tools/deploy/kubernetes.yaml, with the manifest's arguments and probes.

Three pods start in parallel, grow to five, shrink to three with `phoenix-admin leave`, and are restarted one by one.
The long run also restarts all pods at once with swapped addresses, and grows again with new volumes.

Each pod has its own network namespace and host name, and gets a new address at each start. A private /etc/hosts stands
in for DNS. The test adds placed keys to the arguments. It is skipped if it may not create namespaces.
"""

import http.client
import itertools
import os
import re
import shutil
import subprocess
import sys
import time
from pathlib import Path

import search_path  # noqa: F401
import judge
from judge import expect, say
from peers.processes import ENDS_WITH_US, ROOT, Cluster, Process, within
from peers.resp import Client, ReplyError
from raft_group import until_served

MANIFEST = (ROOT / "tools/deploy/kubernetes.yaml").read_text()
INSIDE = "PHOENIX_TEST_IN_NAMESPACES"
PASSWORD = "a password"
KEYS = ["ordinary", "raft:lock", *(f"placed:{number}" for number in range(20))]
# Runs in new namespaces, with the folder of the substitutes for /etc in $0.
NETWORK = """ip link set dev lo up
ip link add name pods type bridge
ip address add 10.77.0.1/24 dev pods
ip link set dev pods up
for name in hosts nsswitch.conf; do mount --bind "$0/$name" /etc/$name; done
"""


def setting(pattern):
    found = re.search(pattern, MANIFEST)
    expect(found, f"expected the manifest to match {pattern}")
    return found[1]


def run(*command):
    done = subprocess.run([str(word) for word in command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    expect(done.returncode == 0, f"expected {command} to succeed, found: {done.stdout}")


class Pod(Process):
    def __init__(self, cluster, name, last_byte):
        self.address, self.link = f"10.77.0.{last_byte}", f"pod{last_byte}"
        volume = cluster.folder / name
        volume.mkdir(exist_ok=True)
        self.paths = {setting(r"name: secrets, mountPath: ([\w/]+)"): cluster.folder,
                      setting(r"name: data, mountPath: ([\w/]+)"): volume, "$(POD_NAME)": name}
        self.sandbox = subprocess.Popen([*ENDS_WITH_US, "unshare", "--net", "--uts", "sh", "-c", "echo; exec sleep inf"],
                                        stdout=subprocess.PIPE)
        self.sandbox.stdout.readline()
        run("ip", "link", "add", "name", self.link, "up", "master", "pods", "type", "veth",
            "peer", "name", "eth0", "address", f"02:00:00:00:00:{last_byte:02x}", "netns", self.sandbox.pid)
        run(*self.inside("sh", "-ec", f"ip link set dev lo up; ip address add {self.address}/24 dev eth0; ip link set dev eth0 up"))
        run(*self.inside(sys.executable, "-Sc", f"import socket; socket.sethostname('{name}')"))
        arguments = re.findall(r"^ +- (--\S+)$", MANIFEST, re.M)
        command = self.inside(cluster.program, *arguments, "--placed-prefix=placed:", "--placed-shards=8")
        super().__init__(name, command, int(setting(r"name: clients, containerPort: (\d+)")), cluster.folder / f"{name}.log")
        cluster.others.append(self)

    def inside(self, *words):
        """Returns a command that runs in the pod. Its paths lead to the pod's volumes."""
        pattern = "|".join(map(re.escape, self.paths))
        words = [re.sub(pattern, lambda found: str(self.paths[found[0]]), str(word)) for word in words]
        return ["nsenter", "--target", str(self.sandbox.pid), "--net", "--uts", "--", *words]

    def client(self, timeout=30.0):
        client = Client(self.port, self.address, timeout)
        client("AUTH", PASSWORD)
        return client

    def passes(self, probe):
        expect(self.is_running(), f"expected {self.name} to run:\n{self.log_text()[-3000:]}")
        path, port = setting(probe + r"Probe:\s+httpGet: \{path: (\S+, port: \d+)\}").split(", port: ")
        connection = http.client.HTTPConnection(self.address, int(port), timeout=20)
        try:
            connection.request("GET", path)
            reply = connection.getresponse()
            self.reason = reply.read().decode().strip()
            return reply.status == 200
        except OSError as error:
            self.reason = str(error)
            return False
        finally:
            connection.close()

    def ask(self, *command):
        with self.client() as client:
            client("HELLO", 3)
            return client(*command)


class StatefulSet:
    def __init__(self, cluster):
        self.cluster, self.pods, self.unused = cluster, {}, itertools.count(10)
        self.name, self.service = setting(r"kind: StatefulSet\s+metadata:\s+name: (\S+)"), setting(r"serviceName: (\S+)")
        setting(r"(podManagementPolicy: Parallel)")
        setting(rf"name: {self.service}\s+spec:\s+clusterIP: None\s+(publishNotReadyAddresses: true)")
        (cluster.folder / "password").write_text(PASSWORD)
        (cluster.folder / "password").chmod(0o600)

    def publish(self):
        Path("/etc/hosts").write_text("".join(f"{pod.address} {pod.name}.{self.service}\n" for pod in self.pods.values()))

    def create(self, ordinals, last_bytes=None):
        for ordinal, last_byte in zip(ordinals, last_bytes or self.unused):
            self.pods[ordinal] = Pod(self.cluster, f"{self.name}-{ordinal}", last_byte)
        self.publish()
        for pod in [self.pods[ordinal].start() for ordinal in ordinals]:
            until(lambda: pod.passes("readiness") and pod.passes("liveness"),
                  lambda: f"{pod.name} to be ready, found {pod.reason}:\n{pod.log_text()[-3000:]}")

    def delete(self, ordinals):
        pods = [self.pods.pop(ordinal) for ordinal in ordinals]
        for pod in pods:
            pod.process.terminate()
        for pod in pods:
            status = pod.process.wait(int(setting(r"terminationGracePeriodSeconds: (\d+)")))
            expect(status == 0, f"expected {pod.name} to exit with status 0, found {status}:\n{pod.log_text()[-3000:]}")
            run("ip", "link", "delete", "dev", pod.link)
            pod.sandbox.kill()
            pod.sandbox.wait()
        self.publish()

    def leave(self, ordinal):
        pod = self.pods[ordinal]
        # `leave` gets the address and the login of the preStop hook. That hook must not hold a pod that has left.
        hook = setting(r"phoenix-admin (may-stop .*)").split()
        admin = judge.program_beside(self.cluster.program, "admin")
        run("timeout", 150, *pod.inside(admin, "leave", hook[1], *hook[hook.index("--cluster"):]))
        run("timeout", 150, *pod.inside(admin, *hook))
        until(lambda: not pod.passes("readiness") and "not_member" in pod.reason, f"{pod.name} not to be ready")
        until(lambda: pod.passes("liveness"), f"{pod.name} to be alive")

    def expect_cluster(self, step):
        """Waits until exactly the present pods are the members and the voters, and each of them serves all keys."""
        ids = sorted(ordinal + 1 for ordinal in self.pods)

        def has_settled(pod):
            try:
                listed, group = pod.ask("PHOENIX.MEMBERS", "LIST"), pod.ask("PHOENIX.RAFT", "STATUS")
                nodes = [[int(re.match(r"node=(\d+)", each)[1]) for each in rows] for rows in (listed["members"], group["voters"])]
                return (nodes == [ids, ids] and listed["voters"] == ids and "placed_settled:1" in pod.ask("INFO", "placement")
                        and all(pod.ask("GET", key) == "tea" for key in KEYS))
            except ReplyError:
                return False

        for pod in self.pods.values():
            until(lambda: has_settled(pod), lambda: f"{pod.name} to have all keys and the members {ids} after {step}:\n"
                                                    f"{pod.log_text()[-3000:]}")
        say(f"{step}: the members are {ids}")


def until(done, what):
    within(90, lambda: done() or time.sleep(0.05), what)


def check_id_errors(cluster):
    for name, flags, words in (("phoenix", (), "expected a host name"), ("phoenix-1x", (), "expected a host name"),
                               ("phoenix-1", ("--id", "2"), "expected no --id"), ("a-1.b-c", (), "options are valid")):
        subprocess.run([sys.executable, "-Sc", f"import socket; socket.sethostname('{name}')"], check=True)
        done = subprocess.run([cluster.program, "--id-from-hostname", "--cluster", "c", "--secret-file", cluster.secret_file,
                               "--check-config", *flags], capture_output=True, text=True)
        expect(words in done.stdout + done.stderr, f"expected '{words}' for the host {name}, found {done}")


def play(cluster, is_short):
    pods = StatefulSet(cluster)
    pods.create(range(int(setting(r"--bootstrap-expect=(\d+)"))))
    for key in KEYS:
        until_served(pods.pods[0], "SET", key, "tea")
    pods.expect_cluster("the parallel start")
    pods.create([3, 4])
    pods.expect_cluster("scaling up")
    pods.leave(4)
    pods.leave(3)
    pods.delete([4, 3])
    pods.expect_cluster("scaling down")
    for ordinal in (2, 1, 0):
        pods.delete([ordinal])
        pods.create([ordinal])
    pods.expect_cluster("a rolling restart with new addresses")
    if not is_short:
        last_bytes = [int(pods.pods[ordinal].address.split(".")[3]) for ordinal in (1, 2, 0)]
        pods.delete([0, 1, 2])
        pods.create([0, 1, 2], last_bytes)
        pods.expect_cluster("a restart of all with swapped addresses")
        for ordinal in (3, 4):
            shutil.rmtree(cluster.folder / f"{pods.name}-{ordinal}")
        pods.create([3, 4])
        pods.expect_cluster("scaling up with new volumes")
    pods.delete(list(pods.pods))


def run_in_namespaces(cluster):
    """Runs this script again, in namespaces of its own. Returns its exit status."""
    (cluster.folder / "hosts").touch()
    (cluster.folder / "nsswitch.conf").write_text("hosts: files\n")
    isolated = [*ENDS_WITH_US, "unshare", *(["--map-root-user"] if os.geteuid() else []), "--net", "--mount", "--uts", "sh", "-ec"]
    trial = NETWORK + "ip link add name a0 type veth peer name a1; unshare --net --uts nsenter --target $$ --net --uts true"
    environment = {**os.environ, INSIDE: "1", "PATH": os.environ["PATH"] + ":/usr/sbin:/sbin"}
    tried = subprocess.run([*isolated, trial, cluster.folder], env=environment, capture_output=True, text=True)
    if tried.returncode != 0:
        judge.skip(f"cannot create network namespaces: {tried.stderr.strip()}")
    return subprocess.run([*isolated, NETWORK + 'exec "$@"', cluster.folder, sys.executable, "-B", *sys.argv],
                          env=environment).returncode


def main(given, _):
    for _ in range(given.rounds):
        with Cluster(given.program) as cluster:
            check_id_errors(cluster)
            play(cluster, given.short)


if __name__ == "__main__":
    if INSIDE not in os.environ:
        with Cluster("") as outer:
            sys.exit(run_in_namespaces(outer))
    judge.run(main, __doc__, rounds=1, short_rounds=1)
