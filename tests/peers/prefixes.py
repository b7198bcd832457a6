#!/usr/bin/env python3
"""--consensus-prefix is equal on all peers and never hides a key, and commands such as SCAN see both kinds of keys.

  prefixes.py PHOENIX_PEER [--rounds N] [--seed N] [--short]
"""

import signal

import judge
from judge import expect
from members import expect_error, until
from peers.processes import Cluster, free_ports
from peers.resp import ReplyError, encode
from raft_group import Admin, ask, leader_of, until_served

LOCKS = ("raft:", "lock.")


def expect_equal(found, expected):
    expect(found == expected, f"expected {expected}, found {found}")


def restart(peers, prefixes):
    """Ends all these peers, and then starts them with other prefixes."""
    for peer in peers:
        if peer.is_running():
            peer.kill()
    for peer in peers:
        peer.command = peer.plain + [word for each in prefixes for word in ("--consensus-prefix", each)]
        peer.start()


def until_open(peers):
    for peer in peers:
        until_served(peer.ready(), "DBSIZE")


def until_refusing(peer, words):
    def refuses():
        try:
            ask(peer, "PING")
        except (OSError, ReplyError) as error:
            return words in str(error)

    until(refuses, f"{peer.name} to say '{words}'")


def scan(client, *options):
    cursor, keys = client("SCAN", 0, *options)
    while cursor != "0":
        cursor, more = client("SCAN", f"{float(cursor):.14g}", *options)
        keys += more
    return sorted(keys)


def run_block(client, *commands):
    return client.pipeline([("MULTI",), *commands, ("EXEC",)])[-1]


def a_cluster_without_a_group_lists_its_keys(peer):
    with peer.client() as client:
        expect_equal(client.pipeline([("SET", "a", 1), ("KEYS", "*"), ("RANDOMKEY",), ("FLUSHALL",), ("DBSIZE",)]),
                     ["OK", ["a"], "a", "OK", 0])
        client("SET", "brief", 1, "PX", 1)
        until(lambda: client("RANDOMKEY") is None, "RANDOMKEY to skip an expired key")


def lock_library_misses_prefix(peers):
    """redis-lock 1.0 puts "lock." before the name of each lock."""
    with peers[0].client() as one, peers[1].client() as two:
        for number in range(50):
            for client in one, two:
                client.socket.sendall(encode(("SET", f"lock.raft:job{number}", 1, "PX", 600_000, "NX")))
            expect_equal({one.reply(), two.reply()}, {"OK", None})


def commands_see_both_kinds(peers):
    fence = ask(peers[0], "PHOENIX.RAFT", "REVISION", "lock.raft:job49")
    with peers[2].client() as client:
        client("SET", "a", 1)
        expect_equal(client("DBSIZE"), 51)
        expect("db0:keys=51,expires=50," in client("INFO", "keyspace"), "expected INFO to count both kinds")
        client("MSET", *[word for number in range(1200) for word in (f"raft:{number}", 1)])
        expect_equal(len(set(scan(client, "COUNT", 100))), 1251)
        expect_equal(scan(client, "COUNT", 100), sorted(client("KEYS", "*")))
        expect_equal(client("UNLINK", "a", *client("KEYS", "raft:*")[:600]), 601)
        try:
            expect(False, f"expected a refusal, found {run_block(client, ('FLUSHALL',))}")
        except ReplyError as error:
            expect("outside MULTI" in str(error), f"expected advice, found {error}")
    expect_error(peers[2], "syntax", "FLUSHALL", "NOW")
    with peers[2].client() as client:
        client("SET", "raft:" + "longer than a log entry " * 25_000, 1)
        client("WATCH", "lock.raft:job0", "lock.raft:job1")
        expect_equal(client.pipeline([("DBSIZE",), ("FLUSHALL",), ("DBSIZE",)]), [651, "OK", 0])
        expect_equal(run_block(client, ("GET", "lock.raft:job0")), None)
        expect_equal(run_block(client, ("FLUSHALL",), ("SET", "a", 1)), ["OK", "OK"])
        expect_equal(client.pipeline([("HSET", "raft:h", "f", 1), ("SET", "lock.a", 2), ("MGET", "lock.a", "b", "raft:h", "a"),
                                      ("EXISTS", "lock.a", "a", "lock.a", "raft:none")]), [1, "OK", ["2", None, None, "1"], 3])
        expect(client("PHOENIX.RAFT", "REVISION", "lock.a") > fence, "expected fencing numbers to rise across FLUSHALL")
        expect_equal(scan(client, "TYPE", "hash"), ["raft:h"])
        expect_equal(scan(client, "MATCH", "l?ck*", "COUNT", 1), ["lock.a"])
        expect_equal(run_block(client, ("GET", "a"), ("DBSIZE",)), ["1", 3])
        client("DEL", "raft:h")
        expect_equal(set(client.pipeline([("RANDOMKEY",)] * 60)), {"a", "lock.a"})
        expect_equal(client("WAITAOF", 1, 2, 20_000), [1, 2])
    expect_error(peers[2], "either consensus keys or ordinary keys", "MSET", "a", 3, "lock.a", 3)


