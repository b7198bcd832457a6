#!/usr/bin/env python3
"""Peers join the member list through one address, move, are removed, return and leave.

  members.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

Three peers have a disk, and one has none. Each is told only the address of the peer that was started before it. A killed
peer blocks the forgetting of a deleted key until it is removed. It is then refused, until it returns at another address
with an empty directory. A second cluster checks WAIT, presence and LEAVE while peers are cut off or dead.
"""

import shutil
import time

import search_path  # noqa: F401
import judge
from judge import expect
from peers.processes import HOST, Cluster, free_ports, within
from peers.resp import ReplyError, encode
from raft_group import Admin, ask, until_served


def list_of(peer):
    with peer.client() as client:
        client("HELLO", 3)
        return client("PHOENIX.MEMBERS", "LIST")


def until(done, what):
    within(30, lambda: done() or time.sleep(0.02), what)


def until_listed(peers):
    """Waits until the list of each peer has exactly these peers, and each knows that the others use the same list."""
    def is_complete(peer):
        found = list_of(peer)
        return found["members"] == [f"node={each.number} address={HOST}:{each.listen} can_vote={int(each.has_disk)} "
                                    f"list={found['number']}" for each in peers]

    until(lambda: all(map(is_complete, peers)), f"all lists to consist of peers {[peer.number for peer in peers]}")


def expect_error(peer, words, *command):
    try:
        found = ask(peer, *command)
    except ReplyError as error:
        found = str(error)
    expect(words in str(found), f"expected {command} to fail with '{words}', found {found}")


def refusal_at(peer):
    """Returns the error with which a peer answers PING; an empty text if there is none."""
    try:
        ask(peer, "PING")
    except (OSError, ReplyError) as error:
        return str(error)
    return ""


def start(cluster, number, through, has_disk=True):
    disk = ("--data", cluster.folder / f"data{number}", "--durability", "disk") if has_disk else ()
    peer = cluster.add(number, free_ports(1)[0], [through.listen] if through else [], options=disk)
    peer.has_disk = has_disk
    return peer.start().ready()


def one_round(cluster, admin):
    one = start(cluster, 1, None)
    admin.expect(0, "no member list yet\nnode 1: asked, not a member\n", "members", "list", at=one)
    admin.expect(0, "The member list exists", "members", "bootstrap", at=one)
    admin.expect(1, "no other member can vote", "leave", at=one)
    ask(one, "SET", "deleted", "tea")
    two = start(cluster, 2, one, has_disk=False)
    three = start(cluster, 3, two)
    four = start(cluster, 4, three)
    expect(ask(four, "EXISTS", "deleted") == 1, "expected a newcomer to have all keys as soon as it answers")
    until_listed([one, two, three, four])
    until(lambda: list_of(four)["voters"] == [1, 3, 4], "the peers with disks to become voters")
    ask(three, "PHOENIX.MEMBERS", "BOOTSTRAP")
    until_listed([one, two, three, four])
    expect_error(two, "is running", "PHOENIX.MEMBERS", "REMOVE", 4)
    expect_error(two, "expected PHOENIX.MEMBERS LIST", "PHOENIX.MEMBERS", "REMOVE")
    admin.expect(1, "is running", "members", "remove", 4, at=two)
    said = admin.expect(0, f"node 2 at {HOST}:{two.listen}: linked\n", "members", "list", at=four)
    expect(said.count("\nnode ") == 4 and f"node 4 at {HOST}:{four.listen}: asked, " in said, f"expected four members, found {said}")
    admin.expect(0, "does not know the voters", "members", "list", at=two)

    for other in (1, 2, 3):
        ask(four, "PHOENIX.LINK", "DOWN", other)
    ask(four, "SET", "undelivered", "tea")
    four.kill()
    ask(two, "DEL", "deleted")
    until(lambda: list_of(two)["blocked_by"] == 4 and list_of(two)["pinned_bytes"] > 0, "peer 4 to block forgetting")
    admin.expect(0, "Node 4 is removed for good.", "members", "remove", 4, at=two)
    until(lambda: list_of(two)["pinned_bytes"] == 0, "the deleted key to be forgotten")

    four.start()
    until(lambda: "removed for good" in refusal_at(four), "the removed peer to be refused")
    four.kill()
    shutil.rmtree(cluster.folder / "data4")
    four = start(cluster, 4, two)
    until_listed([one, two, three, four])
    for peer in (two, four):
        expect(until_served(peer, "EXISTS", "undelivered", "deleted") == 0, f"expected no key of the old directory at {peer.name}")

    ask(one, "SET", "last", "tea")
    ask(one, "PHOENIX.MEMBERS", "LEAVE")
    expect_error(one, "LOADING this peer is not in the member list", "SET", "late", "tea")
    expect(one.stop() == 0, "expected a peer that has left to stop without an error")
    until_listed([two, three, four])
    until(lambda: ask(three, "EXISTS", "last") == 1, "the last write of the peer that has left")
    two.kill()
    until(lambda: all("not linked" in admin.run("members", "list", at=peer)[1] for peer in (three, four)), "the links to end")
    until_served(three, "PHOENIX.MEMBERS", "REMOVE", 2)
    until_listed([three, four])


