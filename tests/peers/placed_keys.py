#!/usr/bin/env python3
"""Placed keys are stored on only some peers, and behave like ordinary keys at every peer.

  placed_keys.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

Four peers with disks keep two copies of each key. One of them is killed, a fifth one joins, and all are restarted.
"""

import re
import signal
import socket
import subprocess
import time

import judge
import replies
from judge import expect, say
from members import expect_error, until
from peers.processes import HOST, Cluster, free_ports
from peers.resp import ReplyError, encode
from prefixes import expect_equal, run_block, scan, until_refusing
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


def expect_all_keys(peer):
    expect(ask(peer, "MGET", *KEYS) == KEYS, f"expected {peer.name} to return all values")


class PlacedRequests(replies.Requests):
    def __init__(self, random, has_scripts):
        super().__init__(random, True, has_scripts)
        # The two servers of the comparison see a lifetime of 1 ms end at different times.
        self.forms = [form for form in self.forms if form[-1] != "1" and form[0] != "KEYS"] + [["KEYS", "*"]]


class Ordinary(replies.Client):
    """A client of a peer without placed keys, in the role of replies.Server."""

    in_block = False

    def ask(self, words):
        reply = super().ask(words)
        self.in_block = words == ["MULTI"] or (self.in_block and words[0] not in ("EXEC", "DISCARD"))
        return reply

    def excuses(self, *_):
        return False


def replies_equal_those_for_ordinary_keys(peers, single, random, sessions, has_scripts):
    requests = PlacedRequests(random, has_scripts)
    for session in range(sessions):
        # New keys for each session, since another connection need not see the last FLUSHALL yet.
        requests.KEYS = tuple(f"p:{{{session}}}{number}" for number in range(3))
        ours, theirs, protocol = replies.Client(random.choice(peers).port), Ordinary(single.port), random.choice("23")
        for client in ours, theirs:
            client.ask(["HELLO", protocol])
        sent, queued, begun = [], [], time.monotonic()
        for _ in range(150):
            words = requests.draw()
            if not (theirs.in_block and words[0] in ("KEYS", "DBSIZE", "FLUSHDB")):
                sent.append(" ".join(words))
                replies.compare_reply(ours, theirs, queued, words, sent, begun)
        for client in ours, theirs:
            for words in ["DISCARD"], ["FLUSHALL"], ["WAIT", str(FACTOR - 1 if client is ours else 0), "20000"]:
                client.ask(words)


def pipelines_equal_those_for_ordinary_keys(peers, single, random):
    """Some of the keys are at the client's peer, so requests run at once while earlier ones are still under way."""
    for peer in peers:
        keys = [f"p:line{peer.number}:{number}" for number in range(24)] + [f"line{peer.number}"]
        commands = []
        for number in range(600):
            key = random.choice(keys)
            usual = [("APPEND", key, number), ("GET", key), ("GETDEL", key), ("SET", key, number), ("SADD", key), ("HLEN", key)]
            rare = [[("PING",)], [("MGET", *keys)], [("MULTI",), ("INCR", key), ("EXEC",)], [("APPEND", key, "x" * 40_000)]]
            commands += random.choice(rare) if random.random() < 0.05 else [random.choice(usual)]
        found, expected = (send_at_once(each, [*commands, ("DEL", *keys)]) for each in (peer, single))
        for command, ours, theirs in zip(commands, found, expected):
            expect(ours == theirs, f"expected {str(theirs)[:200]} for {str(command)[:200]}, found {str(ours)[:200]}")


def send_at_once(peer, commands):
    with peer.client() as client:
        client.socket.sendall(b"".join(map(encode, commands)))
        return [str(client.element()) for _ in commands]


