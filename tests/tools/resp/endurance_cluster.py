"""Peers that each have a network namespace of their own, so that any two can be cut off from each other."""

import http.client
import itertools
import re
import shutil
import subprocess
import time

import search_path  # noqa: F401
from certificates import certify
from judge import expect
from peers.processes import ENDS_WITH_US, Failed, Process, within
from peers.resp import Client, ReplyError
from pods_in_order import PASSWORD, run

SIZE, SHARDS, FACTOR = 5, 64, 3 # the last two are the defaults
LISTEN, RESP, METRICS = 7901, 6379, 9121
PATIENCE = 300 # seconds; only a peer that is stuck takes this long


def until(done, what):
    """Repeats done() until its result is true. An error of a peer counts as a false result."""
    last_error = None

    def attempt():
        nonlocal last_error
        try:
            last_error = None
            return done() or time.sleep(0.2)
        except (OSError, ReplyError) as error:
            last_error = error
            return time.sleep(0.2)

    return within(PATIENCE, attempt, lambda: f"{what() if callable(what) else what} (last error: {last_error})")


class Peer(Process):
    def __init__(self, cluster, number, size=SIZE, has_tls=True):
        self.number, self.address, self.link = number, f"10.77.0.{number + 1}", f"peer{number}"
        self.listen = f"{self.address}:{LISTEN}"
        self.sandbox = subprocess.Popen([*ENDS_WITH_US, "unshare", "--net", "sh", "-c", "echo; exec sleep inf"],
                                        stdout=subprocess.PIPE)
        self.sandbox.stdout.readline()
        self.inside = ["nsenter", "--target", self.sandbox.pid, "--net", "--"]
        run("ip", "link", "add", "name", self.link, "up", "master", "pods", "type", "veth",
            "peer", "name", "eth0", "netns", self.sandbox.pid)
        run(*self.inside, "sh", "-ec", f"ip link set dev lo up; ip address add {self.address}/24 dev eth0; ip link set dev eth0 up")
        self.plain = [*self.inside, cluster.program, "--id", number, "--cluster", cluster.name, "--secret-file", cluster.secret_file,
                      "--listen", self.listen, "--resp", f"{self.address}:{RESP}", "--metrics", f"{self.address}:{METRICS}",
                      "--data", cluster.folder / f"data{number}", "--bootstrap-expect", size, "--placed-prefix", "p:",
                      "--requirepass-file", cluster.folder / "password"]
        if has_tls:
            certificates = cluster.folder / "certificates"
            certify(certificates, f"node{number}=phoenix://{cluster.name}/node/{number}")
            self.plain += ["--node-authorities", certificates / "authority.crt", "--node-certificate",
                           certificates / f"node{number}.crt", "--node-key", certificates / f"node{number}.key"]
        super().__init__(f"peer {number}", [], RESP, cluster.folder / f"peer-{number}.log")
        self.is_leaving = False
        cluster.others.append(self)

    def start_among(self, peers):
        self.command = [str(word) for word in self.plain + [word for peer in peers for word in ("--peer", peer.listen)]]
        self.started = time.monotonic()
        self.start()

    def client(self, timeout=PATIENCE):
        client = Client(self.port, self.address, timeout)
        client("AUTH", PASSWORD)
        return client

    def ask(self, *command):
        with self.client() as client:
            client("HELLO", 3)
            return client(*command)

    def info(self, section):
        """Returns the numbers in a section of INFO."""
        return {name: int(value) for name, value in re.findall(r"^(\w+):(\d+)\r$", self.ask("INFO", section), re.M)}

    def get(self, path):
        connection = http.client.HTTPConnection(self.address, METRICS, timeout=PATIENCE)
        try:
            connection.request("GET", path)
            return connection.getresponse().read().decode().strip()
        finally:
            connection.close()

    def expect_running(self):
        if not self.is_running():
            raise Failed(f"{self.name} ended with status {self.process.returncode}:\n{self.log_text()[-3000:]}")

    def is_leader(self):
        return self.ask("PHOENIX.RAFT", "STATUS").get("leader") == self.number

    def until_ready(self):
        until(lambda: self.expect_running() or self.get("/readyz") == "ready", f"{self.name} to pass /readyz")

    def end(self):
        status = self.stop(PATIENCE)
        expect(status == 0, f"expected {self.name} to exit with status 0 after SIGTERM, found {status}")

    def cut(self, other):
        """Makes all packets from this peer to `other` vanish, by sending them to a hardware address that nobody has."""
        run(*self.inside, "ip", "neighbour", "replace", other.address, "lladdr", "02:00:00:00:00:00", "dev", "eth0", "nud", "permanent")

    def heal(self, other):
        run(*self.inside, "ip", "neighbour", "delete", other.address, "dev", "eth0")

    def remove_namespace(self):
        """Frees the address for another peer with this number."""
        run("ip", "link", "delete", "dev", self.link)
        self.sandbox.kill()
        self.sandbox.wait()


