#!/usr/bin/env python3
"""The examples hits, rpc, embed-node, custom-state and echo behave as the documents say.

  quoted_examples.py HITS

The other programs are in the folder of HITS.
"""

import signal
import socket
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

from judge import expect, say
from peers.processes import ENDS_WITH_US, HOST, free_ports


@contextmanager
def running(name, *arguments):
    command = [*ENDS_WITH_US, Path(sys.argv[1]).with_name(name), *map(str, arguments)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def until_printed(text, *processes):
    say(f"waiting for {text!r}")
    for process in processes:
        expect(any(text in line for line in process.stdout), f"expected {text!r}, found the end of the output")


def hits_counts_each_start():
    addresses = [f"{HOST}:{port}" for port in free_ports(3)]

    def hits(node):
        return running("hits", node, addresses[node - 1], *addresses)

    with hits(1) as one, hits(2) as two:
        until_printed("2\n", one, two)
        for total in ("3\n", "4\n"):
            with hits(3) as three:
                until_printed(total, one, two, three)


def rpc_answers_in_both_directions():
    first, second = free_ports(2)
    with running("rpc", 1, first, 2, second) as one, running("rpc", 2, second, 1, first) as two:
        until_printed("tea: 300\n", one, two)


def embed_node_replicates_and_stops():
    first, second = free_ports(2)
    with running("embed-node", 1, first, second) as one, running("embed-node", 2, second, first) as two:
        until_printed("node 2: visit", one)
        until_printed("node 1: visit", two)
        one.terminate()
        expect(one.wait() == 0, f"expected the exit status 0, found {one.returncode}")


def custom_state_merges():
    with running("custom-state") as race:
        until_printed("drivers with a time: 2\n", race)


def echo_returns_its_input():
    port, = free_ports(1)
    with running("echo", f"{HOST}:{port}") as server:
        until_printed("echo on", server)
        with socket.create_connection((HOST, port)) as connection:
            connection.sendall(b"tea\n")
            reply = connection.makefile().readline()
            expect(reply == "tea\n", f"expected 'tea', found {reply!r}")


if __name__ == "__main__":
    signal.alarm(120)
    hits_counts_each_start()
    rpc_answers_in_both_directions()
    embed_node_replicates_and_stops()
    custom_state_merges()
    echo_returns_its_input()
