#!/usr/bin/env python3
"""Runs phoenix-top against peers that are healthy, cut off, frozen, dead, loading and restarted, and against other
servers; first without a terminal, then in a pseudo-terminal that changes its size."""

import fcntl
import os
import pty
import re
import select
import signal
import socket
import socketserver
import struct
import subprocess
import termios
import threading
import time
from contextlib import contextmanager

import judge
from judge import expect, say
from peers.processes import ENDS_WITH_US, HOST, Cluster, expect_timely, free_ports, within
from peers.resp import encode
from raft_group import ask


def addresses(ports):
    return [f"{HOST}:{port}" for port in ports]


def batch(top, ports, *options, status=0, timeout=20, environment=None):
    done = subprocess.run([top, "-b", "-n", "1", "-d", "0.1", "--timeout", str(timeout), *options, *addresses(ports)],
                          capture_output=True, text=True, timeout=60, env=environment)
    expect(done.returncode == status, f"expected exit status {status}, found {done}")
    return done.stdout


def expect_line(text, pattern):
    expect(re.search(rf"^ *{pattern}", text, re.M), f"expected a line that matches '{pattern}', found:\n{text}")


@contextmanager
def scripted_server(answer):
    """Runs a server that replies with answer(request). Yields its port."""
    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            try:
                while request := self.request.recv(4096):
                    self.request.sendall(answer(request))
            except ConnectionError:
                pass

    with socketserver.ThreadingTCPServer((HOST, 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()


def bulk(text):
    return b"$%d\r\n%b\r\n" % (len(text), text)


def check_cluster(top, cluster):
    one, two, three = cluster.peers
    with one.client() as client:
        client.pipeline([("SET", f"key{number}", "x") for number in range(1500)] + [("WAIT", 2, 0)])
    text = batch(top, [one.port, two.port, three.port])
    expect_line(text, "3 of 3 hosts answer, cluster loopback")
    expect_line(text, "ok: all 3 members are healthy")
    expect_line(text, rf"{HOST}:{two.port} +2 +open +\d+s +1\.5k +\d +[1-9]\d* +\d+% +[\d.]+[KM]iB +- +2$")
    expect_line(text, r"1 +2 +idle +0us +0 +0B +0% ")

    ask(one, "PHOENIX.LINK", "DOWN", 2)
    nobody = free_ports(1)[0]
    loading = cluster.add(4, free_ports(1)[0], [nobody]).start()
    within(20, lambda: is_listening(loading.port), "the fourth peer to listen")
    stopped = time.monotonic()
    three.process.send_signal(signal.SIGSTOP)
    os.waitpid(three.process.pid, os.WUNTRACED)
    ask(one, "SET", "tea", "green")
    text = batch(top, [one.port, three.port, loading.port, nobody], status=1, timeout=1)
    three.process.send_signal(signal.SIGCONT)
    expect_timely(text.count("no reply within") <= 1, f"expected only the frozen peer to time out, found:\n{text}")
    # A link ends after 5 s of silence, which may begin 1 s before the freeze.
    expect_timely(time.monotonic() - stopped < 4, "expected phoenix-top to end while the frozen peer is still linked")
    expect_line(text, "2 of 4 hosts answer")
    expect_line(text, "degraded: ")
    expect_line(text, rf"{HOST}:{three.port} +- +timeout +no reply within 1000 ms")
    expect_line(text, rf"{HOST}:{loading.port} +4 +loading ")
    expect_line(text, rf"{HOST}:{nobody} +- +down +connection refused")
    expect_line(text, r"1 +2 +cut ")
    expect_line(text, r"1 +3 +(awaiting_ack|peer_silent) +[\d.]+m?s +1 +\d+B ")
    expect_line(text, rf"4 +- +unreachable +{HOST}:{nobody}: .*refused")
    say(text)


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex((HOST, port)) == 0


def check_other_servers(top, cluster):
    is_authenticated = threading.local()

    def guarded(request):
        if b"AUTH" in request:
            is_authenticated.now = request == encode(["AUTH", "default", "sesame"])
            return b"+OK\r\n" if is_authenticated.now else b"-WRONGPASS invalid password\r\n"
        if not getattr(is_authenticated, "now", False):
            return b"-NOAUTH Authentication required.\r\n"
        return bulk(b"phoenix_id:7\r\nphoenix_cluster:\x1b[2J\r\nused_memory:nan\r\nphoenix_peer0:peer=8,backlog_bytes=1e300\r\n")

    with scripted_server(guarded) as port:
        expect_line(batch(top, [port], status=1), r"\S+ +- +error +NOAUTH .* Use --password-file")
        expect_line(batch(top, [port], status=1, environment={"REDISCLI_AUTH": "wrong"}), r"\S+ +- +error +WRONGPASS")
        (cluster.folder / "password").write_text("sesame\n")
        text = batch(top, [port], "--password-file", cluster.folder / "password")
        expect_line(text, r"\S+ +7 +open ")
        expect("\x1b" not in text and "nan" not in text, f"expected no escape sequence and no NaN, found {text!r}")
    expect_line(batch(top, [cluster.peers[0].port], environment={"REDISCLI_AUTH": "any"}), r"\S+ +1 +open ")
    with scripted_server(lambda _: bulk(b"redis_version:7.0.15\r\n")) as redis, \
            scripted_server(lambda _: b"HTTP/1.1 400 Bad Request\r\n\r\n") as web:
        text = batch(top, [redis, web], status=1)
        expect_line(text, rf"{HOST}:{redis} +- +error +expected a phoenix-peer")
        expect_line(text, rf"{HOST}:{web} +- +error +expected the address")

    # After a restart, a peer's counter may be higher than before. That difference must not be shown as a rate.
    starts = iter(range(1, 1000))
    with scripted_server(lambda _: bulk(b"phoenix_id:7\r\nphoenix_incarnation:%d\r\ntotal_commands_processed:%d\r\n"
                                        % (2 * (next(starts),)))) as port:
        expect_line(batch(top, [port]), r"\S+ +7 +open +- +0 +- +- ")


class Terminal:
    """A program in a pseudo-terminal."""

    def __init__(self, command, kind="vt100", columns=120):
        self.master, self.slave = pty.openpty()
        self.modes = termios.tcgetattr(self.slave)
        self.resize(24, columns)
        self.process = subprocess.Popen([*ENDS_WITH_US, "setsid", "--ctty", *command], stdin=self.slave, stdout=self.slave,
                                        stderr=self.slave, env={"TERM": kind, "PATH": os.environ["PATH"]})

    def resize(self, lines, columns):
        fcntl.ioctl(self.master, termios.TIOCSWINSZ, struct.pack("HHHH", lines, columns, 0, 0))

    def until(self, wanted):
        """Reads until the output contains `wanted`, and returns the output."""
        output = bytearray()

        def arrived():
            if select.select([self.master], [], [], 0.05)[0]:
                output.extend(os.read(self.master, 1 << 16))
            return wanted.encode() in output

        within(30, arrived, lambda: f"'{wanted}' on the terminal, found {bytes(output[-2000:])}")
        return output.decode()

    def expect_end(self, status):
        found = self.process.wait(20)
        expect(found == status, f"expected exit status {status}, found {found}")
        expect(termios.tcgetattr(self.slave) == self.modes, "expected the modes of the terminal to be restored")


def check_terminal(top, cluster):
    command = [top, "-d", "0.1", "--timeout", "20", *addresses(peer.port for peer in cluster.peers[:3])]
    piped = subprocess.run(command, capture_output=True, text=True, timeout=20)
    expect(piped.returncode == 2 and "--batch" in piped.stderr, f"expected advice without a terminal, found {piped}")
    if "without ncurses" in piped.stderr:
        return say("phoenix-top was built without ncurses")
    try:
        for descriptor in pty.openpty():
            os.close(descriptor)
    except OSError as error:
        return say(f"skipped the live view: this system has no pseudo-terminal, as in a chroot without /dev/pts ({error})")
    unknown = Terminal(command, "no-such-terminal")
    unknown.until("TERM")
    unknown.expect_end(2)

    terminal = Terminal(command)
    expect("CLIENTS" in terminal.until("cut"), "expected all columns in a wide terminal")
    terminal.resize(1, 1)
    terminal.until("\x1b[H\x1b[J")
    terminal.resize(3, 120)
    expect("REASON" not in terminal.until("CLIENTS"), "expected only three lines")
    os.write(terminal.master, b"\x1bOB" * 7)
    terminal.until("REASON")
    terminal.resize(24, 120)
    cluster.peers[1].kill()
    terminal.until("down")
    cluster.peers[1].start()
    terminal.until("loading")
    os.write(terminal.master, b"q")
    terminal.expect_end(0)

    terminal = Terminal(command, columns=40)
    narrow = terminal.until("REASON")
    expect("STATE" in narrow and "CLIENTS" not in narrow, f"expected only the main columns, found {narrow!r}")
    os.write(terminal.master, b"\x03")
    terminal.expect_end(0)

    terminal = Terminal(command)
    terminal.until("REASON")
    os.close(terminal.master)
    expect(terminal.process.wait(20) == 0, "expected phoenix-top to end with its terminal")


def run(given, _):
    top = judge.program_beside(given.program, "top")
    if not top.exists():
        judge.skip(f"{top} is not built")
    with Cluster(given.program) as cluster:
        cluster.mesh(("auto", "asio", "auto"))
        check_cluster(top, cluster)
        check_other_servers(top, cluster)
        check_terminal(top, cluster)


if __name__ == "__main__":
    judge.run(run, __doc__, 1, 1)
