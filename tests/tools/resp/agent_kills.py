#!/usr/bin/env python3
"""Fields with the durabilities `disk` and `replicated` keep every acknowledged update through SIGKILL.

  agent_kills.py AGENT_NODE PHOENIX_PEER [--rounds N] [--seed N]

In each round, three nodes append to two logs until all of them are killed. In some rounds, the nodes are cut off from
each other. After some rounds, one node loses its directory, which only the durability `replicated` must survive.
Finally, two nodes make a conflict, which is listed and resolved with phoenix-admin.
"""

import argparse
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import search_path  # noqa: F401
import judge
from peers.processes import ENDS_WITH_US, HOST, Cluster, free_ports
from raft_group import Admin, until_served

NODES = (1, 2, 3)
FIELDS = ("disk", "replicated")
SECRET = "the secret of a test on loopback"


def tell(node, command):
    node.stdin.write(command + "\n")
    node.stdin.flush()


def ask(node, command, *expected):
    tell(node, command)
    found = node.stdout.readline().strip()
    judge.expect(found in expected, f"expected one of {expected} after `{command}`, found `{found}`")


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


def resolve_a_conflict(nodes, conflicts):
    """conflicts(number, words...) runs phoenix-admin conflicts at a node."""
    def listed(number):
        status, said = conflicts(number, "list")
        judge.expect(status == (1 if said else 0), f"expected a list of conflicts, found {status}: {said}")
        return said

    judge.expect(listed(3) == "", "expected no conflict before the writes")
    for number, command in ((1, "cut"), (2, "cut"), (2, "claim bob"), (1, "claim zoë"), (1, "heal"), (2, "heal")):
        ask(nodes[number], command, "ok")
    for node in nodes.values():
        ask(node, "owner", "zoë", "bob")  # waits until the node has both writes
    found = listed(3)
    judge.expect(listed(1) == listed(2) == found, f"expected the same conflict on all nodes, found {found}")
    conflict = re.fullmatch(r'field books.owner, agent "7", ticket (\d+): .+\n'
                            r' +write 0, by node 1 at \d+ us: "?zoë"?\n +write 1, by node 2 at \d+ us: "?bob"?\n', found)
    judge.expect(conflict, f"expected one conflict between the writes of nodes 1 and 2, found {found}")
    # The decision is for the earlier write, which no node would read otherwise.
    ticket = int(conflict[1])
    for given, write, status, words in ((ticket ^ 1, 1, 1, "has changed"), (ticket, "1x", 2, "WRITE: expected"),
                                        (ticket, 1, 0, "is resolved"), (ticket, 1, 1, "has no conflict")):
        found = conflicts(3, "resolve", "books.owner", "7", given, write)
        judge.expect(found[0] == status and words in found[1], f"expected {status} and `{words}` from resolve, found {found}")
    for number, node in nodes.items():
        ask(node, "owner", "bob")
        judge.expect(listed(number) == "", f"expected no conflict on node {number} after the decision")


def visit(program, nodes, ports):
    with Cluster(program) as cluster:
        admin, secrets = Admin(argparse.Namespace(program=program)), cluster.folder / "secrets"
        secrets.write_text(f"a secret that is out of date\n{SECRET}\n")
        without_fields = cluster.add(1, free_ports(1)[0], [1]).start()
        resolve_a_conflict(nodes, lambda number, *words: admin.run(
            "conflicts", *words, f"{HOST}:{ports[number - 1]}", "--cluster", "books", "--secret-file", secrets))
        address = f"{HOST}:{ports[0]}"
        admin.expect(2, "accepts no secret", "conflicts", "list", address, "--cluster", "books", "--secret-file", cluster.secret_file)
        admin.expect(2, "is not in the cluster 'tea'", "conflicts", "list", address, "--cluster", "tea", "--secret-file", secrets)
        admin.expect(3, "must call serve_administration()", "health", address, "--cluster", "books", "--secret-file", secrets)
        until_served(without_fields, "INFO", "server")
        admin.expect(2, "expected a node with fields, but node 1 has none", "conflicts", "list", at=without_fields)


def play(given, folder):
    chance = random.Random(given.seed)
    ports = free_ports(len(NODES))
    acknowledged = {field: {} for field in FIELDS}  # the writer of each entry
    totals = dict.fromkeys(FIELDS, 0)
    for number in range(given.rounds + 1):
        signal.alarm(90)
        are_alone = number % 3 == 1
        nodes = {}
        for each in NODES:
            (folder / str(each)).mkdir(exist_ok=True)
            nodes[each] = subprocess.Popen([*ENDS_WITH_US, given.program, *map(str, (each, folder / str(each), *ports))],
                                           stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        try:
            for node in nodes.values():
                check(node, acknowledged, f"after round {number}")
            if number == given.rounds:
                visit(given.peer, nodes, ports)
                return totals
            for each, node in nodes.items():
                tell(node, f"{'write-alone' if are_alone else 'write'} {(number * 10 + each) * 100_000}")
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
                if are_alone and field == "replicated":
                    sys.exit(f"node {each} has acknowledged the entry {entry} of `replicated` without a second disk")
                acknowledged[field][int(entry)] = each
                totals[field] += 1
        if number % 3 == 2:
            wiped = chance.choice(NODES)
            shutil.rmtree(folder / str(wiped))
            acknowledged["disk"] = {entry: writer for entry, writer in acknowledged["disk"].items() if writer != wiped}


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("peer")
    parser.add_argument("--rounds", type=int, default=200)
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(10**9))
    arguments = parser.parse_args()
    judge.say(f"seed {arguments.seed}")
    with tempfile.TemporaryDirectory(prefix="phoenix-agents-") as scratch:
        counts = play(arguments, Path(scratch))
    judge.say(f"{arguments.rounds} rounds; no acknowledged update is lost: {counts}")
    if counts["disk"] == 0 or (counts["replicated"] == 0 and arguments.rounds >= 20):
        sys.exit("expected acknowledged updates of both fields")
