#!/usr/bin/env python3
"""--consensus-prefix is equal on all peers and fixed in their directories, and commands such as SCAN miss no key in silence.

  prefixes.py PHOENIX_PEER [--rounds N] [--seed N] [--short]
"""

import shutil
import signal

import search_path  # noqa: F401
import judge
from judge import expect
from members import expect_error, until
from peers.processes import Cluster, free_ports
from peers.resp import encode
from raft_group import ask, leader_of, until_served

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
        until_served(peer.ready(), "GET", "a")


def expect_refused_start(peer, *texts):
    expect(peer.process.wait(20) == 1, f"expected {peer.name} not to start")
    last = peer.log_text().splitlines()[-1]
    expect(all(each in last for each in texts), f"expected {texts}, found {last}")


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


def commands_on_all_keys_are_refused(peer):
    ask(peer, "SET", "a", 1)
    ask(peer, "SET", "lock.a", 2)
    for command in ("KEYS", "*"), ("KEYS", "l?ck*"), ("SCAN", 0), ("SCAN", 0, "MATCH", "raft:a*"), ("RANDOMKEY",), ("DBSIZE",), ("FLUSHALL",), ("FLUSHDB",):
        expect_error(peer, 'would miss the consensus keys, which begin with ["lock.", "raft:"]', *command)
    with peer.client() as client:
        client.socket.sendall(b"".join(map(encode, [("MULTI",), ("FLUSHALL",), ("EXEC",)])))
        expect("EXECABORT" in str([client.element() for _ in range(3)][-1]), "expected a block to be refused, too")
        expect_equal(client.pipeline([("KEYS", "a*"), ("SCAN", 0, "MATCH", "a*", "COUNT", 100), ("GET", "lock.a"), ("WAITAOF", 1, 2, 20_000)]),
                     [["a"], ["0", ["a"]], "2", [1, 2]])


def wait_counts_only_peers_that_have_the_write(peers):
    leader = leader_of(peers)
    writer, frozen = (peer for peer in peers if peer is not leader)
    frozen.process.send_signal(signal.SIGSTOP)
    with writer.client() as client:
        client("SET", "lock.a", 2)
        expect_equal(client("WAIT", 2, 50), 1)
        frozen.process.send_signal(signal.SIGCONT)
        expect_equal(client("WAIT", 2, 20_000), 2)


def a_directory_keeps_its_prefixes(peers):
    for prefixes, shown in (["raft:"], '["raft:"]'), ([""], '[""]'):
        restart(peers[2:], prefixes)
        expect_refused_start(peers[2], 'expected --consensus-prefix ["lock.", "raft:"]', f"found --consensus-prefix {shown}")
    restart(peers, LOCKS[::-1])
    until_open(peers)
    expect_equal([until_served(peers[2], "GET", key) for key in ("a", "lock.a")], ["1", "2"])


def a_peer_that_differs_is_refused(peers):
    peers[2].kill()
    shutil.rmtree(peers[2].data)
    restart(peers[2:], ["raft:"])
    for peer in peers:
        until(lambda: all(f"has --consensus-prefix {each}" in peer.log_text() for each in ('["lock.", "raft:"]', '["raft:"]')),
              f"{peer.name} to log both lists")
    expect_error(peers[2], "LOADING", "SET", "lock.a", 3, "NX")


def all_keys_can_be_consensus_keys(cluster):
    peer = cluster.add(4, free_ports(1)[0], [], options=("--consensus-prefix", ""), cluster="single").start().ready()
    ask(peer, "PHOENIX.RAFT", "BOOTSTRAP")
    with peer.client() as client:
        expect_equal(client.pipeline([("SET", "", 1), ("INCR", "a"), ("DELEX", "", "IFEQ", 1)]), ["OK", 1, 1])
    expect_error(peer, "consensus keys", "KEYS", "a*")


def one_round(cluster):
    ports = free_ports(3)
    for number, port in enumerate(ports, 1):
        data = cluster.folder / f"data{number}"
        peer = cluster.add(number, port, ports, options=("--data", data, "--durability", "disk"))
        peer.plain, peer.data = peer.command, data
    peers = list(cluster.peers)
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
    commands_on_all_keys_are_refused(peers[2])
    wait_counts_only_peers_that_have_the_write(peers)
    a_directory_keeps_its_prefixes(peers)
    a_peer_that_differs_is_refused(peers)
    all_keys_can_be_consensus_keys(cluster)


def main(given, _):
    for _ in range(given.rounds):
        with Cluster(given.program) as cluster:
            one_round(cluster)


if __name__ == "__main__":
    judge.run(main, __doc__, rounds=5, short_rounds=1)
