#!/usr/bin/env python3
"""Redis clients that use the peers as their sentinels stay with one peer, and move to another when it is killed.

  failover.py PHOENIX_PEER [--install] [--only NAME] [--rounds N] [--short]

The first part checks the replies to SENTINEL and ROLE, and the rotation of a password. --short runs only this part.

In the second part, redis-py and redis-rb from Debian, and ioredis from npm, each write throughout. Each round kills the
peer that the client uses, and restarts it. The client may see one error, and must not return to the restarted peer. Its
first sentinel is a peer that never finishes loading. --install works as in programs.py. For other versions of the
libraries, set PYTHONPATH or RUBYLIB.

The clients in apps/ take the master's name, the password and the ports. They print lines of JSON with the events "ready"
(the library's version), "done" (the number of the write, and the id of the peer) and "error".
"""

import socket
import subprocess
from itertools import groupby
from types import SimpleNamespace

import judge
import libraries
import programs
from judge import expect, say
from peers.processes import HOST, Cluster, Process, free_ports, within
from peers.resp import Client, ReplyError, encode

NAME = "tea"
OLD, NEW = "old sesame", "new sesame"
STEPS = 200 # the number of writes before and after each kill and restart

LIBRARIES = (
    SimpleNamespace(name="redis-py", packages=("python3-redis",), modules=(),
                    command=lambda: ["/usr/bin/python3", "-B", programs.APPS / "failover.py"]),
    SimpleNamespace(name="ioredis", packages=(), modules=("ioredis",), command=lambda: programs.node_command("failover.mjs")),
    SimpleNamespace(name="redis-rb", packages=("ruby-redis",), modules=(), command=lambda: ["ruby", programs.APPS / "failover.rb"]),
)


def log_in(port, host=HOST, password=OLD):
    client = Client(port, host)
    client("AUTH", password)
    return client


def password_file(cluster, text):
    path = cluster.folder / "password"
    path.write_bytes(text.encode())
    path.chmod(0o600)
    return path


def add_peer(cluster, listen, dials, *options):
    options = ("--requirepass-file", cluster.folder / "password", *options)
    peer = cluster.add(len(cluster.peers) + 1, listen, dials, options=options)
    peer.client = lambda: log_in(peer.port)
    return peer


def start_loading_peer(cluster, listen, absent, *options):
    """Starts a peer that keeps loading until another one listens at the port `absent`."""
    peer = add_peer(cluster, listen, [absent], *options).start()
    within(60, lambda: "for clients:" in peer.log_text() or peer.answers(), f"{peer.name} to open its ports")
    return peer


def expect_reply(client, command, expected):
    try:
        found = client(*command.split())
    except ReplyError as error:
        found = f"-{error}"
    is_error = isinstance(expected, str) and expected.startswith("-")
    expect(str(found).startswith(expected) if is_error else found == expected, f"{command}: expected {expected}, found {found}")


def check_unready_peer(peer):
    with peer.client() as client:
        for protocol in 2, 3:
            client("HELLO", protocol)
            expect_reply(client, "PING", "-LOADING")
            expect_reply(client, "SENTINEL GET-MASTER-ADDR-BY-NAME any", None)
            expect_reply(client, "SENTINEL MASTERS", [])
            expect_reply(client, "SENTINEL MASTER any", "-ERR No such master with that name: this peer is not ready (loading")
            expect_reply(client, "SENTINEL SENTINELS any", [])
            expect_reply(client, "ROLE", ["sentinel", []])


def check_ready_peer(peer):
    def master(name, protocol):
        fields = {"name": name, "ip": HOST, "port": str(peer.port), "flags": "master", "role-reported": "master",
                  "num-slaves": "0", "num-other-sentinels": "0", "quorum": "1"}
        return fields if protocol == 3 else [word for field in fields.items() for word in field]

    with peer.client() as client:
        for protocol in 2, 3:
            client("HELLO", protocol)
            expect_reply(client, "sentinel get-master-addr-by-name any", [HOST, str(peer.port)])
            expect_reply(client, "SENTINEL MASTERS", [master(NAME, protocol)])
            expect_reply(client, "SENTINEL MASTER any", master("any", protocol))
            expect_reply(client, "ROLE", ["master", 0, []])
            for others in "SENTINELS", "REPLICAS", "SLAVES":
                expect_reply(client, f"SENTINEL {others} any", [])
        expect_reply(client, "SENTINEL MASTER", "-ERR wrong number of arguments")
        expect_reply(client, "SENTINEL FAILOVER any", "-ERR unknown subcommand")
        expect(client("SENTINEL", "HELP")[0].startswith("SENTINEL <subcommand>"), "expected a help text")
        expect_reply(client, "PUBLISH +switch-master elsewhere", "-ERR the channel +switch-master is reserved")
        expect_reply(client, "SUBSCRIBE +switch-master", ["subscribe", "+switch-master", 1])
    with peer.client() as client:
        client("ACL", "SETUSER", "app", "on", "nopass", "+@connection")
        client("AUTH", "app", "any")
        expect_reply(client, "SENTINEL GET-MASTER-ADDR-BY-NAME any", [HOST, str(peer.port)])
    with Client(peer.port) as stranger:
        expect_reply(stranger, "SENTINEL MASTERS", "-NOAUTH")


