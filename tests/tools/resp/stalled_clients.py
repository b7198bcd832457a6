#!/usr/bin/env python3
"""Clients that stall within a large key neither fill a peer's memory nor lock out other clients.

  stalled_clients.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

In each round, the key changes, one client subscribes, and another one requests the key as for a repair. Both keep their
links alive, but never ask for more.
"""

import time
from contextlib import suppress

import search_path  # noqa: F401
import judge
import python_example  # noqa: F401
from judge import expect
from peers.processes import HOST, Cluster
from phoenix.link import Link, decode, encode, schema
from phoenix.merkle import MerkleTree, type_id
from redis_value import REDIS_VALUE

MEMBERS, MEMBER_BYTES = 1500, 1000


def run(given, random):
    with Cluster(given.program) as cluster:
        peer, _ = cluster.mesh(["auto"] * 2, options=["--memory-max", "32MiB"])
        secret = cluster.secret_file.read_bytes()
        name = MerkleTree(cluster.name, secret, False).name(type_id(REDIS_VALUE), b"large")
        links, fetchers, pinged = [], [], 0

        def connect(table):
            links.append(Link((HOST, peer.listen), cluster.name, secret, [type_id(REDIS_VALUE)]))
            links[-1].send(table)
            return links[-1]

        def keep_alive():
            nonlocal pinged
            if time.monotonic() > pinged + 0.5:
                pinged = time.monotonic()
                for link in links:
                    with suppress(OSError):
                        link.send("Ping")

        def wait_for(link, expected):
            deadline = time.monotonic() + 30
            while (frame := link.receive())[0] != expected:
                expect(time.monotonic() < deadline, f"expected {expected} within 30 s")
                keep_alive()
            keep_alive()
            return frame[1]

        with peer.client() as redis:
            redis("SADD", "large", *(random.randbytes(MEMBER_BYTES) for _ in range(MEMBERS)))
            before = peer.status()["memory"]["used"]
            for number in range(given.rounds):
                fetchers.append(connect("StateDigest"))
                wait_for(fetchers[-1], "StateDigest")
                fetchers[-1].send("RpcRequest", method="phoenix.objects", body=encode("ObjectRequest", {"names": [name]}))
                wait_for(connect("ClientSubscribe"), "ClientObjects")
                redis("SADD", "large", number)
        copies = (peer.status()["memory"]["used"] - before) / (MEMBERS * MEMBER_BYTES)
        expect(copies < 8, f"expected memory for a few copies of the key, found {copies:.1f}")

        for link in fetchers[1:-1]:
            link.close()
        reader, sizes = connect("ClientSubscribe"), []

        def read_frame():
            message = schema.ClientObjects.GetRootAs(wait_for(reader, "ClientObjects"))
            sizes.append(message.StatesLength())
            reader.send("ClientAck", frames=len(sizes))
            return message.IsComplete()

        while not read_frame():
            expect(sizes.count(0) < 30, "expected objects at a client that reads, found only heartbeats")
        expect(sum(sizes) > MEMBERS * MEMBER_BYTES, f"expected the large key in the copy, found {sum(sizes)} bytes")
        reply = decode("RpcReply", wait_for(fetchers[-1], "RpcReply"))
        expect(reply.outcome == 0, f"expected a part of the large key, found the error {reply.reason}")


if __name__ == "__main__":
    judge.run(run, __doc__, rounds=12, short_rounds=10)
