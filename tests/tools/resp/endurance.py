#!/usr/bin/env python3
"""Five peers with all features and default options lose no confirmed write, keep consensus keys linearizable, and keep
their memory level, under an hour of faults.

  endurance.py PHOENIX_PEER [PHOENIX_ADMIN] [--minutes N] [--seed N]

The peers have disks, placed keys, TLS links, a password and a metrics port. Clients use all
of them, while the faults of `Faults` occur one at a time. Each fault occurs at least once, so the shortest run takes
several minutes. After each fault, the clients pause, and the test checks that
- all peers have the same contents;
- each string has its last confirmed value or a later one, and deleted strings and elements stay absent;
- each counter has grown by at least its confirmed increments, and by at most all increments;
- expired and deleted keys are collected.
A write counts as confirmed once WAITAOF reports it on a disk. The histories of three registers and a counter on
consensus keys must be linearizable, and a lock must have one holder at a time.

Two peers run until the rolling restart, which begins after 85 % of the time. The memory of all peers is measured
after the first round of faults, after 45 % of the time, and before that restart; see endurance_memory.py. The test is
skipped if it may not create network namespaces. If it fails, it keeps the logs and the data directories.
"""

import itertools
import os
import shutil
import signal
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

import search_path  # noqa: F401
import judge # first, since it extends the search path
import agreement
import linearizable
from endurance_cluster import SIZE, Members, until
from endurance_load import KINDS, REGISTERS, Load
from endurance_memory import expect_level, measure
from judge import expect, say
from peers.contents import difference, read_keys
from peers.processes import Cluster
from pods_in_order import INSIDE, run_in_namespaces

PREFIXES = [f"{kind}saved:" for kind in (*KINDS, "raft:")]
SAVED = {f"{prefix}{number}": ("string", f"saved {number}") for prefix in PREFIXES for number in range(100)}


class Faults:
    """Each fault is a method that runs under load, undoes its damage, and returns a description."""

    def __init__(self, members, load, random, scale):
        self.members, self.peers, self.load, self.random, self.scale = members, members.peers, load, random, scale
        self.spared = random.sample(self.peers, 2) # paused and cut off, but not restarted
        self.repeated = [self.kill, self.kill_majority, self.pause, self.partition, self.cut_links, self.scale_out_and_in,
                         self.back_up]

    def linger(self):
        """Waits for a time that may be below or above the peers' timeouts."""
        limits, = self.random.choices(((0.1, 2), (2, 8), (8, 10 + 30 * self.scale)), (1, 2, 2))
        seconds = self.random.uniform(*limits)
        time.sleep(seconds)
        return f"for {seconds:.1f} s"

    def victims(self, count, may_end=False):
        """Returns random peers. In half of the calls, the leader is among them, unless it must be spared."""
        peers, leader = self.random.sample(self.peers, len(self.peers)), self.members.leader()
        if self.random.random() < 0.5:
            peers.sort(key=lambda peer: peer is not leader)
        return [peer for peer in peers if not (may_end and peer in self.spared)][:count]

    def kill_and_start(self, victims):
        for peer in victims:
            peer.expect_running()
            peer.kill()
        duration = self.linger()
        self.members.start(victims)
        return f"{names(victims)} {duration}"

    def cut_and_heal(self, pairs):
        for source, target in pairs:
            source.cut(target)
        duration = self.linger()
        for source, target in pairs:
            source.heal(target)
        return duration

    def kill(self):
        return self.kill_and_start(self.victims(self.random.choice((1, 1, 2)), may_end=True))

    def kill_majority(self):
        return self.kill_and_start(self.victims(3, may_end=True))

    def kill_all(self):
        return self.kill_and_start(self.peers)

    def pause(self):
        victims = self.victims(self.random.choice((1, 1, 2, 3)))
        for peer in victims:
            peer.process.send_signal(signal.SIGSTOP)
        duration = self.linger()
        for peer in victims:
            peer.process.send_signal(signal.SIGCONT)
        return f"{names(victims)} {duration}"

    def partition(self):
        minority = self.victims(self.random.choice((1, 2)))
        pairs = [(one, other) for one, other in itertools.permutations(self.peers, 2) if (one in minority) != (other in minority)]
        return f"{names(minority)} {self.cut_and_heal(pairs)}"

    def cut_links(self):
        """Drops the packets of random links in one direction."""
        pairs = self.random.sample(list(itertools.permutations(self.peers, 2)), self.random.randint(1, 8))
        return f"{' '.join(f'{one.number}>{other.number}' for one, other in pairs)} {self.cut_and_heal(pairs)}"

    def scale_out_and_in(self):
        added = self.members.add(self.random.choice((1, 2)))
        self.load.serve(added)
        self.members.until_settled()
        self.linger()
        retired = self.victims(len(added), may_end=True)
        for peer in retired:
            self.members.retire(peer)
        return f"{names(added)} joined, {names(retired)} left"

    def back_up(self):
        peer, = self.victims(1)
        self.members.admin(peer, "backup", self.members.backup, "--overwrite")
        return f"at {peer.name}"

    def rolling_restart(self):
        for peer in self.peers:
            peer.end()
            self.members.start([peer])
        return names(self.peers)


def names(peers):
    return ("peers " if len(peers) > 1 else "peer ") + ", ".join(str(peer.number) for peer in peers)


