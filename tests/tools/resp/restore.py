#!/usr/bin/env python3
"""A backup of five peers under load is restored into three, although they are killed halfway. Each write that was
confirmed before the backup began is there once, with its deadline, and the resident memory stays near the limit.

  restore.py PHOENIX_PEER [--rounds N] [--seed N] [--short] [--limit MIB]

The data includes a string and a hash of a third of the memory limit each. The backup is also restored without disks, and
with the commands of the guide for copying keys back. Backups pass through files and pipes, and leave no file at the peer.
"""

import itertools
import os
import re
import select
import shlex
import signal
import subprocess
import textwrap
import threading
import time
from collections import Counter

import search_path  # noqa: F401
import judge
from client_memory import MIB, process_bytes
from full_memory import info
from judge import expect, say
from members import expect_error, until
from metrics import scrape
from peers.contents import difference, read_keys
from peers.processes import ENDS_WITH_US, HOST, ROOT, Cluster, Process, free_ports, within
from peers.resp import ReplyError
from prefixes import expect_equal
from raft_group import Admin, Clients, access_to, ask, is_outage, start_group, until_served
from recovery import refusal_of

PLACED = ("--placed-prefix", "p:", "--placed-shards", 8, "--placed-factor", 3)
CHUNK_BYTES = 256 * 1024
LINK_TIMEOUT = 2 # seconds
# For the prefix of each kind of keys, the number of further copies that make a majority among five peers.
KINDS = {"": 2, "p:": 1, "raft:": 2}
DEADLINE = 4_000_000_000
PATIENCE = 120 # seconds
# A hash travels in slices. A string cannot be divided, so one more copy of it exists while it is sent.
RATIO_MAX = 1.3 + 1 / 3
AWKWARD = b'1) "tea", \\ $HOME\r\n\0\xff'
GUIDE_KEYS = ("motto", "cart:7", "guests")


def until_placed(peers):
    until(lambda: all("placed_settled:1" in ask(peer, "INFO", "placement") for peer in peers), "the shards to settle")


def add_peers(cluster, size, *options, has_disks=True):
    """Adds the first peers of a cluster. Those with disks bootstrap it by themselves."""
    ports = free_ports(size)
    for number, port in enumerate(ports, 1):
        data = cluster.folder / f"data{number}"
        disk = ("--data", data, "--bootstrap-expect", size) if has_disks else ()
        cluster.add(number, port, ports, options=(*disk, *options)).data = data
    return cluster.peers


def refusal_to_start(peer, command):
    refused = Process(peer.name, command, peer.port, peer.log.with_name("refused.log")).start()
    expect(refused.process.wait(PATIENCE) != 0, f"expected {peer.name} to fail")
    said = refused.log_text()
    refused.log.unlink()
    return said


def expect_bounded(given, peers, empty, what):
    """Judges the highest resident memory of the peers, less that of an empty one."""
    peak = max(process_bytes(peer, "VmHWM") for peer in peers)
    ratio = (peak - empty) / (given.limit * MIB)
    say(f"{what}: at most {peak / MIB:.1f} MiB resident, or {ratio:.2f} times the limit of {given.limit} MiB above an empty peer")
    is_sanitized = re.search(rb"__[at]san_init", given.program.read_bytes())
    expect(ratio <= RATIO_MAX or is_sanitized, f"expected at most {RATIO_MAX:.2f} times the limit")


# --- The old cluster.

class Load:
    """Increments new keys of all kinds once each, with a deadline. Each kind also has one counter of all its keys."""

    def __init__(self):
        self.numbers, self.lock = itertools.count(), threading.Lock()
        self.begun, self.confirmed = Counter(), []

    def step(self, client):
        for kind, copies in KINDS.items():
            with self.lock:
                number = next(self.numbers)
                self.begun[kind] += 1
            key = f"{kind}once:{number}"
            commands = ("INCR", key), ("EXPIREAT", key, DEADLINE + number), ("INCR", kind + "total")
            if all(client.pipeline([command, ("WAIT", copies, 5000)])[1] >= copies for command in commands):
                self.confirmed.append((kind, key, DEADLINE + number))


