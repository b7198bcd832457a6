#!/usr/bin/env python3
"""Tests that a copy of a peer's directory cannot disturb the running cluster, and can become a cluster of its own.

  copy_joins_production.py PHOENIX_PEER [--seed N] [--short]
"""

import search_path  # noqa: F401
import judge
from copies import FLAGS, copy, expect_refusal, list_of, start_cluster
from judge import expect
from peers.processes import Cluster, free_ports, within
from raft_group import ask, status_of, until_served


def expect_alone(peer, production):
    within(20, lambda: list_of(peer)["voters"] == [3] and list_of(peer)["members"], "the copy to have a member list")
    members = list_of(peer)["members"]
    expect(len(members) == 1, f"expected the copy to be the only member, found {members}")
    expect(len(status_of(peer)["voters"]) == 1, "expected the copy to be the only voter")
    within(20, lambda: not peer.status()["time_provisional"], "the copy to confirm its time")
    status = str(peer.status())
    expect(not any(f":{each.listen}" in status for each in production), f"expected no former address, found {status}")


def main(given, _):
    with Cluster(given.program) as cluster:
        peers = start_cluster(cluster)
        members = list_of(peers[0])["members"]
        data, (port,) = cluster.folder / "copy", free_ports(1)
        peers[2].kill()
        copy(peers[2].data, data)
        peers[2].start().ready()

        def on_copy(name, *flags):
            made = cluster.add(3, port, [], cluster=name, options=("--data", data, *FLAGS, *flags))
            made.name, made.log = "the copy", cluster.folder / "copy.log"
            return made

        expect_refusal(on_copy(cluster.name), data, "node_options::on_copy", "moved", "separate")
        expect_refusal(on_copy(cluster.name, "--copied-data", "separate"), data, "expected a new name")
        expect_refusal(on_copy("trial", "--copied-data", "moved"), data, "another cluster")

        trial = on_copy("trial", "--copied-data", "separate").start().ready()
        expect(ask(trial, "GET", "a") == ask(trial, "GET", "raft:a") == "1", "expected the copy to have the data")
        expect_alone(trial, peers)
        for key in "a", "raft:a":
            ask(trial, "DEL", key)
        ask(trial, "SET", "raft:b", 2, "EX", 3600)
        group = status_of(trial)["cluster_id"]
        trial.kill()

        expect_refusal(on_copy(cluster.name), data, "another cluster")
        trial = on_copy("trial").start().ready()
        expect([until_served(trial, "GET", key) for key in ("raft:a", "raft:b")] == [None, "2"], "expected the copy to keep its changes")
        expect(status_of(trial)["cluster_id"] == group, "expected no second recovery")
        expect_alone(trial, peers)

        for peer in peers:
            expect(ask(peer, "GET", "a") == until_served(peer, "GET", "raft:a") == "1", f"expected the keys at {peer.name}")
            expect(ask(peer, "SET", "b", 1) == "OK", f"expected {peer.name} to accept writes")
        within(20, lambda: list_of(peers[0])["members"] == members, "the original member list")


if __name__ == "__main__":
    judge.run(main, __doc__, rounds=1, short_rounds=1)
