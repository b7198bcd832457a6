#!/usr/bin/env python3
"""A backup brings the keys back after a FLUSHALL, and after the loss of all peers. It revives no lock.

  restore_after_flushall.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

One peer is down during the restore, and returns later with the FLUSHALL on its disk.
"""

import re
import subprocess
from concurrent.futures import ThreadPoolExecutor

import judge
from judge import expect, say
from members import expect_error, until
from peers.processes import HOST, Cluster
from prefixes import expect_equal
from raft_group import ask, start_group, until_served
from recovery import refusal_of

FLAGS = ("--placed-prefix", "p:", "--placed-shards", 8, "--placed-factor", 3)
KINDS = ("", "p:", "raft:")
STRINGS = [f"{kind}k{number}" for kind in KINDS for number in range(300)]
# Each kind also has a counter, a hash and a set. Ordinary and placed keys have one with a deadline.
KEYS = len(STRINGS) + 3 * 3 + 2


class Admin:
    def __init__(self, given):
        self.program = judge.program_beside(given.program, "admin")

    def expect(self, status, text, *words, at=None):
        command = [self.program, *map(str, words), *([f"{HOST}:{at.port}"] if at else [])]
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=60)
        expect(done.returncode == status and text in done.stdout,
               f"expected status {status} and '{text}' from {words}, found {done.returncode}:\n{done.stdout}")


def until_placed(peers):
    until(lambda: all("placed_settled:1" in ask(peer, "INFO", "placement") for peer in peers), "the shards to settle")


def count_keys(peer):
    return len(until_served(peer, "KEYS", "*"))


def fill(peer):
    """Returns the fencing number of a lock."""
    with peer.client() as client:
        client.pipeline([("SET", key, key) for key in STRINGS])
        for kind in KINDS:
            client.pipeline([("INCRBY", kind + "count", 7), ("HSET", kind + "hash", "a", "b"),
                             ("HINCRBY", kind + "hash", "n", 2), ("SADD", kind + "set", "x", "y")])
        client.pipeline([("SET", kind + "late", 1, "EXAT", 4_000_000_000) for kind in KINDS[:2]])
        client("SET", "raft:lock", "ann", "NX", "EX", 3600)
        client("WAIT", 1, 20_000)
        return client("PHOENIX.RAFT", "REVISION", "raft:lock")


def expect_restored(peer):
    until(lambda: count_keys(peer) == KEYS, f"{peer.name} to have {KEYS} keys")
    with peer.client() as client:
        for kind in KINDS:
            expect_equal(client.pipeline([("GET", kind + "k7"), ("GET", kind + "count"), ("HMGET", kind + "hash", "a", "n"),
                                          ("SCARD", kind + "set")]), [kind + "k7", "7", ["b", "2"], 2])
        expect_equal([client("EXPIRETIME", kind + "late") for kind in KINDS[:2]], [4_000_000_000] * 2)
        expect_equal(client("GET", "raft:lock"), None)


def a_damaged_file_changes_nothing(admin, peer):
    intact = (peer.data / "backup-night").read_bytes()
    middle = len(intact) // 2
    for content in intact[:-8], intact[:middle] + bytes([intact[middle] ^ 1]) + intact[middle + 1:], intact + b"x" * 8, b"":
        (peer.data / "backup-bad").write_bytes(content)
        admin.expect(1, "DAMAGED", "verify", peer.data / "backup-bad")
        admin.expect(2, "expected a complete backup", "restore", "bad", at=peer)
    expect_equal(count_keys(peer), 0)
    expect_error(peer, "expected a name", "PHOENIX.BACKUP", "SAVE", "../night")


def two_restores_at_once_double_no_number(peers):
    (peers[0].data / "backup-night").write_bytes((peers[1].data / "backup-night").read_bytes())
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda peer: ask(peer, "PHOENIX.BACKUP", "RESTORE", "night", "OVERWRITE"), peers[:2]))
    for peer in peers[:2]:
        expect_restored(peer)


def only_overwrite_replaces_keys(admin, peer):
    with peer.client() as client:
        client.pipeline([("SET", kind + "k7", "new") for kind in KINDS] + [("INCR", kind + "count") for kind in KINDS])
        client.pipeline([("SET", "raft:k8", "bob", "EX", 3600), ("WAIT", 1, 20_000)])
        admin.expect(0, f"0 restored, {KEYS} present", "restore", "night", at=peer)
        expect_equal([client("GET", kind + "k7") for kind in KINDS], ["new"] * 3)
        admin.expect(0, f"{KEYS - 2} restored, 2 present", "restore", "night", "--overwrite", at=peer)
        wanted = {"k7": "k7", "p:k7": "p:k7", "raft:k7": "raft:k7", "count": "7", "p:count": "7", "raft:count": "8", "raft:k8": "bob"}
        until(lambda: {key: client("GET", key) for key in wanted} == wanted, "all but a lock and a consensus number to be replaced")


