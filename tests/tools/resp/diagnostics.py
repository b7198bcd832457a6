#!/usr/bin/env python3
"""Large keys show in MEMORY USAGE, the clients' activity in INFO, and crashes in the log.

The part on redis-cli --memkeys is left out if that program is not installed.
"""

import re
import resource
import shutil
import signal
import subprocess
import time

import search_path  # noqa: F401
import judge
from judge import expect, say
from peers.processes import HOST, Cluster, free_ports, within
from peers.resp import ReplyError, encode
from raft_group import ask, until_served

PLACED = [f"p:{number}" for number in range(8)] # on both peers


def start_peers(cluster, size, factor):
    """Starts voters that also have placed keys. Each peer gets the attribute `metrics`, its HTTP port."""
    ports = free_ports(size)
    for number, port in enumerate(ports, 1):
        metrics = free_ports(1)[0]
        options = ("--metrics", f"{HOST}:{metrics}", "--data", cluster.folder / f"data{number}", "--memory-max", "256MiB",
                   "--placed-prefix", "p:", "--placed-shards", 8, "--placed-factor", factor)
        cluster.add(number, port, [other for other in ports if other != port], options=options).metrics = metrics
    peers = cluster.start()
    ask(peers[0], "PHOENIX.RAFT", "BOOTSTRAP")
    for last, added in zip(peers, peers[1:]):
        ask(last, "PHOENIX.RAFT", "ADD", added.number)
    for key in "raft:first", *PLACED:
        until_served(peers[0], "SET", key, 1)
    return peers


def error_of(client, *command):
    try:
        client(*command)
    except ReplyError as error:
        return str(error)
    return ""


def check_memory(client):
    for prefix in "m", "p:{0}", "p:{1}", "p:{2}", "p:{3}":
        client.pipeline([("SET", prefix + "small", "x"), ("SET", prefix + "large", "x" * 100_000), ("SET", prefix + "gone", 1),
                         ("DEL", prefix + "gone"), ("SET", prefix + "expired", 1, "PX", 1),
                         ("SADD", prefix + "set", *(f"{number:0100}" for number in range(300)))])
        time.sleep(0.005)
        small, large, members, gone, expired = (client("MEMORY", "USAGE", prefix + name) for name in ("small", "large", "set", "gone", "expired"))
        exact = client("MEMORY", "USAGE", prefix + "set", "SAMPLES", 0)
        expect(50 < small < 1000 and 100_000 < large < 140_000 and 30_000 < members < 120_000 and abs(exact - members) < exact / 10
               and gone is None and expired is None, f"expected the sizes of '{prefix}', found {small, large, members, exact, gone, expired}")
    for command in ("USAGE",), ("USAGE", "m", "SAMPLES"), ("USAGE", "m", "SAMPLES", -1), ("STATS",), ("USAGE", "raft:first"):
        expect(error_of(client, "MEMORY", *command).startswith("ERR"), f"expected MEMORY {command} to be refused")


def check_memkeys(cluster):
    """redis-cli scans all keys, so it needs a peer that has only ordinary ones."""
    if not shutil.which("redis-cli"):
        return say("redis-cli is not installed")
    one = cluster.add(50, free_ports(1)[0], [], cluster="single").start().ready()
    ask(one, "MSET", "small", "x", "large", "x" * 100_000)
    text = subprocess.run(["redis-cli", "-p", str(one.port), "--memkeys"], capture_output=True, text=True).stdout
    expect(re.search(r"Biggest string found .*large.* has 1\d{5} bytes", text), f"expected the largest key from --memkeys, found:\n{text}")


def check_info(peer):
    def info():
        return dict(re.findall(r"^([^#:\s]+):(.*)\r", ask(peer, "INFO"), re.M))

    before, _, after = info(), ask(peer, "ECHO", "x" * 500_000), info()
    expect((before["tcp_port"], before["process_id"]) == (str(peer.port), str(peer.process.pid)), f"expected the port and the id in {before}")
    for name in "total_net_input_bytes", "total_net_output_bytes":
        expect(500_000 < int(after[name]) - int(before[name]) < 550_000, f"expected {name} to count an ECHO once")
    with peer.client() as client:
        client("SET", "brief", 1, "PX", 50)
        client.socket.sendall(encode(("WAIT", 5, 0)))
        within(20, lambda: info()["blocked_clients"] == "1", "a blocked client")
    within(20, lambda: info()["blocked_clients"] == "0", "the blocked client to leave")
    within(20, lambda: info()["expired_keys"] == "1", "an expired key")


def check_crashes(cluster):
    if re.search(rb"__[at]san_init", open(cluster.program, "rb").read()):
        return say("crashes are left to the sanitizer")
    signals = signal.SIGSEGV, signal.SIGBUS, signal.SIGABRT, signal.SIGFPE, signal.SIGILL
    # A peer that dials another answers at once, although it is loading.
    peers = [cluster.add(100 + number, free_ports(1)[0], [1]).start() for number in signals]
    for peer, number in zip(peers, signals):
        until_served(peer, "INFO")
        resource.prlimit(peer.process.pid, resource.RLIMIT_CORE, (0, 0))
        peer.process.send_signal(number)
        expect(peer.process.wait(30) == -number, f"expected {number.name} to end the peer, found status {peer.process.returncode}")
        report = rf"phoenix-peer [\d.]+ has crashed: node {peer.number}, {number.name} sent by process \d+\. Backtrace:\n(.*\[0x\w+\]\n){{4,}}end of"
        expect(re.search(report, peer.log_text()), f"expected a report on {number.name}, found:\n{peer.log_text()}")


def check(given, _):
    with Cluster(given.program) as cluster:
        one, _ = start_peers(cluster, 2, 1)
        check_info(one)
        with one.client() as client:
            check_memory(client)
        check_memkeys(cluster)
        check_crashes(cluster)


if __name__ == "__main__":
    judge.run(check, __doc__, 1, 1)
