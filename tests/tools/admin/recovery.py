#!/usr/bin/env python3
"""Tests phoenix-admin raft: the status of a Raft group, changes of its members, and its recovery after data directories were
damaged, copied or lost.

  recovery.py PHOENIX_PEER [--seed N] [--short]

phoenix-admin must be in the same build or installation.
"""

import json
import shutil
import subprocess
import time

import search_path  # noqa: F401
import judge
from judge import expect, say
from peers.processes import Cluster, best_of, expect_timely, within
from peers.resp import ReplyError
from raft_group import Admin, access_to, ask, leader_of, start_group, status_of, until_served

VALUE = "a value that is easy to find on the disk"


class Operator:
    """Runs phoenix-admin raft, by default with the addresses of all peers."""

    def __init__(self, given, peers):
        self.admin, self.peers = Admin(given), peers

    def run(self, *words, at=None):
        return self.admin.run("raft", *words, at=self.peers if at is None else at)

    def expect(self, status, text, *words, at=None):
        self.admin.expect(status, text, "raft", *words, at=self.peers if at is None else at)


def refusal_of(peer, *command):
    try:
        return f"no error, but {ask(peer, *command)}"
    except ReplyError as error:
        return str(error)


def copy_directory(peer):
    """Copies the Raft directory, which makes the peer a new member. A copy of the whole directory would not start."""
    present, old = peer.data / "raft", peer.data / "old"
    present.rename(old)
    subprocess.run(["cp", "-a", old, present], check=True)
    shutil.rmtree(old)


def start(peers):
    for peer in peers:
        peer.start()
    for peer in peers:
        within(20, lambda: status_of(peer).get("role", "starting") != "starting", f"{peer.name} to read its data")


def kill(peers):
    for peer in peers:
        peer.kill()


def until_all_vote(peers):
    def votes(peer):
        now = status_of(peer)
        return not now["old_voters"] and any(f" disk={now['disk']} " in each for each in now["voters"])

    within(20, lambda: all(map(votes, peers)), "all peers to be voters")
    for peer in peers:
        expect(until_served(peer, "GET", "raft:tea") == VALUE, f"expected the value at {peer.name}")


def transfer(peers, heir, request):
    """Makes `heir` the leader. If `heir` is paused for an election timeout, the transfer fails, or another peer takes over."""
    said = request()
    has_moved = said in ("no error, but OK", f"Node {heir.number} leads the group.\n")
    expect(has_moved or "did not take over" in said, f"expected a transfer, found {said}")
    expect_timely(has_moved and leader_of(peers) is heir and "raft_role:leader" in ask(heir, "INFO", "raft"),
                  f"expected {heir.name} to lead after a transfer ({said})")


def check_commands(peers, operator):
    first, second, third = peers
    leader_of(peers)
    operator.expect(0, "leader", "status")
    operator.expect(1, "a majority of the voters answers (nodes 1,2,3 of 1,2,3)", "recover")
    expect("exists already" in refusal_of(first, "PHOENIX.RAFT", "BOOTSTRAP"), "expected a second group to be refused")
    operator.expect(2, "ADDRESS: expected HOST:PORT", "recover", "nowhere")
    operator.expect(2, "ADDRESS is required", "status", *access_to(first), at=[])
    operator.expect(0, "--listen addresses", "status", "--help", at=[])
    for surplus in ("BOOTSTRAP", "a", "b"), ("STATUS", "a"), ("ADD", 3, "a"), ("ADD", 3, "PRIORITY", -1), ("RESOLVE", "1-"):
        expect(refusal_of(first, "PHOENIX.RAFT", *surplus).startswith("ERR expected"), f"expected {surplus} to be refused")
    ask(second, "PHOENIX.RAFT", "ADD", 3, "LEARNER", "PRIORITY", 7)
    learners = status_of(second)["learners"]
    expect(learners == [f"node=3 disk={status_of(third)['disk']} priority=7"], f"expected a learner, found {learners}")
    ask(second, "PHOENIX.RAFT", "ADD", 3)
    best_of(3, transfer, peers, second, lambda: refusal_of(third, "PHOENIX.RAFT", "TRANSFER", 2))
    until_all_vote(peers)
    expect(status_of(third)["leader_reason"] and status_of(third)["events"], "expected the status to explain the change of the leader")


def check_changes(peers, operator):
    first, second, third = peers
    operator.expect(1, "exists already", "bootstrap", at=first)
    operator.expect(1, "expected one of the groups keys, found tea", "remove", 3, "--group", "tea", at=first)
    operator.expect(0, "Node 3 is no member", "remove", 3, at=first)
    expect([each.split()[0] for each in status_of(second)["voters"]] == ["node=1", "node=2"], "expected two voters")
    operator.expect(0, "Node 3 is a member", "add", 3, "--learner", "--priority", 7, at=second)
    learners = status_of(second)["learners"]
    expect(learners == [f"node=3 disk={status_of(third)['disk']} priority=7"], f"expected a learner, found {learners}")
    operator.expect(0, "Node 3 is a member", "add", 3, at=second)
    until_all_vote(peers)
    best_of(3, transfer, peers, first, lambda: operator.run("transfer", 1, at=third)[1])
    found = json.loads(operator.admin.expect(0, VALUE, "get", "raft:tea", "--group", "keys", at=third))
    expect([found["value"], found["revision"]] == ask(first, "PHOENIX.RAFT", "REVISION", "raft:tea"), f"expected the key, found {found}")
    operator.admin.expect(1, "the group lacks this key", "get", "raft:coffee", "--group", "keys", at=third)


