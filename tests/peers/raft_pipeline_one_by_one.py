#!/usr/bin/env python3
"""Pipelined requests on `raft:` keys share commits, but behave as if they ran one by one.

  raft_pipeline_one_by_one.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

Each round sends random requests both one by one and as a pipeline, and compares the replies. The leader changes while
the pipeline runs.
"""

import contextlib
import signal
import socket

import judge
from judge import expect
from peers.processes import Cluster, Delayed, within
from peers.resp import ReplyError, encode
from raft_group import ask, is_outage, leader_of, start_group, status_of, until_served


def send(client, requests):
    client.socket.sendall(b"".join(map(encode, requests)))


def receive(client, count):
    replies = [client.element() for _ in range(count)]
    for reply in replies:
        if isinstance(reply, ReplyError) and is_outage(reply):
            raise Delayed(f"expected the group to answer, found {reply}")
    return [repr(reply) for reply in replies]


def random_requests(random):
    requests = []
    while len(requests) < 300:
        requests += random.choice(4 * [
            [("INCR", "raft:n")], [("GET", "raft:n")], [("GETSET", "raft:s", "x" * random.randrange(3000))],
            [("HINCRBY", "raft:h", "f", 2)], [("HGETALL", "raft:h")], [("INCR", "raft:s")], [("MGET", "raft:n", "n")],
            [("MULTI",), ("INCR", "raft:n"), ("PING",), ("EXEC",)]] + [
            [("INCR", "n")], [("NONSENSE",)], [("GET",)], [("MULTI",), ("INCR", "n"), ("EXEC",)],
            [("MULTI",), ("INCR", "raft:n"), ("INCR", "n"), ("EXEC",)], [("MULTI",), ("INCR", "raft:n"), ("DISCARD",)],
            [("WATCH", "raft:n"), ("INCR", "raft:n"), ("MULTI",), ("DEL", "raft:n"), ("EXEC",)],
            [("READONLY",), ("INCR", "raft:n"), ("GET", "raft:n"), ("READWRITE",)]])
    return requests + [("DEL", "raft:n", "raft:s", "raft:h"), ("DEL", "n")]


def compare_replies(peers, random):
    requests = random_requests(random)
    successor = peers[leader_of(peers).number % 3]
    with random.choice(peers).client() as client:
        expected = []
        for request in requests:
            send(client, [request])
            expected += receive(client, 1)
        send(client, requests)
        until_served(successor, "PHOENIX.RAFT", "TRANSFER", successor.number)
        for request, wanted, found in zip(requests, expected, receive(client, len(requests))):
            expect(found == wanted, f"expected {wanted:.80} for {request[:2]}, found {found:.80}")


def check_shared_commits(peers):
    """While nothing can be committed, all requests enter the leader's log, but a later ordinary write waits."""
    leader = leader_of(peers)
    until_served(leader, "SET", "raft:n", 0)
    before = status_of(leader)["last_entry"]
    with leader.client() as client, contextlib.ExitStack() as frozen:
        for peer in peers:
            if peer is not leader:
                peer.process.send_signal(signal.SIGSTOP)
                frozen.callback(peer.process.send_signal, signal.SIGCONT)
        send(client, 50 * [("SET", "raft:s", "x" * 999), ("STRLEN", "raft:s")] + [("SET", "after", 1)])
        status = within(10, lambda: (now := status_of(leader)) and
                        (now["last_entry"] >= before + 100 or now["role"] != "leader") and now, "new entries")
        if status["last_entry"] < before + 100 or ask(leader, "EXISTS", "after"):
            raise Delayed(f"expected 100 new entries and no ordinary write, found {status['last_entry'] - before} entries")
    until_served(leader, "GET", "raft:n")


def check_reads(peers):
    before = status_of(peers[1])["reads"]
    with peers[1].client() as client:
        send(client, 100 * [("GET", "raft:n")])
        receive(client, 100)
        reads = status_of(peers[1])["reads"] - before
        expect(1 <= reads <= 3, f"expected 100 reads to share a confirmation, found {reads}")
        send(client, [("GET", "raft:n")])
        receive(client, 1)
        expect(status_of(peers[1])["reads"] > before + reads, "expected a new confirmation for a later read")
        # This reply is too large for the log.
        send(client, [("SET", "raft:s", "x" * 400_000), ("MGET", *6 * ["raft:s"])])
        expect(len(receive(client, 2)[1]) > 2_400_000, "expected a large reply behind a write")


def check_endings(peer):
    """All complete requests are answered, whatever follows them."""
    for ending, is_closed in ((b"*2\r\n$3\r\nGE", False), (b"*2\r\n$3\r\nGE", True), (b"*x\r\n", False), (b"QUIT\r\n", False)):
        with peer.client() as client:
            client.socket.sendall(encode(("SET", "raft:n", 0)) + 300 * encode(("INCR", "raft:n")) + ending)
            if is_closed:
                client.socket.shutdown(socket.SHUT_WR)
            expect(receive(client, 301)[1:] == [str(n + 1) for n in range(300)], f"expected all replies before {ending}")


def judge_pipelines(given, random):
    with Cluster(given.program) as cluster:
        peers = start_group(cluster)
        for _ in range(given.rounds):
            compare_replies(peers, random)
        check_reads(peers)
        check_endings(peers[2])
        check_shared_commits(peers)


if __name__ == "__main__":
    judge.run(judge_pipelines, __doc__, rounds=50, short_rounds=2)
