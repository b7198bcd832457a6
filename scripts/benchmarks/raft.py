"""A Raft group of three phoenix-peer processes, and a client like the one in etcd.py.

Both groups get the same writes from the same loop in this process, over the same number of connections, with the same
number of requests in flight."""

import collections
import random
import resource
import shutil
import sys
import time

from benchmarks.etcd import drive
from benchmarks.programs import ProgramFailed
from peers.processes import free_ports, within
from peers.resp import encode

KEYS, VALUE_BYTES = 100_000, 256


def tools():
    if shutil.which("etcd") is None:
        sys.exit("scripts/bench report needs etcd (Debian: etcd-server)")
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)


def entry(number):
    return b"raft:%012d" % number, random.randbytes(VALUE_BYTES)


class PeerConnection:
    """Keeps up to `depth` SETs in flight, like etcd.Connection."""
    REPLY = b"+OK\r\n"

    def __init__(self, peer, depth):
        client = peer.client()
        client("PING") # waits until the peer has accepted the connection
        self.socket, self.depth, self.received = client.socket, depth, b""
        self.socket.settimeout(None)
        self.began = collections.deque()

    def send(self, requests):
        if count := min(len(requests), self.depth - len(self.began)):
            self.began += [time.monotonic()] * count
            self.socket.sendall(b"".join(requests.pop() for _ in range(count)))

    def receive(self, latencies_us):
        data = self.socket.recv(1 << 16)
        self.received += data
        count = len(self.received) // len(self.REPLY)
        if not data or not self.received.startswith(self.REPLY * count):
            raise ProgramFailed(f"phoenix-peer has refused a SET: {self.received.replace(self.REPLY, b'')[:200]!r}")
        self.received = self.received[count * len(self.REPLY):]
        latencies_us += ((time.monotonic() - self.began.popleft()) * 1e6 for _ in range(count))


class Peers:
    """Three phoenix-peer processes that form a Raft group."""

    def __init__(self, cluster):
        ports = free_ports(3)
        for place, port in enumerate(ports):
            cluster.add(place + 1, port, [other for other in ports if other != port], options=("--data", cluster.folder / f"peer{place}"))
        cluster.start()
        self.peers = cluster.peers
        with self.peers[0].client() as client:
            for words in (["BOOTSTRAP"], ["ADD", 2], ["ADD", 3]):
                client("PHOENIX.RAFT", *words)

    def leader(self):
        def leads(peer):
            with peer.client() as client:
                return "raft_role:leader" in client("INFO", "raft")

        return within(20, lambda: next(filter(leads, self.peers), None), "the peers to elect a leader")

    def put(self, entries, clients, connections):
        """Like Etcd.put()."""
        requests, leader = [encode(("SET", *each)) for each in entries], self.leader()
        return drive(requests, [PeerConnection(leader, clients // connections) for _ in range(connections)])