def keys_of_one_request_need_one_tag(peer, has_scripts):
    for command in ("SUNION", "p:a", "p:b"), ("COPY", "p:a", "b"), ("MSETNX", "p:a", 1, "p:b", 1):
        expect_error(peer, "CROSSSLOT", *command)
    expect_error(peer, "only for consensus keys", "WATCH", "p:a")
    with peer.client() as client:
        expect_equal(run_block(client, ("SET", "p:a", 1), ("EXPIRE", "p:a", 100), ("INCR", "p:{p:a}")), ["OK", 1, 1])
        for other, error in (("SET", "p:b", 2), "CROSSSLOT"), (("SET", "b", 2), "CROSSSLOT"), (("FLUSHALL",), "placed keys"):
            try:
                expect(False, f"expected a refusal, found {run_block(client, ('SET', 'p:a', 2), other)}")
            except ReplyError as refused:
                expect(error in str(refused), f"expected {error}, found {refused}")
        expect_equal(client.pipeline([("GET", "p:a"), ("DEL", "p:a", "p:{p:a}"), ("WAIT", 1, 20_000)]), ["1", 2, 1])
    if has_scripts:
        for declared, used in (["p:a"], "p:b"), (["p:a"], "b"), (["b"], "p:b"), ([], "p:b"):
            expect_error(peer, "CROSSSLOT", "EVAL", "return redis.call('incr', ARGV[1])", len(declared), *declared, used)
        with peer.client() as client:
            # The first command has no key, and so must not choose the tag.
            found = run_block(client, ("SINTERCARD", 0, "p:{b}"), ("EVAL", "return redis.call('incr', 'p:{b}n')", 1, "p:{a}"))
            expect("CROSSSLOT" in str(found[1]), f"expected the script to be refused, found {found}")


def a_key_that_is_too_long_refuses_the_whole_command(peer):
    for short in "{t}short", "p:{t}short":
        long = short + "x" * 70_000
        expect_equal(ask(peer, "SADD", short + "set", "tea"), 1)
        for command in ("MSET", short, 1, long, 1), ("MSETNX", short, 1, long, 1), ("SMOVE", short + "set", long, "tea"):
            expect_error(peer, "expected a key of at most", *command)
        with peer.client() as client:
            expect_equal(client.pipeline([("EXISTS", short), ("DEL", short + "set"), ("WAIT", 1, 20_000)])[:2], [0, 1])


def permissions_hold_at_the_replica(peers, has_scripts):
    for peer in peers:
        with peer.client() as client:
            client("ACL", "SETUSER", f"ann{peer.number}", "on", ">tea", "~p:{t}mine", "+@all", "-eval")
            source = "return redis.pcall('get', ARGV[1])"
            sha = client("SCRIPT", "LOAD", source) if has_scripts else None
            client("AUTH", f"ann{peer.number}", "tea")
            expect_equal(client("GET", "p:{t}mine"), None)
            try:
                expect(False, f"expected a refusal, found {client('GET', 'p:{t}other')}")
            except ReplyError as refused:
                expect("NOPERM" in str(refused), f"expected NOPERM, found {refused}")
            if has_scripts:
                mine, other = run_block(client, *[("EVALSHA", sha, 1, "p:{t}mine", key) for key in ("p:{t}mine", "p:{t}other")])
                expect(mine is None and "ACL failure" in str(other), f"expected one refusal, found {mine} and {other}")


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


def commands_cover_all_kinds(peers):
    ask(peers[0], "PHOENIX.RAFT", "BOOTSTRAP")
    with peers[0].client() as client:
        client("MSET", "a", "a", *[word for key in KEYS for word in (key, key)])
        expect_equal(client.pipeline([("SET", "raft:a", 1), ("SADD", "p:set", 1), ("DBSIZE",)]), ["OK", 1, len(KEYS) + 3])
        expect_equal(client("MGET", "p:1", "raft:a", "p:set", "a", "p:none", "p:2"), ["p:1", "1", None, "a", None, "p:2"])
        expect_equal(scan(client), sorted([*KEYS, "a", "p:set", "raft:a"]))
        expect_equal(scan(client, "TYPE", "SET"), ["p:set"])
        expect_equal(client("EXISTS", "p:1", "p:1", "p:2", "p:none", "a", "raft:a"), 5)
        expect_equal(client("DEL", "p:set", "p:none", "a", "raft:a"), 3)
    with peers[1].client() as client:
        client.pipeline([("MSET", "a", "a", *[word for key in KEYS for word in (key, key)]), ("DEL", "a", "p:set"), ("WAIT", 1, 20_000)])
    for peer in peers:
        with peer.client() as client:
            until(lambda: client("DBSIZE") == len(KEYS), f"{peer.name} to count all keys")
            expect_equal(sorted(client("KEYS", "*")), sorted(KEYS))
            expect_equal(scan(client, "MATCH", "p:14?"), KEYS[140:150])
            chosen = set(client.pipeline([("RANDOMKEY",)] * 10))
            expect(len(chosen) > 1 and chosen <= set(KEYS), f"expected random keys, found {chosen}")


