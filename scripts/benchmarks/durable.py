"""Servers that reply to a write only when it is on disk: phoenix-peer, and Valkey or Redis with `appendfsync always`."""

import re
import subprocess

from benchmarks.programs import ProgramFailed
from benchmarks.resp import OTHER_CPU, SERVER_CPU, on, pinned
from peers.processes import HOST, Process, free_ports

CLIENTS = {1: 4_000, 64: 100_000} # number of requests for each number of clients
VALUE_BYTES = 100


def start_peer(cluster):
    data = cluster.folder / "peer-data"
    options = ("--data", data, "--durability", "disk")
    return on(SERVER_CPU, cluster.add(1, free_ports(1)[0], [], level="info", options=options)).start().ready()


def valkey_command(valkey, folder, port):
    return [valkey.server, "--dir", folder, "--bind", HOST, "--save", "", "--appendonly", "yes", "--appendfsync", "always", "--port", port]


def start_valkey(valkey, cluster):
    folder = cluster.folder / valkey.name
    folder.mkdir(exist_ok=True)
    port = free_ports(1)[0]
    server = on(SERVER_CPU, Process(valkey.name, valkey_command(valkey, folder, port), port, cluster.folder / f"{valkey.name}.log"))
    cluster.others.append(server)
    return server.start().ready()


def writes(valkey, server, clients, requests):
    """Returns the SETs per second."""
    words = pinned(OTHER_CPU, [valkey.benchmark, "-p", str(server.port), "-t", "set", "-r", "100000", "-d", str(VALUE_BYTES), "-c",
                               str(clients), "-n", str(requests), "--csv"])
    done = subprocess.run(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=300)
    found = re.search(r'^"SET","([\d.]+)"', done.stdout, re.MULTILINE)
    if done.returncode != 0 or not found:
        raise ProgramFailed(f"{' '.join(words)}: status {done.returncode}: {done.stdout.strip()[-300:]}")
    return float(found[1])
