#!/usr/bin/env python3
"""The commands of docs/gateway.md move all keys from redis-server to a cluster."""

import re
import subprocess
import time
from pathlib import Path

import search_path  # noqa: F401
import judge
from judge import expect
from peers.processes import HOST, Cluster, Process, free_ports
from raft_group import ask, start_group

PAGE = Path(__file__).resolve().parents[3] / "docs/gateway.md"
BINARY = bytes(range(256)) + b"\r\n"


def fill(server, random):
    with server.client() as client:
        client.pipeline(("SET", b"n%d" % number, number) for number in range(1100))
        client("MSET", "", "", BINARY, BINARY, "large", random.randbytes(1_100_000))
        client("SADD", "set", "", BINARY, *range(700))
        client("HSET", "hash", BINARY, "", *range(1400))
        client("HSET", "wide", *(word for name in "abc" for word in (name, name * 200_000)))
        for key in "n1", "set", "hash":
            client("PEXPIREAT", key, int(time.time() * 1000) + 3_600_000)


def contents(server):
    readers = {"string": "GET", "set": "SMEMBERS", "hash": "HGETALL"}
    with server.client() as client:
        client("HELLO", 3)
        keys = [key.encode(errors="surrogateescape") for key in client("KEYS", "*")]
        types = client.pipeline(("TYPE", key) for key in keys)
        values = client.pipeline((readers[kind], key) for kind, key in zip(types, keys))
        return dict(zip(keys, zip(values, client.pipeline(("PEXPIRETIME", key) for key in keys))))


def check(given, random):
    judge.tool("redis-cli")
    program = judge.tool("redis-server", "redis-server")
    section = re.search(r"^## Move data from Redis\n(.*?)^## ", PAGE.read_text(), re.M | re.S)[1]
    commands, = re.findall(r"(?:^    .*\n)+", section, re.M)
    with Cluster(given.program) as cluster:
        _, peer = start_group(cluster, 2)
        port = free_ports(1)[0]
        redis = Process("redis-server", [program, "--port", port, "--bind", HOST, "--save", "", "--dir", cluster.folder],
                        port, cluster.folder / "redis.log")
        cluster.others.append(redis)
        fill(redis.start().ready(), random)
        wanted = contents(redis)

        def shell(script, status=0):
            words = {"6379": port, "6401": peer.port}
            script = re.sub("|".join(words), lambda found: str(words[found[0]]), script)
            done = subprocess.run(["sh", "-ec", script], cwd=cluster.folder, capture_output=True, timeout=120)
            expect(done.returncode == status, f"expected status {status} from {script}, found {done.returncode}: {done.stderr[-500:]}")
            return done

        def expect_all(server):
            found = contents(server)
            wrong = [key for key in wanted.keys() | found.keys() if wanted.get(key) != found.get(key)]
            expect(not wrong, f"expected the original keys at {server.name}, but these differ: {wrong[:10]}")

        shell(commands)
        expect_all(peer)

        with redis.client() as client:
            client.pipeline([("LPUSH", "jobs", 1), ("SELECT", 1), ("SET", "n2", "of another database")])
        ask(peer, "FLUSHALL")
        expect(b"errors: 3," in shell(commands, 1).stdout, "expected errors for the list and the other database")
        expect_all(peer)

        with redis.client() as client:
            client.pipeline([("FLUSHALL",), ("SET", "raft:count", 7), ("SET", "raft:lock", BINARY, "EX", 3600)])
        shell(commands)
        with peer.client() as client:
            count, lock, left = client.pipeline([("INCR", "raft:count"), ("GET", "raft:lock"), ("TTL", "raft:lock")])
        expect(count == 8 and lock.encode(errors="surrogateescape") == BINARY and 3000 < left <= 3600,
               f"expected the consensus keys, found {count}, {lock!r} and a TTL of {left}")


if __name__ == "__main__":
    judge.run(check, __doc__, 1, 1)
