#!/usr/bin/env python3
"""Everything works at both ends of a link that drops packets, and no request fails when the link returns.

  broken_link.py PHOENIX_PEER --agent-node AGENT_NODE [--tls] [--rounds N] [--short]

Three peers run in network namespaces. The packets between peers 1 and 2 vanish, first in both directions and then in
one. Within 5 s, peer 3 must relay the link, and each feature must work at both ends. Without --tls, each namespace also
has an agent_node, since only that program has agents' fields.
"""

import itertools
import os
import select
import subprocess
import sys
import time
from pathlib import Path

import search_path  # noqa: F401
import judge
from certificates import certify
from endurance_cluster import Peer
from judge import expect, say
from peers.processes import ENDS_WITH_US, Cluster, Delayed, Failed, within
from peers.resp import ReplyError
from pods_in_order import INSIDE, PASSWORD, run_in_namespaces

REPAIR_SECONDS = 5
WAIT_MS = 3000
AGENT_PORT = 7902
NAMES = (f"name{number}" for number in itertools.count()) # each request has keys and values of its own


def expect_reply(client, wanted, *command):
    found = client(*command)
    expect(found == wanted, f"expected {wanted!r} for {command}, found {found!r}")


class Agent:
    """An agent_node in the namespace of a peer."""

    def __init__(self, program, folder, peer, peers):
        directory = folder / f"agent{peer.number}"
        directory.mkdir()
        command = [*ENDS_WITH_US, *peer.inside, program, peer.number, directory,
                   *(f"{each.address}:{AGENT_PORT}" for each in peers)]
        self.process = subprocess.Popen([str(word) for word in command], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        text=True)

    def ask(self, command):
        print(command, file=self.process.stdin, flush=True)
        expect(select.select([self.process.stdout], [], [], 40)[0], f"expected agent_node to answer '{command}'")
        return self.process.stdout.readline().strip()


class Features:
    """Each method `use_...` makes requests at the peer `here` that need the peer `there`."""

    def __init__(self, given, cluster, peers, agents):
        self.given, self.cluster, self.peers, self.agents = given, cluster, peers, agents

    def all(self):
        """Returns each feature with its arguments, for both ends of the link."""
        one, two, _ = self.peers
        return [(getattr(self, name), *ends) for name in vars(Features) if name.startswith("use_")
                for ends in ((one, two), (two, one))]

    def use_levels(self, here, there, prefix=""):
        key = prefix + next(NAMES)
        with here.client(10) as writer, there.client(10) as reader:
            writer("SET", key, "tea")
            expect_reply(writer, 2, "WAIT", 2, WAIT_MS)
            expect_reply(writer, [1, 2], "WAITAOF", 1, 2, WAIT_MS)
            expect_reply(reader, "tea", "GET", key)

    def use_keyspace(self, here, there):
        self.use_levels(here, there, "p:")

    def use_token(self, here, there):
        key = next(NAMES)
        with here.client(10) as writer, there.client(10) as reader:
            writer("SET", key, "tea")
            expect_reply(reader, "OK", "PHOENIX.REACH", writer("PHOENIX.TOKEN"), WAIT_MS)
            expect_reply(reader, "tea", "GET", key)

    def use_lock(self, here, there):
        key = "raft:" + next(NAMES)
        with here.client(10) as holder, there.client(10) as rival:
            expect_reply(holder, "OK", "SET", key, "holder", "NX", "PX", 60_000)
            expect_reply(rival, None, "SET", key, "rival", "NX", "PX", 60_000)
            expect_reply(rival, "holder", "GET", key)
            expect_reply(holder, 1, "DELEX", key, "IFEQ", "holder")
            expect_reply(rival, None, "GET", key)

    def use_presence(self, here, there):
        room = next(NAMES)
        with here.client(10) as user, there.client(10) as reader:
            user("PHOENIX.PRESENCE", "JOIN", room, "ann", "here")
            within(WAIT_MS / 1000, lambda: reader("PHOENIX.PRESENCE", "LIST", room) == [["ann", "here", here.number]],
                   "the presence entry")

    def use_channel(self, here, there):
        channel = next(NAMES)
        with here.client(10) as publisher, there.client(10) as reader:
            reader("SUBSCRIBE", channel)
            expect_reply(publisher, 1, "PUBLISH", channel, "tea")
            expect(reader.reply() == ["message", channel, "tea"], "expected the message")

    def use_repair(self, here, there):
        here.ask("PHOENIX.REPAIR", there.number)

    def use_backup(self, here, _):
        status, said = self.admin(here, "backup", self.cluster.folder / next(NAMES))
        expect(status == 0, f"expected a backup, found: {said}")

    def use_field(self, here, there):
        if self.agents:
            name = next(NAMES)
            said = self.agents[here].ask(f"claim {name}")
            expect(said.startswith("ok"), f"expected the field to be set, found {said!r}")
            # The reads have the level `all`.
            found = [self.agents[each].ask("owner") for each in (there, here)]
            expect(found == [name, name], f"expected {name} in the field, found {found}")

    def admin(self, peer, *words):
        """Returns the exit status and the output of phoenix-admin."""
        certificates = self.cluster.folder / "certificates"
        command = [judge.program_beside(self.given.program, "admin"), *words, peer.listen, "--cluster", self.cluster.name,
                   "--secret-file", self.cluster.secret_file]
        if self.given.tls:
            command += ["--node-authorities", certificates / "authority.crt", "--node-certificate",
                        certificates / "admin.crt", "--node-key", certificates / "admin.key"]
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=60)
        return done.returncode, done.stdout


