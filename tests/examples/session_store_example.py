#!/usr/bin/env python3
"""The example session-store grows from three nodes to six under load, and then all nodes are killed.

No acknowledged session may be lost, and no deleted or expired one may return.

  session_store_example.py SESSION_STORE
"""

import re
import signal
import socket
import tempfile
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import search_path  # noqa: F401
from judge import expect, say
from peers.processes import HOST, free_ports
from quoted_examples import running

SHARDS = 64


class Node:
    def __init__(self, process, port):
        self.port, self.lines, self.stream = port, [""], None
        threading.Thread(target=self.follow, args=[process.stdout], daemon=True).start()

    def follow(self, output):
        for line in output:
            self.lines.append(line.strip())

    def shards(self):
        """Returns the number of shards if the node is settled, otherwise 0."""
        found = re.match(r"settled: (\d+)", self.lines[-1])
        return int(found[1]) if found else 0

    def ask(self, line):
        self.stream = self.stream or socket.create_connection((HOST, self.port)).makefile("rw")
        print(line, file=self.stream, flush=True)
        return self.stream.readline().strip()


def until_settled(nodes):
    """Waits until each of the three zones holds each shard once."""
    deadline = time.monotonic() + 60
    while not all(map(Node.shards, nodes)) or any(sum(map(Node.shards, nodes[zone::3])) != SHARDS for zone in range(3)):
        expect(time.monotonic() < deadline, f"expected the nodes to settle, found {[node.lines[-1] for node in nodes]}")
        time.sleep(0.05)


def visit(nodes, expected, outcomes):
    """Creates a session, and ends every fourth one. Records the reply that GET must give."""
    number = outcomes.total()
    node, key = nodes[number % len(nodes)], f"visitor:{number}"
    reply, later = node.ask(f"PUT {key} 1800 cart {number}"), f"ok cart {number}"
    if reply == "ok" and number % 4 == 0:
        reply, later = node.ask(f"DEL {key}"), "none"
    outcomes[reply.split(":")[0]] += 1
    if reply == "ok":
        expected[key] = later


def check(nodes, expected):
    for number, (key, reply) in enumerate(expected.items()):
        found = nodes[number % len(nodes)].ask(f"GET {key}")
        expect(found == reply, f"expected {reply!r} for {key}, found {found!r}")


def main(folder):
    ports = free_ports(12)
    addresses = [f"{HOST}:{port}" for port in ports]

    def start(processes, indices):
        return [Node(processes.enter_context(running("session-store", index + 1, "abc"[index % 3], f"{folder}/{index}",
                                                     addresses[6 + index], addresses[index], *addresses[:3])),
                     ports[6 + index]) for index in indices]

    expected, outcomes = {"brief": "none", "renewed": "ok tea"}, Counter()
    with ExitStack() as processes, ThreadPoolExecutor() as background:
        old = start(processes, range(3))
        until_settled(old)
        for line in ("PUT brief 1 tea", "PUT renewed 3 tea", "RENEW renewed 1800"):
            reply = old[0].ask(line)
            expect(reply == "ok", f"expected ok for {line!r}, found {reply!r}")
        expired = time.monotonic() + 3
        for _ in range(100):
            visit(old, expected, outcomes)

        before = len(expected)
        new = start(processes, range(3, 6))
        growth = background.submit(until_settled, old + new)
        while not growth.done():
            visit(old, expected, outcomes)
            time.sleep(0.01)
        growth.result()
        say("\n".join([*new[0].lines, f"outcomes: {dict(outcomes)}"]))
        expect(len(expected) > before, "expected acknowledged writes while the cluster grew")
        expect(all(" 0 bytes" not in node.lines[-1] for node in new), "expected each new node to report its moves")
        time.sleep(max(0, expired - time.monotonic()))
        check(old + new, expected)

    with ExitStack() as processes:
        nodes = start(processes, range(6))
        until_settled(nodes)
        check(nodes, expected)
    say(f"{len(expected)} sessions are right after the growth, and after a crash of all nodes")


if __name__ == "__main__":
    signal.alarm(240)
    with tempfile.TemporaryDirectory() as directory:
        main(directory)
