#!/usr/bin/env python3
"""The costs of a cluster depend only on its current data, not on deleted keys or earlier restarts.

  garbage_collection.py PHOENIX_PEER [--restarts N] [--seed N] [--short]

Three peers go through 30 rolling restarts. Between restarts, clients increment counters and overwrite strings, sets and
hashes at all peers. They also create and delete a million other keys. After the last restart, another million keys are
created at once and then deleted. Finally, the cluster is compared with a fresh one that has the same content: the
memory of each peer, the size of a state transfer and the duration of a SCAN may be at most 10 % greater. The test also
checks the memory limit, and that a peer which was removed from the cluster stays out.
"""

import math
import statistics
import time

import search_path  # noqa: F401
import judge
from judge import expect, say
from peers.contents import until_equal
from peers.processes import Cluster, within
from peers.resp import ReplyError
from raft_group import send_concurrently, start_group, until_served

DRIVERS = ("uring", "asio", "auto")
TOLERANCE = 1.10


def refusal(client, commands):
    """Sends commands, and returns the first error; None if there was none."""
    try:
        client.pipeline(commands)
    except ReplyError as error:
        return str(error)
    return None


def write_content(peers, keys, version, amount):
    """Writes new values to the keys that are never deleted, and adds `amount` to each counter at each peer."""
    for number, peer in enumerate(peers):
        commands = [("INCRBY", f"hits:{key}", amount) for key in range(keys // 10)]
        for key in range((number + version) % len(peers), keys, len(peers)):
            commands.append(("SET", f"text:{key}", f"{version:0100}"))
            if key < keys // 10:
                commands += [("HSET", f"hash:{key}", "field", f"{version:020}"), ("SADD", f"set:{key}", "member")]
        with peer.client() as client:
            client.pipeline(commands)
            expect(client("WAIT", len(peers) - 1, 20_000) == len(peers) - 1, "expected all peers to get the writes")


def create_and_delete(peer, name, count):
    """Creates strings, counters and expiring keys, and then deletes all of them."""
    kinds = (("SET", "v" * 100), ("INCRBY", 7), ("SET", "v" * 100, "EX", 3600), ("SET", "v" * 100))
    keys = [f"{name}:{number}" for number in range(count)]
    with peer.client() as client:
        client.pipeline([(kinds[number % 4][0], key, *kinds[number % 4][1:]) for number, key in enumerate(keys)])
        client.pipeline([("DEL", *keys[first:first + 100]) for first in range(0, count, 100)])


def restart(peer):
    expect(peer.stop() == 0, f"expected {peer.name} to stop in order")
    peer.start()
    peer.ready()


def settle(peers):
    def is_settled():
        found = [peer.status() for peer in peers]
        return all(each["deleted_keys"] == 0 and each["gc"]["blocked_by"] == 0 and
                   each["gc"]["fold_blocked_by"] == 0 for each in found)

    within(60, is_settled, "all deleted keys are forgotten")


def allocated(peers):
    return max(peer.status()["memory"]["used"] for peer in peers)


def resident(peers):
    return max(peer.memory_bytes() for peer in peers)


def until_memory_is_steady(peers, seconds):
    """Waits until no memory has been freed for `seconds`. Some records inside keys are forgotten only once a minute."""
    before = math.inf
    while (found := allocated(peers) + resident(peers)) < 0.99 * before:
        before = found
        time.sleep(seconds)


def scan_seconds(client):
    begun, cursor = time.perf_counter(), "0"
    while True:
        cursor, _ = client("SCAN", cursor, "COUNT", 1000, "MATCH", "no such key")
        if cursor == "0":
            return time.perf_counter() - begun


def transfer_bytes(peer):
    """Returns the bytes that a restarted peer receives from all its peers. A transfer is sometimes
    interrupted while the links settle, so this is the least of three restarts."""
    sizes = []
    for _ in range(3):
        restart(peer)
        sizes.append(sum(link["received_bytes"] for link in peer.status()["links"]))
    return min(sizes)


def judge_costs(given):
    keys, gone = (3_000, 30_000) if given.short else (100_000, 1_000_000)
    options = {"options": ("--compression", "none", "--repair-interval", 0), "level": "warning"}
    with Cluster(given.program) as aged, Cluster(given.program) as young:
        old = aged.mesh(DRIVERS, **options)
        for number in range(given.restarts):
            write_content(old, keys, number, 1)
            create_and_delete(old[number % len(old)], f"gone:{number}", gone // given.restarts)
            for peer in old:
                restart(peer)
        create_and_delete(old[0], "last", gone)
        settle(old)
        new = young.mesh(DRIVERS, **options)
        write_content(new, keys, given.restarts - 1, given.restarts)
        until_equal([old[0].client(), new[0].client()], 60)
        until_memory_is_steady(old, 1 if given.short else 65)
        with old[0].client() as ours, new[0].client() as theirs:
            scans = [(scan_seconds(ours), scan_seconds(theirs)) for _ in range(101)]
        figures = {"allocated memory, bytes": [allocated(each) for each in (old, new)],
                   "resident memory, bytes": [resident(each) for each in (old, new)],
                   "SCAN, microseconds": [round(1e6 * statistics.median(each)) for each in zip(*scans)],
                   "transfer, bytes": [transfer_bytes(each[-1]) for each in (old, new)]}
        for name, (found, fresh) in figures.items():
            say(f"{name}: {found:,} after {given.restarts} rolling restarts, {fresh:,} in a fresh cluster: {found / fresh:.2f}")
        # A short run checks only the transfer size: its timings are too noisy, and data is a small part of its memory.
        for name, (found, fresh) in figures.items():
            expect(found <= TOLERANCE * fresh or (given.short and name != "transfer, bytes"),
                   f"expected {name} to be within 10 % of a fresh cluster")


def judge_return(given):
    with Cluster(given.program) as cluster:
        peers = cluster.mesh(DRIVERS)
        one, two, away = (peer.client() for peer in peers)
        away("SET", "deleted", "x")
        away("INCRBY", "hits", 5)
        expect(away("WAIT", 2, 10_000) == 2, "expected all peers to get the writes")
        for other in (1, 2):
            away("PHOENIX.LINK", "DOWN", other)
        one("DEL", "deleted", "hits")
        within(10, lambda: peers[0].status()["gc"]["blocked_by"] == 3, "the status names the absent peer")
        away("INCRBY", "hits", 2)
        for other in (1, 2):
            away("PHOENIX.LINK", "UP", other)
        until_equal([one, two, away], 10)
        found = away("MGET", "deleted", "hits")
        expect(found == [None, "2"], f"expected only the increment that the deletion had not seen, found {found}")
        settle(peers)
        say("a peer that was cut off keeps its writes, and brings no deleted key back")

        def answer(client, *command):
            return str(refusal(client, [command]) or "OK")

        expect("is running" in answer(one, "PHOENIX.FORGET", 3), "expected a linked peer not to be forgotten")
        expect("expected ACCEPT-LOSS or FORCE" in answer(one, "PHOENIX.FORGET", 3, "now"), "expected a syntax error")
        for other in (1, 2):
            away("PHOENIX.LINK", "DOWN", other)
        expect("force the removal" in answer(away, "PHOENIX.FORGET", 1), "expected a minority not to forget a peer")
        within(10, lambda: answer(one, "PHOENIX.FORGET", 3, "FORCE") == "OK", "the peer can be forgotten")
        for other in (1, 2):
            away("PHOENIX.LINK", "UP", other)
        within(20, lambda: "removed for good" in answer(away, "GET", "hits"), "the peer learns that it stays out")
        say("a peer that was forgotten stays out")


def judge_limit(given):
    limit = 32 << 20
    with Cluster(given.program) as cluster:
        peers = cluster.mesh(DRIVERS[:2], options=("--memory-max", "32MiB"))
        client, written = peers[0].client(), 0
        while not (error := refusal(client, [("SET", f"key:{written + each}", "v" * 1000) for each in range(100)])):
            written += 100
            expect(written * 1000 < 2 * limit, "expected -OOM before the values reach twice the limit")
        used = peers[0].status()["memory"]["used"]
        expect(error.startswith("OOM") and 0.9 * limit < used < 1.25 * limit, f"expected -OOM at the limit, found {error} at {used}")
        client("FLUSHALL")
        within(20, lambda: not refusal(client, [("SET", "one more", "v")]), "writes are accepted again")
        large = "v" * (9 << 20)
        within(20, lambda: not refusal(client, [("SET", "large", large)]), "a large value is accepted")
        expect(len(client("GET", "large")) == len(large), "expected that a stored value can be read, whatever the limit")
        say(f"-OOM after {written:,} values of 1,000 bytes, at {used:,} of {limit:,} bytes")


def judge_small_batches(given):
    """A peer with a disk keeps its log of batches full. PHOENIX.TOKEN ends a batch."""
    limit = 16 << 20
    with Cluster(given.program) as cluster:
        peer, _ = start_group(cluster, 2, ("--memory-max", "16MiB"))
        before = peer.status()["memory"]["used"]
        with peer.client() as client:
            for _ in range(12):
                client.pipeline([("SET", "key", "x"), ("PHOENIX.TOKEN",)] * 1000 + [("WAIT", 1, 20_000)])
        grown = peer.status()["memory"]["used"] - before
        expect(grown < limit / 4, f"expected the batches of one key to take about an eighth of the limit, found {grown:,} bytes")


def judge_raft_log(given):
    """A start frees the buffers into which it has read the log. A snapshot frees the log, once that has 64 MiB."""
    with Cluster(given.program) as cluster:
        peer, = start_group(cluster, 1)
        before = peer.memory_bytes()

        def write(mib):
            until_served(peer, "PHOENIX.RAFT", "BARRIER")
            for _ in range(mib):
                send_concurrently(peer, [("SET", "raft:key", "v" * 4000)] * 250)

        def until_returned(what):
            within(20, lambda: peer.memory_bytes() - peer.status()["memory"]["used"] < before + (8 << 20),
                   f"the free memory to return to the system after {what}")

        write(50)
        restart(peer)
        until_returned("a start")
        write(20)
        within(20, lambda: peer.status()["memory"]["used"] < 32 << 20, "a snapshot")
        until_returned("a snapshot")


def judge_collection(given, _):
    judge_return(given)
    judge_limit(given)
    judge_small_batches(given)
    judge_raft_log(given)
    judge_costs(given)


if __name__ == "__main__":
    judge.run(judge_collection, __doc__, rounds=30, short_rounds=3, unit="restarts")
