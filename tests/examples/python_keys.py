#!/usr/bin/env python3
"""Checks the section "redis_value" of tools/resp/README.md against running peers, with the decoder in
tests/support/redis_value.py.

  python_keys.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

In each round, two peers are cut off from each other, and get random commands on the same keys. Once they are linked
again, the decoded values, the deadlines and the Merkle root must equal those of a peer.
"""

import re
from contextlib import suppress
from unittest import mock

import search_path  # noqa: F401
import judge
import python_example  # noqa: F401
from differences import set_link
from judge import expect
from peers.contents import read_all
from peers.processes import HOST, ROOT, Cluster, Failed, within
from peers.resp import ReplyError
from phoenix.crdts import NEVER
from phoenix.link import FRAME_BYTES_MAX
from phoenix.merkle import type_id
from phoenix.session import EXPIRE, PERSIST, REMOVE, Rejected, Session
from phoenix.values import Reader, varint
from redis_value import REDIS_VALUE

FUTURE_MS = 2**42


def connect(cluster, peer, **options):
    return Session((HOST, peer.listen), cluster.name, cluster.secret_file.read_bytes(), [REDIS_VALUE], **options)


def comparable(value):
    """Returns a value in the form of read_all()."""
    if isinstance(value, dict):
        return "hash", frozenset((field.decode(), text.decode()) for field, text in value.items())
    if isinstance(value, set):
        return "set", frozenset(member.decode() for member in value)
    return "string", value.decode()