def each_peer_holds_its_share(peers):
    until(lambda: total(peers, "stored_keys") == len(KEYS) * FACTOR, f"{FACTOR} copies of each key, and nothing else")
    shares = [placement_of(peer)["stored_keys"] for peer in peers]
    expect_equal(re.findall(r"db0:keys=(\d+)", ask(peers[0], "INFO", "keyspace")), [str(shares[0])])
    expect(0 < min(shares) and max(shares) < len(KEYS), f"expected each peer to hold a part, found {shares}")


def export_has_placed_keys(cluster, peer):
    admin = judge.program_beside(cluster.program, "admin")
    exported = subprocess.run([admin, "export", f"{HOST}:{peer.port}"], capture_output=True, check=True).stdout
    expect_equal(exported.count(b"\r\nSET\r\n"), len(KEYS))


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
    # One of two replicas may be stale. The other commands on all keys are in a_shard_without_replicas_is_down().
    expect_error(peers[0], f"missing nodes: {dead.number} ", "FLUSHALL")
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
    for command in ("DBSIZE",), ("KEYS", "p:*"), ("SCAN", 0, "COUNT", 4096), ("RANDOMKEY",):
        expect_error(survivor, "these shards of keyspace 'keys'", *command)


def a_change_hides_no_key(cluster, peers):
    restart(peers[:1], ("--placed-prefix", "p:", "--placed-prefix", "q:", *LAYOUT))
    until(lambda: '--placed-prefix ["p:", "q:"]' in peers[1].log_text(), "the other peers to refuse one that differs")
    restart(peers[:1], ("--placed-prefix", "p:", "--placed-shards", SHARDS))
    expect(peers[0].process.wait(20) == 1 and "--placed-factor 2, as before" in peers[0].log_text(), "expected the factor to be refused")
    for flags, hidden in ((), 'placed key "p:'), (("--placed-prefix", "", *LAYOUT), 'ordinary key "a"'):
        restart(peers, flags)
        for peer in peers:
            until_refusing(peer, hidden)


def one_round(cluster, random, sessions):
    ports = free_ports(5)
    config = cluster.folder / "peer.toml"
    config.write_text(f'placed-prefix = ["p:"]\nplaced-shards = {SHARDS}\nplaced-factor = {FACTOR}\nzone = "north"\n')
    for number, port in enumerate(ports, 1):
        data = cluster.folder / f"data{number}"
        peer = cluster.add(number, port, ports[:4], options=("--data", data, "--script-overwrite-prefix", "p:"))
        peer.plain, peer.data = peer.command, data
    *peers, fifth = everyone = list(cluster.peers)
    single = cluster.add(6, free_ports(1)[0], [], options=("--script-overwrite-prefix", "p:"), cluster="single").start()
    restart(peers[1:], PLACED)
    restart(peers[:1], ("--config", config))
    for peer in peers:
        peer.ready()
    until_settled(peers)
    has_scripts = replies.Client(peers[0].port).ask(["EVAL", "return 1", "0"]) == (b":", b"1")
    keys_of_one_request_need_one_tag(peers[0], has_scripts)
    a_key_that_is_too_long_refuses_the_whole_command(peers[0])
    permissions_hold_at_the_replica(peers, has_scripts)
    large_values_travel_in_pieces(peers)
    commands_cover_all_kinds(peers)
    export_has_placed_keys(cluster, peers[2])
    set_expiring_keys(peers[0], 1)
    expect_equal(ask(peers[1], "MGET", "p:brief0", "p:brief1"), [None, None])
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
        client("MSET", "a", 1, *[word for key in KEYS for word in (key, key)])
        expect_equal(client("WAITAOF", 1, 1, 20_000), [1, 1])
    with fifth.client() as client:
        expect_equal(client.pipeline([("SET", "a", 1), ("WAITAOF", 1, 4, 20_000)]), ["OK", [1, 4]])
    a_change_hides_no_key(cluster, everyone)
    restart(everyone, PLACED)
    for peer in everyone:
        expect_all_keys(peer.ready())
    until_settled(everyone)
    with peers[0].client() as client:
        expect_equal(client.pipeline([("FLUSHALL",), ("DBSIZE",), ("RANDOMKEY",), ("WAIT", 1, 20_000)]), ["OK", 0, None, 1])
    expect_equal(ask(fifth, "KEYS", "p:*"), [])
    # These come late, since a deleted counter with a total near 2^63 stays stored, whatever its kind of key.
    replies_equal_those_for_ordinary_keys(everyone, single.ready(), random, sessions, has_scripts)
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
