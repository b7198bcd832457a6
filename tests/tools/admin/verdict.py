#!/usr/bin/env python3
"""Causes one fault after the other. The first line of `phoenix-admin health` must name the true cause, and its exit status
must tell how bad it is. Also tests `may-stop`, GET /health and the gauges. A short run has only the faults that need
no waiting. The full disk needs the right to mount a tmpfs in a namespace of its own."""

import json
import os
import re
import signal
import subprocess
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import search_path  # noqa: F401
import judge
from judge import expect, say
from peers.processes import HOST, Cluster, free_ports, within
from peers.resp import ReplyError
from raft_group import Admin, ask, start_group, until_served

OK, DEGRADED, DOWN, NO_VERDICT = range(4)


class Operator(Admin):
    def sees(self, peer, status, first_line, before_each_try=lambda: None):
        """Waits until the verdict at `peer` has this status and this first line."""
        last = None

        def is_right():
            nonlocal last
            before_each_try()
            last = self.run("health", at=peer)
            return last[0] == status and re.match(first_line, last[1].partition("\n")[0])

        within(40, is_right, lambda: f"the status {status} and '{first_line}' at {peer.name}, found {last}")
        say(last[1].partition("\n")[0])

    def is_told(self, peer, status, text, *options):
        found = self.run("may-stop", *options, at=peer)
        expect(found[0] == status and text in found[1], f"expected may-stop to say '{text}' at {peer.name}, found {found}")


def health_of(peer):
    return json.loads(ask(peer, "PHOENIX.HEALTH"))


def set_link(peer, state, *others):
    for other in others:
        ask(peer, "PHOENIX.LINK", state, other.number)


def fill(peer, error):
    """Writes until the peer refuses with `error`."""
    with peer.client() as client:
        for number in range(2000):
            try:
                client("SET", f"filler{number}", "x" * 100_000)
            except ReplyError as refusal:
                return expect(str(refusal).startswith(error), f"expected {error}, found {refusal}")
    expect(False, f"expected {error} after 200 MB")


def check_cut_and_killed(cluster, operator, is_short):
    one, two, three = start_group(cluster)
    operator.sees(one, OK, "ok: all 3 members are healthy")
    within(20, lambda: health_of(one)["tolerated_failures"] == 1, "three voters to tolerate a failure")

    set_link(one, "DOWN", two)
    operator.sees(three, DEGRADED, "degraded: node 1 reaches node 2 only through node 3")
    operator.is_told(three, 1, "no other relay would be left between nodes 1 and 2")
    set_link(one, "DOWN", three)
    operator.sees(one, DOWN, "down: node 1 is cut off from nodes 2, 3")
    if not is_short:
        operator.sees(two, DEGRADED, "degraded: node 1 is down or cut off")
        set_link(one, "UP", two, three)
        operator.sees(one, OK, "ok")
        three.process.send_signal(signal.SIGSTOP)
        status, text = operator.run("health", at=one)
        expect(status != OK and re.match(r"\w+: node 3 is (linked, but silent|unreachable|down or cut off)", text),
               f"expected the frozen peer to be named, found {text}")
        say(text.partition("\n")[0])
        three.process.send_signal(signal.SIGCONT)
        operator.sees(one, OK, "ok")
        three.kill()
        operator.sees(one, DEGRADED, r"degraded: node 3 is down \(")
        operator.is_told(two, 1, "the Raft group keys would lose its majority, since node 3 is down")
        three.start()
        operator.is_told(two, 0, "may stop", "--wait", "60")
        # Node 2 is still running, but has the permission.
        operator.is_told(one, 1, "node 2 is down, behind or about to stop")
    two.kill()
    three.kill()
    if not is_short:
        operator.sees(one, DOWN, r"down: nodes 2, 3 are down \(.*; the Raft group keys has no majority")
    operator.is_told(one, 0, "may stop") # the majority is lost anyway
    expect(operator.run("health", at=two)[0] == NO_VERDICT, "expected a distinct status for a peer that cannot be reached")


