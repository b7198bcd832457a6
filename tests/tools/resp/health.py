#!/usr/bin/env python3
"""/livez and /readyz of peers that are loading, stuck, fenced and stopping. The long run also probes a peer while it
reads many keys from its disk."""

import ctypes
import os
import signal
import time

import search_path  # noqa: F401
import judge
from judge import expect, say
from members import expect_error
from metrics import get
from peers.processes import HOST, Cluster, free_ports, within
from raft_group import ask

ALIVE, READY = (200, "alive"), (200, "ready")


def add(cluster, number, dials, options=()):
    listen, port = free_ports(2)
    peer = cluster.add(number, listen, dials, options=("--metrics", f"{HOST}:{port}", *options))
    peer.metrics = port
    return peer


def probe(peer, path):
    try:
        status, body = get(peer.metrics, path)
    except ConnectionError:
        return None
    return status, body.decode().strip()


def until_probe(peer, path, wanted):
    within(60, lambda: probe(peer, path) == wanted or time.sleep(0.02),
           lambda: f"{wanted} from {path} of {peer.name}, not {probe(peer, path)},")


def check_stuck_loop(peer):
    """Freezes only the loop's thread, as a debugger does."""
    seize, interrupt, detach = 0x4206, 0x4207, 17
    libc, pid = ctypes.CDLL(None), peer.process.pid
    if libc.ptrace(seize, pid, None, None) != 0:
        return say("ptrace is not permitted, so a stuck loop is not tested")
    libc.ptrace(interrupt, pid, None, None)
    os.waitpid(pid, 0)
    found = [probe(peer, path) for path in ("/livez", "/readyz")]
    libc.ptrace(detach, pid, None, None)
    expect(found == [(503, "the event loop does not answer")] * 2, f"expected both probes to fail, found {found}")
    until_probe(peer, "/livez", ALIVE)
    until_probe(peer, "/readyz?verbose", READY)


def check_life(cluster):
    one = add(cluster, 1, [])
    two = add(cluster, 2, [one.listen]).start()
    awaited = f"it belongs to no cluster yet, and waits for {HOST}:{one.listen}"
    within(60, lambda: f"(503, 'loading: {awaited}" in str(probe(two, "/readyz")), "/readyz to name the missing peer")
    expect_error(two, f"LOADING Redis is loading the dataset in memory: {awaited}", "GET", "tea")
    expect(awaited in two.status()["loading_obstacle"], "expected the status to name the missing peer")
    until_probe(two, "/livez", ALIVE)
    one.start()
    until_probe(two, "/readyz", READY)
    expect(ask(two, "PING") == "PONG", "expected a ready peer to answer")
    check_stuck_loop(two)

    later = add(cluster, 2, [one.listen], ("--link-timeout", 60_000)).start()
    until_probe(two, "/readyz", (503, "fenced"))
    until_probe(two, "/livez", ALIVE)
    two.kill()
    until_probe(later, "/readyz", READY)

    # The frozen peer cannot take over the write, so the stop takes several seconds.
    one.process.send_signal(signal.SIGSTOP)
    ask(later, "SET", "tea", "green")
    later.process.terminate()
    until_probe(later, "/readyz", (503, "stopping"))


def check_long_load(cluster, keys):
    peer = add(cluster, 1, [], ("--data", cluster.folder / "data")).start().ready()
    with peer.client() as client:
        client.pipeline(("SET", f"key{number}", "x" * 100) for number in range(keys))
    peer.stop(120)
    peer.start()
    until_probe(peer, "/livez", ALIVE)
    begun, slowest = time.monotonic(), 0
    while probe(peer, "/readyz") != READY:
        asked = time.monotonic()
        expect(probe(peer, "/livez") == ALIVE, "expected a loading peer to be alive")
        slowest = max(slowest, time.monotonic() - asked)
        time.sleep(0.05)
    expect(ask(peer, "DBSIZE") == keys, "expected a ready peer to have all keys")
    say(f"{keys} keys were loaded in {time.monotonic() - begun:.1f} s; /livez took at most {slowest:.2f} s")


def main(given, _):
    with Cluster(given.program) as cluster:
        check_life(cluster)
    if not given.short:
        with Cluster(given.program) as cluster:
            check_long_load(cluster, given.keys)


if __name__ == "__main__":
    judge.run(main, __doc__, 1_000_000, 1, unit="keys")
