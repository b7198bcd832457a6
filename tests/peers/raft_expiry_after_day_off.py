#!/usr/bin/env python3
"""Tests that the deadlines of consensus keys pass while the whole cluster is off.

  raft_expiry_after_day_off.py PHOENIX_PEER [--seed N] [--short]

A few seconds stand for the day, so that no clock must be faked. tests/resp/raft_keys_test.cpp skips a whole day.
"""

import time

import judge
from judge import expect
from peers.processes import Cluster, expect_timely, within
from peers.resp import ReplyError
from raft_group import ask, start_group, status_of, until_served

LIFETIME = 3


def check_provisional_time(peers):
    """Restarts the only voter without the other members, which would confirm its time."""
    voter, *others = peers
    for peer in others:
        until_served(voter, "PHOENIX.RAFT", "REMOVE", peer.number)
    until_served(voter, "SET", "raft:brief", 1, "PX", 500)
    for peer in peers:
        peer.kill()
    time.sleep(0.6)
    voter.start()
    until_served(voter, "SET", "raft:plain", 1)
    expect(voter.status()["time_provisional"], "expected a provisional time")
    try:
        expect(False, f"expected no lock under a provisional time, found {ask(voter, 'SET', 'raft:lock', 1, 'PX', 9000)}")
    except ReplyError as error:
        expect(str(error).startswith("CLUSTERDOWN") and "cluster time" in str(error), f"expected CLUSTERDOWN, found {error}")
    expect_timely(ask(voter, "GET", "raft:brief") == "1", "expected a provisional time to delete no key")
    others[0].start()
    until_served(voter, "SET", "raft:lock", 1, "PX", 9000)
    expect(ask(voter, "GET", "raft:brief") is None, "expected the confirmed time to delete the key")


def main(given, _):
    with Cluster(given.program) as cluster:
        peers = start_group(cluster)
        begun = time.time()
        until_served(peers[0], "SET", "raft:ex", 1, "EX", LIFETIME)
        ask(peers[0], "SET", "raft:exat", 1, "PXAT", int((begun + LIFETIME) * 1000))
        ask(peers[0], "SET", "raft:renewed", 1, "EX", LIFETIME)
        is_renewed = ask(peers[0], "PERSIST", "raft:renewed") == 1
        ask(peers[0], "SET", "raft:hour", 1, "EX", 3600)
        deadline = ask(peers[0], "PEXPIRETIME", "raft:hour")
        for peer in peers:
            peer.kill()
        expect_timely(is_renewed, "expected to renew a key before its deadline")
        time.sleep(LIFETIME + 0.1)

        cluster.start()
        for peer in peers:
            within(20, lambda: not peer.status()["time_provisional"], f"{peer.name} to confirm its time")
        found = until_served(peers[1], "MGET", "raft:ex", "raft:exat", "raft:renewed", "raft:hour")
        expect(found == [None, None, "1", "1"], f"expected only the first two keys to have expired, found {found}")
        left = until_served(peers[2], "PTTL", "raft:hour")
        expect(3_000_000 < left <= (3600 - LIFETIME) * 1000, f"expected the downtime to count, found {left} ms left")
        expect(until_served(peers[2], "PEXPIRETIME", "raft:hour") == deadline, "expected the deadline to stay")

        until_served(peers[0], "SET", "raft:unread", 1, "PX", 50)
        within(20, lambda: status_of(peers[0])["keys"] == 2, "the leader to delete an expired key that nobody reads")
        check_provisional_time(peers)


if __name__ == "__main__":
    judge.run(main, __doc__, rounds=1, short_rounds=1)
