#!/usr/bin/env python3
"""phoenix-admin diff lists the keys that differ between two peers, and explains each difference. Also tests `repair`.

  differences.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

The test cuts two peers off from each other, and then sends different writes to each peer.
"""

import subprocess

import search_path  # noqa: F401
import judge
from judge import expect
from peers.processes import HOST, Cluster, free_ports, within
from raft_group import Admin


def compare(given, cluster, peers, *options):
    """Runs phoenix-admin diff on two peers. Returns its exit status and its output."""
    program = judge.program_beside(given.program, "admin")
    done = subprocess.run([program, "diff", *(f"{HOST}:{peer.listen}" for peer in peers), "--cluster", cluster.name,
                           "--secret-file", cluster.secret_file, *options], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    return done.returncode, done.stdout


def set_link(peers, state):
    for peer, other in (peers, peers[::-1]):
        with peer.client() as client:
            client("PHOENIX.LINK", state, other.number)


def write(peer, *command):
    with peer.client() as client:
        client(*command)


def roots_in(output):
    return {line.split()[-1] for line in output.splitlines() if line.startswith("Merkle root of node")}


def peers_with_different_methods_warn(given):
    with Cluster(given.program) as cluster:
        ports = free_ports(2)
        cluster.add(1, ports[0], ports[1:], options=["--repair-tree-only"])
        cluster.add(2, ports[1], ports[:1])
        peers = cluster.start()
        for peer in peers:
            within(10, lambda: write(peers[0], "PHOENIX.REPAIR") or "the same repair method" in peer.log_text(),
                   f"a warning of {peer.name}")


def check_repair(admin, peer):
    admin.expect(0, "has begun", "repair", "--peer", 2, at=peer)
    admin.expect(1, "expected the id of a linked peer, found 3", "repair", "--peer", 3, at=peer)
    said = admin.expect(0, "objects from node 2", "repair", "--peer", 2, "--full", at=peer)
    expect(int(said.split()[1]) in (1000, 1001), f"expected all keys, with or without the deleted one, found {said}")
    admin.expect(1, "", "repair", "--peer", 3, "--full", at=peer)
    admin.expect(2, "--full requires --peer", "repair", "--full", at=peer)


def run(given, random):
    admin = Admin(given)
    peers_with_different_methods_warn(given)
    for _ in range(given.rounds):
        with Cluster(given.program) as cluster:
            peers = cluster.mesh(["auto", "auto"])
            for number in range(1000):
                write(peers[0], "SET", f"key:{number}", random.randrange(1000))
            within(10, lambda: compare(given, cluster, peers)[0] == 0, "no differences after the writes")
            set_link(peers, "DOWN")
            write(peers[0], "SADD", "basket", "tea", "milk")
            write(peers[1], "DEL", "key:7")
            status, said = compare(given, cluster, peers, "--explain")
            expect(status == 1, f"expected exit status 1, found {status}: {said}")
            for part in ('"basket": node 2 is behind', "node 2 lacks 1 batch of changes", "a set of 2 members",
                         '"key:7": node 1 is behind', "2 objects differ"):
                expect(part in said, f"expected {part} in the output of phoenix-admin diff, found:\n{said}")
            expect(len(roots_in(said)) == 2, f"expected two different roots, found:\n{said}")
            set_link(peers, "UP")
            within(10, lambda: compare(given, cluster, peers)[0] == 0, "no differences with a link")
            roots = roots_in(compare(given, cluster, peers)[1])
            admin.expect(0, "has begun", "repair", at=peers[0])
            within(10, lambda: all({each.status()["merkle_root"]} == roots for each in peers), "the root of phoenix-admin diff in each status")
            check_repair(admin, peers[0])
            admin.expect(0, "All members have converted", "finalize-upgrade", at=peers[0])
            admin.expect(0, "follows the wall clocks", "correct-time", at=peers[0])
            status, said = compare(given, cluster, [peers[0], peers[0]])
            expect(status == 2 and "at both addresses" in said, f"expected an error about one node, found {status}: {said}")
            cluster.secret_file.write_text("another secret of the same length")
            status, said = compare(given, cluster, peers)
            expect(status == 2 and "secret" in said, f"expected an error about the secret, found {status}: {said}")
            said = admin.expect(3, "give the file that the nodes have", "health", at=peers[0])
            expect(said.count("\n") == 1, f"expected one line about the secret, found {said}")


if __name__ == "__main__":
    judge.run(run, __doc__, rounds=10, short_rounds=1)