def check_wait_after_writes_without_effect(one, two, three):
    """A client repeats writes at peer 1 that peer 2 has made already. Peer 3 is cut off, and so must not count."""
    with one.client() as client:
        client.pipeline([("SET", "gone", 1), ("SET", "kept", 1, "EX", 1000), ("SADD", "set", "a", "b"),
                         ("HSET", "hash", "a", 1, "b", 2)])
        expect(client("WAIT", 2, 10_000) == 2, "expected both other peers to receive the keys")
    for other in (1, 2):
        ask(three, "PHOENIX.LINK", "DOWN", other)
    with two.client() as client:
        client.pipeline([("DEL", "gone"), ("SET", "new", 1), ("PERSIST", "kept"), ("SREM", "set", "a"), ("HDEL", "hash", "a")])
        expect(client("WAIT", 1, 10_000) == 1, "expected peer 1 to receive the writes")
    for command in ("DEL gone", "UNLINK gone", "GETDEL gone", "GETEX gone", "GETEX kept PERSIST", "PERSIST kept",
                    "EXPIRE gone 0", "SETNX new 1", "SET new 1 NX", "SET gone 1 XX", "SREM set a", "HDEL hash a"):
        with one.client() as client:
            client(*command.split())
            found = [client("WAIT", 1, 10_000), client("WAIT", 2, 1)]
            expect(found == [1, 1], f"expected only peer 2 to count for WAIT after {command}, found {found}")
    with one.client() as client:
        client("DEL", "gone")
        found = client("WAITAOF", 1, 1, 10_000)
        expect(found == [1, 1], f"expected only peer 2 to count for WAITAOF, found {found}")
    for other in (1, 2):
        ask(three, "PHOENIX.LINK", "UP", other)


def check_leave_of_a_voter(one, two, three):
    ask(one, "PHOENIX.RAFT", "BOOTSTRAP")
    expect_error(one, "after PHOENIX.RAFT ADD", "PHOENIX.MEMBERS", "LEAVE")
    until_served(one, "PHOENIX.RAFT", "ADD", 2)
    until(lambda: ask(three, "EXISTS", "new") == 1 and "unknown" not in str(list_of(one)), "peer 3 to be linked again")
    until_served(one, "PHOENIX.RAFT", "ADD", 3)
    expect_error(three, "Run PHOENIX.RAFT REMOVE 3 first", "PHOENIX.MEMBERS", "LEAVE")
    ask(three, "PHOENIX.RAFT", "REMOVE", 3)
    ask(three, "PHOENIX.MEMBERS", "LEAVE")


def check_dead_peers(one, two, three):
    two.kill()
    three.kill()
    until(lambda: ask(one, "WAIT", 2, 1) == 0, "dead peers not to count for a client that has not written")
    with one.client() as client:
        client("PHOENIX.PRESENCE", "JOIN", "room", "ann", "here")
        client.socket.sendall(encode(["PHOENIX.MEMBERS", "REMOVE", 2]))  # waits for 10 s, since there is no majority
    within(5, lambda: ask(one, "PHOENIX.PRESENCE", "COUNT", "room") == 0 or time.sleep(0.02),
           "the entry of a client to go away before its command ends")


def faults_round(cluster, _):
    one = start(cluster, 1, None)
    ask(one, "PHOENIX.MEMBERS", "BOOTSTRAP")
    peers = [one, start(cluster, 2, one), start(cluster, 3, one)]
    until_listed(peers)
    until(lambda: list_of(one)["voters"] == [1, 2, 3], "all peers to become voters")
    check_wait_after_writes_without_effect(*peers)
    check_leave_of_a_voter(*peers)
    check_dead_peers(*peers)


def main(given, _):
    for _ in range(given.rounds):
        for check in (one_round, faults_round):
            with Cluster(given.program) as cluster:
                check(cluster, Admin(given))


if __name__ == "__main__":
    judge.run(main, __doc__, rounds=10, short_rounds=1)
