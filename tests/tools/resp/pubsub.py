#!/usr/bin/env python3
"""Published messages reach the subscribers at all peers.

  pubsub.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

In each round, a client subscribes to a new channel, and a client of another peer at once writes a key and publishes. The message must
arrive, and the key must be there. The test also checks the replies, the order, and a subscriber that reads nothing.
"""

import search_path  # noqa: F401
import judge
import raft_group
from judge import expect
from peers.processes import Cluster, within
from peers.resp import ReplyError, encode


def expect_equal(found, wanted):
    expect(found == wanted, f"expected {str(wanted)[:200]}, found {str(found)[:200]}")


def expect_error(client, wanted, *request):
    try:
        found = client(*request)
    except ReplyError as refused:
        found = str(refused)[:len(wanted)]
    expect_equal(found, wanted)


def until_unheard(writer, channel):
    within(20, lambda: writer("PUBSUB", "NUMSUB", channel) == [channel, 0], f"no subscriber of {channel}")


def check_replies(here, there):
    with here.client() as writer, there.client() as reader:
        expect_equal(reader("UNSUBSCRIBE"), ["unsubscribe", None, 0])
        expect_equal([reader("SUBSCRIBE", "a", "a", "b"), reader.reply(), reader.reply()],
                     [["subscribe", "a", 1], ["subscribe", "a", 1], ["subscribe", "b", 2]])
        expect_equal(reader("PSUBSCRIBE", "*"), ["psubscribe", "*", 3])
        expect_equal(reader("SSUBSCRIBE", "a"), ["ssubscribe", "a", 1])
        expect_equal([reader("PING"), reader("PING", "x")], [["pong", ""], ["pong", "x"]])
        expect_error(reader, "ERR Can't execute 'get'", "GET", "a")
        expect_equal([sorted(writer("PUBSUB", "CHANNELS")), writer("PUBSUB", "SHARDCHANNELS"), writer("PUBSUB", "NUMPAT")],
                     [["a", "b"], ["a"], 1])
        expect_equal(writer("PUBSUB", "NUMSUB", "a", "c"), ["a", 1, "c", 0])
        expect_equal([writer("SPUBLISH", "a", "1"), writer("PUBLISH", "a", "2")], [1, 2])
        expect_equal([reader.reply() for _ in range(3)], [["smessage", "a", "1"], ["message", "a", "2"], ["pmessage", "*", "a", "2"]])
        expect_equal(reader("PUNSUBSCRIBE"), ["punsubscribe", "*", 2])
        expect_equal([reader("RESET"), reader("PING")], ["RESET", "PONG"])
        until_unheard(writer, "a")


def check_order(here, there):
    """In version 3, messages arrive between the replies, but never inside one."""
    payloads = [str(number) * (100_000 if number % 500 == 7 else 1) for number in range(2000)]
    members = {str(number) for number in range(5000)}
    with here.client() as writer, there.client() as reader:
        reader.pipeline([("HELLO", 3), ("SADD", "members", *members), ("SUBSCRIBE", "order")])
        reader.socket.sendall(encode(("SMEMBERS", "members")) * 10)
        writer.pipeline(("PUBLISH", "order", each) for each in payloads)
        found = [reader.reply() for _ in range(len(payloads) + 10)]
        expect_equal([each[2] for each in found if each != members], payloads)


def check_waiting_subscriber(here, there):
    with here.client() as writer, there.client() as reader:
        reader("HELLO", 3)
        reader.socket.sendall(encode(("SUBSCRIBE", "waiting")) + encode(("WAIT", 9, 0)))
        reader.reply()
        writer("PUBLISH", "waiting", "!")
        expect_equal(reader.reply(), ["message", "waiting", "!"])


def check_handover(here, there, key):
    with here.client() as writer, there.client() as reader, there.client() as getter:
        reader("SUBSCRIBE", key)
        expect_equal(writer.pipeline([("MULTI",), ("SETEX", key, 100, "done"), ("PUBLISH", key, "!"), ("EXEC",)])[-1], ["OK", 1])
        expect_equal([reader.reply(), getter("GET", key)], [["message", key, "!"], "done"])
        expect_equal(reader("PING"), ["pong", ""])


def check_slow_subscriber(peer):
    with peer.client() as writer, peer.client() as slow, peer.client() as fast:
        slow("SUBSCRIBE", "flood")
        fast("SUBSCRIBE", "flood")
        for _ in range(60):
            receivers = writer("PUBLISH", "flood", "x" * 1_000_000)
            fast.reply()
        expect_equal(receivers, 1)
        within(20, lambda: "--subscriber-backlog-bytes" in peer.log_text(), "a warning")


def check_limits(program):
    """When all unread messages together are too many, the client with the most is disconnected."""
    with Cluster(program) as cluster:
        peer, = cluster.mesh(["auto"], options=("--total-backlog-bytes", "30000000", "--presence-bytes", "65536"))
        with peer.client() as writer, peer.client() as slow, peer.client() as fast:
            expect_error(slow, "ERR presence", "SUBSCRIBE", *range(1000))
            slow("SUBSCRIBE", "ignored")
            fast("SUBSCRIBE", "read")
            for _ in range(29):
                writer("PUBLISH", "ignored", "x" * 1_000_000)
            writer("PUBLISH", "read", "x" * 15_000_000)
            expect_equal(len(fast.reply()[2]), 15_000_000)
            until_unheard(writer, "ignored")


def judge_pubsub(given, random):
    check_limits(given.program)
    with Cluster(given.program) as cluster:
        peers = raft_group.start_group(cluster)
        for there in peers[:2]:
            check_replies(there, peers[0])
            check_order(peers[0], there)
            check_slow_subscriber(there)
        check_waiting_subscriber(*peers[1:])
        for number in range(given.rounds):
            check_handover(*random.sample(peers, 2), f"task-{number}")
        with peers[0].client() as writer, peers[2].client() as reader:
            reader("SUBSCRIBE", "last")
            peers[2].kill()
            until_unheard(writer, "last")


if __name__ == "__main__":
    judge.run(judge_pubsub, __doc__, rounds=1000, short_rounds=50)
