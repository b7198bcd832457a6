#!/usr/bin/env python3
"""Peers with equal flags create their cluster, keep a lock although their directories are emptied in turn, and pass on their votes.

  bootstrap.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

`phoenix-admin leave` repeats its request while a peer is cut off, and succeeds once the links are back.
"""

import shutil
import subprocess

import search_path  # noqa: F401
import judge
from judge import expect
from members import expect_error, list_of, until
from peers.processes import ENDS_WITH_US, Cluster, free_ports
from raft_group import Admin, ask, status_of, until_served


def has_voters(peer, numbers):
    group = status_of(peer)
    return ([each.split()[0] for each in group["voters"]] == [f"node={number}" for number in numbers] and
            list_of(peer)["voters"] == numbers)


def leave_while_cut_off(admin, obstacles, peers):
    """`obstacles` has the words with which each leaving peer must explain its wait. A peer answers after 10 s."""
    def set_links(state):
        for peer in obstacles:
            for other in set(peers) - {peer}:
                ask(peer, "PHOENIX.LINK", state, other.number)

    set_links("DOWN")
    runs = {peer: subprocess.Popen([*ENDS_WITH_US, "timeout", "90", *admin.command("leave", at=peer)],
                                   stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) for peer in obstacles}
    for peer, run in runs.items():
        line = run.stdout.readline()
        expect("waiting: " in line and obstacles[peer] in line, f"expected {peer.name} to wait for '{obstacles[peer]}', found {line}")
    set_links("UP")
    for peer, run in runs.items():
        said = run.communicate()[0]
        expect(run.returncode == 0 and "has left" in said, f"expected {peer.name} to leave, found {run.returncode}: {said}")


def one_round(cluster, admin):
    ports = free_ports(5)
    for number, port in enumerate(ports, 1):
        disk = ("--data", cluster.folder / f"data{number}") if number < 5 else ()
        # With a memory limit, a peer that cannot ask the others about their room refuses to leave.
        cluster.add(number, port, ports[:3], options=("--bootstrap-expect", 3, "--voters", 3, "--memory-max", 0, *disk))
    one, two, three, four, five = cluster.start()
    until_served(four, "SET", "raft:lock", "ann", "NX")
    until(lambda: has_voters(two, [1, 2, 3]), "the founders to be the voters")

    for number, peer in ((3, three), (2, two), (1, one)):
        peer.kill()
        shutil.rmtree(cluster.folder / f"data{number}")
        peer.start().ready()
    expect_error(one, "exists already", "PHOENIX.RAFT", "BOOTSTRAP")
    expect(until_served(one, "SET", "raft:lock", "bob", "NX") is None, "expected the lock to be taken")

    until(lambda: has_voters(two, [1, 2, 3]), "the founders to have their votes again")
    leave_while_cut_off(admin, {two: "still needs this node's vote", five: ""}, cluster.peers)
    two.kill()
    until(lambda: has_voters(four, [1, 3, 4]), "peer 4 to get the votes of peer 2")
    expect(until_served(four, "GET", "raft:lock") == "ann", "expected the lock to keep its holder")


def main(given, _):
    for _ in range(given.rounds):
        with Cluster(given.program) as cluster:
            one_round(cluster, Admin(given))


if __name__ == "__main__":
    judge.run(main, __doc__, rounds=10, short_rounds=1)
