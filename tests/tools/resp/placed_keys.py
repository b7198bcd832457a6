#!/usr/bin/env python3
"""Placed keys are stored on only some peers, and behave like ordinary keys at every peer.

  placed_keys.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

Four peers with disks keep two copies of each key. One of them is killed, a fifth one joins, and all are restarted.
"""

import re
import shutil
import signal
import socket
import time

import search_path  # noqa: F401
import judge
import replies
from judge import expect, say
from members import expect_error, until
from peers.processes import Cluster, free_ports
from peers.resp import encode
from prefixes import expect_equal, expect_refused_start
from raft_group import ask

SHARDS, FACTOR = 16, 2
LAYOUT = ("--placed-shards", SHARDS, "--placed-factor", FACTOR)
PLACED = ("--placed-prefix", "p:", *LAYOUT)
SHORT_SESSIONS = 20
KEYS = [f"p:{number}" for number in range(1500)]


def placement_of(peer):
    lines = ask(peer, "INFO", "placement").split()[2:]
    return {name.removeprefix("placed_"): int(value) for name, value in (line.split(":") for line in lines) if value.isdigit()}


def total(peers, name):
    return sum(placement_of(peer)[name] for peer in peers)


def until_settled(peers):
    until(lambda: total(peers, "settled") == len(peers) and total(peers, "shards_holding") == SHARDS * FACTOR,
          "each shard to have its replicas")


def restart(peers, flags):
    for peer in peers:
        if peer.is_running():
            peer.kill()
    for peer in peers:
        peer.command = peer.plain + [str(word) for word in flags]
        peer.start()


def write_all_keys(client):
    client.pipeline(("SET", key, key) for key in KEYS)


def expect_all_keys(peer):
    with peer.client() as client:
        expect(client.pipeline(("GET", key) for key in KEYS) == KEYS, f"expected {peer.name} to return all values")


class PlacedRequests(replies.Requests):
    def __init__(self, random):
        super().__init__(random, True)
        # The two servers of the comparison see a lifetime of 1 ms end at different times.
        self.forms = [form for form in self.forms if form[-1] != "1" and form.count("K") == 1 and "[keys]" not in form]
        self.forms += [form.split() for form in ("MSET K V", "MGET K", "UNLINK K", "EXISTS K", "SUNION K", "SINTERCARD 1 K")]


class Ordinary(replies.Client):
    """A client of a peer without placed keys, in the role of replies.Server."""

    def excuses(self, *_):
        return False


def replies_equal_those_for_ordinary_keys(peers, single, random, sessions):
    requests = PlacedRequests(random)
    for session in range(sessions):
        requests.KEYS = tuple(f"p:session{session}:{number}" for number in range(3))
        ours, theirs, protocol = replies.Client(random.choice(peers).port), Ordinary(single.port), random.choice("23")
        for client in ours, theirs:
            client.ask(["HELLO", protocol])
        sent, queued, begun = [], [], time.monotonic()
        for _ in range(150):
            words = requests.draw()
            sent.append(" ".join(words))
            replies.compare_reply(ours, theirs, queued, words, sent, begun)


def pipelines_equal_those_for_ordinary_keys(peers, single, random):
    """Some of the keys are at the client's peer, so requests run at once while earlier ones are still under way."""
    for peer in peers:
        keys = [f"p:line{peer.number}:{number}" for number in range(24)] + [f"line{peer.number}"]
        commands = []
        for number in range(600):
            key = random.choice(keys)
            usual = [("APPEND", key, number), ("GET", key), ("GETDEL", key), ("SET", key, number), ("SADD", key), ("HLEN", key)]
            rare = [[("PING",)], [("MGET", key)], [("MULTI",), ("INCR", keys[-1]), ("EXEC",)], [("APPEND", key, "x" * 40_000)]]
            commands += random.choice(rare) if random.random() < 0.05 else [random.choice(usual)]
        found, expected = (send_at_once(each, [*commands, *(("DEL", key) for key in keys)]) for each in (peer, single))
        for command, ours, theirs in zip(commands, found, expected):
            expect(ours == theirs, f"expected {str(theirs)[:200]} for {str(command)[:200]}, found {str(ours)[:200]}")


def send_at_once(peer, commands):
    with peer.client() as client:
        client.socket.sendall(b"".join(map(encode, commands)))
        return [str(client.element()) for _ in commands]


