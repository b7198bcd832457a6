"""The suite `large`: one client writes and reads values of 16 MiB, while another one sends PING.

Two linked phoenix-peers are compared with Valkey and one replica. The peers also report the CPU time of each turn of
their event loops (PHOENIX.TURNS). Unlike the latency of PING, that time does not grow if other programs use the processor."""

import multiprocessing
import random
import time
from contextlib import ExitStack

from benchmarks.programs import ProgramFailed, progress
from benchmarks.resp import PEER, PeerPair, ValkeyPair, cpu_seconds
from benchmarks.result import Measured, Result, of_ratios, of_values
from benchmarks.valkey import Valkey
from peers.processes import Cluster, Failed, within
from peers.resp import Client, ReplyError, encode

VALUE_BYTES = 16 << 20
KEYS = 4
TURN_AIM = "<= 5"


def expect_value(client, command, value):
    """Sends a command that returns `value`. Does not decode the reply, which would take longer than the command."""
    client.socket.sendall(encode(command))
    if client.line() != b"$%d" % len(value) or client.take(len(value)) != value:
        raise ProgramFailed(f"{command[0]} {command[1]}: expected the value that was written")


def write(client, *command):
    client(*command)
    if client("WAIT", 1, 60_000) < 1:
        raise ProgramFailed(f"{command[0]} {command[1]}: expected the second server to acknowledge it within 60 s")


def fill(pair, value):
    with pair.server.client(90) as client:
        for key in range(KEYS):
            write(client, "SET", key, value)


def strings(pair, value):
    """Creates, overwrites, reads and deletes each key."""
    fill(pair, value)
    fill(pair, value)
    with pair.server.client() as client, pair.other.client() as other:
        for key in range(KEYS):
            expect_value(client, ("GET", key), value)
            expect_value(other, ("GET", key), value)
        write(client, "DEL", *range(KEYS))


def hashes(pair, value):
    with pair.server.client(90) as client, pair.other.client() as other:
        for field in 2 * list(range(KEYS)):
            write(client, "HSET", "hash", field, value)
        for field in range(KEYS):
            expect_value(client, ("HGET", "hash", field), value)
            expect_value(other, ("HGET", "hash", field), value)
        write(client, "DEL", "hash")


def appends(pair, value):
    with pair.server.client(90) as client:
        write(client, "SET", "text", value[KEYS:])
        for _ in range(KEYS):
            write(client, "APPEND", "text", "x")


def groups(pair, value):
    """Writes groups that stay below the limit of 16 MiB, so that the other peer applies each in one step."""
    with pair.server.client(90) as client:
        for key in range(KEYS):
            write(client, "MSET", key, value[:10 << 20], "small", "tea", "other", value[:5 << 20])
        expect_value(client, ("ECHO", value), value)


def comparison(pair, _):
    """Makes the peers hash all values, check their memory, and compare the results."""
    with pair.server.client() as client:
        client("PHOENIX.REPAIR")
    within(60, lambda: all([row["keys"] for row in peer.status()["compared"]] == ["equal"] for peer in (pair.server, pair.other)),
           "the peers to find that their keys are equal")


def transfer(pair, value):
    """Forces a state transfer: the second peer misses more batches than the first peer keeps."""
    with pair.server.client(90) as client:
        client("PHOENIX.LINK", "DOWN", 2)
        for key in range(KEYS + 1):
            client("SET", key, value)
        client("PHOENIX.LINK", "UP", 2)
    within(60, lambda: pair.other.status()["transfers_joined"] > 0, "a state transfer to the second peer")


class Scene:
    def __init__(self, name, play, prepare=None, has_rival=False, has_disk=False):
        self.name, self.play, self.prepare, self.has_rival, self.has_disk = name, play, prepare, has_rival, has_disk


SCENES = (Scene("SET, GET, DEL", strings, has_rival=True),
          Scene("HSET, HGET, DEL", hashes, has_rival=True),
          Scene("comparison", comparison, prepare=fill),
          Scene("state transfer", transfer),
          Scene("SET, GET, DEL with --data", strings, has_disk=True),
          Scene("APPEND", appends, has_rival=True),
          Scene("MSET, ECHO", groups, has_rival=True))