def check_address(port, host, expected):
    with log_in(port, host) as client:
        expect_reply(client, "SENTINEL GET-MASTER-ADDR-BY-NAME any", [expected, str(port)])


def check_unix_socket(path):
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(30)
        connection.connect(str(path))
        connection.sendall(encode(["AUTH", OLD]) + b"SENTINEL MASTERS\r\nQUIT\r\n")
        replies = connection.makefile("rb").read()
        expect(b"cannot name a Unix socket" in replies, f"expected an error on a Unix socket, found {replies}")


def check_rotation(cluster, peer):
    def accepts(password):
        try:
            log_in(peer.port, password=password).close()
            return True
        except ReplyError:
            return False

    expect(accepts(OLD) and accepts(NEW) and not accepts(""), "expected each of the two lines to be a password")
    expect("each is accepted as a password" in peer.log_text(), "expected a warning about the second password")
    with peer.client() as client:
        client("ACL", "SETUSER", "default", f"<{OLD}")
    expect(accepts(NEW) and not accepts(OLD), "expected ACL SETUSER to end the rotation")
    for text, words in (("a\nb\nc\n", "expected one or two passwords"), ("\nb\n", "expected a password"),
                        ("a\n\nb\n", "expected a password"), ("a" * 76 + "\nb==\n", "was wrapped")):
        password_file(cluster, text)
        result = subprocess.run([*peer.command, "--check-config"], capture_output=True, text=True)
        expect(result.returncode != 0 and words in result.stderr, f"{text!r}: expected '{words}', found {result.stderr}")


def check_replies(given):
    with Cluster(given.program, NAME) as cluster:
        password_file(cluster, f"{OLD}\r\n{NEW}\r\n")
        first_port, second_port, wildcard = free_ports(3)
        path = cluster.folder / "peer.sock"
        first = start_loading_peer(cluster, first_port, second_port, "--resp", f"0.0.0.0:{wildcard}", "--unixsocket", path)
        check_unready_peer(first)
        second = add_peer(cluster, second_port, [first_port], "--resp-advertise", "second.example:0").start().ready()
        check_ready_peer(first.ready())
        check_address(wildcard, "127.0.0.2", "127.0.0.2")
        check_address(second.port, HOST, "second.example")
        check_unix_socket(path)
        check_rotation(cluster, first)
    say("passed   SENTINEL, ROLE and two passwords")


class Writer(libraries.Worker):
    def __init__(self, library, peers, folder):
        command = [*library.command(), NAME, OLD, *(peer.port for peer in peers)]
        Process.__init__(self, library.name, command, None, folder / "writer.log")

    def advance(self):
        goal = len(self.events("done")) + STEPS
        self.until(lambda: len(self.events("done")) >= goal, f"to complete {STEPS} more writes")


def check_library(given, library):
    with Cluster(given.program, NAME) as cluster:
        password_file(cluster, OLD)
        ports = free_ports(3)
        for port in ports:
            add_peer(cluster, port, [other for other in ports if other != port])
        peers = {peer.number: peer for peer in cluster.start()}
        loading = start_loading_peer(cluster, *free_ports(2))
        writer = Writer(library, [loading, *peers.values()], cluster.folder)
        cluster.others.append(writer.start())
        writer.advance()
        expect(not writer.events("error"), f"expected {library.name} to skip the loading peer, found {writer.events('error')[:3]}")
        for _ in range(given.rounds):
            known = len(writer.events("error"))
            victim = peers[writer.events("done")[-1][1]]
            victim.kill()
            writer.advance()
            victim.start().ready()
            writer.advance()
            errors = writer.events("error")[known:]
            expect(len(errors) <= 1, f"expected at most one error of {library.name}, found {len(errors)}: {errors[:3]}")
        done = writer.events("done")
        visited = [number for number, _ in groupby(number for _, number in done)]
        expect(len(visited) == given.rounds + 1, f"expected {library.name} to move once for each kill, found the peers {visited}")
        steps = [str(step) for step, _ in done[-STEPS:]]
        for peer in peers.values():
            with peer.client() as client:
                within(30, lambda: client("MGET", *(f"step:{step}" for step in steps)) == steps, f"the last writes at {peer.name}")
        say(f"passed   {library.name} {writer.events('ready')[0]}: {len(done)} writes at the peers {visited}, "
            f"{given.rounds} kills, {len(writer.events('error'))} errors")


def check(given, _):
    check_replies(given)
    if given.short:
        return
    chosen = [library for library in LIBRARIES if given.only in (None, library.name)]
    if given.install:
        programs.install(chosen)
    available = [library for library in chosen if programs.is_available(library)]
    for library in available:
        check_library(given, library)
    if not available:
        judge.skip("none of the libraries is installed")


def add_options(parser):
    parser.add_argument("--install", action="store_true", help="install missing libraries first, with apt-get and npm")
    parser.add_argument("--only", choices=[library.name for library in LIBRARIES], help="run only one library")


if __name__ == "__main__":
    judge.run(check, __doc__, rounds=3, short_rounds=1, add_options=add_options)
