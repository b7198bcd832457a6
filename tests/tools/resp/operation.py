#!/usr/bin/env python3
"""Peers cope with the everyday behaviour of machines, service managers, load balancers and shells.

  operation.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

Each scene (a function below) reproduces a problem that users of other servers have reported. A round runs all scenes
with each I/O driver.
"""

import ctypes.util
import fcntl
import json
import os
import signal
import socket
import subprocess
import threading
import time

import search_path  # noqa: F401
import judge
from judge import expect, say
from peers.processes import HOST, Cluster, Delayed, best_of, expect_timely, free_ports, within

DRIVERS = ("uring", "asio")
PAGE_BYTES = 4096
STALL_SECONDS = 1 # the longest time that a reply may take when nobody reads the log
SUSPENDED_SECONDS = 8 # longer than the timeout of a silent link


def read_everywhere(peers, command, right):
    """Waits until all peers answer a command with the expected reply."""
    replies = []

    def agree():
        replies.clear()
        for peer in peers:
            with peer.client() as client:
                replies.append(client(*command))
        return replies == [right] * len(peers)
    within(20, agree, lambda: f"{' '.join(command)} to be {right} at all peers (last replies: {replies})")


def hangup(cluster, driver):
    """A peer must survive SIGHUP, which it receives when its terminal closes or its log is rotated. On SIGUSR1,
    it logs its tasks."""
    first, _ = cluster.mesh([driver] * 2)
    first.process.send_signal(signal.SIGHUP)
    with first.client() as client:
        expect(client("PING") == "PONG", "expected a peer to keep running after SIGHUP")
    first.process.send_signal(signal.SIGUSR1)
    within(10, lambda: "awaiting listener::accept_awaiter" in first.log_text(), "a dump of the tasks after SIGUSR1")


def start_with_log_in_pipe(peer):
    """Starts a peer that writes its output and log to a pipe. Returns both ends of the pipe."""
    reads, writes = os.pipe()
    peer.process = subprocess.Popen(peer.command, stdin=subprocess.DEVNULL, stdout=writes, stderr=writes, start_new_session=True)
    peer.ready()
    return reads, writes


def log_without_reader(cluster, driver):
    """A peer writes its log to a pipe that the reader has closed, as happens when journald restarts."""
    first, second = cluster.mesh([driver] * 2)
    first.stop()
    for end in start_with_log_in_pipe(first):
        os.close(end)
    second.kill() # so that the first peer logs the end of the link
    second.start().ready()
    expect(first.answers(), "expected a peer to keep running without a reader of its log")


def stalled_log(cluster, driver):
    """A peer writes its log to a pipe that is full because the reader hangs, as happens after Ctrl-S in a terminal."""
    first, second = cluster.mesh([driver] * 2)
    first.stop()
    reads, writes = start_with_log_in_pipe(first)
    fcntl.fcntl(writes, fcntl.F_SETPIPE_SZ, 16 * PAGE_BYTES)
    # Fill the pipe through a second, non-blocking descriptor, since the peer's own descriptor must stay blocking.
    filler = os.open(f"/proc/self/fd/{writes}", os.O_WRONLY | os.O_NONBLOCK)
    os.write(filler, bytes(16 * PAGE_BYTES))
    second.kill() # so that the first peer logs the end of the link
    second.start()
    times = []
    with first.client() as client:
        def read():
            begun = time.monotonic()
            value = client("GET", "key")
            times.append(time.monotonic() - begun)
            return value

        within(20, lambda: read() is None and second.answers(), "the second peer to answer again")
        with second.client() as other:
            other("SET", "key", "value")
        # When the value arrives, the first peer has logged both the end of the old link and the new link.
        within(20, read, "a write to arrive over the new link")
    for end in (reads, writes, filler):
        os.close(end)
    expect_timely(max(times) < STALL_SECONDS, f"expected fast replies while the log is not read, but one took {max(times):.1f} s")


def half_closed_client(cluster, driver):
    """A client stops sending after the last command, but reads all replies, like `printf COMMANDS | nc HOST PORT`."""
    peer, = cluster.mesh([driver])
    for commands in (1, 100_000):
        with socket.create_connection((HOST, peer.port), timeout=30) as client:
            def send(client=client, commands=commands):
                client.sendall(b"SET key value\r\n" * commands)
                client.shutdown(socket.SHUT_WR)
            sending = threading.Thread(target=send)
            sending.start()
            received = bytearray()
            while data := client.recv(1 << 16):
                received += data
            sending.join()
        expect(received == b"+OK\r\n" * commands, f"expected {commands} replies, found {received.count(b'+OK')}")


def load_balancer(cluster, driver):
    """HAProxy's usual health check sends inline commands, each after the previous reply."""
    peer, = cluster.mesh([driver])
    with socket.create_connection((HOST, peer.port), timeout=30) as client:
        for command, right in (("PING", b"+PONG"), ("info replication", b"role:master"), ("QUIT", b"+OK")):
            client.sendall(command.encode() + b"\r\n")
            received = b""
            while right not in received:
                data = client.recv(PAGE_BYTES)
                expect(data, f"expected {right.decode()} after {command}, found {received!r}")
                received += data