def expect_same_keys(client, redis):
    within(20, lambda: client.member_root() == client.tree.hash(), "equal roots")
    expected = {key: (value, redis("PEXPIRETIME", key)) for key, value in read_all(redis).items()}
    found = {key.decode(): (comparable(state.value), -1 if state.deadline_us == NEVER else state.deadline_us // 1000)
             for _, key, state in client.objects.values()}
    for key in expected | found:
        expect(found.get(key) == expected.get(key), f"{key}: expected {expected.get(key)}, found {found.get(key)}")


def the_documented_example_is_right(client, redis):
    page = "tools/resp/README.md"
    text = (ROOT / page).read_text()
    state = bytes.fromhex("".join(re.findall(r"(?m)^\| state \| `([0-9a-f ]+)`", text)))
    expect(REDIS_VALUE.decode(Reader(state[1:])).content == [state[1:]], "expected the documented content for the documented state")
    expect(f"{type_id(REDIS_VALUE):#x}" in text, f"expected the id {type_id(REDIS_VALUE):#x} in {page}")

    with mock.patch.object(client, "store", wraps=client.store) as store:
        redis.pipeline([("SET", "k", 5), ("PEXPIREAT", "k", FUTURE_MS), ("INCRBY", "k", 3)])
        within(20, lambda: client.poll() and client.read(REDIS_VALUE, b"k") == b"8", "the key of the example")
    sent = store.call_args.args[-1]
    # The example has another incarnation and another timestamp.
    sent = sent.replace(varint(Reader(sent[3:]).varint()), varint(7))
    reader = Reader(sent[11:])
    reader.pair()
    sent = sent[:11] + bytes([100, 0]) + reader.read()
    expect(sent == state, f"expected the state {state.hex(' ')}, found {sent.hex(' ')}")


def operations_act_like_commands(client, redis):
    for operation, key, *arguments in (("set", b"s", b"40"), ("incrby", b"s", -300), ("sadd", b"m", b"a"),
                                       ("sadd", b"m", b"b"), ("srem", b"m", b"a"), ("hset", b"h", b"f", b"1"),
                                       ("hincrby", b"h", b"g", 5), ("hdel", b"h", b"f"), ("set", b"m", b"")):
        client.update(REDIS_VALUE, key, operation, *arguments)
        redis(operation, b"twin:" + key, *arguments)
        keys = read_all(redis)
        expect(keys[key.decode()] == keys["twin:" + key.decode()] == comparable(client.read(REDIS_VALUE, key)),
               f"expected {operation} to act like the command, found {keys}")
    with suppress(Rejected):
        client.update(REDIS_VALUE, b"h", "sadd", b"a")
        raise Failed("expected the peer to reject SADD on a hash")
    for action, low, high in ((EXPIRE, 900, 1000), (PERSIST, -1, -1), (REMOVE, -2, -2)):
        client.write(REDIS_VALUE, b"s", action, lifetime_us=10**9 if action == EXPIRE else 0)
        expect(low <= redis("TTL", "s") <= high, f"action {action}: expected the TTL {high}, found {redis('TTL', 's')}")
        expect_same_keys(client, redis)


def a_large_key_arrives_and_is_repaired_in_parts(client, redis, random):
    value = random.randbytes(FRAME_BYTES_MAX // 2 + 1000).hex().encode()
    redis("SET", "large", value.decode())
    expect_same_keys(client, redis)
    expect(client.read(REDIS_VALUE, b"large") == value, "expected the large value in the copy")
    client.store(client.tree.name(type_id(REDIS_VALUE), b"large"))
    expect(client.repair() == 1 and client.read(REDIS_VALUE, b"large") == value, "expected the large value again")
    redis("DEL", "large")


def an_expired_key_is_hidden(client, redis):
    """Needs an absent peer, which keeps the key from being deleted."""
    client.update(REDIS_VALUE, b"brief", "set", b"x")
    redis("PEXPIRE", "brief", 50)
    within(20, lambda: client.poll() and client.read(REDIS_VALUE, b"brief") is None, "the key to expire")
    expect(any(key == b"brief" for _, key, _ in client.objects.values()), "expected the expired key to stay in the copy")
    expect(client.member_root() == client.tree.hash(), "expected equal roots with an expired key")


def random_command(random):
    text = random.choice(["", "tea", "007", "-0", "12", "-5", 2**63 - 1, 2**63])
    field, amount, deadline = random.choice("abcd"), random.randint(-200, 200), FUTURE_MS + random.randrange(1000)
    name, *arguments = random.choice([
        ("SET", text), ("SET", text, "PXAT", deadline), ("INCRBY", amount), ("INCRBY", amount), ("DEL",),
        ("SADD", field, text), ("SREM", field), ("HSET", field, text), ("HINCRBY", field, amount), ("HDEL", field),
        ("PEXPIREAT", deadline), ("PEXPIREAT", deadline), ("PERSIST",)])
    return name, f"key:{random.randrange(150)}", *arguments


def write_concurrently(peers, random):
    with peers[0].client() as first, peers[1].client() as second:
        set_link(peers, "DOWN")
        for redis in random.sample([first, second], 2):
            with suppress(ReplyError): # Some commands do not suit the type of their key.
                redis.pipeline(random_command(random) for _ in range(400))
        set_link(peers, "UP")
        for redis in (first, second):
            expect(redis("WAIT", 1, 20_000) == 1, "expected the peers to link again")


def large_collections_have_equal_hashes(cluster, peer, redis):
    redis.pipeline([command for each in range(4200) for command in
                    (("SADD", "members", each), ("HSET", "fields", each, "x" * (each // 20)), ("HINCRBY", "counts", each, 1))])
    redis.pipeline([("SREM", "members", 7), ("EXPIRE", "members", 900), ("HINCRBY", "fields", "hits", 1), ("HSET", "counts", 9, 9)])
    with connect(cluster, peer) as client:
        expect_same_keys(client, redis)
    redis("DEL", "members", "fields", "counts")


def a_member_without_frame_authentication_is_usable(program):
    with Cluster(program) as cluster:
        peers = cluster.mesh(["auto"] * 2, options=["--frame-authentication", "off"])
        with peers[0].client() as redis:
            redis("SET", "plain", "x" * 40_000)
            with connect(cluster, peers[0]) as client:
                expect_same_keys(client, redis)


def run(given, random):
    a_member_without_frame_authentication_is_usable(given.program)
    with Cluster(given.program) as cluster:
        peers = cluster.mesh(["auto"] * 2)
        with peers[0].client() as redis:
            with connect(cluster, peers[0]) as client:
                the_documented_example_is_right(client, redis)
                operations_act_like_commands(client, redis)
                a_large_key_arrives_and_is_repaired_in_parts(client, redis, random)
            large_collections_have_equal_hashes(cluster, peers[0], redis)
            for _ in range(given.rounds):
                write_concurrently(peers, random)
                with connect(cluster, peers[0]) as client:
                    expect_same_keys(client, redis)
            peers[1].kill()
            with connect(cluster, peers[0]) as client:
                an_expired_key_is_hidden(client, redis)

    with Cluster(given.program) as cluster:
        peers = cluster.mesh(["auto"] * 2, options=["--repair-tree-only"])
        write_concurrently(peers, random)
        with peers[0].client() as redis, connect(cluster, peers[0], tree_only=True) as client:
            client.store(random.choice(sorted(client.objects)))
            expect(client.repair() == 1, "expected one repaired key with the tree alone")
            expect_same_keys(client, redis)
        with connect(cluster, peers[0]) as client, suppress(ValueError):
            client.repair()
            raise Failed("expected a client with the other method to refuse the comparison")


if __name__ == "__main__":
    judge.run(run, __doc__, rounds=30, short_rounds=3)
