#!/usr/bin/env python3
"""Real programs talk to phoenix::net, on both drivers: dig, socat, libpq with PostgreSQL, and systemd-socket-activate.

  foreign_programs.py BUILD_DIR

Installs the build in a temporary folder, and compiles programs against it, as a user would. Not part of CI. Needs the
Debian packages bind9-dnsutils, socat, postgresql, libpq-dev and systemd.
"""

import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path

import search_path  # noqa: F401
from judge import expect, say, tool
from peers.processes import ENDS_WITH_US, ROOT, free_ports

HERE = Path(__file__).resolve().parent
DRIVERS = ("uring", "asio")
PROJECT = f"""cmake_minimum_required(VERSION 4.4)
project(foreign LANGUAGES CXX)
find_package(phoenix REQUIRED)
find_package(PostgreSQL REQUIRED)
link_libraries(phoenix::net PostgreSQL::PostgreSQL)
add_executable(name_server "{HERE}/name_server.cpp")
add_executable(postgres_query "{HERE}/postgres_query.cpp")
add_executable(echo "{ROOT}/examples/net/echo.cpp")
"""


def output(*command, **more):
    return subprocess.run(list(map(str, command)), check=True, stdout=subprocess.PIPE, text=True, **more).stdout.strip()


@contextmanager
def running(*command, **more):
    with subprocess.Popen([*ENDS_WITH_US, *map(str, command)], text=True, **more) as process:
        try:
            yield process
        finally:
            process.send_signal(signal.SIGINT)


def until_listening(port):
    while True:
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)) == 0:
                return
        time.sleep(0.05)


def check(what, found, expected):
    expect(found == expected, f"{what}: expected {expected[:80]!r}, found {found[:80]!r}")
    say(f"right: {what}")


def ask_over_udp(programs, driver):
    port, = free_ports(1)
    with running(programs / "name_server", port, driver, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as server:
        server.stdout.readline()
        # Both tools drop an answer that comes from another address than 127.0.0.2.
        for host in ("127.0.0.1", "127.0.0.2", "[::1]"):
            found = output(tool("dig", "bind9-dnsutils"), f"@{host.strip('[]')}", "-p", port, "+short", "tea.example")
            check(f"{driver}: dig at {host}", found, "192.0.2.7")
            for text in ("tea", "t" * 60_000):
                found = output(tool("socat", "socat"), "-b", 65_536, "-", f"UDP:{host}:{port}", input=text)
                check(f"{driver}: socat sends {len(text)} bytes to {host}", found, text)
        server.stdin.close()
        check(f"{driver}: the server ends with its input", str(server.wait()), "0")


def query_postgres(programs, folder):
    tools = Path(output(tool("pg_config", "libpq-dev"), "--bindir"))
    # PostgreSQL refuses to run as root.
    user = {"user": "nobody", "cwd": folder} if os.geteuid() == 0 else {}
    data = folder / "postgres"
    data.mkdir()
    data.chmod(0o777)
    folder.chmod(0o755)
    output(tools / "initdb", "--no-sync", "-U", "tester", "-A", "trust", data / "data", **user)
    port, = free_ports(1)
    with running(tools / "postgres", "-D", data / "data", "-p", port, "-k", "", stderr=subprocess.DEVNULL, **user):
        while subprocess.run([tools / "pg_isready", "-q", "-h", "127.0.0.1", "-p", str(port)]).returncode != 0:
            time.sleep(0.05)
        for driver in DRIVERS:
            value, ticks = output(programs / "postgres_query", f"host=127.0.0.1 port={port} user=tester dbname=postgres",
                                  "select repeat('tea', 1000000) from pg_sleep(0.5)", driver).split()
            check(f"{driver}: libpq returns 3 MB", value, "tea" * 1_000_000)
            expect(int(ticks) >= 10, f"expected the loop to run during the query, found {ticks} ticks")


def activate_echo(programs, before):
    port, = free_ports(1)
    with running(*before, tool("systemd-socket-activate", "systemd"), "-l", f"127.0.0.1:{port}", programs / "echo",
                 stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as server:
        until_listening(port)
        driver = server.stdout.readline().split()[-1]
        check(f"{driver}: systemd-socket-activate starts echo", output("socat", "-", f"TCP:127.0.0.1:{port}", input="tea"), "tea")


def main(build):
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "CMakeLists.txt").write_text(PROJECT)
        output("cmake", "--install", build, "--prefix", folder / "prefix")
        output("cmake", "-S", folder, "-B", folder / "build", f"-DCMAKE_PREFIX_PATH={folder / 'prefix'}")
        output("cmake", "--build", folder / "build")
        for driver in DRIVERS:
            ask_over_udp(folder / "build", driver)
        query_postgres(folder / "build", folder)
        activate_echo(folder / "build", [])
        activate_echo(folder / "build", [sys.executable, ROOT / "tests/support/without_io_uring.py"])


if __name__ == "__main__":
    signal.alarm(600)
    main(sys.argv[1]) if len(sys.argv) == 2 else sys.exit(__doc__)
