"""Counts the instructions of a request and its delivery in several builds: instructions.py PHOENIX_PEER...

Two peers run under Valgrind's callgrind, and a client talks to one of them. With INCR and WAIT, each write has a batch
and an ack of its own. The count covers both processes, without the kernel, their start and their end.
It also leaves out the passes over all objects that timers start: comparisons, the search for garbage, and the memory census.
Callgrind slows the peers down so much that a pass would outweigh the requests of whichever load it meets.
"""

import itertools
import random
import re
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "scripts"))

from peers.processes import Cluster, free_ports  # noqa: E402

VALUE = "v" * 16


def loads():
    """Yields the name, rounds for warming up, measured rounds, requests in a round, and a function that returns a round."""
    draw = random.Random(1).randrange
    yield "INCR and WAIT", 200, 2000, 1, lambda: [("INCR", "hits"), ("WAIT", 1, 10_000)]
    for keys, depth in ((1000, 1), (1000, 32), (20_000, 32)):
        for name, *rest in (("SET", VALUE), ("GET",)):
            yield (f"{name}, {keys} keys, {depth} at once", 4 * keys // depth, 1000, depth,
                   lambda: [(name, f"key:{draw(keys)}", *rest) for _ in range(depth)])
    written, read = itertools.count(), itertools.count()
    yield "SET, new keys, 32 at once", 4000, 1000, 32, lambda: [("SET", f"new:{next(written)}", VALUE) for _ in range(32)]
    yield "GET, idle keys, 32 at once", 0, 300, 32, lambda: [("GET", f"new:{next(read)}") for _ in range(32)]


def instructions_per_request(program):
    found = {}
    with Cluster(program) as cluster:
        ports = free_ports(2)
        for index, port in enumerate(ports):
            peer = cluster.add(index + 1, port, [ports[1 - index]], "asio", options=("--repair-interval", 0))
            peer.command[:0] = ["valgrind", "--tool=callgrind", f"--callgrind-out-file={cluster.folder}/counts-{index}",
                                "--toggle-collect=*::garbage_collector::tick(*)",
                                "--toggle-collect=*::tombstone_collector::copy_objects(*", "--collect-atstart=yes"]
        processes = [str(peer.process.pid) for peer in cluster.start()]
        with cluster.peers[0].client() as client:
            for dump, (name, warming, rounds, requests, make) in enumerate(loads(), 1):
                for count, action in ((warming, "--zero"), (rounds, "--dump")):
                    for _ in range(count):
                        client.pipeline(make())
                    assert client("WAIT", 1, 20_000) == 1
                    for process in processes:
                        subprocess.run(["callgrind_control", action, process], check=True, capture_output=True)
                texts = [(cluster.folder / f"counts-{index}.{dump}").read_text() for index in range(2)]
                found[name] = sum(int(re.search(r"^totals: (\d+)", text, re.MULTILINE)[1]) for text in texts) / rounds / requests
    return found


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    counts = [instructions_per_request(program) for program in sys.argv[1:]]
    for load, first in counts[0].items():
        print(f"{load:30}", *(f"{each[load]:8.0f} ({each[load] / first:.2f})" for each in counts))
