#!/usr/bin/env python3
"""Peers from two builds, such as two toolchains or two processors, form one cluster and read each other's data.

Each round uses the next compression method. Clients write ordinary and agreed keys to three peers, and phoenix-admin diff
compares the peers' hashes. Then all peers are killed, and each data folder goes to the other build. No key may be lost.

phoenix-admin is taken from the build of PHOENIX_PEER. OTHER_PEER may be slow, and may be a script that ends with
`exec qemu-aarch64 ... "$@"`.
"""

import subprocess
from pathlib import Path

import search_path  # noqa: F401
import judge
from judge import expect, say
from peers.contents import stored_keys
from peers.processes import HOST, Cluster, free_ports, within
from peers.resp import ReplyError
from raft_group import is_outage

METHODS = ("zlib", "lz4", "snappy", "zstd", "none")
DRIVERS = ("auto", "auto", "asio")
KEYS = 200 # per peer and round
PATIENCE = 120 # seconds


def run(*command):
    return subprocess.run([str(word) for word in command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          errors="replace", timeout=PATIENCE)


def until_served(peer, *command):
    """Repeats an idempotent command while the group has no leader, and returns its reply."""
    errors = []

    def attempt():
        try:
            with peer.client(PATIENCE) as client:
                return [client(*command)]
        except ReplyError as error:
            expect(is_outage(error) or command[0] == "PHOENIX.RAFT", f"expected {peer.name} to serve {command}, found {error}")
            errors.append(error)
            return None

    return within(PATIENCE, attempt, lambda: f"{peer.name} to serve {command} (last error: {errors[-1]})")[0]


def restart(cluster, builds, ports, turn, method):
    for peer in cluster.peers:
        peer.kill()
    cluster.peers.clear()
    for number, (port, driver) in enumerate(zip(ports, DRIVERS), 1):
        cluster.program = builds[(number - 1 + turn) % 2]
        cluster.add(number, port, [other for other in ports if other != port], driver,
                    options=("--data", cluster.folder / f"data{number}", "--durability", "disk", "--compression", method)).start()
    for peer in cluster.peers:
        peer.ready(PATIENCE)


def write(peer, turn, random):
    with peer.client(PATIENCE) as client:
        for index in range(KEYS):
            key = b"%d:%d:%d:" % (turn, peer.number, index) + random.randbytes(2)
            client.pipeline((("SET", key, random.randbytes(40) * 9, "EX", 99_999), ("INCR", "counter"),
                             ("SADD", "set", random.randbytes(8)), ("HSET", "hash", key, index)))
    # Unlike INCR, these commands can be repeated if a slow peer causes an election.
    written = turn * len(DRIVERS) + peer.number - 1
    expect_agreed(peer, written)
    until_served(peer, "SET", "raft:number", written + 1)


def expect_agreed(peer, expected):
    found = int(until_served(peer, "GET", "raft:number") or 0)
    expect(found == expected, f"expected the agreed number {expected} at {peer.name}, found {found}")


def check(cluster, admin, turns):
    """Expects all peers to have the writes of `turns` rounds, and equal hashes."""
    written = turns * len(DRIVERS) * KEYS
    # INFO also counts the counter, the set and the hash.
    expected = [written + 3, str(written), written, written]
    for peer in cluster.peers:
        with peer.client(PATIENCE) as client:
            def counts():
                return [stored_keys(client), *client.pipeline((("GET", "counter"), ("SCARD", "set"), ("HLEN", "hash")))]

            within(PATIENCE, lambda: counts() == expected, lambda: f"the counts {expected}, not {counts()}, at {peer.name}")
        expect_agreed(peer, turns * len(DRIVERS))
    for pair in zip(cluster.peers, cluster.peers[1:]):
        done = run(admin, "diff", *(f"{HOST}:{peer.listen}" for peer in pair), "--cluster", cluster.name, "--secret-file", cluster.secret_file)
        expect(done.returncode == 0, f"expected equal hashes, found: {done.stdout}")


def judge_builds(given, random):
    builds, ports = (given.program, given.other.absolute()), free_ports(len(DRIVERS))
    admin = judge.program_beside(given.program, "admin")
    with Cluster(given.program, "builds") as cluster:
        restart(cluster, builds, ports, 0, METHODS[0])
        for command in ("BOOTSTRAP",), ("ADD", 2), ("ADD", 3):
            until_served(cluster.peers[0], "PHOENIX.RAFT", *command)
        for turn in range(given.rounds):
            for peer in cluster.peers:
                write(peer, turn, random)
            check(cluster, admin, turn + 1)
            restart(cluster, builds, ports, turn + 1, METHODS[(turn + 1) % len(METHODS)])
            check(cluster, admin, turn + 1)
            say(f"{METHODS[turn % len(METHODS)]}: the builds agree, also after an exchange of their data folders")


def add_options(parser):
    parser.add_argument("other", type=Path, metavar="OTHER_PEER", help="phoenix-peer from another build")


if __name__ == "__main__":
    judge.run(judge_builds, __doc__, len(METHODS), 2, add_options)