def check_shards_and_http(cluster, operator, _):
    port = free_ports(1)[0]
    listens = free_ports(3)
    for number, listen in enumerate(listens, 1):
        cluster.add(number, listen, listens, options=(
            "--placed-prefix", "placed:", "--placed-factor", 1, "--placed-shards", 8, "--data", cluster.folder / f"placed{number}",
            *(("--metrics", f"{HOST}:{port}") if number == 1 else ())))
    one, two, three = cluster.start()
    operator.sees(one, OK, "ok")
    with ThreadPoolExecutor() as pool:
        answers = list(pool.map(lambda peer: ask(peer, "PHOENIX.HEALTH", "STOP"), (one, two, three)))
    expect(sum(each in ("OK", b"OK") for each in answers) <= 1, f"expected at most one of three to stop, found {answers}")
    three.kill()
    operator.sees(one, DOWN, "down: node 3 is down.*; the keyspace .* has no copy")

    def get(path):
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{HOST}:{port}{path}") as reply:
            return reply.read().decode()

    found = json.loads(get("/health"))
    lost = [shard["replicas"] for shard in found["keyspaces"][0]["shards"] if not shard["serving"]]
    expect(found["level"] == "down" and found["problems"][0]["node"] == 3 and lost and lost == [[3]] * len(lost) and
           [each["answered"] for each in found["members"]] == [True, True, False], f"expected node 3 to be missing in {found}")
    printed = json.loads(operator.expect(DOWN, "", "health", "--json", at=one))
    expect(printed.keys() == found.keys() and printed["problems"][0]["node"] == 3, f"expected the same form, found {printed}")
    metrics = get("/metrics")
    expect('phoenix_health_level{area="members"} 2' in metrics and "phoenix_health_tolerated_failures 0" in metrics,
           "expected the gauges to have the verdict")


def check_shard_majority(cluster, operator, _):
    """Five members keep their majority without two of them, but some shards do not."""
    peers = cluster.mesh(["auto"] * 5, options=("--placed-prefix", "placed:", "--placed-shards", 16))
    operator.sees(peers[0], OK, "ok")
    expect(health_of(peers[0])["tolerated_failures"] == 1, "expected shards with three copies to tolerate one failure")
    for peer in peers[3:]:
        peer.kill()
    operator.sees(peers[0], DEGRADED, "degraded: nodes 4, 5 are down")
    expect(any("has no majority" in each["text"] for each in health_of(peers[0])["problems"]), "expected the shards to be named")


def check_pages(cluster, operator, _):
    one, = cluster.mesh(["auto"], options=("--placed-prefix", "placed:", "--placed-shards", 1100, "--placed-factor", 1,
                                            "--placed-cache"))
    operator.sees(one, OK, "ok: the only member is healthy")
    shards = health_of(one)["keyspaces"][0]["shards"]
    expect(shards == [{"replicas": [1], "serving": [1]}] * 1100, f"expected 1100 shards from three pages, found {len(shards)}")
    operator.is_told(one, 0, "may stop")


def check_dead_voters(cluster, operator, _):
    peers = start_group(cluster, 5)
    within(20, lambda: health_of(peers[0])["tolerated_failures"] == 2, "five voters to tolerate two failures")
    for peer in peers[3:]:
        peer.stop()
    operator.sees(peers[0], DEGRADED, "degraded: nodes 4, 5 are down")
    expect(health_of(peers[0])["tolerated_failures"] == 0, "expected three of five voters to tolerate no failure")
    status, text = operator.run("raft", "status", at=peers[:3])
    expect(status == 1 and "only 3 of 5 voters" in text, f"expected raft status to warn, found {status} and {text}")


def check_outsider(cluster, operator, _):
    listens = free_ports(2)
    for number, listen in enumerate(listens, 1):
        cluster.add(number, listen, listens, options=("--data", cluster.folder / f"data{number}"))
    one, two = cluster.start()
    ask(one, "PHOENIX.RAFT", "BOOTSTRAP")
    operator.sees(two, DEGRADED, "degraded: the Raft group keys does not commit on node 2")
    ask(one, "PHOENIX.RAFT", "ADD", 2)
    operator.sees(two, OK, "ok")


