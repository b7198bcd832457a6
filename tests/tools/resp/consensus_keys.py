#!/usr/bin/env python3
"""Tests the commands on `raft:` keys: their replies, their order in a pipeline, their errors, and expiry.

  consensus_keys.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

Each round sends random requests for ordinary keys one by one, and for consensus keys as a pipeline, and compares the
replies. The leader changes while the pipeline runs.
"""

import contextlib
import signal
import socket
import time

import search_path  # noqa: F401
import judge
from judge import expect
from members import expect_error
from peers.processes import Cluster, Delayed, expect_timely, within
from peers.resp import ReplyError, encode
from prefixes import expect_equal
from raft_group import ask, is_outage, leader_of, start_group, status_of, until_served

LIFETIME = 3
VALUES = ("", "tea", "7", "-3", "07", str(2**63 - 1), str(-2**63))


def send(client, requests):
    client.socket.sendall(b"".join(map(encode, requests)))


def receive(client, count):
    replies = [client.element() for _ in range(count)]
    for reply in replies:
        if isinstance(reply, ReplyError) and is_outage(reply):
            raise Delayed(f"expected the group to answer, found {reply}")
    return [repr(reply) for reply in replies]


def random_request(random):
    """Returns a request without its key. Lifetimes are so long, or so short, that the replies do not depend on time."""
    value, seconds = random.choice(VALUES), random.choice((10_000, 10_000, 0, -1, "x", 2**62))
    options = random.choice([(), ("NX",), ("XX",), ("NX", "XX")]) + random.choice([(), ("GET",)])
    options += random.choice([(), (), ("EX", seconds), ("PXAT", 1), ("EXAT", 2**32)])
    return random.choice([
        ("SET", value, *options), ("SET", value, *options), ("SETNX", value), ("SETEX", seconds, value), ("PSETEX", 10**7, value),
        ("GET",), ("GET",), ("EXISTS",), ("DEL",), ("UNLINK",), ("INCR",), ("DECR",), ("INCRBY", value), ("DECRBY", value),
        ("EXPIRE", seconds), ("PEXPIRE", 10**7), ("EXPIREAT", 1), ("PEXPIREAT", 2**41), ("PERSIST",), ("GET", "surplus")])


def compare_replies(peers, random):
    requests = [(random_request(random), random.choice("ab")) for _ in range(300)] + [(("DEL",), key) for key in "ab"]
    successor = peers[leader_of(peers).number % 3]
    with random.choice(peers).client() as client:
        expected = []
        for (name, *rest), key in requests:
            send(client, [(name, key, *rest)])
            expected += receive(client, 1)
        send(client, [(name, "raft:" + key, *rest) for (name, *rest), key in requests])
        until_served(successor, "PHOENIX.RAFT", "TRANSFER", successor.number)
        for request, wanted, found in zip(requests, expected, receive(client, len(requests))):
            expect(found == wanted, f"expected {wanted:.80} for {request}, found {found:.80}")


def check_conditions(peer):
    key = "raft:lock"
    with peer.client() as client:
        expect_equal(client.pipeline([("SET", key, "ann", "IFEQ", ""), ("DELEX", key, "IFEQ", ""), ("PHOENIX.RAFT", "REVISION", key)]),
                     [None, 0, [None, 0]])
        client("SET", key, "ann")
        holder, fence = client("PHOENIX.RAFT", "REVISION", key)
        expect_equal(client.pipeline([("SET", key, "bob", "IFEQ", "bob"), ("SET", key, "bob", "IFEQ", "bob", "GET"),
                                      ("DELEX", key, "IFEQ", "bob"), ("PHOENIX.RAFT", "REVISION", key)]),
                     [None, holder, 0, ["ann", fence]])
        expect_equal(client.pipeline([("SET", key, "bob", "IFEQ", "ann", "EX", 100), ("TTL", key), ("DELEX", key, "IFEQ", "bob"),
                                      ("TTL", key), ("SET", key, "eve"), ("PTTL", key)]), ["OK", 100, 1, -2, "OK", -1])
        expect(client("PHOENIX.RAFT", "REVISION", key)[1] > fence, "expected a higher fencing number")
        client.pipeline([("PHOENIX.RAFT", "RAISE", fence + 10**9), ("SET", key, "eve")])
        expect(client("PHOENIX.RAFT", "REVISION", key)[1] > fence + 10**9, "expected a raised fencing number")
        expect_equal(client.pipeline([("DELEX", key), ("WAIT", 2, 20_000)]), [1, 2])