class Run:
    def __init__(self, cluster, given, random):
        self.random, self.seconds = random, 60 * given.minutes
        self.members = Members(cluster, given.admin or judge.program_beside(given.program, "admin"))
        self.peers = self.members.peers
        self.members.add(SIZE)
        self.members.until_settled()
        self.load, self.counts = Load(given.seed), Counter()
        self.faults = Faults(self.members, self.load, random, scale=min(1, given.minutes / 60))
        self.begun = time.monotonic()

    def elapsed(self):
        return time.monotonic() - self.begun

    def save_keys(self):
        for key, (_, value) in SAVED.items():
            until(lambda: self.peers[0].ask("SET", key, value), f"{key} to be written")

    def read_contents(self):
        """Returns the contents of each peer."""
        contents = []
        keys = [*SAVED, *REGISTERS, agreement.KEY, *(key for ledger in self.load.ledgers for key in ledger.keys())]
        for peer in self.peers:
            with peer.client() as client:
                self.load.histories.read_all(client)
                contents.append(read_keys(client, {*keys, *client("KEYS", "live:*")}))
        return contents

    def garbage(self):
        found = {peer.name: (peer.ask("KEYS", "brief:*"), peer.info("memory")["phoenix_deleted_keys"],
                             peer.info("placement")["placed_deleted_keys"]) for peer in self.peers}
        return {name: counts for name, counts in found.items() if any(counts)}

    def check(self):
        """Waits until the peers agree, and checks their contents. Precondition: the load is paused."""
        def agreed():
            contents = self.read_contents()
            return contents if all(each == contents[0] for each in contents) else None

        self.members.until_settled()
        until(lambda: not self.garbage(), lambda: f"no expired and deleted keys, found {self.garbage()}")
        contents = until(agreed, lambda: f"all peers to have the same contents, but {difference(self.read_contents())}")[0]
        for ledger in self.load.ledgers:
            ledger.check(contents)
        wrong = [key for key, value in SAVED.items() if contents.get(key) != value]
        expect(not wrong, f"expected all saved keys, but {len(wrong)} are missing or wrong, such as {wrong[:5]}")
        # The next check relies on these contents, so they must be on the disks. All shards share their peer's journal.
        for peer in self.peers:
            with peer.client() as client:
                until(lambda: client("SET", "checked", peer.number) and client("WAITAOF", 1, 0, 1000)[0], f"{peer.name} to sync")

    def report(self, kind, description):
        self.counts[kind] += 1
        say(f"{int(self.elapsed()) // 60:3}:{int(self.elapsed()) % 60:02} {kind.replace('_', ' ')}: {description}")

    def inject(self, fault):
        with self.load.running(self.peers):
            time.sleep(self.random.uniform(2, 3 + 20 * self.faults.scale))
            self.report(fault.__name__, fault())
            time.sleep(self.random.uniform(1, 2 + 10 * self.faults.scale))
        self.check()
        if self.counts.total() % 10 == 0:
            self.load.histories.check()

    def inject_until(self, seconds):
        kinds = self.faults.repeated + [self.faults.kill, self.faults.pause, self.faults.partition]
        while True:
            for fault in self.random.sample(kinds, len(kinds)):
                if self.elapsed() >= seconds:
                    return
                self.inject(fault)

    def restore_everything(self):
        self.faults.back_up()
        self.members.restore()
        self.report("restore", f"into {names(self.peers)}")
        self.check()

    def play(self):
        self.save_keys()
        # All later faults meet full logs, in memory that has been reused. So must those before the early measurement.
        measure(self.peers, 0)
        for fault in self.random.sample(self.faults.repeated, len(self.faults.repeated)):
            self.inject(fault)
        # Queues and free lists grow by 0.8 MiB between a process's first two measurements, and not in the third. Those
        # faults have started new processes, whose early samples may be compared with later ones of old processes.
        measure(self.peers, self.elapsed() / 60)
        early = measure(self.peers, self.elapsed() / 60)
        later = []
        for share in (0.45, 0.85):
            self.inject_until(share * self.seconds)
            later.append(measure(self.peers, self.elapsed() / 60))
        self.faults.spared = []
        self.inject(self.faults.rolling_restart)
        self.inject(self.faults.kill_all)
        self.restore_everything()
        self.inject_until(self.seconds)
        self.load.histories.check()
        self.summarize()
        expect_level(early, later)

    def summarize(self):
        load, calls = self.load, self.load.histories.calls()
        confirmed = [ledger.confirmed for ledger in load.ledgers]
        say(f"{self.counts.total()} faults, each followed by a check: {dict(sorted(self.counts.items()))}")
        say(f"confirmed writes: {confirmed[0]} of ordinary keys, {confirmed[1]} of placed keys")
        say(f"linearizable: {len(calls)} calls, {sum(call.ended == float('inf') for call in calls)} of them with an unknown outcome; "
            f"{len(load.histories.grants)} grants of the lock")
        say(f"messages from other peers: {load.messages}; outages that clients saw: {dict(sorted(load.outages.items()))}")
        expect(all((*confirmed, load.histories.counter, load.histories.grants, load.messages)), "expected each kind of client to succeed")


def main(given, random):
    linearizable.test_checker()
    agreement.test_checker()
    with Cluster(given.program, name="endurance") as cluster:
        try:
            Run(cluster, given, random).play()
        except BaseException:
            for peer in cluster.others:
                if peer.is_running():
                    peer.kill()
            kept = shutil.copytree(cluster.folder, tempfile.mkdtemp(prefix="phoenix-endurance-"), dirs_exist_ok=True)
            say(f"the logs and the data directories are in {kept}")
            raise


def add_options(parser):
    parser.add_argument("admin", type=Path, nargs="?", metavar="PHOENIX_ADMIN", help="by default, the one in the same build")


if __name__ == "__main__":
    if INSIDE not in os.environ:
        with Cluster("") as outer:
            sys.exit(run_in_namespaces(outer))
    judge.run(main, __doc__, 60, 1, add_options, unit="minutes")
