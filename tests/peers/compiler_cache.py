#!/usr/bin/env python3
"""ccache stores a whole build in a full cache of three peers, and gets no error.

  compiler_cache.py PHOENIX_PEER [--rounds N] [--seed N] [--limit MIB] [--build COMMAND]

By default, it builds Phoenix in a temporary folder. The shell runs COMMAND instead, with ccache's settings in its
environment. Results from ccache's local storage are sent to the peers, too. At the end, a small file must be a hit.
The limit must be three times the largest result, which is a precompiled header of 31 MiB in Phoenix's build.
"""

import os
import subprocess
from collections import Counter

import judge
from full_memory import info
from judge import expect, say
from peers.processes import HOST, ROOT, Cluster
from raft_group import ask


def main(given, _):
    ccache = judge.tool("ccache", "ccache")
    with Cluster(given.program) as cluster:
        peers = cluster.mesh(["auto"] * 3, options=("--memory-max", f"{given.limit}MiB", "--cache-prefix", "ccache:"))
        total = lambda name: sum(int(info(peer, name)) for peer in peers)
        with peers[0].client() as client:
            for number in range(8 * given.limit):  # the results of earlier builds, twice the limit
                client.pipeline([("SET", f"ccache:{number}", os.urandom(250_000)), ("WAIT", 2, 10_000)])
        evicted_before, stored_before = total("evicted_keys"), int(info(peers[0], "total_net_input_bytes"))
        folder = cluster.folder
        settings = os.environ | {"CCACHE_RESHARE": "true", "CCACHE_STATSLOG": str(folder / "statistics"),
                                 "CCACHE_REMOTE_STORAGE": f"redis://{HOST}:{peers[0].port}|connect-timeout=10000"}
        shell = lambda command: subprocess.run(command, shell=True, check=True, cwd=ROOT, env=settings)
        shell(given.build or f"cmake --preset release -B {folder}/build && cmake --build {folder}/build")
        (folder / "last.c").write_text("int last(void) { return 1; }\n")
        for _ in range(2):
            shell(f"CCACHE_REMOTE_ONLY=true {ccache} cc -c {folder}/last.c -o {folder}/last.o")
        events = (folder / "statistics").read_text().splitlines()
        counts, compilations = Counter(events), sum(event.startswith("#") for event in events)
        failures = counts["remote_storage_error"] + counts["remote_storage_timeout"]
        evicted = total("evicted_keys") - evicted_before
        stored = (int(info(peers[0], "total_net_input_bytes")) - stored_before) >> 20
        say(f"{compilations} compilations, {stored} MiB stored in {given.limit}, {evicted} evictions, "
            f"{counts['remote_storage_hit']} hits, {failures} errors")
        expect(failures == 0, f"expected no errors, found {failures}")
        expect(evicted > 0 and counts["remote_storage_hit"] > 0, "expected evictions, and a hit")


def add_options(parser):
    parser.add_argument("--limit", type=int, default=128, metavar="MIB", help="the limit of each peer (default: 128)")
    parser.add_argument("--build", metavar="COMMAND", help="run this instead of the build")


if __name__ == "__main__":
    judge.run(main, __doc__, rounds=1, short_rounds=1, add_options=add_options)
