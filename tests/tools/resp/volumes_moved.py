#!/usr/bin/env python3
"""Tests that a cluster whose directories were all copied to new volumes needs one flag, once, and no recovery.

  volumes_moved.py PHOENIX_PEER [--seed N] [--short]
"""

import shutil

import search_path  # noqa: F401
import judge
from copies import copy, expect_refusal, list_of, start_cluster
from judge import expect
from peers.processes import Cluster, within
from raft_group import status_of, until_served


def identities(peers):
    return [(now["disk"], now["cluster_id"]) for now in map(status_of, peers)]


def main(given, _):
    with Cluster(given.program) as cluster:
        peers = start_cluster(cluster)
        before = identities(peers)
        for peer in peers:
            peer.kill()
        for peer in peers:
            old = peer.data.rename(peer.data.with_suffix(".old"))
            copy(old, peer.data)
            shutil.rmtree(old)
        expect_refusal(peers[0], peers[0].data, "node_options::on_copy", "moved", "separate")

        commands = [peer.command for peer in peers]
        for count, flags in enumerate((["--copied-data", "moved"], []), 2):
            for peer, command in zip(peers, commands):
                peer.command = command + flags
            cluster.start()
            for peer in peers:
                expect(until_served(peer, "GET", "a") == "1", f"expected the ordinary key at {peer.name}")
                expect(until_served(peer, "GET", "raft:a") == str(count - 1), f"expected the consensus key at {peer.name}")
            until_served(peers[0], "SET", "raft:a", count)
            expect(identities(peers) == before, "expected the same voters in the same group")
            within(20, lambda: list_of(peers[0])["leader"], "a leader of the member list")
            for peer in peers:
                peer.kill()


if __name__ == "__main__":
    judge.run(main, __doc__, rounds=1, short_rounds=1)