def a_request_names_one_placed_key(peer):
    with peer.client() as client:
        client.pipeline([("SET", "p:a", 1), ("SET", "b", 1), ("WAIT", 1, 20_000)])
    for command in ("DEL", "p:a", "p:{p:a}"), ("DEL", "b", "p:a"), ("MSET", "b", 2, "p:a", 2), ("COPY", "p:a", "c"), ("MGET", "p:a", "raft:a"):
        expect_error(peer, "a command on a placed key can name only one key", *command)
    for command in ("KEYS", "*"), ("KEYS", "p:a*"), ("SCAN", 0), ("RANDOMKEY",), ("DBSIZE",), ("FLUSHALL",), ("FLUSHDB",):
        expect_error(peer, 'would miss the placed keys, which begin with ["p:"]', *command)
    for command in ("SET", "p:a", 2, "IFEQ", 1), ("DELEX", "p:a", "IFEQ", 1):
        expect_error(peer, "only on consensus keys", *command)
    *_, refused, aborted = send_at_once(peer, [("MULTI",), ("SET", "b", 2), ("SET", "p:a", 2), ("EXEC",)])
    expect("inside MULTI" in refused and "EXECABORT" in aborted, f"expected the block to be refused, found {refused} and {aborted}")
    with peer.client() as client:
        expect_equal(client.pipeline([("KEYS", "b*"), ("GETDEL", "b"), ("GETDEL", "p:a"), ("WAIT", 1, 20_000)]), [["b"], "1", "1", 1])


def a_key_that_is_too_long_refuses_the_whole_command(peer):
    short, long = "short", "x" * 70_000
    expect_equal(ask(peer, "SADD", "set", "tea"), 1)
    for command in ("MSET", short, 1, long, 1), ("MSETNX", short, 1, long, 1), ("SMOVE", "set", long, "tea"), ("SET", "p:" + long, 1):
        expect_error(peer, "expected a key of at most", *command)
    with peer.client() as client:
        expect_equal(client.pipeline([("EXISTS", short), ("DEL", "set")]), [0, 1])


def large_values_travel_in_pieces(peers):
    value = "tea" * 1_000_000
    for peer in peers:
        with peer.client() as client:
            expect(client.pipeline([("SET", "p:large", value), ("APPEND", "p:large", "!"), ("GETDEL", "p:large"), ("WAIT", 1, 20_000)])
                   == ["OK", len(value) + 1, value + "!", 1], f"expected {peer.name} to return the large value")


def a_pipeline_is_answered_before_whatever_ends_it(peer, random):
    """The pipeline arrives in pieces that end anywhere, and its keys are at this peer and at others."""
    keys = [f"p:{{{key}}}end" for key in KEYS[:12]]
    commands = [command for key in keys for command in (("SET", key, ""), ("APPEND", key, "tea"), ("GETDEL", key), ("GET", key))]
    answers = b"+OK\r\n:3\r\n$3\r\ntea\r\n$-1\r\n" * len(keys)
    for end, last in ((b"", b""), (b"QUIT\r\n", b"+OK"), (b"*1\r\n$x\r\n", b"-ERR Protocol"), (b"*2\r\n$3\r\nGET", b""),
                      (b"HELLO 3\r\n", b"%"), (b"RESET\r\n", b"+RESET"), (b"SUBSCRIBE news\r\n", b"*3")):
        with peer.client() as client:
            rest = b"".join(map(encode, commands)) + end
            while rest:
                rest = rest[client.socket.send(rest[:random.randint(1, 600)]):]
            client.socket.shutdown(socket.SHUT_WR)
            received = client.socket.makefile("rb").read()
            expect(received.startswith(answers + last), f"expected all replies before that of {end}, found {received}")


def large_replies_of_a_pipeline_are_fetched_one_by_one(peer):
    """The client reads nothing, after small replies have made the peer send many requests at once."""
    def forwarded():
        return placement_of(peer)["forwarded_requests"]

    key = next(key for key in KEYS if key not in peer.held)
    with peer.client() as client:
        client.pipeline([("SET", f"p:{{{key}}}large", "x" * 4_000_000), *[("GET", key)] * 500])
        before = forwarded()
        client.socket.sendall(encode(("GET", f"p:{{{key}}}large")) * 40)
        client.socket.recv(1, socket.MSG_PEEK)
        expect(forwarded() - before < 20, "expected the first reply before most of the others are fetched")
        expect_equal({len(client.reply()) for _ in range(40)}, {4_000_000})
        client.pipeline([("DEL", f"p:{{{key}}}large"), ("WAIT", 1, 20_000)])


