#!/usr/bin/env python3
"""Full peers in control groups survive all that needs temporary memory, and stay near their limit.

  control_groups.py PHOENIX_PEER [--rounds N] [--seed N] [--limit MIB] [--only KIND]

Each peer has a control group of three times its limit, as in the manifest, and takes that limit from the group. For each
kind of data, the cluster goes through a partition with writes on both sides, restarts, moves, a backup and its restore,
large uploads, and slow subscribers. The resident memory above that of an empty peer must stay within 1.3 times the
larger of the limit and the data. The test needs root, and takes some minutes.
"""

import itertools
import os
import shutil
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path

import search_path  # noqa: F401
import judge
from client_memory import MIB, process_bytes, publish, upload
from full_memory import info
from judge import expect, say
from peers.contents import stored_keys
from peers.processes import Cluster, free_ports, within
from peers.resp import ReplyError, encode
from raft_group import Admin, ask, until_served

RATIO_MAX = 1.3
# Each kind gives the command for the n-th write through a peer.
FACTOR = 3 # the default of --placed-factor
KINDS = {"sessions": lambda peer, n: ("SET", f"session:{peer}:{n}", os.urandom(4000), "EX", 3600),
         "small": lambda peer, n: ("SET", f"key:{peer}:{n}", os.urandom(100)),
         "large": lambda peer, n: ("SET", f"image:{peer}:{n}", os.urandom(500_000)),
         "hash": lambda peer, n: ("HSET", "carts", f"{peer}:{n}", os.urandom(1000)),
         "placed": lambda peer, n: ("SET", f"p:{peer}:{n}", os.urandom(1000))}