def restore_with_a_straggler(given, admin):
    """Returns the backup, and a fencing number from before it."""
    with Cluster(given.program) as cluster:
        peers = start_group(cluster, options=FLAGS)
        first, second, straggler = peers
        until_placed(peers)
        fence = fill(first)
        admin.expect(0, "304 ordinary keys, 304 placed keys, and the consensus keys", "backup", "night", at=second)
        admin.expect(0, "objects in keyspace keys: 304", "verify", second.data / "backup-night")
        ask(first, "FLUSHALL")
        until(lambda: not any(map(count_keys, peers)), "the FLUSHALL to reach all peers")
        admin.expect(2, "exists already", "backup", "night", at=second)
        a_damaged_file_changes_nothing(admin, second)
        admin.expect(0, "111 restored, 0 present, 0 expired", "restore", "night", "--prefix", "p:k1", at=second)
        straggler.stop()
        until_served(second, "PHOENIX.RAFT", "BARRIER")
        admin.expect(0, f"{KEYS - 111} restored, 111 present, 1 expired", "restore", "night", at=second)
        straggler.start()
        straggler.ready()
        until_placed(peers)
        for peer in peers:
            expect_restored(peer)
        say("the keys are back, also at the peer that returned late")
        two_restores_at_once_double_no_number(peers)
        only_overwrite_replaces_keys(admin, second)
        backup = (second.data / "backup-night").read_bytes()
        until_served(first, "PHOENIX.RAFT", "REMOVE", second.number)
        until(lambda: "not a member" in refusal_of(second, "GET", "raft:k7"), f"{second.name} to leave the group")
        admin.expect(2, "would lack group keys, which lacks this node", "backup", "night", "--overwrite", at=second)
        expect((second.data / "backup-night").read_bytes() == backup, "expected a failed backup to leave the file alone")
        admin.expect(1, "NOT SAVED: group keys, which lacks this node", "backup", "part", "--partial", at=second)
        admin.expect(0, "NOT SAVED: group keys", "verify", second.data / "backup-part")
        return backup, fence


def restore_into_a_new_cluster(given, admin, backup, fence):
    with Cluster(given.program, name="other") as cluster:
        backups = cluster.folder / "backups"
        backups.mkdir()
        peer, = start_group(cluster, size=1, options=(*FLAGS, "--backup-directory", backups))
        until_placed([peer])
        (backups / "backup-night").write_bytes(backup)
        # This restore writes no key, so the log stays shorter than that of the backup.
        admin.expect(0, "0 restored, 0 present, 1 expired", "restore", "night", "--prefix", "raft:lock", at=peer)
        peer.stop()
        peer.start()
        peer.ready()
        until_served(peer, "SET", "raft:lock", "bob")
        expect(ask(peer, "PHOENIX.RAFT", "REVISION", "raft:lock") > fence, "expected the fencing numbers to go on rising")
        with peer.client() as client:
            client("WATCH", "raft:lock")
            expect_equal(client.pipeline([("MULTI",), ("DEL", "raft:lock"), ("EXEC",)])[-1], [1])
        admin.expect(0, f"{KEYS} restored", "restore", "night", at=peer)
        expect_restored(peer)
        say("a new cluster has the keys, and higher fencing numbers")


def the_saved_copy_does_not_count_against_the_memory_limit(given, admin):
    with Cluster(given.program) as cluster:
        peer, = start_group(cluster, size=1, options=("--memory-max", "64MiB"))
        with peer.client() as client:
            number = 0
            while int(re.search(r"used_memory:(\d+)", client("INFO", "memory"))[1]) < 52 << 20:
                client.pipeline([("SET", f"raft:{(number := number + 1)}", "x" * 100_000) for _ in range(10)])
            admin.expect(0, "the consensus keys", "backup", "full", at=peer)
            client("DEL", "raft:7")
            admin.expect(0, "1 restored", "restore", "full", at=peer)


def main(given, _):
    admin = Admin(given)
    the_saved_copy_does_not_count_against_the_memory_limit(given, admin)
    for _ in range(given.rounds):
        restore_into_a_new_cluster(given, admin, *restore_with_a_straggler(given, admin))


if __name__ == "__main__":
    judge.run(main, __doc__, rounds=3, short_rounds=1)