def change_byte(peers):
    victim = peers[0]
    disk = status_of(victim)["disk"]
    # Write more after `VALUE`. If the damage were in the last write, the journal would mistake it for a torn write.
    for _ in range(3):
        ask(victim, "INCR", "raft:later")
    victim.kill()
    files = [path for path in (victim.data / "raft").rglob("*") if path.is_file() and VALUE.encode() in path.read_bytes()]
    expect(files, "expected the value in a file")
    for path in files:
        with open(path, "r+b") as file:
            file.seek(file.read().index(VALUE.encode()))
            file.write(b"A")
    start([victim])
    expect(until_served(victim, "GET", "raft:tea") == VALUE, "expected the original value after a byte was changed")
    expect(status_of(victim)["disk"] != disk and "damaged" in victim.log_text(), "expected the peer to report the damage, and to join again")
    until_all_vote(peers)


def copy_one(peers, operator):
    kept, copied, _ = peers
    kill(peers)
    copy_directory(copied)
    start([kept, copied])
    with kept.client() as client:
        try:
            client("GET", "raft:tea")
            expect(False, "a peer with a copied directory has voted")
        except ReplyError as error:
            expect(str(error).startswith("CLUSTERDOWN"), f"expected CLUSTERDOWN, found {error}")
    operator.expect(1, "has a copied data directory", "status")
    operator.expect(1, "no answer from", "status")
    # After a restart, the peer may not know yet that the value was committed.
    with kept.client() as client:
        try:
            stale = client.pipeline([("READONLY",), ("GET", "raft:tea")])[1]
            expect(stale == VALUE, f"expected a stale read without a majority, found {stale}")
        except ReplyError as error:
            expect("only a leader can tell" in str(error), f"expected a wait for a leader, found {error}")
    start(peers[2:])
    until_all_vote(peers)


def copy_all(peers, operator):
    behind, *others = peers
    behind.kill()
    until_served(others[0], "SET", "raft:last", "1")
    kill(others)
    for peer in peers:
        copy_directory(peer)
    start(peers)
    # A peer refuses to recover during its first 5 s.
    within(30, lambda: operator.run("recover")[0] == 0 or time.sleep(0.5), lambda: f"a recovery, found:\n{operator.run('recover')[1]}\n")
    survivor = within(30, lambda: next((peer for peer in peers if status_of(peer)["role"] == "leader"), None), "a leader")
    expect(ask(survivor, "GET", "raft:last") == "1", "expected the survivor to have the last write")
    operator.expect(1, "a majority of the voters answers", "recover")
    rejoining = [peer for peer in peers if peer is not survivor]
    empty_directories(rejoining)
    add_to(survivor, rejoining)
    until_all_vote(peers)


def empty_directories(peers):
    kill(peers)
    for peer in peers:
        shutil.rmtree(peer.data / "raft")
    start(peers)


def add_to(member, peers):
    for peer in peers:
        until_served(member, "PHOENIX.RAFT", "ADD", peer.number)


def lose_all(peers, operator, admin, folder):
    admin.expect(0, "Saved", "backup", folder / "monday", at=peers[0])
    fence = ask(peers[0], "PHOENIX.RAFT", "REVISION", "raft:last")[1]
    empty_directories(peers)
    operator.expect(1, "no peer that answers has data", "recover")
    kill(peers)
    for peer in peers:
        shutil.rmtree(peer.data)
        peer.command += ["--restore", str(folder / "monday")]
    start(peers)
    within(30, lambda: operator.run("bootstrap", at=peers[0])[0] == 0 or time.sleep(0.2), "a new group")
    add_to(peers[0], peers[1:])
    until_all_vote(peers)
    ask(peers[1], "SET", "raft:last", "2")
    expect(ask(peers[1], "PHOENIX.RAFT", "REVISION", "raft:last")[1] > fence, "expected revisions to go on increasing")


def roll_back(peers, operator):
    witness, victim, behind = peers
    present, earlier = victim.data / "raft", victim.data / "earlier"
    kill([victim, behind])
    subprocess.run(["cp", "-a", present, earlier], check=True)
    start([victim])
    # Each write records the commit of the previous one.
    for _ in range(2):
        until_served(witness, "INCR", "raft:lost")
    kill([witness, victim])
    # The file with the disk id keeps its inode, as in the snapshot of a volume.
    (present / "disk").replace(earlier / "disk")
    shutil.rmtree(present)
    earlier.rename(present)
    start([victim, behind])
    until_served(victim, "SET", "raft:lost", "gone")
    start([witness])
    within(30, lambda: "contradicted-*" in status_of(witness)["alarm"], "the peer to keep a copy of its log")
    expect(until_served(witness, "GET", "raft:lost") == "gone", "expected all peers to agree again")
    operator.expect(1, "raises an alarm", "status")


def judge_recovery(given, _):
    with Cluster(given.program) as cluster:
        peers = start_group(cluster)
        operator = Operator(given, peers)
        ask(peers[0], "SET", "raft:tea", VALUE)
        check_commands(peers, operator)
        check_changes(peers, operator)
        change_byte(peers)
        say("a changed byte was noticed")
        copy_one(peers, operator)
        say("a copied directory did not vote")
        copy_all(peers, operator)
        say("the group was recovered after all directories were copied")
        lose_all(peers, operator, Admin(given), cluster.folder)
        say("the group was restored from a backup")
        roll_back(peers, operator)
        say("the loss of writes on a volume that was rolled back raised an alarm")


if __name__ == "__main__":
    judge.run(judge_recovery, __doc__, rounds=1, short_rounds=1)