def ping(port, pipe):
    """Sends a PING each millisecond until something arrives in `pipe`. Then sends the longest latency, in seconds."""
    longest = 0.0
    with Client(port) as client:
        pipe.send("connected")
        while not pipe.poll(0.001):
            began = time.perf_counter()
            client("PING")
            longest = max(longest, time.perf_counter() - began)
    pipe.send(longest)


def longest_turn_ms(client):
    reply = client("PHOENIX.TURNS", "STOP")
    return dict(zip(reply[::2], reply[1::2]))["longest_ns"] / 1e6


def play(scene, pair, value):
    """Returns the figures of one run in milliseconds, by name."""
    if scene.prepare:
        scene.prepare(pair, value)
    with ExitStack() as stack:
        peers = {"serving peer": pair.server, "follower": pair.other} if isinstance(pair, PeerPair) else {}
        clients = {name: stack.enter_context(peer.client()) for name, peer in peers.items()}
        for client in clients.values():
            client("PHOENIX.TURNS", "START")
        # A process of its own, since a thread would have to wait while the main thread copies a value.
        ours, theirs = multiprocessing.Pipe()
        pinger = multiprocessing.Process(target=ping, args=(pair.server.port, theirs))
        pinger.start()
        theirs.close()
        stack.callback(pinger.join)
        stack.callback(pinger.kill)
        ours.recv()
        cpu_before = cpu_seconds(pair.server.process)
        scene.play(pair, value)
        ours.send("stop")
        return {"slowest PING": ours.recv() * 1e3, "CPU time in all": (cpu_seconds(pair.server.process) - cpu_before) * 1e3,
                **{name: longest_turn_ms(client) for name, client in clients.items()}}


def play_peers(program, scene, value):
    with Cluster(program) as cluster:
        pair = PeerPair(cluster)
        for peer in cluster.peers if scene.has_disk else ():
            peer.command += ["--data", str(cluster.folder / f"data-{peer.number}")]
        pair.start()
        return play(scene, pair, value)


def play_valkey(valkey, program, scene, value):
    with Cluster(program) as cluster:
        pair = ValkeyPair(valkey, cluster.folder)
        cluster.others += [pair.server, pair.other]
        pair.start()
        return play(scene, pair, value)


def results_of(scene, ours, theirs, rival):
    for name in ("serving peer", "follower"):
        turns, label = [run[name] for run in ours], f"longest turn, {name}"
        yield of_values(f"{scene.name}: {label}", turns, "ms", scene=scene.name, label=label, aim=TURN_AIM)
        yield Result(f"{scene.name}: {label}, worst round", max(turns), "ms", scene=scene.name, label=f"{label}, worst round")
    for name in ("slowest PING", "CPU time in all"):
        values = [run[name] for run in ours]
        if theirs:
            yield of_ratios(f"{scene.name}: {name} / Valkey", values, "ms", rival,
                            [run[name] for run in theirs], scene=scene.name, label=name)
        else:
            yield of_values(f"{scene.name}: {name}", values, "ms", scene=scene.name, label=name)


def measure(_, given, find_programs):
    valkey = Valkey(given.valkey)
    program = find_programs() / PEER
    value = random.Random(1).randbytes(VALUE_BYTES)
    measured = Measured(rounds=f"{given.repeat}, with {KEYS} keys or fields of {VALUE_BYTES >> 20} MiB",
                        note="The serving process has one core, and all other processes share another. Turns are measured in CPU time. "
                             "One random value is repeated; it is larger than the history of any compression.")
    for scene in SCENES:
        if given.only and given.only not in scene.name:
            continue
        ours, theirs = [], []
        try:
            for number in range(given.repeat):
                progress(f"{scene.name}: round {number + 1} of {given.repeat}")
                ours.append(play_peers(program, scene, value))
                if scene.has_rival:
                    theirs.append(play_valkey(valkey, program, scene, value))
            measured.results += results_of(scene, ours, theirs, valkey.name)
        except (ProgramFailed, Failed, ReplyError, OSError, EOFError) as failure:
            measured.failures.append(f"{scene.name}: {failure}")
    return measured
