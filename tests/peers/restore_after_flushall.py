#!/usr/bin/env python3
"""A backup brings the keys back after a FLUSHALL, and after the loss of all peers. It revives no lock.

  restore_after_flushall.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

One peer is down during the restore, and returns later with the FLUSHALL on its disk. Backups pass through files
and pipes, and leave no file at the peer.
"""

import os
import re
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import judge
from judge import expect, say
from members import expect_error, until
from metrics import scrape
from peers.processes import HOST, ROOT, Cluster, free_ports
from peers.resp import ReplyError
from prefixes import expect_equal
from raft_group import Admin, ask, start_group, until_served
from recovery import refusal_of

FLAGS = ("--placed-prefix", "p:", "--placed-shards", 8, "--placed-factor", 3)
CHUNK_BYTES = 128 * 1024
KINDS = ("", "p:", "raft:")
STRINGS = [f"{kind}k{number}" for kind in KINDS for number in range(300)]
# Each kind also has a counter, a hash and a set. Ordinary and placed keys have one with a deadline.
KEYS = len(STRINGS) + 3 * 3 + 2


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


def a_damaged_file_changes_nothing(admin, peer, night):
    intact, bad = night.read_bytes(), night.with_name("bad")
    middle = len(intact) // 2
    for content in intact[:-8], intact[:middle] + bytes([intact[middle] ^ 1]) + intact[middle + 1:], intact + b"x" * 8, b"":
        bad.write_bytes(content)
        admin.expect(1, "DAMAGED", "verify", bad)
        admin.expect(2, "expected a complete backup", "restore", bad, at=peer)
    expect_equal(count_keys(peer), 0)
    # Like a pipe, a device has no size. That must not count as damage.
    for stream in "-", "/dev/null":
        admin.expect(2, "expected a regular file", "verify", stream)


def two_restores_at_once_double_no_number(admin, peers, night):
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda peer: admin.expect(0, "restored", "restore", night, "--overwrite", at=peer), peers[:2]))
    for peer in peers[:2]:
        expect_restored(peer)


def only_overwrite_replaces_keys(admin, peer, night):
    with peer.client() as client:
        client.pipeline([("SET", kind + "k7", "new") for kind in KINDS] + [("INCR", kind + "count") for kind in KINDS])
        client.pipeline([("SET", "raft:k8", "bob", "EX", 3600), ("WAIT", 1, 20_000)])
        admin.expect(0, f"0 restored, {KEYS} present", "restore", night, at=peer)
        expect_equal([client("GET", kind + "k7") for kind in KINDS], ["new"] * 3)
        admin.expect(0, f"{KEYS - 2} restored, 2 present", "restore", night, "--overwrite", at=peer)
        wanted = {"k7": "k7", "p:k7": "p:k7", "raft:k7": "raft:k7", "count": "7", "p:count": "7", "raft:count": "8", "raft:k8": "bob"}
        until(lambda: {key: client("GET", key) for key in wanted} == wanted, "all but a lock and a consensus number to be replaced")


def restore_with_a_straggler(given, admin):
    """Returns the backup, and a fencing number from before it."""
    with Cluster(given.program) as cluster:
        peers = start_group(cluster, options=FLAGS)
        first, second, straggler = peers
        night, part = cluster.folder / "night", cluster.folder / "part"
        until_placed(peers)
        fence = fill(first)
        admin.expect(0, "304 ordinary keys, 304 placed keys, and the consensus keys", "backup", night, at=second)
        admin.expect(0, "objects in keyspace keys: 304", "verify", night)
        ask(first, "FLUSHALL")
        until(lambda: not any(map(count_keys, peers)), "the FLUSHALL to reach all peers")
        admin.expect(2, "exists already", "backup", night, at=second)
        a_damaged_file_changes_nothing(admin, second, night)
        admin.expect(0, "111 restored, 0 present, 0 expired", "restore", night, "--prefix", "p:k1", at=second)
        straggler.stop()
        until_served(second, "PHOENIX.RAFT", "BARRIER")
        admin.expect(0, f"{KEYS - 111} restored, 111 present, 1 expired", "restore", night, at=second)
        straggler.start()
        straggler.ready()
        until_placed(peers)
        for peer in peers:
            expect_restored(peer)
        say("the keys are back, also at the peer that returned late")
        two_restores_at_once_double_no_number(admin, peers, night)
        only_overwrite_replaces_keys(admin, second, night)
        backup = night.read_bytes()
        until_served(first, "PHOENIX.RAFT", "REMOVE", second.number)
        until(lambda: "not a member" in refusal_of(second, "GET", "raft:k7"), f"{second.name} to leave the group")
        admin.expect(2, "would lack group keys, which lacks this node", "backup", night, "--overwrite", at=second)
        expect(night.read_bytes() == backup, "expected a failed backup to leave the file alone")
        expect_equal(list(cluster.folder.glob("night?*")), [])
        record = next(second.data.glob(".backup-*.time"))
        delivered = record.read_text()
        admin.expect(1, "NOT SAVED: group keys, which lacks this node", "backup", part, "--partial", at=second)
        admin.expect(0, "NOT SAVED: group keys", "verify", part)
        admin.expect(1, "NOT IN THE BACKUP: group keys", "restore", part, "--prefix", "k7", at=first)
        expect(record.read_text() == delivered, "expected a backup with a gap not to count as the last one")
        return backup, fence


