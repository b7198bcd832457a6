#!/usr/bin/env python3
"""Slow commands share no turn of the event loop, whether they come in a pipeline or from many clients.

  slow_commands.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

Each command is sent N times by one client, and once by each of N clients. The CPU time of the longest turn must stay far
below that of all N commands. Only one peer holds the placed keys of a shard, so the other one has to forward them.
"""

from contextlib import ExitStack

import search_path  # noqa: F401
import judge
from judge import expect, say
from peers.processes import Cluster, expect_timely, within
from peers.resp import ReplyError, encode
from raft_group import ask, start_group

MEMBERS = 1000


def measure(peers, entry, command, count, clients):
    """Returns the longest turn of all peers, in milliseconds."""
    with ExitStack() as stack:
        connections = [stack.enter_context(entry.client()) for _ in range(clients)]
        for peer in peers:
            ask(peer, "PHOENIX.TURNS", "START")
        for client in connections:
            client.socket.sendall(b"".join(map(encode, command)) * (count // clients))
        for client in connections:
            for _ in range(len(command) * (count // clients)):
                client.reply()
        results = [ask(peer, "PHOENIX.TURNS", "STOP") for peer in peers]
    return max(each[each.index("longest_ns") + 1] for each in results) / 1e6


def is_served(peer, *command):
    try:
        return ask(peer, *command) is not None
    except ReplyError:
        return False


def run(given, _):
    count = given.rounds
    with Cluster(given.program) as cluster:
        peers = start_group(cluster, 2, ("--placed-prefix", "p:", "--placed-shards", 2, "--placed-factor", 1))
        for key in "set", "p:set":
            within(30, lambda: is_served(peers[0], "SADD", key, *range(MEMBERS if key == "set" else 8 * MEMBERS)), f"{key} to be written")
        commands = {"blocks": lambda _: [("MULTI",), ("SINTERCARD", 8, *["set"] * 8), ("INCR", "count"), ("EXEC",)],
                    "intersections": lambda prefix: [("SINTERCARD", 1, "p:set") if prefix else ("SINTERCARD", 8, *["set"] * 8)]}
        slow = []
        for name, make in commands.items():
            for prefix, entry in ("", peers[0]), ("p:", peers[0]), ("p:", peers[1]):
                if name == "blocks" and prefix:
                    continue
                one = min(measure(peers, entry, make(prefix), 1, 1) for _ in range(2))
                for clients in 1, count:
                    longest = measure(peers, entry, make(prefix), count, clients)
                    what = f"{count} {name} on '{prefix}' from {clients} clients of {entry.name}"
                    say(f"{what}: the longest turn took {longest:.1f} ms; {one:.1f} ms for one")
                    if longest > 5 + 6 * one:
                        slow.append(what)
        expect_timely(not slow, f"expected turns of a few commands, found longer ones for {slow}")
        expect(ask(peers[0], "GET", "count") == str(2 + 2 * count), "expected each block to run once")


if __name__ == "__main__":
    judge.run(run, __doc__, rounds=100, short_rounds=25)
