#!/usr/bin/env python3
"""phoenix-admin frames prints the frames that a peer has recorded.

  traffic.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

Peer 1 records. The other peers are given paths that they must leave alone.
"""

import json
import os
import subprocess

import search_path  # noqa: F401
import judge
from judge import expect
from peers.processes import Cluster, free_ports, within


def tool(given, *arguments):
    program = judge.program_beside(given.program, "admin")
    return subprocess.run([program, "frames", *arguments], capture_output=True, encoding="utf-8")


def frames(given, *arguments):
    done = tool(given, "--json", *arguments)
    expect(done.returncode == 0, f"expected exit status 0, found {done}")
    return [json.loads(line) for line in done.stdout.splitlines()]


def check_writes(given, peer, file):
    for command, shown in ((("SET", "drink", "tea"), 'stands string = "tea"'),
                           (("INCRBY", "hits", 5), "stands counter = +5 -0"),
                           (("INCRBY", "hits", 6), "stands counter = +11 -0"),
                           (("DEL", "hits"), "(dots removed, superseded or skipped: 1)"),
                           (("HINCRBY", "cart", "milk", 2), 'stands hash/"milk" = +2 -0'),
                           (("PEXPIREAT", "drink", 4_000_000_000_000), "stands deadline = 4000000000000"),
                           (("SADD", b"\xff\n", b"\xfe"), "0xfe")):
        with peer.client() as client:
            client(*command)
        def output():
            return tool(given, file, "--kind", "batch", "--peer", "2", "--direction", "received", "--key", command[1]).stdout
        within(20, lambda: shown in output(), lambda: f"{shown} in:\n{output()}")


def check_file(given, file):
    expect(file.stat().st_mode & 0o077 == 0, "expected a file that only its owner can read")
    whole = frames(given, file)
    rows = [row for frame in whole for row in frame.get("objects", ())]
    expect({"hex": "ff0a"} in [row["key"] for row in rows], f"expected the binary key in {rows}")
    expect(not any("error" in each for each in whole + rows), f"expected no errors in {whole}")
    expect(whole[-1]["kind"] == "bye", f"expected a bye at the end, found {whole[-1]}")
    kinds = {frame["kind"] for frame in frames(given, "--kind", "bye", "--kind", "batch", "--peer", "9", "--peer", "2", file)}
    expect(kinds == {"batch", "bye"}, f"expected repeated filters to add up, found {kinds}")
    # Damages a copy. Peer 2 is taking over the original, and would truncate it if it saw it empty during a rewrite.
    content, file = file.read_bytes(), file.with_name("damaged")
    file.write_bytes(content[:-5])
    expect(frames(given, file) == whole[:-1], "expected all frames before a torn end")
    expect("ends within a frame" in tool(given, file).stderr, "expected a remark about the torn end")
    file.write_bytes(content[:-16] + b"?" * 16)
    done = tool(given, file)
    expect(done.returncode == 1 and "welcome" in done.stdout, f"expected the frames before the damage: {done}")
    for wrong in (["--kind", "batches"], ["--peer"], ["--direction", "up"], ["--colour"]):
        expect(tool(given, file, *wrong).returncode == 2, f"expected exit status 2 for {wrong}")


def run(given, _):
    for _ in range(given.rounds):
        with Cluster(given.program) as cluster:
            file, pipe = cluster.folder / "frames", cluster.folder / "pipe"
            os.mkfifo(pipe)
            ports = free_ports(4)
            for index, path in enumerate((file, file, cluster.secret_file, pipe)):
                cluster.add(index + 1, ports[index], ports, options=("--record", path, "--compression", "none")).start()
                within(20, lambda: file.exists() and file.stat().st_size, "the recording")
            for peer in cluster.peers[1:]:
                within(20, lambda: "cannot be recorded" in peer.ready().log_text(), f"a warning from {peer.name}")
                if peer.number > 2:
                    peer.stop()
            expect(pipe.is_fifo() and not list(cluster.folder.glob("*.previous")), "expected no file to be replaced")
            check_writes(given, cluster.peers[1], file)
            # Peer 2 takes over the path when peer 1 stops.
            os.link(file, cluster.folder / "kept")
            cluster.peers[0].stop()
            check_file(given, cluster.folder / "kept")


if __name__ == "__main__":
    judge.run(run, __doc__, rounds=3, short_rounds=1)
