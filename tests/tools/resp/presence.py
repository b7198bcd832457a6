#!/usr/bin/env python3
"""Presence entries disappear with their connection and with their peer.

  presence.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

A client of each of five peers makes 1,000 entries. In each round, one peer is killed by SIGKILL: its entries must be hidden at all other
peers within 6 s. Meanwhile, another peer is frozen by SIGSTOP for 2.9 s, which must hide nothing. The test also checks the replies of
PHOENIX.PRESENCE, and that SIGTERM removes entries at once.
"""

import signal
import time

import search_path  # noqa: F401
import judge
from judge import expect, say
from peers.processes import Cluster, Delayed, Failed, expect_timely, within
from peers.resp import ReplyError

PEERS = 5
ENTRIES = 1000
FROZEN_SECONDS = 2.9
COMMAND = "PHOENIX.PRESENCE"


def expect_reply(client, wanted, *arguments):
    try:
        found = client(COMMAND, *arguments)
    except ReplyError as refused:
        found = str(refused)[:len(str(wanted))]
    expect(found == wanted, f"expected {wanted!r} for {str(arguments)[:100]}, found {found!r}")


def until_listed(reader, wanted):
    within(20, lambda: reader(COMMAND, "LIST", "lobby") == wanted, f"the entries {wanted}")


def check_commands(one, two):
    with two.client() as reader:
        with one.client() as ann, one.client() as other:
            expect_reply(ann, 1, "JOIN", "lobby", "ann", "here")
            expect_reply(ann, 0, "JOIN", "lobby", "ann", "away")
            expect_reply(ann, 1, "JOIN", "lobby", "tea", "10.0.0.1:80", "NODE")
            expect_reply(other, 0, "LEAVE", "lobby", "ann")
            expect_reply(other, 1, "JOIN", "lobby", "bob", "")
            until_listed(reader, [["ann", "away", 1], ["tea", "10.0.0.1:80", 1], ["bob", "", 1]])
            other("RESET")
            expect_reply(ann, 2, "COUNT", "lobby")
            expect_reply(ann, "ERR expected JOIN room name value", "JOIN", "lobby", "ann")
            expect_reply(ann, "ERR expected NODE", "LEAVE", "lobby", "ann", "NOW")
            expect_reply(ann, "ERR presence: expected a room and a value of at most", "JOIN", "lobby", "ann", "x" * 5000)
            expect_reply(other, 1, "JOIN", "lobby", "bob", "")
            other("QUIT")
            until_listed(reader, [["ann", "away", 1], ["tea", "10.0.0.1:80", 1]])
        until_listed(reader, [["tea", "10.0.0.1:80", 1]])
        with one.client() as later:
            expect_reply(later, 1, "LEAVE", "lobby", "tea", "NODE")
        until_listed(reader, [])


def fill(peer):
    client = peer.client()
    client.pipeline((COMMAND, "JOIN", "room", f"user {peer.number}/{number}", "here") for number in range(ENTRIES))
    return client


def until_count(clients, wanted, seconds=20, error=Failed):
    within(seconds, lambda: all(client(COMMAND, "COUNT", "room") == wanted for client in clients),
           f"{wanted} entries at all peers", error)


def kill_one(clients, victim, frozen, seconds_max):
    """Returns the seconds until no other peer shows the entries of `victim`."""
    asked = time.monotonic()
    clients[frozen]("PING")
    killed = time.monotonic()
    victim.kill()
    clients.pop(victim).close()
    frozen.process.send_signal(signal.SIGSTOP)
    time.sleep(FROZEN_SECONDS)
    frozen.process.send_signal(signal.SIGCONT)
    clients[frozen]("PING")
    silent = time.monotonic() - asked
    remaining = (PEERS - 1) * ENTRIES

    def is_hidden():
        counts = [client(COMMAND, "COUNT", "room") for client in clients.values()]
        # If the machine has prolonged the freeze, the other peers may be right to hide the entries of the frozen peer.
        expect_timely(min(counts) >= remaining or silent < FROZEN_SECONDS + 0.5,
                      f"expected {frozen.name} to be silent for {FROZEN_SECONDS} s, found {silent:.1f} s")
        expect(min(counts) >= remaining, f"expected the entries of living peers to stay, found the counts {counts}")
        time.sleep(0.01)
        return max(counts) == remaining

    within(killed + seconds_max - time.monotonic(), is_hidden, f"the entries of {victim.name} to be hidden", Delayed)
    return time.monotonic() - killed


def judge_presence(given, random):
    with Cluster(given.program) as cluster:
        peers = cluster.mesh(["auto"] * PEERS)
        check_commands(*peers[:2])
        clients = {peer: fill(peer) for peer in peers}
        for _ in range(given.rounds):
            until_count(clients.values(), PEERS * ENTRIES)
            victim, frozen = random.sample(peers, 2)
            took = kill_one(clients, victim, frozen, 9 if given.short else 6)
            owners = {owner for _, _, owner in clients[frozen](COMMAND, "LIST", "room")}
            expect(owners == {peer.number for peer in clients}, f"expected the entries of all other peers, found those of {owners}")
            suspected = [row["peer"] for row in frozen.status()["peers"] if row["suspected"]]
            expect(victim.number in suspected, f"expected {victim.name} to be suspected, found {suspected}")
            say(f"the {ENTRIES:,} entries of {victim.name} were hidden everywhere {took:.2f} s after SIGKILL")
            clients[victim] = fill(victim.start().ready())
        until_count(clients.values(), PEERS * ENTRIES)
        with clients.pop(peers[0]) as client:
            expect_reply(client, 1, "JOIN", "room", "tea", "", "NODE")
            until_count(clients.values(), PEERS * ENTRIES + 1)
            peers[0].process.terminate()
            until_count(clients.values(), (PEERS - 1) * ENTRIES, 2, Delayed)


if __name__ == "__main__":
    judge.run(judge_presence, __doc__, rounds=5, short_rounds=1)