def failure_of(use, here, there):
    """Returns None if the feature works."""
    try:
        return use(here, there)
    except (Failed, OSError, ReplyError) as error:
        return f"{use.__name__} at {here.name}: {error}"


def relays_between(one, two):
    """Returns the relay that each end names: 0 for a direct link, and None for no link."""
    return [next((link.get("relay") for link in here.ask("PHOENIX.STATUS")["links"] if link["peer"] == there.number), None)
            for here, there in ((one, two), (two, one))]


def check_cut(features, directions):
    one, two, three = features.peers
    for sender, receiver in directions:
        sender.cut(receiver)
    cut_at = time.monotonic()
    within(REPAIR_SECONDS, lambda: relays_between(one, two) == [3, 3],
           lambda: f"both ends to name the relay 3 (found {relays_between(one, two)})", Delayed)
    say(f"relayed after {time.monotonic() - cut_at:.1f} s")
    for each in features.all():
        while True:
            is_late = time.monotonic() > cut_at + REPAIR_SECONDS
            if not (failure := failure_of(*each)):
                break
            expect(not is_late, f"{REPAIR_SECONDS} s after the cut: {failure}")
    status, said = features.admin(one, "health")
    expect(status == 1 and "node 1 reaches node 2 only through node 3" in said, f"expected a warning, found: {said}")
    status, said = features.admin(three, "may-stop")
    expect(status == 1 and "between nodes 1 and 2" in said, f"expected the relay to be protected, found: {said}")

    for sender, receiver in directions:
        sender.heal(receiver)
    healed_at = time.monotonic()

    def is_direct():
        found = relays_between(one, two)
        expect(None not in found, "expected the link to stay up while it moves back")
        for each in features.all():
            failure = failure_of(*each)
            expect(not failure, f"while the link moves back: {failure}")
        return found == [0, 0]

    within(20, is_direct, "the link to be direct again")
    say(f"direct after {time.monotonic() - healed_at:.1f} s")


def play(given, cluster, peers):
    for peer in peers:
        peer.start_among(peers)
    agents = {} if given.tls else {peer: Agent(given.agent_node, cluster.folder, peer, peers) for peer in peers}
    try:
        features = Features(given, cluster, peers, agents)
        for peer in peers:
            peer.until_ready()
        within(60, lambda: all(len(peer.ask("PHOENIX.RAFT", "STATUS").get("voters", ())) == 3 for peer in peers),
               "three voters")
        for each in features.all():
            within(60, lambda: not failure_of(*each), lambda: f"a start without errors ({failure_of(*each)})")
        one, two, _ = peers
        for _ in range(given.rounds):
            check_cut(features, [(one, two), (two, one)])
            check_cut(features, [(one, two)])
    finally:
        for agent in agents.values():
            agent.process.kill()
            agent.process.wait()


def main(given, _):
    with Cluster(given.program) as cluster:
        (cluster.folder / "password").write_text(PASSWORD)
        (cluster.folder / "password").chmod(0o600)
        if given.tls:
            judge.tool("openssl", "openssl")
            certify(cluster.folder / "certificates", f"admin=phoenix://{cluster.name}/admin")
        peers = [Peer(cluster, number, size=3, has_tls=given.tls) for number in (1, 2, 3)]
        try:
            play(given, cluster, peers)
        finally:
            for peer in peers:
                peer.remove_namespace()


def add_options(parser):
    parser.add_argument("--agent-node", type=Path, required=True, help="the program agent_node")
    parser.add_argument("--tls", action="store_true", help="protect the links of the peers with TLS")


if __name__ == "__main__":
    if INSIDE not in os.environ:
        with Cluster("") as outer:
            sys.exit(run_in_namespaces(outer))
    judge.run(main, __doc__, rounds=3, short_rounds=1, add_options=add_options)