def restore_into_a_new_cluster(given, admin, backup, fence):
    with Cluster(given.program, name="other") as cluster:
        backups = cluster.folder / "backups"
        backups.mkdir()
        peer, = start_group(cluster, size=1, options=(*FLAGS, "--backup-directory", backups))
        until_placed([peer])
        night = cluster.folder / "night"
        night.write_bytes(backup)
        # This restore writes no key, so the log stays shorter than that of the backup.
        admin.expect(0, "0 restored, 0 present, 1 expired", "restore", night, "--prefix", "raft:lock", at=peer)
        peer.stop()
        peer.start()
        peer.ready()
        until_served(peer, "SET", "raft:lock", "bob")
        expect(ask(peer, "PHOENIX.RAFT", "REVISION", "raft:lock") > fence, "expected the fencing numbers to go on rising")
        with peer.client() as client:
            client("WATCH", "raft:lock")
            expect_equal(client.pipeline([("MULTI",), ("DEL", "raft:lock"), ("EXEC",)])[-1], [1])
        admin.expect(0, f"{KEYS} restored", "restore", night, at=peer)
        expect_restored(peer)
        say("a new cluster has the keys, and higher fencing numbers")


def next_fencing_number(peer):
    until_served(peer, "SET", "raft:lock", "eve")
    return ask(peer, "PHOENIX.RAFT", "REVISION", "raft:lock")


def fencing_numbers_can_only_be_raised(admin, peer):
    admin.expect(0, "exceed 1000000", "raft", "raise", 1_000_000, at=peer)
    raised = next_fencing_number(peer)
    admin.expect(0, "exceed 5", "raft", "raise", 5, at=peer)
    for number in 2**52 + 1, 2**64 + 5, "1e9":
        admin.expect(1, "expected a fencing number from 0 to", "raft", "raise", number, at=peer)
    later = next_fencing_number(peer)
    expect(1_000_000 < raised < later < 1_000_100, f"expected rising numbers just above 1000000, found {raised} and {later}")


def staged_files(peer):
    return [each.name for each in peer.data.glob(".backup-*") if each.suffix != ".time"]


def last_backup(peer):
    return scrape(peer)["phoenix_last_backup_timestamp_seconds"]


def refusal_on(client, *step):
    try:
        return f"no error, but {client('PHOENIX.BACKUP', *step)}"
    except ReplyError as error:
        return str(error)


def an_abandoned_transfer_leaves_nothing(peer):
    for step in ("SAVE", "BEGIN"), ("RESTORE", "WRITE", "tea"):
        with peer.client() as client:
            client("PHOENIX.BACKUP", *step)
            expect_equal(len(staged_files(peer)), 1)
            expect_error(peer, "on one connection", "PHOENIX.BACKUP", "SAVE", "READ")
            expect_error(peer, "on one connection", "PHOENIX.BACKUP", "RESTORE", "APPLY")
        until(lambda: not staged_files(peer), f"the file of {step} to be removed")
    with peer.client() as client:
        client.pipeline([("PHOENIX.BACKUP", "SAVE", "BEGIN"), ("PHOENIX.BACKUP", "SAVE", "READ")])
        expect("to be read" in refusal_on(client, "SAVE", "END"), "expected an early confirmation to be refused")
        until(lambda: not staged_files(peer), "an error to end the transfer")
    expect_equal(last_backup(peer), 0)


def a_backup_passes_through_pipes(admin, peer, values):
    def run(verb, content=None):
        return subprocess.run([admin.program, verb, "-", f"{HOST}:{peer.port}"], input=content, capture_output=True, timeout=60)

    began = time.time()
    saved = run("backup")
    expect(saved.returncode == 0 and b"Saved" in saved.stderr, f"expected a backup, found {saved.stderr}")
    expect(len(saved.stdout) > 2 * CHUNK_BYTES, "expected a backup of several chunks")
    expect(began - 1 < last_backup(peer) < time.time() + 1, f"expected the time {began}, found {last_backup(peer)}")
    ask(peer, "FLUSHALL")
    for size in CHUNK_BYTES, len(saved.stdout) - 1:
        cut = run("restore", saved.stdout[:size])
        expect(cut.returncode == 2 and b"expected a complete backup" in cut.stderr, f"expected a refusal, found {cut.stderr}")
        expect_equal(count_keys(peer), 0)
    expect_equal(run("restore", saved.stdout).returncode, 0)
    expect(ask(peer, "MGET", *values) == list(values.values()), "expected the saved values")
    until(lambda: not staged_files(peer), "the staged files to be removed")


