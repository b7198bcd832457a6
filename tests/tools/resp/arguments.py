#!/usr/bin/env python3
"""The programs refuse malformed numbers, and take texts literally. The peer's help begins with the common flags.
An unknown flag and a port in use each give one line that says what to do.

  arguments.py PHOENIX_PEER

phoenix-bench and phoenix-admin must be in the same build or installation.
"""

import re
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

import search_path  # noqa: F401
import judge
from judge import expect
from peers.processes import HOST, Cluster

MALFORMED = ("2,3", "010", "0x10", "-1", "+4", " 4", "4 ", "4x", "1_0", "1'0", "[4]", '"4"', "nan", "inf", "1e999", "true",
             "", "{}", "18446744073709551620")
# Redis read these as no limit (issue 15719, pull request 6520), or as 1024 bytes (pull request 15390).
MALFORMED_SIZES = ("gb", "1234.56", "18014398509481985kib", "1,5GiB", "1.5GiB", "1GiBs", "1iB")
COMMON_FLAGS = ["--id", "--guest", "--cluster", "--secret-file", "--listen", "--peer", "--resp", "--data", "--memory-max",
                "--requirepass-file", "--metrics", "--bootstrap-expect", "--config"]


def output_of(*command):
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=60).stdout


def check_help(program):
    groups = [(title, re.findall(r"^ {1,10}(?:-\w, *)?(--[\w-]+)", body, re.M))
              for title, body in re.findall(r"^(\w[\w ]*):\n((?:(?: .*)?\n)+)", output_of(program, "--help"), re.M)]
    expect(groups[0][0] == "Common" and sorted(groups[0][1]) == sorted(COMMON_FLAGS),
           f"expected --help to begin with {COMMON_FLAGS}, found {groups[:1]}")
    for title, flags in groups:
        expect(title.lower() != "options", f"expected a group for {flags}")
        expect(len(flags) <= len(COMMON_FLAGS), f"expected a short group, found {title}: {flags}")


def expect_one_line(status, words, *command):
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=60)
    expect(done.returncode == status and words in done.stdout and done.stdout.count("\n") == 1,
           f"expected the status {status} and one line with '{words}', found {done.returncode} and {done.stdout!r}")


def check(given, _):
    check_help(given.program)
    wrong = []

    def run(words, *command):
        output = output_of(*command)
        if words not in output:
            wrong.append(f"{command[0].name} {command[-2:]}: expected {words!r}, found {output!r}")

    with Cluster(given.program) as cluster, socket.create_server((HOST, 0)) as taken, ThreadPoolExecutor(2) as pool:
        peer = (given.program, "--check-config", "--id", "1", "--cluster", "tea", "--secret-file", cluster.secret_file)
        bench, admin = (judge.program_beside(given.program, name) for name in ("bench", "admin"))
        # A peer waits 2 s for a port, so these run beside the other checks.
        busy = f"{HOST}:{taken.getsockname()[1]}"
        starts = [pool.submit(expect_one_line, 1, "choose another", given.program, *peer[2:], "--listen", listen, "--resp", resp)
                  for listen, resp in ((busy, f"{HOST}:0"), (f"{HOST}:0", busy))]
        expect_one_line(2, "found --colour; see --help", *peer, "--colour", "red")
        expect_one_line(2, "that this user can write to, found /dev/null", *peer, "--data", "/dev/null/data")
        expect_one_line(2, "found --colour; see --help", admin, "leave", busy, *peer[4:], "--colour")
        subcommands = [(admin, name) for name in ("accept-rollback", "backup", "conflicts", "diff", "finalize-upgrade", "frames", "get",
                                                  "health", "journal", "leave", "list", "may-stop", "members", "raft", "repair", "verify", "watch")]
        for command in ((admin,), *subcommands):
            run("phoenix-admin ", *command, "--version")
        run("subcommand is required", admin)
        listed = output_of(admin, "bogus")
        wrong += [f"expected {name} among the subcommands" for _, name in subcommands if name not in listed]
        for command in ((given.program,), (bench,), *subcommands):
            if lax := re.findall(r"(--[\w-]+) +(?:U?INT|FLOAT)\b", output_of(*command, "--help")):
                wrong.append(f"{command}: expected bind_number() for {lax}")
        for command, flags in ((peer, ("--member", "--cpu", "--memory-max", "--client-backlog-bytes", "--tls-reload-interval")),
                               ((bench,), ("--time", "--rate")),
                               ((admin, "frames", "file"), ("--peer",))):
            for flag in flags:
                for text in MALFORMED:
                    run(f"{flag}: expected", *command, flag, text)
        for text in MALFORMED_SIZES:
            run("--memory-max: expected", *peer, "--memory-max", text)
        for text, size in (("2k", 2000), ("2 KB", 2000), ("2Ki", 2048), ("3mib", 3 << 20), ("7B", 7)):
            run(f"found {size}\n", *peer, "--memory-max", text)
        run("from 0 to 65535", bench, "--port", "65536")
        run("the options are valid", *peer, "--member", "2", "1", "--member=3", "--strict-nx=false")
        run("--strict-nx: ", *peer, "--strict-nx=0x1")
        run("--data: expected", *peer, "--data=", "--strict-nx")
        run("--data: expected a value, found another flag", *peer, "--data", "--strict-nx")
        run("the options are valid", *peer, "--data=--odd")
        run("--data: expected a directory", *peer, "--data", cluster.secret_file)
        run("Argument 8 was not expected", *peer, "[a]")
        for text in ("[127.0.0.1:1,127.0.0.1:2]", "[]", "[[aa]]", "{}", "%%", '"127.0.0.1:1"', "a="):
            run(f"found {text}: ", *peer, "--listen", text)
            run(f"found none at {text}\n", *peer, "--requirepass-file", text)
        run("[[aa]]", admin, "journal", "[[aa]]")
        run("[a,b]", bench, "report", "[a,b]", cluster.folder / "report.html")
        for start in starts:
            start.result()
    expect(not wrong, "\n".join(wrong))


if __name__ == "__main__":
    judge.run(check, __doc__, 1, 1)
