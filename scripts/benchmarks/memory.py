"""The suite `memory`: the resident bytes for each key or element, in two linked phoenix-peers and in Valkey with one replica."""

import time
from contextlib import contextmanager

from benchmarks.programs import ProgramFailed, progress
from benchmarks.resp import PEER, PeerPair, ValkeyPair
from benchmarks.result import Measured, of_ratios
from benchmarks.valkey import Valkey
from peers.processes import Cluster, Failed, within
from peers.resp import ReplyError, encode

NUMBER = "#######" # stands for seven digits
STRING = f"SET key:{NUMBER} value-of-{NUMBER}"
MEMBER = f"SADD big mem:{NUMBER}"
FIELD = f"HSET big mem:{NUMBER} value-of-{NUMBER}"
ROWS = {"string of 16 B": STRING,
        "counter": f"INCR key:{NUMBER}",
        "string with a TTL": f"{STRING} EX 3600",
        "session of 200 B": f"SET sess:{'f' * 25}{NUMBER} {'s' * 193}{NUMBER} EX 3600",
        "hash of three": f"HSET key:{NUMBER} name n{NUMBER} city Oslo age 40",
        "set of three": f"SADD key:{NUMBER} red green t{NUMBER}",
        "member of a large set": MEMBER,
        "field of a large hash": FIELD}
FAILURES = (ProgramFailed, Failed, ReplyError, OSError, EOFError)


@contextmanager
def started_pair(program, valkey=None):
    """Yields a cluster, and two peers in it; or Valkey and its replica, if `valkey` is given."""
    with Cluster(program) as cluster:
        pair = ValkeyPair(valkey, cluster.folder) if valkey else PeerPair(cluster)
        cluster.others += [pair.server, pair.other] if valkey else []
        pair.start()
        yield cluster, pair


def pour(server, command, numbers, after_chunk=lambda: None):
    """Sends the command for each number, 500 at a time, and waits until the second server has them all."""
    template = encode(command.split())
    with server.client(90) as client:
        for first in range(0, len(numbers), 500):
            chunk = numbers[first:first + 500]
            client.socket.sendall(b"".join(template.replace(NUMBER.encode(), b"%07d" % number) for number in chunk))
            left = len(chunk)
            while left:
                replies = client.socket.recv(1 << 16)
                if not replies or b"-" in replies:
                    raise ProgramFailed(f"{command}: expected success, found {replies[-200:]}")
                left -= replies.count(b"\n")
            after_chunk()
        if client("WAIT", 1, 60_000) < 1:
            raise ProgramFailed(f"{command}: expected the second server to acknowledge it within 60 s")


def compare(pair):
    """Makes the peers hash and compare all keys, which builds their indexes for repairs."""
    with pair.server.client() as client:
        client("PHOENIX.REPAIR")
    spent = []

    def have_finished():
        time.sleep(0.3)
        spent.append(sum(peer.status()["repair_us"] for peer in (pair.server, pair.other)))
        return len(spent) > 2 and spent[-1] - spent[-3] < 5000

    within(120, have_finished, "the peers to stop hashing")


def bytes_each(program, valkey, command, count):
    with started_pair(program, valkey) as (_, pair):
        servers = {"writer": pair.server, "follower": pair.other}
        before = {name: server.memory_bytes() for name, server in servers.items()}
        pour(pair.server, command, range(count))
        if not valkey:
            compare(pair)
        return {name: max(server.memory_bytes() - before[name], 1) / count for name, server in servers.items()}


def measure(_, given, find_programs):
    valkey = Valkey(given.valkey)
    program = find_programs() / PEER
    count = 10_000 if given.quick else 1_000_000
    measured = Measured(rounds=f"{given.repeat}, with {count:,} keys or elements",
                        note="The growth of resident memory, including buffers for replication, after a comparison of the peers. "
                             "Values are numbered texts; neither program compresses them in memory.")
    for scene, command in ROWS.items():
        if given.only and given.only not in scene:
            continue
        ours, theirs = [], []
        try:
            for number in range(given.repeat):
                progress(f"{scene}: round {number + 1} of {given.repeat}")
                ours.append(bytes_each(program, None, command, count))
                theirs.append(bytes_each(program, valkey, command, count))
            for name in ours[0]:
                measured.results.append(of_ratios(f"{scene}: {name} / Valkey", [run[name] for run in ours], "bytes", valkey.name,
                                                  [run[name] for run in theirs], scene=scene, label=name, aim="<= 1.5"))
        except FAILURES as failure:
            measured.failures.append(f"{scene}: {failure}")
    return measured