def a_restart_removes_only_staged_files(peer):
    fence, delivered, foreign = next_fencing_number(peer), last_backup(peer), peer.data / ".backup-loopback-11.1"
    with peer.client() as client:
        client("PHOENIX.BACKUP", "RESTORE", "WRITE", "tea")
        peer.kill()
    expect_equal(len(staged_files(peer)), 1)
    foreign.touch() # peers may share a directory
    peer.start().ready()
    expect_equal((staged_files(peer), last_backup(peer)), ([foreign.name], delivered))
    expect(next_fencing_number(peer) > fence, "expected the fencing numbers to stay raised")


def the_right_to_save_allows_no_restore(peer):
    with peer.client() as client:
        client.pipeline([("ACL", "SETUSER", "saver", "on", ">tea", "+phoenix.backup|save"),
                         ("ACL", "SETUSER", "app", "on", ">tea", "~*", "+@all", "-@admin"), ("AUTH", "saver", "tea"),
                         ("PHOENIX.BACKUP", "SAVE", "BEGIN"), ("PHOENIX.BACKUP", "SAVE", "READ")])
        expect("NOPERM" in refusal_on(client, "RESTORE", "WRITE", "tea"), "expected no right to restore")
        client("AUTH", "app", "tea")
        expect("NOPERM" in refusal_on(client, "SAVE", "READ"), "expected no right to read a backup")


def the_cron_job_keeps_the_last_files(admin, peer, folder):
    manifest = (ROOT / "examples/deploy/kubernetes-backup.yaml").read_text()
    script = re.search(r"- \|\n(.*?)\n *resources:", manifest, re.S)[1].replace("--password-file /etc/phoenix/password", "")
    environment = {**os.environ, "KEEP": "2", "PATH": f"{admin.program.resolve().parent}:{os.environ['PATH']}"}

    def run(port):
        command = ["sh", "-ec", script.replace("phoenix:6379", f"{HOST}:{port}")]
        status = subprocess.run(command, cwd=folder, env=environment, capture_output=True, timeout=60).returncode
        return status, sorted(os.listdir(folder))

    folder.mkdir()
    old = [f"phoenix-2020010{day}T000000Z.backup" for day in (1, 2, 3)]
    for name in *old, old[0] + ".part-abcdef":
        (folder / name).touch()
    expect_equal(run(free_ports(1)[0]), (2, old))
    status, kept = run(peer.port)
    expect_equal((status, kept[:-1]), (0, old[-1:]))
    admin.expect(0, "An intact backup", "verify", folder / kept[-1])


def the_saved_copy_does_not_count_against_the_memory_limit(admin, peer, full):
    with peer.client() as client:
        number = 0
        while int(re.search(r"used_memory:(\d+)", client("INFO", "memory"))[1]) < 52 << 20:
            client.pipeline([("SET", f"raft:{(number := number + 1)}", "x" * 100_000) for _ in range(10)])
        admin.expect(0, "the consensus keys", "backup", full, at=peer)
        client("DEL", "raft:7")
        admin.expect(0, "1 restored", "restore", full, at=peer)


def check_single_peer(given, admin):
    with Cluster(given.program) as cluster:
        port, = free_ports(1)
        peer, = start_group(cluster, size=1, options=("--memory-max", "64MiB", "--metrics", f"{HOST}:{port}"))
        peer.metrics = port
        diskless = cluster.add(2, free_ports(1)[0], [], cluster="diskless").start()
        values = {f"k{number}": os.urandom(10_000).hex() for number in range(30)}
        ask(peer, "MSET", *(word for pair in values.items() for word in pair))
        an_abandoned_transfer_leaves_nothing(peer)
        a_backup_passes_through_pipes(admin, peer, values)
        the_cron_job_keeps_the_last_files(admin, peer, cluster.folder / "job")
        fencing_numbers_can_only_be_raised(admin, peer)
        a_restart_removes_only_staged_files(peer)
        the_right_to_save_allows_no_restore(peer)
        admin.expect(2, "--data or --backup-directory", "backup", cluster.folder / "none", at=diskless.ready())
        say("backups pass through pipes, and leave only their time at the peer")
        the_saved_copy_does_not_count_against_the_memory_limit(admin, peer, cluster.folder / "full")


def main(given, _):
    admin = Admin(given)
    check_single_peer(given, admin)
    for _ in range(given.rounds):
        restore_into_a_new_cluster(given, admin, *restore_with_a_straggler(given, admin))


if __name__ == "__main__":
    judge.run(main, __doc__, rounds=3, short_rounds=1)
