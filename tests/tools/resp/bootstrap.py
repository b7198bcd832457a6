#!/usr/bin/env python3
"""Peers with equal flags create their cluster, keep a lock although their directories are emptied in turn, and pass on their votes.

  bootstrap.py PHOENIX_PEER [--rounds N] [--seed N] [--short]
"""

import shutil

import search_path  # noqa: F401
import judge
from judge import expect
from members import expect_error, list_of, until
from peers.processes import Cluster, free_ports
from raft_group import ask, status_of, until_served


def has_voters(peer, numbers):
    group = status_of(peer)
    return ([each.split()[0] for each in group["voters"]] == [f"node={number}" for number in numbers] and
            list_of(peer)["voters"] == numbers)


def one_round(cluster):
    ports = free_ports(4)
    for number, port in enumerate(ports, 1):
        cluster.add(number, port, ports[:3], options=("--bootstrap-expect", 3, "--voters", 3, "--data", cluster.folder / f"data{number}"))
    one, two, three, four = cluster.start()
    until_served(four, "SET", "raft:lock", "ann", "NX")
    until(lambda: has_voters(two, [1, 2, 3]), "the founders to be the voters")

    for number, peer in ((3, three), (2, two), (1, one)):
        peer.kill()
        shutil.rmtree(cluster.folder / f"data{number}")
        peer.start().ready()
    expect_error(one, "exists already", "PHOENIX.RAFT", "BOOTSTRAP")
    expect(until_served(one, "SET", "raft:lock", "bob", "NX") is None, "expected the lock to be taken")

    ask(two, "PHOENIX.MEMBERS", "LEAVE")
    two.kill()
    until(lambda: has_voters(four, [1, 3, 4]), "peer 4 to get the votes of peer 2")
    expect(until_served(four, "GET", "raft:lock") == "ann", "expected the lock to keep its holder")


def main(given, _):
    for _ in range(given.rounds):
        with Cluster(given.program) as cluster:
            one_round(cluster)


if __name__ == "__main__":
    judge.run(main, __doc__, rounds=10, short_rounds=1)