@contextmanager
def control_group(name, limit):
    """Yields the words that start a command in a new group with this limit, and without swap."""
    own = dict(line.split(":")[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    if "memory" in own:
        group = Path("/sys/fs/cgroup/memory" + own["memory"], name)
        settings = {"memory.limit_in_bytes": limit, "memory.swappiness": 0}
    else:
        # In version 2, a group that has processes cannot limit its children.
        group, settings = Path("/sys/fs/cgroup", name), {"memory.max": limit, "memory.swap.max": 0}
    try:
        group.mkdir()
    except OSError as error:
        judge.skip(f"cannot create a control group: {error}")
    try:
        for setting, value in settings.items():
            (group / setting).write_text(str(value))
        yield ["sh", "-c", 'echo $$ >"$0" && exec "$@"', str(group / "cgroup.procs")]
    finally:
        group.rmdir()


class Trial:
    def __init__(self, given, cluster, groups, kind):
        self.cluster, self.kind, self.limit = cluster, kind, given.limit * MIB
        self.admin, self.numbers, self.ratios, self.keys = Admin(given), itertools.count(), {}, set()
        ports = free_ports(len(groups))
        for number, (port, group) in enumerate(zip(ports, groups), 1):
            data = cluster.folder / f"data{number}"
            peer = cluster.add(number, port, [each for each in ports[:3] if each != port],
                               options=("--data", data, "--bootstrap-expect", 3, "--placed-prefix", "p:"))
            peer.command, peer.data = group + peer.command, data
        *self.peers, self.spare = cluster.peers
        for peer in self.peers:
            peer.start()
        self.until_settled()
        expect(int(info(self.peers[0], "maxmemory")) == self.limit, "expected a third of the group's limit")
        self.empty = max(process_bytes(peer, "RssAnon") for peer in self.peers)

    def until(self, done, what):
        def is_done():
            for peer in self.peers:
                expect(peer.is_running(), f"expected {peer.name} to survive, found the status {peer.process.poll()}")
            return done() or time.sleep(0.1)
        within(120, is_done, what)

    def until_settled(self):
        self.until(lambda: all(peer.answers() and info(peer, "placed_settled") == "1" for peer in self.peers), "all shards to settle")

    def entries(self, peer):
        if self.kind == "hash":
            return until_served(peer, "HLEN", "carts")
        if self.kind == "placed":
            return sum(int(info(each, "placed_stored_keys")) - int(info(each, "placed_deleted_keys")) for each in self.peers) / FACTOR
        with peer.client() as client:
            return stored_keys(client)

    def next_write(self, peer):
        command = KINDS[self.kind](peer.number, next(self.numbers))
        self.keys.add(command[1])
        return encode(command)

    def until_all_have(self, count):
        self.until_settled()
        self.until(lambda: all(self.entries(peer) == count for peer in self.peers), f"{count} entries at all peers")

    def fill(self, peer):
        """Writes until the peer has refused for a second. Returns the number of accepted writes."""
        written, refusals = 0, 0
        with peer.client() as client:
            while refusals < 5:
                commands = [self.next_write(peer)]
                while sum(map(len, commands)) < 50_000:
                    commands.append(self.next_write(peer))
                client.socket.sendall(b"".join(commands))
                errors = [str(reply) for _ in commands if isinstance(reply := client.element(), ReplyError)]
                written += len(commands) - len(errors)
                if errors:
                    refusals += not errors[0].startswith("MISCONF")  # which means that the disk is behind
                    time.sleep(0.2)
        return written

    def set_limit(self, limit):
        for peer in self.peers:
            ask(peer, "CONFIG", "SET", "maxmemory", limit)

    def set_links(self, state):
        for other in self.peers[:2]:
            ask(other, "PHOENIX.LINK", state, 3)
            ask(self.peers[2], "PHOENIX.LINK", state, other.number)

    def measure(self, episode):
        """Judges the peak since the last call."""
        # The peers count their data in the background.
        counts, latest = None, []
        while counts != latest:
            time.sleep(2)
            counts, latest = latest, [int(info(peer, "used_memory_dataset")) // MIB for peer in self.peers]
        found = []
        for peer in self.peers:
            peak = process_bytes(peer, "VmHWM") - process_bytes(peer, "RssFile") - self.empty
            Path(f"/proc/{peer.process.pid}/clear_refs").write_text("5")
            data = int(info(peer, "used_memory_dataset"))
            found.append((peak / max(self.limit, data), data))
        self.ratios[f"{self.kind}: {episode}"] = max(found)[0]
        say(f"{self.kind:9}{episode:24}" + "".join(f"  {ratio:.2f} ({data // MIB:3} MiB)" for ratio, data in found))

    def flush(self):
        with self.peers[0].client() as client:
            client.pipeline(("DEL", key) for key in self.keys)
        self.until_all_have(0)
        self.until(lambda: all(int(info(peer, "used_memory")) < self.limit / 3 for peer in self.peers), "the keys to be freed")

    def run(self):
        one, two, three = self.peers
        count = self.fill(one)
        self.until_all_have(count)
        self.measure("filling")

        two.kill()
        two.start()
        self.until_all_have(count)
        self.measure("a restart")
        three.stop(30)
        shutil.rmtree(three.data)
        three.start()
        self.until_all_have(count)
        self.measure("an emptied disk")

        self.peers.append(self.spare.start())
        self.until_all_have(count)
        self.measure("a fourth peer")
        self.set_limit(self.limit * 5 // 4)  # or else the others may refuse to take the shards back
        self.admin.expect(0, "", "leave", at=self.spare)
        self.peers.pop().stop(30)
        self.set_limit(self.limit)
        self.until_all_have(count)
        self.measure("its departure")

        self.admin.expect(0, "Saved", "backup", self.cluster.folder / "night", at=one)
        self.measure("a backup")
        for peer in self.peers:
            peer.kill()
            shutil.rmtree(peer.data)
            peer.command += ["--restore", str(self.cluster.folder / "night")]
        for peer in self.peers:
            peer.start()
        self.until_all_have(count)
        self.measure("its restore")

        replies = upload(one, ("SET", "upload", os.urandom(self.limit // 10)))
        expect(replies <= {"OK", "-OOM"}, f"expected clear replies to the uploads, found {replies}")
        until_served(one, "DEL", "upload")
        self.measure("50 uploads")
        publish(one, 20_000, self.limit // 50_000)
        self.measure("slow subscribers")

        self.flush()
        self.set_links("DOWN")
        count = self.fill(one) + self.fill(three)
        self.measure("a partition")
        self.set_links("UP")
        self.until_all_have(count)
        counted = lambda: [int(info(peer, "used_memory_dataset")) for peer in self.peers]
        self.until(lambda: min(counted()) > 0.85 * max(counted()), "all peers to have counted the merged data")
        self.measure("its end")


def main(given, _):
    ratios = {}
    for kind in [given.only] if given.only else list(KINDS) * given.rounds:
        with ExitStack() as stack:
            groups = [stack.enter_context(control_group(f"phoenix-{os.getpid()}-{number}", 3 * given.limit * MIB))
                      for number in range(4)]
            trial = Trial(given, stack.enter_context(Cluster(given.program)), groups, kind)
            trial.run()
            ratios |= {episode: max(ratio, ratios.get(episode, 0)) for episode, ratio in trial.ratios.items()}
    say(f"at most {max(ratios.values()):.2f} times the larger of the limit and the data")
    excess = [episode for episode, ratio in ratios.items() if ratio > RATIO_MAX]
    expect(not excess, f"expected at most {RATIO_MAX} times, found more in {excess}")


def add_options(parser):
    parser.add_argument("--limit", type=int, default=64, metavar="MIB", help="the limit of each peer (default: 64)")
    parser.add_argument("--only", choices=KINDS, help="try only this kind of data")


if __name__ == "__main__":
    judge.run(main, __doc__, rounds=1, short_rounds=1, add_options=add_options)
