#!/usr/bin/env python3
"""Stock Redis clients work with strings, counters, sets, hashes, expiry and pub/sub, and take a lock on a consensus key.

  clients.py PHOENIX_PEER [--install] [--only data|lock]

The clients are redis-cli and redis-py from Debian, and node-redis from npm. Each logs in with a password, writes at one
of three peers, and reads at another. A missing client is an error; --install works as in programs.py. Not part of CI.
"""

import os
import select
import subprocess
from types import SimpleNamespace

import search_path  # noqa: F401
import judge
import programs
from judge import expect, say
from peers.processes import HOST, Cluster, within
from peers.resp import Client
from raft_group import start_group, until_served

PASSWORD = "sesame"
NEEDED = SimpleNamespace(name="the clients", packages=("redis-tools", "python3-redis"), modules=("redis",))
ENVIRONMENT = {**os.environ, "REDISCLI_AUTH": PASSWORD}


class GuardedCluster(Cluster):
    """Its peers have a password, with which their client() logs in."""

    def add(self, *arguments, options=()):
        def client(timeout=30.0):
            made = Client(peer.port, timeout=timeout)
            made("AUTH", PASSWORD)
            return made

        peer = super().add(*arguments, options=(*options, "--requirepass", PASSWORD))
        peer.client = client
        return peer


def cli_command(peer, line):
    return ["redis-cli", "-h", HOST, "-p", str(peer.port), *line.split()]


def cli(peer, line):
    return subprocess.run(cli_command(peer, line), env=ENVIRONMENT, capture_output=True, text=True, timeout=90).stdout.split()


def expect_replies(peer, *pairs):
    for line, expected in pairs:
        found = cli(peer, line)
        expect(found == expected.split(), f"redis-cli {line}: expected '{expected}', found {found}")


def use_data(here, there):
    expect_replies(here, ("SET text green", "OK"), ("APPEND text tea", "8"), ("INCRBY count 5", "5"), ("DECR count", "4"),
                   ("SADD set a b", "2"), ("SREM set a", "1"), ("HSET hash sort green cups 1", "2"), ("HINCRBY hash cups 1", "2"),
                   ("SET brief 1 PX 1", "OK"), ("EXPIRE hash 1000", "1"))
    expect_replies(there, (f"PHOENIX.REACH {cli(here, 'PHOENIX.TOKEN')[0]} 60000", "OK"), ("MGET text count", "greentea 4"),
                   ("SMEMBERS set", "b"), ("HGETALL hash", "cups 2 sort green"))
    expect(int(cli(there, "TTL hash")[0]) > 0, "expected the hash to have a deadline")
    within(60, lambda: cli(there, "EXISTS brief") == ["0"], "a key to expire")
    with subprocess.Popen(cli_command(there, "SUBSCRIBE news"), env=ENVIRONMENT, stdout=subprocess.PIPE, bufsize=0) as subscriber:
        def expect_lines(*lines):
            for line in lines:
                found = select.select([subscriber.stdout], [], [], 60)[0] and subscriber.stdout.readline().decode().strip()
                expect(found == line, f"expected the subscriber to print '{line}', found '{found}'")

        try:
            expect_lines("subscribe", "news", "1")
            expect_replies(here, ("PUBLISH news ready", "1"))
            expect_lines("message", "news", "ready")
        finally:
            subscriber.kill()


def use_lock(here, there):
    expect_replies(here, ("SET raft:cli ann NX PX 100000", "OK"), ("SET raft:cli ann IFEQ ann PX 900000", "OK"))
    expect_replies(there, ("SET raft:cli bob NX PX 100000", ""), ("DELEX raft:cli IFEQ bob", "0"))
    expect(int(cli(there, "PTTL raft:cli")[0]) > 100_000, "expected the lock to be extended")
    expect_replies(here, ("DELEX raft:cli IFEQ ann", "1"))
    expect_replies(there, ("SET raft:cli bob NX PX 100000", "OK"))


PARTS = {"data": use_data, "lock": use_lock}


def check(given, _):
    if given.install:
        programs.install([NEEDED])
    expect(programs.is_available(NEEDED), "expected all three clients to be installed")
    with GuardedCluster(given.program) as cluster:
        _, here, there = start_group(cluster)
        until_served(here, "SET", "raft:first", 1, "PX", 1000)
        for part in [given.only] if given.only else PARTS:
            PARTS[part](here, there)
            say(f"passed   redis-cli: {part}")
            for name, command in (("redis-py", ["/usr/bin/python3", "-B", programs.APPS / "client.py"]),
                                  ("node-redis", programs.node_command("client.mjs"))):
                done = subprocess.run([*command, part, str(here.port), str(there.port), PASSWORD], capture_output=True, text=True,
                                      timeout=300)
                expect(done.returncode == 0, f"expected {name} to pass the part '{part}', found: {done.stderr[-2000:]}")
                say(f"passed   {name}: {part}")


def add_options(parser):
    parser.add_argument("--install", action="store_true", help="install missing clients first, with apt-get and npm")
    parser.add_argument("--only", choices=PARTS, help="run only one part")


if __name__ == "__main__":
    judge.run(check, __doc__, 1, 1, add_options)
