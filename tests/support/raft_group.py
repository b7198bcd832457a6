"""Shared code for the tests of `raft:` keys: a group of peers, and clients that reconnect."""

import contextlib
import subprocess
import threading
import time

import judge
from judge import expect
from peers.processes import HOST, free_ports, within
from peers.resp import ReplyError, encode


def access_to(peer):
    """Returns the flags with which phoenix-admin is admitted by a peer."""
    return [word for flag in ("--cluster", "--secret-file") for word in (flag, peer.command[peer.command.index(flag) + 1])]


class Admin:
    def __init__(self, given):
        self.program = judge.program_beside(given.program, "admin")

    def command(self, *words, at=None):
        """`at` is a peer, or a list of peers."""
        peers = at if isinstance(at, (list, tuple)) else [at] if at else []
        return [self.program, *map(str, words), *(f"{HOST}:{peer.listen}" for peer in peers), *(access_to(peers[0]) if peers else ())]

    def run(self, *words, at=None):
        """Returns the exit status and the output."""
        done = subprocess.run(self.command(*words, at=at), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=90)
        return done.returncode, done.stdout

    def expect(self, status, text, *words, at=None):
        found, said = self.run(*words, at=at)
        expect(found == status and text in said, f"expected status {status} and '{text}' from {words}, found {found}:\n{said}")
        return said


def start_group(cluster, size=3, options=()):
    """Starts peers with data on disk, and makes them all voters. Each peer gets the attribute `data`, its directory."""
    ports = free_ports(size)
    for number, port in enumerate(ports, 1):
        data = cluster.folder / f"data{number}"
        cluster.add(number, port, [other for other in ports if other != port], options=("--data", data, *options)).data = data
    peers = cluster.start()
    ask(peers[0], "PHOENIX.RAFT", "BOOTSTRAP")
    for last, added in zip(peers, peers[1:]):
        ask(last, "PHOENIX.RAFT", "ADD", added.number)
    return peers


def ask(peer, *command):
    with peer.client() as client:
        return client(*command)


def status_of(peer):
    """Returns PHOENIX.RAFT STATUS as a dictionary, which is empty if the peer does not answer."""
    try:
        with peer.client(timeout=10) as client:
            client("HELLO", 3)
            return client("PHOENIX.RAFT", "STATUS")
    except OSError:
        return {}


def leader_of(peers):
    """Waits until all peers know the same leader, and returns it."""
    def agreed():
        known = {status_of(peer).get("leader") for peer in peers}
        return next((peer for peer in peers if known == {peer.number}), None) or time.sleep(0.02)

    return within(30, agreed, "all peers to know the same leader")


def until_served(peer, *command):
    """Repeats a command until it succeeds, and returns its reply."""
    begun = time.monotonic()
    while True:
        try:
            return ask(peer, *command)
        except (OSError, ReplyError) as error:
            expect(time.monotonic() - begun < 30, f"expected {command[0]} to succeed at {peer.name} within 30 s, found: {error}")
            time.sleep(0.005)


def send_concurrently(peer, commands, connections=50):
    """Spreads commands over several connections, so that writes to consensus keys share commits. Returns the replies."""
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(peer.client()) for _ in range(connections)]
        for place, client in enumerate(clients):
            client.socket.sendall(b"".join(map(encode, commands[place::connections])))
        return [clients[place % connections].reply() for place in range(len(commands))]


def is_outage(error):
    return isinstance(error, OSError) or str(error).startswith(("CLUSTERDOWN", "UNKNOWN"))


class Clients:
    """Within a `with` block, runs threads that call step(connection) in a loop; `each` is the number of threads per
    peer. The threads reconnect after an outage. Any other exception fails the test."""

    def __init__(self, peers, each, step):
        self.step, self.errors = step, []
        self.may_end = threading.Event()
        self.threads = [threading.Thread(target=self.run, args=(peer,), daemon=True) for peer in peers for _ in range(each)]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, failure, *_):
        self.may_end.set()
        if failure is None:
            for thread in self.threads:
                thread.join()
            self.check()

    def check(self):
        if self.errors:
            raise self.errors[0]

    def run(self, peer):
        while not self.may_end.is_set():
            try:
                with peer.client(timeout=15) as connection:
                    while not self.may_end.is_set():
                        self.step(connection)
            except Exception as error:
                if not is_outage(error):
                    self.errors.append(error)
                    return
                time.sleep(0.05)