def wait_counts_only_peers_that_have_the_write(peers):
    leader = leader_of(peers)
    writer, frozen = (peer for peer in peers if peer is not leader)
    frozen.process.send_signal(signal.SIGSTOP)
    with writer.client() as client:
        client("SET", "lock.a", 2)
        expect_equal(client("WAIT", 2, 50), 1)
        frozen.process.send_signal(signal.SIGCONT)
        expect_equal(client("WAIT", 2, 20_000), 2)


def a_peer_that_differs_is_refused(peers):
    restart(peers[2:], ["raft:"])
    for peer in peers:
        until(lambda: all(f"has --consensus-prefix {each}" in peer.log_text() for each in ('["lock.", "raft:"]', '["raft:"]')),
              f"{peer.name} to log both lists")
    expect_error(peers[2], "LOADING", "SET", "lock.a", 3, "NX")


def a_minority_gives_no_partial_answer(peer):
    for command in ("FLUSHALL",), ("DEL", "a", "lock.a"), ("SCAN", 0):
        expect_error(peer, "CLUSTERDOWN", *command)
    with peer.client() as client:
        expect_equal(client.pipeline([("KEYS", "a*"), ("READONLY",), ("DBSIZE",)]), [["a"], "OK", 2])


def a_change_hides_no_key(peers):
    for prefixes, hidden in (["raft:"], 'consensus key "lock.a"'), ([""], 'ordinary key "a"'):
        restart(peers, prefixes)
        for peer in peers:
            until_refusing(peer, hidden)
        for key in "a", "lock.a":
            expect_error(peers[0], hidden, "SET", key, 3)
    restart(peers, LOCKS)
    until_open(peers)
    with peers[0].client() as client:
        expect_equal(client("MGET", "a", "lock.a"), ["1", "2"])
        client.pipeline([("DEL", "a"), ("WAITAOF", 1, 2, 20_000)])


def all_keys_can_be_consensus_keys(peers, admin, folder):
    restart(peers, [""])
    until_open(peers)
    admin.expect(0, "Saved", "backup", folder / "all", at=peers[0])
    with peers[1].client() as client:
        client("WATCH", "a", "")
        expect_equal(run_block(client, ("KEYS", "*"), ("FLUSHDB",), ("SET", "a", 4), ("DBSIZE",), ("RANDOMKEY",), ("SCAN", 0)),
                     [["lock.a"], "OK", "OK", 1, "a", ["0", ["a"]]])


def a_backup_hides_no_key(peers, admin, folder):
    def expect_skipped(name, kind):
        said = admin.expect(1, "SKIPPED", "restore", folder / name, at=peers[0])
        expect_equal(said.splitlines()[1:], [f"SKIPPED: 1 of {kind}: the prefixes now give the key another kind"])

    restart(peers, ["a"])
    until_open(peers)
    until_served(peers[0], "PHOENIX.RAFT", "BARRIER")
    expect_skipped("all", "the consensus keys")
    ask(peers[0], "SET", "raft:ordinary", 1)
    admin.expect(0, "Saved", "backup", folder / "ordinary", at=peers[0])
    with peers[0].client() as client:
        client.pipeline([("DEL", "raft:ordinary"), ("WAITAOF", 1, 2, 20_000)])
    restart(peers, ["a", "raft:"])
    until_open(peers)
    until_served(peers[0], "PHOENIX.RAFT", "BARRIER")
    expect_skipped("ordinary", "type redis_value")


def one_round(cluster, admin):
    ports = free_ports(3)
    for number, port in enumerate(ports, 1):
        data = cluster.folder / f"data{number}"
        peer = cluster.add(number, port, ports, options=("--data", data, "--durability", "disk"))
        peer.plain, peer.data = peer.command, data
    peers = cluster.peers
    restart(peers[:2], LOCKS)
    config = cluster.folder / "peer.toml"
    config.write_text('consensus-prefix = ["lock.", "raft:covered", "raft:"]\n')
    peers[2].command = peers[2].plain + ["--config", str(config)]
    peers[2].start()
    until_open(peers)
    a_cluster_without_a_group_lists_its_keys(peers[2])
    for step in ("BOOTSTRAP",), ("ADD", 2), ("ADD", 3):
        ask(peers[0], "PHOENIX.RAFT", *step)
    lock_library_misses_prefix(peers)
    commands_see_both_kinds(peers)
    wait_counts_only_peers_that_have_the_write(peers)
    a_peer_that_differs_is_refused(peers)
    peers[1].kill()
    a_minority_gives_no_partial_answer(peers[0])
    a_change_hides_no_key(peers)
    all_keys_can_be_consensus_keys(peers, admin, cluster.folder)
    a_backup_hides_no_key(peers, admin, cluster.folder)


def main(given, _):
    for _ in range(given.rounds):
        with Cluster(given.program) as cluster:
            one_round(cluster, Admin(given))


if __name__ == "__main__":
    judge.run(main, __doc__, rounds=5, short_rounds=1)