def check_members_without_votes(cluster, operator, _):
    listens = free_ports(4)
    for number, listen in enumerate(listens, 1):
        cluster.add(number, listen, listens, options=("--data", cluster.folder / f"data{number}", "--bootstrap-expect", 3,
                                                      "--voters", 3))
    last = cluster.start()[-1]
    until_served(last, "SET", "raft:tea", "green")
    operator.sees(last, OK, "ok: all 4 members")


def check_wrong_secret(cluster, operator, _):
    secrets, listens = [cluster.folder / f"secret{number}" for number in (1, 2, 3)], free_ports(3)
    for number, (listen, secret) in enumerate(zip(listens, secrets), 1):
        secret.touch(0o600)
        secret.write_text("a" * 32)
        cluster.add(number, listen, listens, options=("--data", cluster.folder / f"data{number}"), secret_file=secret)
    one, _, three = cluster.start()
    operator.sees(one, OK, "ok")
    three.stop()
    secrets[2].write_text("b" * 32)
    three.start()
    operator.sees(one, DEGRADED, r"degraded: node 3 is down or cut off \(.*secret")
    operator.sees(three, DEGRADED, r"degraded: node 3 is cut off from nodes 1, 2, whose state is unknown \(.*secret")


def check_full_memory(cluster, operator, _):
    one, two = cluster.mesh(["auto"] * 2, options=("--memory-max", "256MiB"))
    operator.sees(one, OK, "ok")
    with one.client() as client:
        client.pipeline([("SET", f"filler{number}", "x" * 100_000) for number in range(450)] + [("WAIT", 1, 0)])
    ask(two, "CONFIG", "SET", "maxmemory", 32 << 20)
    operator.sees(one, DOWN, "down: node 2 refuses writes: its memory is full")


def check_exit_status(cluster, operator, _):
    one, two = cluster.mesh(["auto"] * 2)
    operator.sees(one, OK, "ok")
    set_link(one, "DOWN", two)
    ask(one, "SET", "tea", "green")
    operator.is_told(one, 1, "neither on its disk nor at a peer")
    expect(one.stop(20) == 3 and "may be lost" in one.log_text(), f"expected the exit status 3:\n{one.log_text()}")


def check_full_disk(cluster, operator, _, durability="interval"):
    if subprocess.run(["unshare", "-rm", "mount", "-t", "tmpfs", "none", cluster.folder], stderr=subprocess.DEVNULL).returncode:
        return say("skipped the full disk: this user cannot mount a tmpfs")
    listens = free_ports(2)
    one, two = [cluster.add(number, listen, listens, options=("--data", cluster.folder / f"volume{number}/data",
                                                              "--durability", durability))
                for number, listen in enumerate(listens, 1)]
    volume = cluster.folder / "volume2"
    volume.mkdir()
    two.command = ["unshare", "-rm", "sh", "-c", 'mount -t tmpfs -o size=100m none "$0" && exec "$@"', str(volume), *two.command]
    cluster.start()
    operator.sees(one, OK, "ok")
    ballast = Path(f"/proc/{two.process.pid}/root") / volume.relative_to("/") / "ballast"

    def take_all_space():
        """The peer frees its reserves and compacts its journal, so its disk is not full for long at first."""
        subprocess.run(["dd", "if=/dev/zero", f"of={ballast}", "bs=64K", "oflag=append", "conv=notrunc"], stderr=subprocess.DEVNULL)
        if durability == "memory":
            with two.client() as client:
                client.pipeline(("SET", f"filler{number}", os.urandom(100_000)) for number in range(100))
        else:
            fill(two, "MISCONF")

    if durability == "memory":
        operator.sees(one, DEGRADED, "degraded: node 2 cannot save its data: its disk is full", take_all_space)
    else:
        operator.sees(one, DOWN, "down: node 2 refuses writes: the disk of node 2 is full", take_all_space)


def main(given, _):
    checks = [check_cut_and_killed, check_shards_and_http]
    if not given.short:
        checks += [check_shard_majority, check_pages, check_dead_voters, check_outsider, check_members_without_votes,
                   check_wrong_secret, check_full_memory, check_exit_status,
                   check_full_disk, partial(check_full_disk, durability="memory")]
    for check in checks:
        with Cluster(given.program) as cluster:
            check(cluster, Operator(given), given.short)


if __name__ == "__main__":
    judge.run(main, __doc__, 1, 1)