def a_connection_reads_its_writes_to_all_kinds(peers):
    ask(peers[0], "PHOENIX.RAFT", "BOOTSTRAP")
    with peers[0].client() as client:
        write_all_keys(client)
        expect_equal(client("WAIT", 1, 20_000), 1)
        for key in "a", "raft:a", "p:a":
            expect_equal(client.pipeline([("GET", "p:1"), ("INCR", key), ("GET", "p:2"), ("GET", key), ("DEL", key)]), ["p:1", 1, "p:2", "1", 1])


def each_peer_holds_its_share(peers):
    until(lambda: total(peers, "stored_keys") == len(KEYS) * FACTOR, f"{FACTOR} copies of each key, and nothing else")
    shares = [placement_of(peer)["stored_keys"] for peer in peers]
    expect_equal(re.findall(r"db0:keys=(\d+)", ask(peers[0], "INFO", "keyspace")), [str(shares[0])])
    expect(0 < min(shares) and max(shares) < len(KEYS), f"expected each peer to hold a part, found {shares}")


def set_expiring_keys(peer, milliseconds):
    with peer.client() as client:
        client.pipeline([("SET", f"p:brief{number}", 1, "PX", milliseconds) for number in range(100)] + [("WAIT", 1, 20_000)])


def wait_counts_only_replicas_that_have_the_write(peers):
    frozen = peers[-1]
    with peers[0].client() as client:
        expect_equal(client.pipeline([("SET", KEYS[0], KEYS[0]), ("WAIT", FACTOR, 300), ("WAITAOF", 1, 1, 20_000)]), ["OK", 1, [1, 1]])
        expect_equal(client.pipeline([("SET", "a", 1), ("WAIT", 3, 20_000), ("DEL", "a"), ("WAIT", 3, 20_000)]), ["OK", 3, 1, 3])
    # A peer carries out the requests on its own shards itself, so these never wait for the frozen one.
    writer = max(peers[:-1], key=lambda peer: len(set(peer.held) & set(frozen.held)))
    shared, others = set(writer.held) & set(frozen.held), set(writer.held) - set(frozen.held)
    frozen.process.send_signal(signal.SIGSTOP)
    with writer.client() as client:
        for key in sorted(others)[:1]:
            expect_equal(client.pipeline([("SET", key, key), ("WAIT", 1, 20_000)]), ["OK", 1])
        key = min(shared)
        expect_equal(client.pipeline([("SET", key, key), ("WAIT", 1, 100)]), ["OK", 0])
        expect_equal(client("WAITAOF", 1, 1, 100)[1], 0)
        frozen.process.send_signal(signal.SIGCONT)
        expect_equal(client("WAITAOF", 1, 1, 20_000), [1, 1])


def find_held_keys(peer):
    """Returns those of the first keys that the peer reads without asking another one."""
    held = []
    with peer.client() as client:
        for key in KEYS[:80]:
            before, _, after = client.pipeline([("INFO", "placement"), ("GET", key), ("INFO", "placement")])
            if len({line for text in (before, after) for line in text.split() if "forwarded" in line}) == 1:
                held.append(key)
    return held


def begin_scans(peer, keys):
    """Fills a hash beside each key, in the same shard. Returns a function that ends their scans, and deletes them."""
    fields = {str(number) for number in range(600)}
    names = [f"p:{{{key}}}hash" for key in keys]
    with peer.client() as client:
        client.pipeline([("HSET", name, *[word for field in fields for word in (field, 1)]) for name in names] + [("WAIT", 1, 20_000)])
        pages = {name: client("HSCAN", name, 0, "COUNT", 300) for name in names}

    def finish():
        with peer.client() as client:
            for name, (cursor, found) in pages.items():
                while cursor != "0":
                    cursor, more = client("HSCAN", name, cursor, "COUNT", 300)
                    found += more
                expect_equal(len(fields - set(found[::2])), 0)
                client("DEL", name)

    return finish


def a_replica_is_killed(peers):
    dead = peers[-1]
    finish_scans = begin_scans(peers[0], dead.held)
    dead.kill()
    finish_scans()
    for peer in peers[:-1]:
        expect_all_keys(peer)
    with peers[0].client() as client:
        expect_equal(client.pipeline([("SET", dead.held[0], "new"), ("GET", dead.held[0])]), ["OK", "new"])
        dead.start().ready()
        expect_equal(client("WAIT", 1, 20_000), 1)
        until_settled(peers)
        expect_equal(ask(dead, "GET", dead.held[0]), "new")
        client.pipeline([("SET", dead.held[0], dead.held[0]), ("WAIT", 1, 20_000)])


