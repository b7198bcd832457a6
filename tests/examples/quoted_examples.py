#!/usr/bin/env python3
"""The examples hits, rpc, embed-node, custom-state, echo, all-cores, roster and discover behave as the documents
say.

  quoted_examples.py HITS

The other programs are in the folder of HITS.
"""

import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from contextlib import contextmanager
from pathlib import Path

import search_path  # noqa: F401
from judge import expect, say
from peers.processes import ENDS_WITH_US, HOST, Cluster, free_ports, within


@contextmanager
def running(name, *arguments, before=()):
    command = [*ENDS_WITH_US, *before, Path(sys.argv[1]).with_name(name), *map(str, arguments)]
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


def first_line_from(port, request=b""):
    """Waits until the port accepts connections."""
    while True:
        try:
            with socket.create_connection((HOST, port)) as connection:
                connection.sendall(request)
                return connection.makefile().readline()
        except ConnectionRefusedError:
            time.sleep(0.01)


def echo_takes_its_socket_from_systemd():
    if not shutil.which("systemd-socket-activate"):
        return say("skipped: no systemd-socket-activate")
    port, = free_ports(1)
    with running("echo", before=["systemd-socket-activate", "-l", f"{HOST}:{port}"]):
        reply = first_line_from(port, b"tea\n")
        expect(reply == "tea\n", f"expected 'tea', found {reply!r}")


def all_cores_uses_each_loop_and_stops():
    port, = free_ports(1)
    with running("all-cores", f"{HOST}:{port}") as server:
        greetings = set()
        while len(greetings) < os.cpu_count():
            greetings.add(first_line_from(port))
        server.terminate()
        expect(server.wait() == 0, f"expected the exit status 0, found {server.returncode}")


def roster_shows_its_struct():
    address = f"{HOST}:{free_ports(1)[0]}"
    admin = Path(sys.argv[1]).parents[1] / "tools/admin/phoenix-admin"
    with Cluster("") as cluster:
        access = ("--cluster", "tea", "--secret-file", cluster.secret_file)
        with running("roster", "--id", 1, "--listen", address, *access, "--room", "kitchen", "--floor", 3) as daemon:
            get = [admin, "get", "roster", address, *access]
            shown = within(60, lambda: subprocess.run(get, capture_output=True).stdout, "the roster")
            expect(json.loads(shown)["value"] == {"1": {"room": "kitchen", "floor": 3}}, f"expected an entry, found {shown}")
            daemon.terminate()
            expect(daemon.wait() == 0, f"expected the exit status 0, found {daemon.returncode}")


def discover_finds_other_machines():
    """Two network namespaces with a link between them, and no default route."""
    if not shutil.which("ip") or subprocess.run(["unshare", "-n", "true"], capture_output=True).returncode != 0:
        return say("skipped: no network namespaces")

    def machine(number, before):
        script = f'{before}; ip address add 10.9.0.{number}/24 dev lan; ip link set lan up; ip link set lo up; exec "$@"'
        return running("discover", number, "lan", before=["unshare", "-n", "sh", "-ec", script, "sh"])

    with machine(1, "echo made; until ip link show lan >/dev/null 2>&1; do sleep 0.01; done") as one:
        until_printed("made", one)
        with machine(2, f"ip link add lan type veth peer name lan netns {one.pid}") as two:
            until_printed("2\n", one, two)


if __name__ == "__main__":
    signal.alarm(120)
    hits_counts_each_start()
    rpc_answers_in_both_directions()
    embed_node_replicates_and_stops()
    custom_state_merges()
    echo_returns_its_input()
    echo_takes_its_socket_from_systemd()
    all_cores_uses_each_loop_and_stops()
    roster_shows_its_struct()
    discover_finds_other_machines()
