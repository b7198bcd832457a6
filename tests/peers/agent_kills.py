#!/usr/bin/env python3
"""Fields with the durabilities `disk` and `replicated` keep every acknowledged update through SIGKILL.

  agent_kills.py AGENT_NODE [--rounds N] [--seed N]

In each round, three nodes append to two logs until all of them are killed. In some rounds, the nodes are cut off from
each other. After some rounds, one node loses its directory, which only the durability `replicated` must survive.
"""

import argparse
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import judge
from peers.processes import ENDS_WITH_US, free_ports

NODES = (1, 2, 3)
FIELDS = ("disk", "replicated")


def tell(node, command):
    node.stdin.write(command + "\n")
    node.stdin.flush()


def read_logs(node):
    """Returns the entries of each log, as a node reads them from the whole cluster."""
    tell(node, "show")
    lines = [node.stdout.readline().split() for _ in FIELDS]
    if not all(lines):
        sys.exit("expected the logs, but a node has ended")
    return {words[1]: [int(each) for each in words[2:]] for words in lines}


def check(node, acknowledged, when):
    for field, entries in read_logs(node).items():
        lost = sorted(acknowledged[field].keys() - set(entries))
        if lost or len(set(entries)) != len(entries):
            sys.exit(f"{when}: expected each acknowledged entry of `{field}` once; {len(lost)} are lost: {lost[:10]}")


def play(given, folder):
    chance = random.Random(given.seed)
    ports = free_ports(len(NODES))
    acknowledged = {field: {} for field in FIELDS}  # the writer of each entry
    totals = dict.fromkeys(FIELDS, 0)
    for number in range(given.rounds + 1):
        signal.alarm(90)
        nodes = {}
        for each in NODES:
            (folder / str(each)).mkdir(exist_ok=True)
            nodes[each] = subprocess.Popen([*ENDS_WITH_US, given.program, *map(str, (each, folder / str(each), *ports))],
                                           stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        try:
            for node in nodes.values():
                check(node, acknowledged, f"after round {number}")
            if number == given.rounds:
                return totals
            for each, node in nodes.items():
                tell(node, f"{'write-alone' if number % 3 == 1 else 'write'} {(number * 10 + each) * 100_000}")
            first_lines = {each: node.stdout.readline() for each, node in nodes.items()}
            for node in chance.sample(list(nodes.values()), len(nodes)):
                time.sleep(chance.uniform(0, 0.05))
                node.kill()
        finally:
            for node in nodes.values():
                node.kill()
                node.wait()
        for each, node in nodes.items():
            for line in [first_lines[each], *node.stdout]:
                _, field, entry = line.split()
                acknowledged[field][int(entry)] = each
                totals[field] += 1
        if number % 3 == 2:
            wiped = chance.choice(NODES)
            shutil.rmtree(folder / str(wiped))
            acknowledged["disk"] = {entry: writer for entry, writer in acknowledged["disk"].items() if writer != wiped}


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("--rounds", type=int, default=200)
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(10**9))
    arguments = parser.parse_args()
    judge.say(f"seed {arguments.seed}")
    with tempfile.TemporaryDirectory(prefix="phoenix-agents-") as scratch:
        counts = play(arguments, Path(scratch))
    judge.say(f"{arguments.rounds} rounds; no acknowledged update is lost: {counts}")
    if counts["disk"] == 0 or (counts["replicated"] == 0 and arguments.rounds >= 20):
        sys.exit("expected acknowledged updates of both fields")
