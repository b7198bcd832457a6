"""Counts the instructions of a write and its delivery in several builds: instructions.py PHOENIX_PEER...

Two peers run under Valgrind's callgrind. A client sends INCR and WAIT to one of them, so that each write has a batch and
an ack of its own. The count covers both processes, without the kernel, their start and their end.
"""

import re
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "scripts"))

from peers.processes import Cluster, free_ports  # noqa: E402

WRITES = 2000


def write(client, count):
    for _ in range(count):
        client("INCR", "hits")
        assert client("WAIT", 1, 10_000) == 1


def instructions_per_write(program):
    with Cluster(program) as cluster:
        ports = free_ports(2)
        for index, port in enumerate(ports):
            peer = cluster.add(index + 1, port, [ports[1 - index]], "asio")
            peer.command[:0] = ["valgrind", "--tool=callgrind", f"--callgrind-out-file={cluster.folder}/counts-{index}"]
        processes = [str(peer.process.pid) for peer in cluster.start()]
        with cluster.peers[0].client() as client:
            for count, action in ((200, "--zero"), (WRITES, "--dump")):
                write(client, count)
                for process in processes:
                    subprocess.run(["callgrind_control", action, process], check=True, capture_output=True)
        dumps = [(cluster.folder / f"counts-{index}.1").read_text() for index in range(2)]
        return sum(int(re.search(r"^totals: (\d+)", dump, re.MULTILINE)[1]) for dump in dumps) / WRITES


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    counts = [instructions_per_write(program) for program in sys.argv[1:]]
    for program, count in zip(sys.argv[1:], counts):
        print(f"{count:8.0f} instructions, {count / counts[0]:.3f} times the first: {program}")