def a_shard_without_replicas_is_down(peers):
    """Waits for several timeouts, which is too long for a short run."""
    key = peers[-1].held[0]
    replicas = [peer for peer in peers if key in peer.held]
    survivor = next(peer for peer in peers if peer not in replicas)
    for peer in replicas:
        peer.process.send_signal(signal.SIGSTOP)
    expect_error(survivor, "UNKNOWN", "SET", key, "lost")
    expect_error(survivor, "CLUSTERDOWN", "GET", key)
    for peer in replicas:
        peer.kill()
    until(lambda: placement_of(survivor)["awaited_members"] == FACTOR, "the links to close")
    expect_error(survivor, "CLUSTERDOWN", "SET", key, "lost")


def the_settings_are_fixed(peers):
    peer, more = peers[0], ("--placed-prefix", "p:", "--placed-prefix", "q:", *LAYOUT)
    for flags, found in ((more, '["p:", "q:"]'), (("--placed-prefix", "p:", "--placed-shards", SHARDS), "--placed-factor 3"),
                         ((), 'found --consensus-prefix ["raft:"]. ')):
        restart([peer], flags)
        expect_refused_start(peer, '--placed-factor 2 --placed-prefix ["p:"], with which', found)
    kept = peer.data.rename(peer.data.with_name("kept"))
    restart([peer], more)
    until(lambda: '--placed-prefix ["p:", "q:"]' in peers[1].log_text(), "the other peers to refuse one that differs")
    peer.kill()
    shutil.rmtree(peer.data)
    kept.rename(peer.data)


def one_round(cluster, random, sessions):
    ports = free_ports(5)
    config = cluster.folder / "peer.toml"
    config.write_text(f'placed-prefix = ["p:"]\nplaced-shards = {SHARDS}\nplaced-factor = {FACTOR}\nzone = "north"\n')
    for number, port in enumerate(ports, 1):
        data = cluster.folder / f"data{number}"
        peer = cluster.add(number, port, ports[:4], options=("--data", data))
        peer.plain, peer.data = peer.command, data
    *peers, fifth = everyone = list(cluster.peers)
    single = cluster.add(6, free_ports(1)[0], [], cluster="single").start()
    restart(peers[1:], PLACED)
    restart(peers[:1], ("--config", config))
    for peer in peers:
        peer.ready()
    until_settled(peers)
    a_request_names_one_placed_key(peers[0])
    a_key_that_is_too_long_refuses_the_whole_command(peers[0])
    large_values_travel_in_pieces(peers)
    a_connection_reads_its_writes_to_all_kinds(peers)
    set_expiring_keys(peers[0], 1)
    expect_equal([ask(peers[1], "GET", key) for key in ("p:brief0", "p:brief1")], [None, None])
    for peer in peers:
        peer.held = find_held_keys(peer)
    a_pipeline_is_answered_before_whatever_ends_it(peers[0], random)
    large_replies_of_a_pipeline_are_fetched_one_by_one(peers[0])
    wait_counts_only_replicas_that_have_the_write(peers)
    a_replica_is_killed(peers)
    say("the keys have survived the loss of a replica")

    # These keys move, and then expire in shards that get no requests.
    set_expiring_keys(peers[0], 3000)
    restart([fifth], PLACED)
    fifth.ready()
    until_settled(everyone)
    expect(placement_of(fifth)["moved_bytes"] > 0, "expected shards to move to the new peer")
    each_peer_holds_its_share(everyone)
    expect_all_keys(fifth)
    say("shards have moved, and the expired keys are freed")

    with fifth.client() as client:
        write_all_keys(client)
        expect_equal(client("WAITAOF", 1, 1, 20_000), [1, 1])
    with fifth.client() as client:
        expect_equal(client.pipeline([("SET", "a", 1), ("WAITAOF", 1, 4, 20_000)]), ["OK", [1, 4]])
    the_settings_are_fixed(everyone)
    restart(everyone, PLACED)
    for peer in everyone:
        expect_all_keys(peer.ready())
    until_settled(everyone)
    # These come late, since a deleted counter with a total near 2^63 stays stored, whatever its kind of key.
    replies_equal_those_for_ordinary_keys(everyone, single.ready(), random, sessions)
    pipelines_equal_those_for_ordinary_keys(everyone, single, random)
    say(f"{sessions} sessions of random requests agree")
    if sessions > SHORT_SESSIONS:
        for peer in everyone:
            peer.held = find_held_keys(peer)
        a_shard_without_replicas_is_down(everyone)


def main(given, random):
    for _ in range(given.rounds):
        with Cluster(given.program) as cluster:
            one_round(cluster, random, SHORT_SESSIONS if given.short else 200)


if __name__ == "__main__":
    judge.run(main, __doc__, rounds=3, short_rounds=1)
