#!/usr/bin/env python3
"""Large uploads and slow subscribers keep a peer's resident memory within 1.3 times its limit.

  client_memory.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

Fifty clients upload values of N MiB at once: to a peer with room, and to one that is full. Then they subscribe, and read
nothing. The memory of the empty peer does not count.
"""

import itertools
import re
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import search_path  # noqa: F401
import judge
from judge import expect, say
from peers.processes import ROOT, Cluster, within
from peers.resp import ReplyError, encode

MIB = 1 << 20
LIMIT = 32 * MIB
CLIENTS = 50
FILLERS = itertools.count() # the keys that fill() writes


def process_bytes(peer, name):
    return int(re.search(rf"{name}:\s*(\d+)", Path(f"/proc/{peer.process.pid}/status").read_text())[1]) * 1024


def reply_or_error(client):
    try:
        return client.reply()
    except (ReplyError, OSError) as error:
        return f"-{error}"


def upload(peer, *commands):
    """Lets all clients send the commands at once, and returns the set of their last replies."""
    request = b"".join(map(encode, commands))

    def send(_):
        with peer.client(120) as client:
            client.socket.sendall(request)
            last = [reply_or_error(client) for _ in commands][-1]
            return str(last).split()[0]

    with ThreadPoolExecutor(CLIENTS) as threads:
        return set(threads.map(send, range(CLIENTS)))


def fill(peer, share):
    """Writes until this share of the limit is used, or until a write is refused."""
    with peer.client() as client:
        while peer.status()["memory"]["used"] < share * LIMIT:
            client.socket.sendall(b"".join(encode(("SET", next(FILLERS), "v" * 50_000)) for _ in range(8)))
            if {reply_or_error(client) for _ in range(8)} != {"OK"}:
                return


def publish(peer, size, count):
    """Only one of the subscribers reads its messages, and it must get them all."""
    with ExitStack() as stack:
        writer, reader, *slow = (stack.enter_context(peer.client()) for _ in range(2 + CLIENTS))
        for client in *slow, reader:
            client("SUBSCRIBE", "news")
        for client in slow:
            client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        for _ in range(count):
            writer("PUBLISH", "news", b"m" * size)
            expect(len(reader.reply()[2]) == size, "expected each message at the subscriber that reads")
        expect(writer("PUBLISH", "news", "") < CLIENTS, "expected slow subscribers to be disconnected")


def check_manifest():
    manifest = (ROOT / "tools/deploy/kubernetes.yaml").read_text()
    flag, pod = (re.search(pattern, manifest) for pattern in (r"--memory-max=(\d+)MiB", r"limits: {memory: (\d+)Mi}"))
    expect(flag and pod and int(pod[1]) == 3 * int(flag[1]), "expected three times --memory-max for a pod")


def run(given, _):
    check_manifest()
    value = b"v" * (given.rounds * MIB)
    with Cluster(given.program) as cluster:
        peer, = cluster.mesh(["auto"], options=("--memory-max", LIMIT, "--placed-prefix", "p:", "--placed-shards", 1,
                                                "--bootstrap-expect", 1))
        if peer.status()["memory"]["used"] == 0:
            judge.skip("a peer that was built with a sanitizer does not measure its memory")
        empty, excess = process_bytes(peer, "RssAnon"), []

        def check(what, outcome=None, allowed=None):
            ratio = (process_bytes(peer, "VmHWM") - process_bytes(peer, "RssFile") - empty) / LIMIT
            Path(f"/proc/{peer.process.pid}/clear_refs").write_text("5")  # resets the peak
            say(f"{what}: {ratio:.2f} times the limit" + (f"; replies: {sorted(outcome)}" if outcome else ""))
            if ratio > 1.3 or (outcome and not outcome <= allowed):
                excess.append(what)

        fill(peer, 0.25)
        check("uploads", upload(peer, ("SET", "large", value)), {"OK"})
        within(20, lambda: peer.status()["memory"]["used"] < 0.6 * LIMIT, "the uploads to be freed")
        with peer.client() as stalled:
            stalled.socket.sendall(encode(("SET", "large", b"v" * (6 * MIB)))[:MIB])
            with peer.client() as client:
                expect(client("SET", "large", b"v" * (5 * MIB)) == "OK", "expected an upload beside a stalled one")
                client("SET", "large", "")
        fill(peer, 0.6)
        check("blocks", upload(peer, ("MULTI",), ("SET", "large", value), ("EXEC",)), {"['OK']", "-EXECABORT"})
        within(20, lambda: "OK" in upload(peer, ("SET", "p:large", "")), "placed keys to be served")
        check("placed uploads", upload(peer, ("SET", "p:large", value)), {"OK", "-OOM"})
        fill(peer, 1)
        check("uploads to a full peer", upload(peer, ("SET", "large", value)), {"OK", "-OOM"})
        fill(peer, 1)
        publish(peer, 20_000, 400)
        check("slow subscribers of a full peer")
        expect(not excess, f"expected at most 1.3 times the limit, and clear replies, found otherwise for {excess}")


if __name__ == "__main__":
    judge.run(run, __doc__, rounds=6, short_rounds=2)
