#!/usr/bin/env python3
"""Runs the command of tools/deploy/phoenix-peer.service with the sample configuration, and plays the part of systemd
on the notification socket and for the journal. Also checks the unit with systemd-analyze, if that is installed.
tests/tools/deploy/systemd.py runs the unit under systemd itself."""

import json
import os
import re
import shutil
import socket
import subprocess
import time

import search_path  # noqa: F401
import judge
from judge import expect, say
from peers.processes import HOST, ROOT, Cluster, Failed, Process, free_ports, within
from raft_group import ask

UNIT = ROOT / "tools/deploy/phoenix-peer.service"


def verify_unit(cluster):
    if not shutil.which("systemd-analyze"):
        return say("systemd-analyze is not installed, so the unit is not verified")
    copy = cluster.folder / UNIT.name
    copy.write_text(UNIT.read_text().replace("/usr/bin/phoenix-peer", cluster.program))
    done = subprocess.run(["systemd-analyze", "verify", "--man=no", copy], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    # A misspelt key is only a warning. Lines about the machine's other units are ignored.
    findings = [line for line in done.stdout.splitlines() if UNIT.name in line]
    expect(not findings, f"expected systemd-analyze to accept the unit, found {findings}")
    say(f"systemd-analyze ended with status {done.returncode}")


def until_message(manager, key):
    """Returns the messages up to the first that has `key`, each as a dictionary."""
    messages, deadline = [], time.monotonic() + 60
    while not messages or key not in messages[-1]:
        manager.settimeout(max(deadline - time.monotonic(), 0.001))
        try:
            messages.append(dict(line.split("=", 1) for line in manager.recv(4096).decode().splitlines()))
        except TimeoutError:
            raise Failed(f"expected a message with {key}, found {messages[-3:]}") from None
    return messages


def unit_command(cluster):
    """Returns the unit's command, with the cluster's folder in place of /etc/phoenix."""
    config = (UNIT.parent / "peer.toml").read_text()
    (cluster.folder / "peer.toml").write_text(config.replace("/etc/phoenix", str(cluster.folder)))
    line = re.search(r"^ExecStart=/usr/bin/phoenix-peer (.*)", UNIT.read_text(), re.M)[1]
    return [cluster.program, *(word.replace("/etc/phoenix", str(cluster.folder)) for word in line.split())]


def check_sample_configuration(cluster):
    unit_command(cluster)
    done = subprocess.run([cluster.program, "--config", cluster.folder / "peer.toml", "--check-config"],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    expect(done.returncode == 0, f"expected --check-config to accept the sample configuration, found {done.stdout}")


def check_priorities(cluster, log_format, is_journal):
    """The log file stands for the journal if JOURNAL_STREAM has its device and inode."""
    log = cluster.folder / f"{log_format}-{is_journal}.log"
    log.touch()
    stream = (log if is_journal else cluster.folder).stat()
    resp, = free_ports(1)
    # The low limit causes a warning.
    command = ["prlimit", "--nofile=512", "env", "-C", cluster.folder, f"JOURNAL_STREAM={stream.st_dev}:{stream.st_ino}",
               *unit_command(cluster), "--resp", f"{HOST}:{resp}", "--listen", f"{HOST}:0", "--metrics", f"{HOST}:0",
               "--log-format", log_format]
    peer = Process("the service", command, resp, log).start()
    cluster.others.append(peer)
    within(60, lambda: "metrics at" in peer.log_text(), lambda: f"the peer to start, found {peer.log_text()}")
    peer.kill()
    for words, priority in (("listens for peers", "<6>"), ("RLIMIT_NOFILE", "<4>")):
        found = re.findall(rf"^(<\d>)?(.*{words}.*)", peer.log_text(), re.M)
        expected = priority if is_journal else ""
        expect([prefix for prefix, _ in found] == [expected], f"expected one line with the prefix {expected!r}, found {found}")
        expect(log_format == "text" or json.loads(found[0][1])["fields"]["node"] == 1, f"expected the field node, found {found}")


def check_notifications(cluster, address):
    listen, resp = free_ports(2)
    other = cluster.add(2, listen, [], cluster="phoenix")
    command = ["env", "-C", cluster.folder, f"NOTIFY_SOCKET={address}", *unit_command(cluster),
               "--resp", f"{HOST}:{resp}", "--listen", f"{HOST}:0", "--metrics", f"{HOST}:0", "--peer", f"{HOST}:{listen}"]
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(re.sub("^@", "\0", address))
        peer = Process("the service", command, resp, cluster.folder / "service.log").start()
        cluster.others.append(peer)
        first = until_message(manager, "STATUS")[0]
        expect(first["STATUS"].startswith("loading") and "READY" not in first, f"expected a loading peer, found {first}")
        other.start()
        *loading, ready = until_message(manager, "READY")
        expect(all(int(each.get("EXTEND_TIMEOUT_USEC", 0)) > 0 for each in (first, *loading)),
               f"expected a loading peer to extend the timeout, found {first} and {loading}")
        expect((ready["READY"], ready["STATUS"]) == ("1", "ready"), f"expected READY=1, found {ready}")
        expect(ask(peer, "SET", "tea", "green") == "OK", "expected a ready peer to accept a write")
        running = until_message(manager, "WATCHDOG")
        expect(running == [{"WATCHDOG": "1", "STATUS": "ready"}], f"expected a sign of life, found {running}")
        peer.process.terminate()
        expect(until_message(manager, "STOPPING")[-1]["STOPPING"] == "1", "expected STOPPING=1")
        expect(peer.process.wait(60) == 0, f"expected exit status 0:\n{peer.log_text()}")


def main(given, _):
    with Cluster(given.program) as cluster:
        verify_unit(cluster)
        check_sample_configuration(cluster)
        check_notifications(cluster, str(cluster.folder / "notify"))
    for log_format, is_journal in (("text", True), ("json", True), ("text", False)):
        with Cluster(given.program) as cluster:
            check_priorities(cluster, log_format, is_journal)
    with Cluster(given.program) as cluster:
        check_notifications(cluster, f"@phoenix-notify-{os.urandom(8).hex()}")


if __name__ == "__main__":
    judge.run(main, __doc__, 1, 1)