def is_accepted(client, commands):
    """Returns False if the peer lacks memory for now. Some commands may have run."""
    try:
        client.pipeline(commands)
    except ReplyError as error:
        if not str(error).startswith("OOM"):
            raise
        return False
    return True


def fill(peer, random, large_bytes):
    """Writes keys that the load leaves alone, and returns their contents."""
    commands = [("SET", "large", random.randbytes(large_bytes))]
    fields = range(large_bytes // 1000)
    commands += [("HSET", "p:large", field, random.randbytes(1000)) for field in fields]
    # A counter and its register may be saved in different slices.
    commands += [("HSET", "votes", number, 5) for number in range(0, 6000, 2)]
    commands += [("HINCRBY", "votes", number, number - 5) for number in range(6000)]
    commands += [("SET", "motto", AWKWARD), ("HSET", "cart:7", AWKWARD, "", *range(30)), ("SADD", "guests", "ann", AWKWARD),
                 ("SADD", "p:guests", "bob", "eve"), ("SREM", "p:guests", "eve"), ("SET", "raft:lock", "ann", "NX", "EX", 3600)]
    commands += [("EXPIREAT", key, DEADLINE) for key in ("large", "p:large", "cart:7")]
    commands += [command for kind in KINDS for command in (("SET", kind + "gone", 1), ("DEL", kind + "gone"))]
    with peer.client(PATIENCE) as client:
        for first in range(0, len(commands), 200):
            part = [*commands[first:first + 200], ("WAIT", 2, 1000 * PATIENCE)]
            within(PATIENCE, lambda: is_accepted(client, part), "the peer to have memory for the keys")
        return read_keys(client, {command[1] for command in commands})


class Saved:
    """A backup of five peers under load, and the writes that it must have."""

    def __init__(self, given, random, path):
        self.path, self.flags = path, (*PLACED, "--memory-max", given.limit * MIB)
        admin, load = Admin(given), Load()
        with Cluster(given.program) as cluster:
            add_peers(cluster, 5, *self.flags)
            peers = cluster.start()
            until_placed(peers)
            until_served(peers[0], "PHOENIX.RAFT", "BARRIER")
            self.empty = max(peer.memory_bytes() for peer in peers)
            self.contents = fill(peers[0], random, given.limit * MIB // 3)
            self.fence = next_fencing_number(peers[0], "raft:fence")
            for peer in peers:
                with open(f"/proc/{peer.process.pid}/clear_refs", "w") as peak:
                    peak.write("5")
            with Clients(peers, 1, load.step) as clients:
                within(PATIENCE, lambda: clients.check() or len(load.confirmed) >= 150, "confirmed writes")
                self.confirmed = load.confirmed.copy()
                said = admin.expect(0, "objects in keyspace keys", "backup", path, "--overwrite", at=peers[1])
                expect("Raft group keys" in said, f"expected the consensus keys to be saved, found {said}")
                meanwhile = len(load.confirmed) - len(self.confirmed)
            expect(meanwhile > 0, "expected the writes to go on during the backup")
            self.begun = load.begun
            say(f"saved {len(self.confirmed)} confirmed keys, while {meanwhile} more were written")
            expect_bounded(given, peers, self.empty, "the backup")

    def expect_at(self, peer, since):
        """`since` is the time at which the restore began."""
        until_served(peer, "PHOENIX.RAFT", "BARRIER")
        with peer.client(PATIENCE) as client:
            found = read_keys(client, [*self.contents, *(kind + "gone" for kind in KINDS)])
            expect(found == self.contents, f"expected the saved keys at {peer.name}, but {difference([found, self.contents])}")
            expect_equal([client("EXPIRETIME", key) for key in ("large", "p:large", "votes")], [DEADLINE, DEADLINE, -1])
            for kind, key, deadline in self.confirmed:
                expect_equal((key, client("GET", key)), (key, "1"))
                if kind == "raft:":
                    # The group's time stands still while it has no leader.
                    late = client("TTL", key) + time.time() - deadline
                    expect(-2 < late < 5 + time.time() - since, f"expected the deadline of {key}, found one {late:.0f} s later")
                else:
                    expect_equal((key, client("EXPIRETIME", key)), (key, deadline))
            for kind in KINDS:
                least, total = sum(each[0] == kind for each in self.confirmed), int(client("GET", kind + "total"))
                expect(least <= total <= self.begun[kind], f"expected {kind}total from {least} to {self.begun[kind]}, found {total}")


# --- Restores.

def serves_rightly(peer, saved):
    """Returns False while the peer is loading. Each command must then be refused, or have the right answer."""
    answers = {("PING",): "PONG", ("STRLEN", "large"): len(saved.contents["large"][1].encode(errors="surrogateescape")),
               ("HLEN", "p:large"): len(saved.contents["p:large"][1]), ("HLEN", "votes"): 6000, ("KEYS", "mott?"): ["motto"],
               ("SCARD", "p:guests"): 1, ("GET", "raft:lock"): "ann"}
    answers |= {("SET", key, 2, "NX"): None for key in {kind: key for kind, key, _ in saved.confirmed}.values()}
    expect(peer.is_running(), f"expected {peer.name} to run:\n{peer.log_text()[-3000:]}")
    for command, right in answers.items():
        try:
            expect_equal((command, ask(peer, *command)), (command, right))
        except (OSError, ReplyError) as error:
            expect(str(error).startswith("LOADING") or is_outage(error), f"expected -LOADING for {command}, found {error}")
            right = error
        answers[command] = right
    return not any(isinstance(answer, Exception) for answer in answers.values())


def until_restored(peers, saved):
    within(PATIENCE, lambda: all([serves_rightly(peer, saved) for peer in peers]), "the restore to be complete")


def start_loading(peers):
    for peer in peers:
        peer.start()
    for peer in peers:
        until_served(peer, "INFO", "server")
        expect_error(peer, "LOADING", "PING")


def a_killed_restore_is_repeated(given, cluster, saved):
    """Returns the new peers."""
    since = time.time()
    peers = add_peers(cluster, 3, *saved.flags, "--restore", saved.path)
    start_loading(peers)
    within(PATIENCE, lambda: any(int(info(peer, "used_memory")) > given.limit * MIB // 3 for peer in peers[1:]),
           "half of the data to arrive")
    for peer in peers:
        peer.kill()
        expect(any(peer.data.glob("restoring-*")), f"expected {peer.name} to be killed during its restore")
    expect("a restore was interrupted" in refusal_to_start(peers[1], peers[1].command[:-2]), "expected half a restore to be refused")
    start_loading(peers)
    until_restored(peers, saved)
    expect_bounded(given, peers, saved.empty, "the repeated restore")
    for peer in peers:
        saved.expect_at(peer, since)
    expect(next_fencing_number(peers[0], "raft:fence") > saved.fence, "expected the fencing numbers to go on rising")

    for peer in peers:
        peer.kill()
        del peer.command[-2:]
    cluster.start()
    until_restored(peers, saved)
    saved.expect_at(peers[2], since)
    say("three new peers have all keys, also after a restart without the backup")
    return peers


def a_restore_needs_no_disks(given, saved):
    with Cluster(given.program, name="diskless") as cluster:
        since = time.time()
        peers = add_peers(cluster, 3, *saved.flags, "--restore", saved.path, has_disks=False)
        start_loading(peers)
        until(lambda: not serves_rightly(peers[0], saved) and "to be opened and bootstrapped" in refusal_of(peers[0], "PING"),
              "the restore to wait for the group")
        ask(peers[0], "PHOENIX.RAFT", "BOOTSTRAP")
        for peer in peers[1:]:
            until_served(peers[0], "PHOENIX.RAFT", "ADD", peer.number)
        until_restored(peers, saved)
        expect_bounded(given, peers, saved.empty, "the restore without disks")
        for peer in peers:
            saved.expect_at(peer, since)


def the_guide_copies_keys_back(given, cluster, live, saved):
    judge.tool("redis-cli")
    section = re.search(r"^## Copy keys from a backup\n(.*?)^## ", (ROOT / "docs/gateway.md").read_text(), re.M | re.S)[1]
    listen, resp = free_ports(2)
    words = {"7500": listen, "6500": resp, "6401": live.port, "restore monday": f"restore {saved.path}"}
    start, copy = (re.sub("|".join(words), lambda found: str(words[found[0]]), textwrap.dedent(block))
                   for block in re.findall(r"(?:^    .*\n)+", section, re.M))
    command = ["env", "--chdir", cluster.folder, given.program, *shlex.split(start.replace("\\\n", ""))[1:], *PLACED]
    beside = Process("the peer with the backup", command, resp, cluster.folder / "beside.log")
    cluster.others.append(beside)
    ask(live, "DEL", *GUIDE_KEYS)
    beside.start().ready(PATIENCE)
    expect_equal(ask(live, "EXISTS", *GUIDE_KEYS), 0)
    subprocess.run(["sh", "-ec", copy + "copy get set missing"], check=True, capture_output=True, timeout=PATIENCE)
    with live.client() as client:
        expect_equal(read_keys(client, [*GUIDE_KEYS, "missing"]), {key: saved.contents[key] for key in GUIDE_KEYS})
        expect(abs(client("EXPIRETIME", "cart:7") - DEADLINE) < PATIENCE, "expected the deadline to be copied")
    beside.kill()
    say("the guide's commands copy keys back")


def a_wrong_backup_changes_nothing(given, admin, saved):
    with Cluster(given.program) as cluster:
        intact, bad = saved.path.read_bytes(), cluster.folder / "bad"
        peer, = add_peers(cluster, 1)
        middle = len(intact) // 2
        for content in intact[:-8], intact[:middle] + bytes([intact[middle] ^ 1]) + intact[middle + 1:], intact + b"x" * 8, b"":
            bad.write_bytes(content)
            admin.expect(1, "DAMAGED", "verify", bad)
            said = refusal_to_start(peer, [*peer.command, *PLACED, "--restore", bad])
            expect("expected a complete backup" in said, f"expected a damaged backup to be refused, found {said}")
        # Like a pipe, a device has no size. That must not count as damage.
        for stream in "-", "/dev/null":
            admin.expect(2, "expected a regular file", "verify", stream)
        for flags in (), (*PLACED, "--consensus-prefix", "lock:"), (*PLACED[:3], 4):
            said = refusal_to_start(peer, [*peer.command, *flags, "--restore", saved.path])
            expect(f"restoring {saved.path}: expected" in said, f"expected the flags {flags} to be refused, found {said}")
        peer.start().ready()
        expect_equal(ask(peer, "KEYS", "*"), [])
        peer.stop()
        said = refusal_to_start(peer, [*peer.command, "--restore", saved.path])
        expect("expected an empty directory" in said, f"expected a used directory to be refused, found {said}")


# --- phoenix-admin.

def a_gap_needs_permission(given, admin):
    with Cluster(given.program) as cluster:
        first, second = peers = start_group(cluster, size=2, options=PLACED)
        night, part = cluster.folder / "night", cluster.folder / "part"
        until_placed(peers)
        with first.client() as client:
            for key in "a", "b", "c", "p:a", "p:b", "raft:a":
                client.pipeline([("SET", key, 1), ("WAIT", 1, 20_000)])
        admin.expect(0, "ordinary objects: 3\nobjects in keyspace keys: 2\nRaft group keys: ", "backup", night, at=second)
        admin.expect(0, "objects in keyspace keys: 2", "verify", night)
        admin.expect(2, "exists already", "backup", night, at=second)
        backup = night.read_bytes()
        until_served(first, "PHOENIX.RAFT", "REMOVE", second.number)
        until(lambda: "not a member" in refusal_of(second, "GET", "raft:a"), f"{second.name} to leave the group")
        admin.expect(2, "would lack group keys, which lacks this node", "backup", night, "--overwrite", at=second)
        expect(night.read_bytes() == backup, "expected a failed backup to leave the file alone")
        expect_equal(list(cluster.folder.glob("night?*")), [])
        record = second.data / "last-backup"
        delivered = until_stored(second)
        admin.expect(1, "NOT SAVED: group keys, which lacks this node", "backup", part, "--partial", at=second)
        admin.expect(0, "NOT SAVED: group keys", "verify", part)
        expect(record.read_text() == delivered, "expected a backup with a gap not to count as the last one")

        heir = start_heir(cluster, part, *PLACED)
        expect_equal([until_served(heir, "GET", key) for key in ("a", "p:a", "raft:a")], ["1", "1", None])
        expect("the backup is partial" in heir.log_text(), "expected a warning about the gap")


def start_heir(cluster, backup, *options):
    """Starts a cluster of one peer from a backup, and returns the peer."""
    number = len(cluster.peers)
    data = cluster.folder / f"heir{number}"
    heir = cluster.add(1, free_ports(1)[0], [], cluster=f"heir{number}",
                       options=("--data", data, "--bootstrap-expect", 1, "--restore", backup, *options))
    heir.log = data.with_suffix(".log")
    return heir.start().ready(PATIENCE)


def next_fencing_number(peer, key="raft:lock"):
    until_served(peer, "SET", key, "eve")
    return ask(peer, "PHOENIX.RAFT", "REVISION", key)[1]


def fencing_numbers_can_only_be_raised(admin, peer):
    floor = next_fencing_number(peer) + 1_000_000
    admin.expect(0, f"exceed {floor}", "raft", "raise", floor, at=peer)
    raised = next_fencing_number(peer)
    admin.expect(0, "exceed 5", "raft", "raise", 5, at=peer)
    for number in 2**52 + 1, 2**64 + 5, "1e9":
        admin.expect(2, "NUMBER: expected", "raft", "raise", number, at=peer)
    later = next_fencing_number(peer)
    expect(floor < raised < later < floor + 100, f"expected rising numbers just above {floor}, found {raised} and {later}")


def until_stored(peer):
    """Returns the time of the last backup, once the peer has written it to its directory."""
    record = peer.data / "last-backup"
    return within(30, lambda: record.exists() and record.read_text(), "the time of the backup to be stored")


def last_backup(peer):
    return scrape(peer)["phoenix_last_backup_timestamp_seconds"]


def start_pipe(admin, peer):
    """Returns phoenix-admin once its backup has begun to arrive. The backup is larger than the pipe."""
    saving = subprocess.Popen([*ENDS_WITH_US, *admin.command("backup", "-", at=peer)], stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    expect(select.select([saving.stdout], [], [], PATIENCE)[0], "expected a backup to begin")
    return saving


def an_abandoned_transfer_leaves_nothing(admin, peer):
    """The next backup would have to wait if the peer went on with one of these."""
    for abandon in lambda saving: saving.stdout.close(), subprocess.Popen.kill:
        with start_pipe(admin, peer) as saving:
            abandon(saving)
            expect(saving.wait(30) in (2, -signal.SIGKILL), f"expected the backup to fail, found {saving.returncode}")
    expect_equal((last_backup(peer), list(peer.data.glob("*backup*"))), (0, []))


def a_backup_passes_through_a_slow_pipe(admin, cluster, peer, values):
    began = time.time()
    saving = start_pipe(admin, peer)
    expect(time.time() < began + 30, "expected an abandoned backup not to delay the next")
    time.sleep(LINK_TIMEOUT + 1)
    backup, said = saving.communicate(timeout=60)
    expect(saving.returncode == 0 and b"Saved" in said, f"expected a backup, found {said}")
    expect(len(backup) > 2 * CHUNK_BYTES, "expected a backup of several chunks")
    expect(began - 1 < last_backup(peer) < time.time() + 1, f"expected the time {began}, found {last_backup(peer)}")
    piped = cluster.folder / "piped"
    piped.write_bytes(backup)
    expect(ask(start_heir(cluster, piped), "MGET", *values) == list(values.values()), "expected the saved values")


def a_restart_keeps_the_time_of_the_backup(admin, peer):
    fence, delivered = next_fencing_number(peer), last_backup(peer)
    until(lambda: abs(int(until_stored(peer).split()[0]) / 1e6 - delivered) < 0.001, "the time of the latest backup to be stored")
    with start_pipe(admin, peer) as saving:
        peer.kill()
        said = saving.communicate(timeout=60)[1]
        expect(saving.returncode == 2 and b"Saved" not in said, f"expected half a backup to fail, found {said}")
    peer.start().ready()
    expect_equal(last_backup(peer), delivered)
    expect(next_fencing_number(peer) > fence, "expected the fencing numbers to stay raised")


def the_cron_job_keeps_the_last_files(admin, peer, folder):
    manifest = (ROOT / "tools/deploy/kubernetes-backup.yaml").read_text()
    script = re.search(r"- \|\n(.*?)\n *resources:", manifest, re.S)[1]
    for flag, value in zip(access_to(peer)[::2], access_to(peer)[1::2]):
        script = re.sub(rf"{flag} \S+", f"{flag} {value}", script)
    environment = {**os.environ, "KEEP": "2", "PATH": f"{admin.program.resolve().parent}:{os.environ['PATH']}"}

    def run(port):
        command = ["sh", "-ec", re.sub(r"\S+:7901", f"{HOST}:{port}", script)]
        status = subprocess.run(command, cwd=folder, env=environment, capture_output=True, timeout=60).returncode
        return status, sorted(os.listdir(folder))

    folder.mkdir()
    old = [f"phoenix-2020010{day}T000000Z.backup" for day in (1, 2, 3)]
    for name in *old, old[0] + ".part-abcdef":
        (folder / name).touch()
    expect_equal(run(free_ports(1)[0]), (2, old))
    status, kept = run(peer.listen)
    expect_equal((status, kept[:-1]), (0, old[-1:]))
    admin.expect(0, "An intact backup", "verify", folder / kept[-1])


def a_full_group_fits_under_the_same_limit(given, admin, cluster, peer):
    full, empty = cluster.folder / "full", peer.memory_bytes()
    with peer.client() as client:
        number = 0
        while int(info(peer, "used_memory")) < 0.8 * given.limit * MIB:
            client.pipeline([("SET", f"raft:{(number := number + 1)}", "x" * 100_000) for _ in range(10)])
    admin.expect(0, "Raft group keys", "backup", full, at=peer)
    heir = start_heir(cluster, full, "--memory-max", given.limit * MIB)
    expect_bounded(given, [heir], empty, "the restore of a full group")
    expect_equal([until_served(heir, "EXISTS", f"raft:{each + 1}") for each in range(number)], [1] * number)


def check_single_peer(given, admin):
    with Cluster(given.program) as cluster:
        port, = free_ports(1)
        peer, = start_group(cluster, size=1, options=("--memory-max", given.limit * MIB, "--metrics", f"{HOST}:{port}",
                                                      "--link-timeout", 1000 * LINK_TIMEOUT))
        peer.metrics = port
        diskless = cluster.add(2, free_ports(1)[0], [], cluster="diskless").start()
        values = {f"k{number}": os.urandom(10_000).hex() for number in range(60)}
        ask(peer, "MSET", *(word for pair in values.items() for word in pair))
        an_abandoned_transfer_leaves_nothing(admin, peer)
        a_backup_passes_through_a_slow_pipe(admin, cluster, peer, values)
        the_cron_job_keeps_the_last_files(admin, peer, cluster.folder / "job")
        fencing_numbers_can_only_be_raised(admin, peer)
        a_restart_keeps_the_time_of_the_backup(admin, peer)
        ask(diskless.ready(), "SET", "tea", "green")
        admin.expect(0, "ordinary objects: 1\n", "backup", cluster.folder / "memory", at=diskless)
        say("backups pass through pipes, and leave only their time at the peer")
        a_full_group_fits_under_the_same_limit(given, admin, cluster, peer)


def add_options(parser):
    parser.add_argument("--limit", type=int, metavar="MIB", help="the memory limit of each peer (default: 96; 48 with --short)")


def main(given, random):
    given.limit = given.limit or (48 if given.short else 96)
    admin = Admin(given)
    for _ in range(given.rounds):
        with Cluster(given.program, name="restored") as cluster:
            saved = Saved(given, random, cluster.folder / "night")
            peers = a_killed_restore_is_repeated(given, cluster, saved)
            the_guide_copies_keys_back(given, cluster, peers[1], saved)
            for peer in peers:
                peer.kill()
            a_restore_needs_no_disks(given, saved)
            a_wrong_backup_changes_nothing(given, admin, saved)
    a_gap_needs_permission(given, admin)
    check_single_peer(given, admin)


if __name__ == "__main__":
    judge.run(main, __doc__, rounds=3, short_rounds=1, add_options=add_options)
