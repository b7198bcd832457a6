#!/usr/bin/env python3
"""The smallest node of docs/reference/wire-clients.md stays linked to one of three peers, while keys are
deleted and expire. The peers free these keys all the same.

  wire_small_peer_blocks_collection.py PHOENIX_PEER [--short]
"""

import search_path  # noqa: F401
import judge
import python_example  # noqa: F401
from judge import expect
from peers.processes import HOST, Cluster, within
from phoenix.session import Session
from redis_value import REDIS_VALUE


def kept(peer):
    status = peer.status()
    return [status["deleted_keys"], status["expired_keys"]]


def run(given, _random):
    with Cluster(given.program) as cluster:
        peer = cluster.mesh(["auto"] * 3)[0]
        secret = cluster.secret_file.read_bytes()
        with Session((HOST, peer.listen), cluster.name, secret, [REDIS_VALUE]) as node, peer.client() as redis:
            redis.pipeline(command for i in range(1000)
                           for command in (("SET", f"d{i}", 1), ("DEL", f"d{i}"), ("SET", f"e{i}", 1, "PX", 100)))
            expect(kept(peer) != [0, 0], "expected the status to count the keys before they are freed")
            node.update(REDIS_VALUE, b"last", "set", b"stays")

            def is_freed():
                node.member_root() # handles all earlier frames, and fails if the link has ended
                return kept(peer) == [0, 0] and len(node.objects) == 1

            within(30, is_freed, lambda: f"no deleted and expired keys (found {kept(peer)}), and one object in the "
                                         f"node's copy (found {len(node.objects)})")


if __name__ == "__main__":
    judge.run(run, __doc__, rounds=1, short_rounds=1)
