"""Runs a workload of phoenix-bench between two processes on this machine, each on a core of its own if there are two."""

import json
import os
import shlex

from benchmarks.programs import ProgramFailed, Programs
from benchmarks.resp import LOADER, output_of, pinned
from peers.processes import HOST, claim, free_ports

SERVER, CLIENT = "10.99.0.1", "10.99.0.2" # the ends of a link of limited speed
IS_ROOT = os.geteuid() == 0


def linked_to(server, mbit):
    """Returns the words that start a command in a new network namespace, with a link to that of the process `server`.
    The token buckets hold one millisecond of traffic, but at least 128 KB. Packets wait for at most 10 ms."""
    def set_up(address):
        return (f"ip addr add {address}/30 dev wire; ip link set wire up; "
                f"tc qdisc add dev wire root tbf rate {mbit}mbit burst {max(128, mbit // 8)}kb latency 10ms")

    script = (f"ip link add wire type veth peer name wire netns {server.pid}; {set_up(CLIENT)}; "
              f"nsenter -t {server.pid} --net sh -ec {shlex.quote(set_up(SERVER))}; " 'exec "$@"')
    user = [] if IS_ROOT else ["nsenter", "-t", server.pid, "--user", "--preserve-credentials"]
    return [*user, "unshare", "--net", "sh", "-ec", script, "sh"]


def run_workload(folder, *options, server_options=(), mbit=None, is_pinned=True):
    """Returns the document that the client prints. `mbit` limits the link's speed, which needs root or user namespaces."""
    cpus = sorted(os.sched_getaffinity(0))[:2]
    on_cpu = pinned if is_pinned else lambda _, command: list(map(str, command))
    port = free_ports(1)[0]
    while not claim(port + 1): # for the server's node
        port = free_ports(1)[0]
    program = [str(folder / LOADER), "-p", str(port)]
    isolated = ["unshare", "--net", *([] if IS_ROOT else ["--map-root-user"])] if mbit else []
    with Programs.start(on_cpu(cpus[0], [*isolated, *program, "-s", "-B", "0.0.0.0" if mbit else HOST, *server_options])) as server:
        try:
            if not server.stdout.readline():
                raise ProgramFailed(f"phoenix-bench -s did not start: {server.stderr.read().strip()}")
            client = [*linked_to(server, mbit), *program, "-c", SERVER] if mbit else [*program, "-c", HOST]
            return json.loads(output_of(on_cpu(cpus[-1], [*client, "--json", *options])))
        finally:
            server.kill()
