#!/usr/bin/env python3
"""phoenix-peer reads --config as TOML, and names the line of each mistake.

  config_file_is_not_toml.py PHOENIX_PEER
"""

import os
import subprocess
from pathlib import Path

import search_path  # noqa: F401
import judge
from judge import expect
from peers.processes import HOST, Cluster, free_ports, within

VALID = (
    "",
    'data = "\u00e9t\u00e9" #\u00e9t\u00e9',
    'peer = [\n  "127.0.0.1:1",\n  "[::1]:2",\n]',
    'peer = [\n  "127.0.0.1:1", # rack 2\n  "127.0.0.1:2",\n]',
    'peer = "127.0.0.1:1"\nlisten = []\nmember = [1, 2]',
    'memory-max = "1GiB"\ntls-reload-interval = 0.5\ntls-handshake-timeout = 3',
    "memory-max = 20_000_000\nraft-members = true\nvoters = 3\nlisten = '127.0.0.1:1'",
    'unixsocket = "s"\nunixsocketperm = 770\ntls-port = 0',
    '\ufeffcpu = 0\r\nlog = "off"\r',  # oauth2-proxy issue 2551: a byte order mark
)
# The mistake is always in the last line. No error may show the password "sesame".
INVALID = {
    "data = disk": "expected TOML",
    "requirepass sesame": "expected TOML",
    'requirepass = "sesame': "expected TOML",
    'requirepass = "sesame"': "expected only on the command line",
    'requirepas = "sesame"': "unknown key",
    '"" = 1': "unknown key",
    'config = "peer.toml"': "expected only on the command line",
    "help = true": "expected only on the command line",
    "cpu = 1\ncpu = 2": "expected each key only once",
    "[tls]": "found a table",
    "[[peer]]": "found a table",
    "tls.port = 1": "found a table",
    'cpu = "sesame"': "expected an integer",
    "cpu = 1.0": "expected an integer",
    "cpu = [0]": "expected an integer",
    "cpu = 010": "leading zeroes",
    "cpu = 99999999999999999999": "expected TOML",
    "cpu = 1024": "from 0 to 1023",
    "data = 2024-01-01": "expected a string",
    'data = ""': "expected the path",
    'data = "a\\u0000b"': "null character",
    'strict-nx = "no"': "expected true or false",
    'log = "loud"': "warning",
    "member = [1,\n-1]": "expected a whole number",
    "member = [2, 3]": "this node's id",
    'peer = ["db:1",\n"db"]': "expected the --listen address",
    'peer = "[a:1,b:2]"': "expected the --listen address",
    "resp = []": "at least one value",
    "memory-max = 1": "at least 16MiB",
    'memory-max = ""': "expected a whole number",
    "delta-buffer-bytes = 1": "at least",
    "tls-reload-interval = nan": "expected 0.01 to 3600",
    "voters = 2": "3 to 7",
    'node-tls = "required"': "expected the paths",
    'unixsocket = "s"\nunixsocketperm = 0o770': "without 0x, 0o or 0b",
    'unixsocket = "s"\nunixsocketperm = 778': "expected an octal number",  # Redis pull request 9607
    'requirepass-file = "missing"': "a file that can be read",
}


def check(given, _):
    wrong = []

    def run(text, flags, status, *words, path="peer.toml"):
        Path("peer.toml").write_bytes((text + "\n").encode())
        done = subprocess.run([given.program, "--config", path, "--check-config", *flags], input=text.encode(),
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=60)
        output = done.stdout.decode(errors="replace")
        if done.returncode != status or not all(each in output for each in words) or "sesame" in output:
            wrong.append(f"{text[:80]!r}: expected {status} and {words}, found {done.returncode} and {output[:300]!r}")
        if status != 0 and output.count("\n") != 1:
            wrong.append(f"{text[:80]!r}: expected one line, found {output[:300]!r}")
        return output

    with Cluster(given.program) as cluster:
        os.chdir(cluster.folder)
        required = ("--id", "1", "--cluster", "tea", "--secret-file", cluster.secret_file)
        base = f'id = 1\ncluster = "tea"\nsecret-file = "{cluster.secret_file}"\n'
        for text in VALID:
            run(text, required, 0)
        for text, words in INVALID.items():
            run(base + text, (), 2, f"peer.toml:{len((base + text).splitlines())}: ", words)
        run(base, (), 0, path="/dev/stdin")
        run(base.replace('"tea"', '""'), (), 2, "peer.toml:2: ")
        run("", required[2:], 2, "--id is required")
        run("# a comment\n" * 6000, required, 2, "--config: expected")
        for path in ("missing.toml", ".", ""):
            run("", required, 2, "--config: expected", path, path=path)

        run(base + "member = [2, 3]", ("--id", "2"), 0)
        run(base + 'raft-members = true\nlisten = "127.0.0.1:1"', ("--voters", "3"), 0)
        run(base + 'peer = "db:1"', ("sesame",), 2, "Argument 4 was not expected")
        if "peer.toml" in run(base + "member = [1]", ("--member", "2"), 2, "this node's id"):
            wrong.append("expected no line of the file in the error for a flag")

        for name in ("disk#1", "[[aa]]", "'a, b'"):
            Path("peer.toml").write_text(f'{base}resp = "{HOST}:{free_ports(1)[0]}"\ndata = "{name}"\n')
            before = set(os.listdir())
            with subprocess.Popen([given.program, "--config", "peer.toml"], stderr=subprocess.DEVNULL) as peer:
                try:
                    within(60, lambda: set(os.listdir()) - before or peer.poll() is not None, "a data folder")
                finally:
                    peer.kill()
            if not Path(name).is_dir():
                wrong.append(f"expected the data in {name}, found {set(os.listdir()) - before}")
    expect(not wrong, "\n".join(wrong))


if __name__ == "__main__":
    judge.run(check, __doc__, 1, 1)