def secret_with_line_end(cluster, driver):
    """A secret file may or may not end with a line break, depending on the editor."""
    ports = free_ports(3)
    for number, end in enumerate(("", "\n", "\r\n")):
        file = cluster.folder / f"secret-{number}"
        file.write_bytes(b"one secret for all" + end.encode())
        cluster.add(number + 1, ports[number], ports[:number] + ports[number + 1:], driver, secret_file=file)
    first, *_ = cluster.start()
    with first.client() as client:
        client("SET", "key", "value")
    read_everywhere(cluster.peers, ("GET", "key"), "value")


def stop_before_it_is_open(cluster, driver):
    """SIGTERM arrives while a peer is still trying to reach another peer that is not running."""
    ports = free_ports(2)
    peer = cluster.add(1, ports[0], ports[1:], driver).start()
    within(10, lambda: "phoenix-peer: node" in peer.log_text(), "a first line in the log")
    begun = time.monotonic()
    expect(peer.stop() == 0, "expected exit status 0")
    took = time.monotonic() - begun
    expect_timely(took < 2, f"expected the peer to exit within 2 s, since it has nothing to hand over, but it took {took:.1f} s")


def handover_without_a_peer(cluster, driver):
    """While a stopping peer waits to hand over its data, it refuses new clients, so that they connect elsewhere."""
    first, _ = cluster.mesh([driver] * 2)
    with first.client() as client:
        client("PHOENIX.LINK", "DOWN", 2)
        client("SET", "key", "value")
    first.process.terminate()

    def refuses():
        try:
            with first.client():
                return False
        except ConnectionRefusedError:
            return True
        except ConnectionResetError:
            return False # the connection was still waiting to be accepted when the peer closed its listener

    within(2, refuses, "new clients to be refused", Delayed)
    expect(first.process.poll() is None, "expected the peer to wait for another peer to take over its data")
    first.kill()


def suspended(cluster, driver):
    """A virtual machine or laptop is suspended and resumed."""
    first, second = cluster.mesh([driver] * 2)
    with first.client() as client:
        client("INCR", "key")
        first.process.send_signal(signal.SIGSTOP)
        with second.client() as other:
            other("INCR", "key")
        time.sleep(SUSPENDED_SECONDS)
        first.process.send_signal(signal.SIGCONT)
        client("INCR", "key")
    read_everywhere(cluster.peers, ("GET", "key"), "3")


def json_log(cluster, driver):
    """Every line of the log is valid JSON, including the first, the last, and lines that quote arbitrary bytes."""
    def records(peer):
        lines = peer.log.read_bytes().split(b"\n")[:-1]
        try:
            return [json.loads(line.decode()) for line in lines]
        except ValueError:
            raise judge.Failed(f"expected only JSON in UTF-8, found {lines}") from None

    def fields_of(peer, event):
        return within(10, lambda: [each["fields"] for each in records(peer) if each["event"] == event], f"the event {event}")[0]

    cluster.secret_file.chmod(0o644)
    as_json = ("--log-format", "json")
    first, second = cluster.mesh([driver] * 2, options=as_json, level="info")
    expect(fields_of(first, "started") == fields_of(first, "secret_exposed") == {"node": 1}, "expected the id of the node")
    expect(fields_of(first, "link_up")["peer"] == 2, "expected the id of the peer")
    hostile = b'"\\\n\xff\xc0\x80\x1b[2J'.decode(errors="surrogateescape")
    stranger = cluster.add(3, *free_ports(1), [first.listen], driver, cluster=hostile, options=as_json, level="info").start()
    expect(fields_of(first, "link_refused")["reason"] == "another cluster", "expected the reason of the refusal")
    expect(fields_of(stranger, "dial_failed")["refused"] is True, "expected a refusal")
    second.kill()
    expect(fields_of(first, "link_down")["peer"] == 2, "expected the id of the peer")
    failing = cluster.add(4, *free_ports(1), [], driver, options=(*as_json, "--data", f"/dev/null/{hostile}")).start()
    expect(failing.process.wait(10) == 1 and records(failing)[-1]["event"] == "failed", "expected a last line with the error")


def other_allocators(cluster, driver):
    for library in filter(None, map(ctypes.util.find_library, ("tcmalloc", "tcmalloc_minimal", "jemalloc"))):
        peer = cluster.add(1, free_ports(1)[0], [], driver)
        peer.command[:0] = ["env", f"LD_PRELOAD={library}"]
        with peer.start().ready().client() as client:
            expect(client("SET", "key", "x" * 100_000) == "OK", f"expected a peer to work with {library}")
        expect(peer.stop() == 0, f"expected a peer with {library} to stop in order")


SCENES = (hangup, log_without_reader, stalled_log, half_closed_client, load_balancer, secret_with_line_end, stop_before_it_is_open,
          handover_without_a_peer, json_log, other_allocators)


def play(program, scene, driver):
    with Cluster(program, "operation") as cluster:
        scene(cluster, driver)


def judge_operation(given, random):
    with Cluster(given.program) as cluster:
        drivers = DRIVERS if cluster.has_uring() else ("asio",)
    for _ in range(given.rounds):
        for driver in drivers:
            for scene in SCENES if given.short else (*SCENES, suspended):
                begun = time.monotonic()
                try:
                    best_of(judge.SHORT_ATTEMPTS if given.short else 1, play, given.program, scene, driver)
                except (judge.Failed, OSError) as failure:
                    raise judge.Failed(f"{scene.__name__} on {driver}: {failure}") from None
                say(f"{scene.__name__} on {driver}: passed after {time.monotonic() - begun:.1f} s")


if __name__ == "__main__":
    judge.run(judge_operation, __doc__, rounds=1, short_rounds=1)
