#!/usr/bin/env python3
"""Small agents with factor 3 on nine processes, compared with a full replica. Then a tenth node joins.

  million_agents.py PHOENIX_BENCH_AGENTS_NODE [--agents N]

Each of the nine must hold at most 0.45 of the full replica's memory (anonymous resident pages) and disk (allocated
blocks). At most 1.3 times the minimum, a tenth of all copies, may move. The last line is `right` or `WRONG`. With few
agents, the costs of an empty node dominate, so the growth since the start is printed, too.

The full replica is the smaller one of a pair, since a node without peers builds no Merkle tree. All nodes are measured
after repair has hashed their cells. 99 % of the agents are used on one of their replicas.
"""

import argparse
import subprocess
import sys
import tempfile
import time
from collections import namedtuple
from contextlib import ExitStack
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "scripts"))

from peers.processes import ENDS_WITH_US, Failed, free_ports  # noqa: E402

NODES = 9
FACTOR = 3
FIELDS = 2
SHARDS = 256
STEP_SECONDS_MAX = 600
BEGUN = time.monotonic()

Status = namedtuple("Status", "is_settled is_hashed members cells loaded moved_bytes")


def say(text):
    print(f"{time.monotonic() - BEGUN:6.1f} s  {text}", flush=True)


class Node:
    def __init__(self, stack, program, number, kind, founders, ports):
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="phoenix-agents-")))
        self.log = stack.enter_context(tempfile.TemporaryFile("w+"))
        command = [*ENDS_WITH_US, program, *map(str, (number, self.folder, kind, founders, *ports))]
        self.process = stack.enter_context(
            subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self.log, text=True))
        stack.callback(self.process.kill)

    def tell(self, command):
        print(command, file=self.process.stdin, flush=True)

    def answer(self):
        words = self.process.stdout.readline().split()
        if not words:
            self.log.seek(0)
            raise Failed(f"a node has ended:\n{self.log.read()[-3000:]}")
        return [int(each) for each in words]

    def status(self):
        self.tell("status")
        return Status(*self.answer())

    def usage(self):
        """Returns the memory and the disk space, in MiB."""
        memory = Path(f"/proc/{self.process.pid}/status").read_text().split("RssAnon:")[1].split()[0]
        disk = subprocess.run(["du", "-sk", self.folder], capture_output=True, text=True).stdout.split()[0]
        return {"memory": int(memory) / 1024, "disk": int(disk) / 1024}


def settle(nodes, agents, needs_hashes=False):
    cells = agents * FIELDS * min(FACTOR, len(nodes))
    deadline = time.monotonic() + STEP_SECONDS_MAX
    while True:
        found = [each.status() for each in nodes]
        is_quiet = all(each.is_settled and each.members == len(nodes) and each.is_hashed >= needs_hashes for each in found)
        if is_quiet and sum(each.cells for each in found) == cells:
            return found
        if time.monotonic() > deadline:
            raise Failed(f"expected settled nodes with {cells} cells, found {found}")
        time.sleep(1)


def share_out(nodes, command, agents):
    for each in nodes:
        each.tell(f"{command} {agents}")
    failures = sum(each.answer()[0] for each in nodes)
    if failures:
        raise Failed(f"`{command}` has failed for {failures} agents")


def fill(nodes, agents):
    """Returns the usage of each node before the writes."""
    settle(nodes, 0)
    empty = [each.usage() for each in nodes]
    say(f"nodes: {len(nodes)}; writing {agents} agents")
    share_out(nodes, "write", agents)
    say("written")
    return empty


def measure(nodes, agents):
    settle(nodes, agents, needs_hashes=True)
    return [each.usage() for each in nodes]


def play(program, agents):
    with ExitStack() as stack:
        ports = free_ports(2)
        pair = [Node(stack, program, number, "full", 2, ports) for number in (1, 2)]
        empty = fill(pair, agents)[0]
        ports = free_ports(NODES + 1)
        nodes = [Node(stack, program, number + 1, "placed", NODES, ports[:NODES]) for number in range(NODES)]
        usages = list(zip(fill(nodes, agents), measure(nodes, agents)))
        both = measure(pair, agents)
        full = {what: min(each[what] for each in both) for what in empty}
        is_right = True
        for what in ("memory", "disk"):
            most = max(after[what] for _, after in usages)
            growth = max(after[what] - before[what] for before, after in usages)
            say(f"{what}: at most {most:.1f} of {full[what]:.1f} MiB = {most / full[what]:.2f}; "
                f"growth {growth:.1f} of {full[what] - empty[what]:.1f} MiB")
            is_right &= most <= 0.45 * full[what]
        before = settle(nodes, agents)
        say(f"cells: at most {max(each.cells for each in before) / (agents * FIELDS):.2f}")

        nodes.append(Node(stack, program, NODES + 1, "placed", NODES, ports))
        after = settle(nodes, agents)
        shards = sum(each.loaded for each in after) - sum(each.loaded for each in before)
        received = sum(each.moved_bytes for each in after) - sum(each.moved_bytes for each in before)
        moved = max(shards / SHARDS, after[-1].cells / (agents * FIELDS)) / (FACTOR / len(nodes))
        say(f"moved: {shards} shards, {moved:.2f} times the minimum; {received} bytes for {after[-1].cells} cells")
        share_out(nodes, "check", agents)
        say("all agents have their values")
        return is_right and moved <= 1.3


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("--agents", type=int, default=1_000_000)
    arguments = parser.parse_args()
    try:
        verdict = "right" if play(arguments.program, arguments.agents) else "WRONG: a limit is exceeded"
    except Failed as failure:
        verdict = f"WRONG: {failure}"
    print(verdict)
    sys.exit(verdict != "right")