class Members:
    """The peers that belong to the cluster now."""

    def __init__(self, cluster, admin):
        self.cluster, self.admin_program, self.numbers, self.peers = cluster, admin, itertools.count(1), []
        self.founders = []
        (cluster.folder / "password").write_text(PASSWORD)
        (cluster.folder / "password").chmod(0o600)
        certify(cluster.folder / "certificates", f"admin=phoenix://{cluster.name}/admin")

    def add(self, count):
        added = [Peer(self.cluster, next(self.numbers)) for _ in range(count)]
        self.peers += added
        self.founders += [peer for peer in added if peer.number <= SIZE]
        self.start(added)
        return added

    def start(self, peers):
        for peer in peers:
            peer.start_among(self.peers)
        for peer in peers:
            peer.until_ready()

    @property
    def backup(self):
        return self.cluster.folder / "backup"

    def admin(self, peer, *words):
        certificates = self.cluster.folder / "certificates"
        run(*ENDS_WITH_US, "timeout", PATIENCE, self.admin_program, *words, peer.listen, "--cluster", self.cluster.name,
            "--secret-file", self.cluster.secret_file, "--node-authorities", certificates / "authority.crt",
            "--node-certificate", certificates / "admin.crt", "--node-key", certificates / "admin.key")

    def restore(self):
        """Replaces the cluster by one that starts from the backup. Its peers need the first ids."""
        for peer in self.peers:
            peer.kill()
        self.peers[:] = self.founders
        for peer in self.peers:
            shutil.rmtree(self.cluster.folder / f"data{peer.number}")
            peer.is_leaving = False
            peer.plain += ["--restore", self.backup]
        self.start(self.peers)
        for peer in self.peers:
            del peer.plain[-2:]

    def retire(self, peer):
        """Follows "Retire a node" in docs/operating/membership.md."""
        peer.is_leaving = True
        self.admin(peer, "leave")
        peer.end()
        self.peers.remove(peer)
        for other in self.peers:
            if peer.listen in other.command:
                other.ask("PHOENIX.PEER", "REMOVE", peer.listen)

    def leader(self):
        return until(lambda: next((peer for peer in self.peers if peer.is_leader()), None), "a leader")

    def obstacle(self):
        """Returns the reason why the cluster has not settled, or None."""
        numbers = [peer.number for peer in self.peers]
        for peer in self.peers:
            peer.expect_running()
            listed = [int(re.match(r"node=(\d+)", row)[1]) for row in peer.ask("PHOENIX.MEMBERS", "LIST")["members"]]
            voters = peer.ask("PHOENIX.RAFT", "STATUS").get("voters", ())
            links = [link["protection"] for link in peer.status()["links"]]
            found = (peer.get("/readyz"), listed, len(voters), links, peer.info("placement")["placed_settled"])
            if found != ("ready", numbers, SIZE, ["tls"] * (len(numbers) - 1), 1):
                return f"{peer.name} has the readiness, members, voters, links and placed_settled {found}"
        copies = sum(peer.info("placement")["placed_shards_holding"] for peer in self.peers)
        return None if copies == SHARDS * FACTOR else f"the shards have {copies} copies"

    def until_settled(self):
        until(lambda: not self.obstacle(), lambda: f"the cluster to settle, but {self.obstacle()}")