def check_refusals(peer):
    ask(peer, "SET", "raft:a", 1)
    for error, *command in (("expected one of decr, ", "HSET", "raft:a", "f", 1), ("expected one of", "MGET", "raft:a"),
                            ("only one key", "DEL", "raft:a", "raft:b"), ("only one key", "DEL", "a", "raft:a"),
                            ("only one key", "MSET", "raft:a", 2, "a", 2), ("KEEPTTL", "SET", "raft:a", 2, "KEEPTTL"),
                            ("NX", "EXPIRE", "raft:a", 0, "NX"), ("syntax", "SET", "raft:a", 2, "NX", "IFEQ", 1),
                            ("IFEQ value", "DELEX", "raft:a", "IFNE", 2), ("ERR the command was not applied", "SET", "raft:a", "x" * 600_000),
                            ("--consensus-prefix", "SET", "a", 2, "IFEQ", 1), ("--consensus-prefix", "DELEX", "a", "IFEQ", 1),
                            ("begins with one of", "PHOENIX.RAFT", "REVISION", "a"), ("unknown command", "WATCH", "raft:a")):
        expect_error(peer, error, *command)
    with peer.client() as client:
        send(client, [("MULTI",), ("SET", "a", 2), ("INCR", "raft:a"), ("EXEC",)])
        *_, refused, aborted = receive(client, 4)
        expect("MULTI" in refused and "EXECABORT" in aborted, f"expected the block to be refused, found {refused} and {aborted}")
        expect_equal(client.pipeline([("GET", "a"), ("GET", "raft:a"), ("DEL", "raft:a")]), [None, "1", 1])


def check_endings(peer):
    """All complete requests are answered, whatever follows them."""
    for ending, is_closed in ((b"*2\r\n$3\r\nGE", False), (b"*2\r\n$3\r\nGE", True), (b"*x\r\n", False), (b"QUIT\r\n", False)):
        with peer.client() as client:
            client.socket.sendall(encode(("SET", "raft:n", 0)) + 50 * encode(("INCR", "raft:n")) + ending)
            if is_closed:
                client.socket.shutdown(socket.SHUT_WR)
            expect(receive(client, 51)[1:] == [str(n + 1) for n in range(50)], f"expected all replies before {ending}")


def check_outage(peers):
    """The errors without a majority are truthful, and no write overtakes one whose outcome is unknown."""
    leader = leader_of(peers)
    until_served(leader, "SET", "raft:n", 0)
    with leader.client() as client:
        with contextlib.ExitStack() as frozen:
            for peer in peers:
                if peer is not leader:
                    peer.process.send_signal(signal.SIGSTOP)
                    frozen.callback(peer.process.send_signal, signal.SIGCONT)
            send(client, [("INCR", "raft:n"), ("INCRBY", "raft:n", 10), ("GET", "raft:n"), ("READONLY",), ("GET", "raft:n")])
            first, second, read, _, stale = (str(client.element()) for _ in range(5))
        expect(second.startswith("CLUSTERDOWN") and read.startswith("CLUSTERDOWN") and stale == "0",
               f"expected two refusals and a stale read, found {second}, {read} and {stale}")
        expect_timely(first.startswith("UNKNOWN"), f"expected an unknown outcome, found {first}")
        leader_of(peers)
        client("INCRBY", "raft:n", 100)
    was_applied = until_served(peers[0], "PHOENIX.RAFT", "RESOLVE", first.split()[-3])
    expect_equal(until_served(peers[1], "GET", "raft:n"), str(100 + was_applied))
    until_served(leader, "DEL", "raft:n")


def check_expiry(cluster, peers):
    """INCR keeps a deadline. A time to live survives a restart of all peers, and does not end early."""
    with peers[1].client() as client:
        begun = time.monotonic()
        client("SET", "raft:hits", 1, "PX", 500)
        within(20, lambda: client("INCR", "raft:hits") == 1, "a counter to expire although it is incremented")
        expect(time.monotonic() - begun >= 0.5, "expected no early expiry")
        client.pipeline([("DEL", "raft:hits"), ("SET", "raft:ex", 1, "EX", LIFETIME), ("SET", "raft:hour", 1, "EX", 3600),
                         ("SET", "raft:exat", 1, "PXAT", int((time.time() + LIFETIME) * 1000)), ("SET", "raft:kept", 1, "EX", LIFETIME)])
        expect_timely(client("PERSIST", "raft:kept") == 1, "expected to renew a key before its deadline")
    for peer in peers:
        peer.kill()
    cluster.start()
    within(30, lambda: status_of(peers[0])["keys"] == 2, "the group to delete expired keys that nobody reads")
    expect_equal([until_served(peers[2], "GET", key) for key in ("raft:ex", "raft:exat", "raft:kept")], [None, None, "1"])
    left = until_served(peers[2], "PTTL", "raft:hour")
    expect(3_000_000 < left <= (3600 - LIFETIME) * 1000 + 100, f"expected the time to live to go on, found {left} ms left")


def main(given, random):
    with Cluster(given.program) as cluster:
        peers = start_group(cluster)
        for _ in range(given.rounds):
            compare_replies(peers, random)
        check_conditions(peers[1])
        check_refusals(peers[1])
        check_endings(peers[2])
        check_outage(peers)
        check_expiry(cluster, peers)


if __name__ == "__main__":
    judge.run(main, __doc__, rounds=50, short_rounds=2)
