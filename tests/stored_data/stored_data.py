#!/usr/bin/env python3
"""The present build opens the recorded directories and backups of the warehouse, has every value, and writes on.

  stored_data.py check WAREHOUSE RECORDING
  stored_data.py record WAREHOUSE PHOENIX_ADMIN FOLDER

A recording is an archive of files, and of the values that the recording build has read from them. Recording and
checking go through the same stages, which observe() describes. tests/compatibility/README.md lists the recordings.
"""

import io
import json
import subprocess
import sys
import tarfile
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

from cluster import (
    CHANGE,
    FILL,
    GENERATIONS,
    HOST,
    PATIENCE_SECONDS,
    WRITE_ON,
    Failed,
    Refused,
    Warehouses,
    differences,
    expect,
    flags_of_list,
    until_agreed,
    until_answered,
    until_equal,
    until_settled,
    within,
)

KINDS = ("automatic", "fixed", "raft")
ENDINGS = ("stopped", "killed", "moving")
# Peers would repair each other, and thus hide a file that one of them has misread.
WITHOUT_REPAIR = ("--repair-interval", 0)
UNPACKED = ("--copied-data", "moved", *WITHOUT_REPAIR)


def everything(node):
    return node.listing("objects", "services")


def without(values, *suffixes):
    return {name: text for name, text in values.items() if not name.endswith(suffixes)}


def repeatable(node):
    """Leaves out the values that depend on the time of a write."""
    return without(everything(node), " stamp", " revision", " days")


def on_disk(node):
    """Returns the values that a node knows without its peers."""
    members = {name: text for name, text in node.ask("status").items() if name.startswith("members")}
    if members.get("members who vote") == "0":
        raise Refused(f"expected {node.name} to have read its Raft log")
    return node.listing("objects") | members


def write(node, generation, step, number, verbs=("write", "alone", "together")):
    for verb in verbs:
        node.ask(verb, generation, step, number)


def kill(nodes):
    for node in nodes:
        node.ask("sync")
    for node in nodes:
        node.kill()


def stop(nodes):
    for node in nodes:
        node.stop(PATIENCE_SECONDS)


# --- Opening a recording.

def unpack(recording, folder):
    with tarfile.open(recording) as archive:
        for entry in archive:
            path = folder / entry.name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(archive.extractfile(entry).read())


def write_on(nodes, restart):
    for generation in GENERATIONS:
        write(nodes[0], generation, WRITE_ON, 5)
    yield "written on", nodes, repeatable
    kill(nodes)
    restart()
    until_settled(nodes)
    yield "written on", nodes, repeatable


def observe(program, recording, plan):
    """Yields stages: a name, nodes, and a function that reads the values which these nodes must have."""
    if plan["ending"] == "backup":
        with Warehouses(program) as cluster:
            unpack(recording, cluster.folder)

            def start(*flags):
                return [cluster.start_node(number, "raft", 3, *flags) for number in (1, 2, 3)]

            nodes = start("--restore", cluster.folder / "backup.bin")
            until_settled(nodes)
            # The time to live of a key goes on in a backup.
            yield "restored", nodes, lambda node: without(everything(node), " days")
            yield from write_on(nodes, start)
        return

    kind, count = plan["kind"], plan["members"]
    with Warehouses(program) as cluster:
        unpack(recording, cluster.folder)
        for node in cluster.peers[:count]:
            node.run(*flags_of_list(kind, node.number, count), *UNPACKED)
        for node in cluster.peers[:count]:
            yield f"{node.name} alone", [node], on_disk
    with Warehouses(program) as cluster:
        unpack(recording, cluster.folder)

        def start(*flags):
            return [cluster.start_node(number, kind, count, *flags) for number in range(1, count + 1)]

        if plan["ending"] == "killed" and kind != "raft":
            # The upgrade is killed as soon as the first node has saved the id of the cluster.
            nodes = start(*UNPACKED)
            within(PATIENCE_SECONDS, (cluster.folder / "data1" / "members").exists, "the founding")
            for node in nodes:
                node.kill()
        nodes = start(*UNPACKED)
        until_settled(nodes)
        yield "together", nodes, everything
        if plan["has_banned_node"]:
            cluster.start_node(4, kind, count, *UNPACKED).until_status(is_banned=1)
            cluster.peers[3].kill()
        yield from write_on(nodes, lambda: start(*WITHOUT_REPAIR))


def check(program, recording):
    with tarfile.open(recording) as archive:
        plan = json.load(archive.extractfile("values.json"))
    for stage, nodes, read in observe(program, recording, plan):
        for node in nodes:
            until_equal(lambda node=node, read=read: read(node), plan["stages"][stage], f"{node.name} in the stage '{stage}'")
        print(f"{stage}: {len(plan['stages'][stage])} values are right", flush=True)


# --- Recording.

def fill(nodes, generation):
    """Makes concurrent writes. The later one comes from the lower id, so that it wins only by its timestamp."""
    first, *others = nodes
    for node in others:
        first.ask("cut", node.number)
    write(others[0], generation, FILL, 2, ("write", "alone"))
    write(first, generation, FILL, 1, ("write", "alone"))
    for node in others:
        first.ask("heal", node.number)
    until_agreed(nodes, everything)
    others[0].ask("together", generation, FILL, 1)


def queue_for_lock(nodes, generation):
    """Leaves a lock with a holder and a waiter, if the nodes are then killed."""
    nodes[0].ask("lock", generation, FILL, 1)
    within(PATIENCE_SECONDS, lambda: f"{generation}lock in kv" in everything(nodes[0]), "a holder of the lock")
    nodes[1].ask("lock", generation, FILL, 2)


def force_snapshots(nodes):
    def counts():
        statuses = [node.ask("status") for node in nodes]
        return [text for each in statuses for text in (each["snapshots"], *each["group_snapshots"].strip("[]").split())]

    # The first snapshots may have begun before the last write.
    for _ in range(2):
        before = counts()

        def pad(before=before):
            nodes[0].ask("pad")
            return all(map(str.__ne__, before, counts()))

        within(PATIENCE_SECONDS, pad, "snapshots of all objects and groups")


def administer(admin, cluster, *words):
    def succeeds():
        command = [admin, *words, f"{HOST}:{cluster.peers[0].listen}", *cluster.access]
        return subprocess.run(list(map(str, command))).returncode == 0

    within(PATIENCE_SECONDS, succeeds, f"phoenix-admin {words[0]} to succeed")


def live(cluster, admin, plan):
    """Takes a cluster through its first two runs. Returns its three members, which still run."""
    kind, is_killed = plan["kind"], plan["ending"] == "killed"
    nodes = [cluster.start_node(number, kind, 3, "--snapshot-early") for number in (1, 2, 3)]
    until_settled(nodes)
    if kind != "raft":
        nodes[0].ask("bootstrap")
    for node in nodes:
        node.until_status(voters="[3 3 3]")
    in_snapshot, in_both, in_journal = GENERATIONS
    fill(nodes, in_snapshot)
    if (kind, plan["ending"]) == ("raft", "stopped"):
        # Later revisions then differ from the indices of their entries.
        administer(admin, cluster, "raft", "raise", "--group", "settings", 1 << 52)
    fill(nodes, in_both)
    write(nodes[2], in_snapshot, CHANGE, 3)
    if is_killed:
        queue_for_lock(nodes, in_snapshot)
    if plan["has_banned_node"]:
        passing = cluster.start_node(4, kind, 3)
        until_settled([*nodes, passing])
        write(passing, in_snapshot, CHANGE, 4, ("write", "alone"))
        until_agreed([*nodes, passing], everything)
        passing.kill()
        administer(admin, cluster, "members", "remove", 4)
        until_settled(nodes)
    until_agreed(nodes, everything)
    force_snapshots(nodes)
    (kill if is_killed else stop)(nodes)

    nodes = [cluster.start_node(number, kind, 3) for number in (1, 2, 3)]
    until_settled(nodes)
    if is_killed:
        queue_for_lock(nodes, in_journal)
    fill(nodes, in_journal)
    write(nodes[2], in_both, CHANGE, 3)
    write(nodes[2], in_journal, CHANGE, 3)
    return nodes


def begin_move(cluster, kind):
    """Adds a fourth node, and returns when it has some of its shards, but not all."""
    stop(cluster.peers[:3])
    nodes = [cluster.start_node(number, kind, 4, "--move-rate", 65536) for number in (1, 2, 3, 4)]

    def is_midway():
        status = until_answered(lambda: nodes[3].ask("status"), "the fourth node")
        expect(status["is_settled"] == "0" or status["holding"] == "0", "expected a slower move")
        return status["holding"] != "0" and status["loading"] != "0"

    within(PATIENCE_SECONDS, is_midway, "a part of the shards to move")
    return nodes


def pack(recording, files):
    with tarfile.open(recording, "w:xz", format=tarfile.USTAR_FORMAT) as archive:
        for name, content in sorted(files.items()):
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(content), 0o600
            archive.addfile(entry, io.BytesIO(content))


def record(program, admin, folder, kind, ending):
    recording = folder / (f"{kind}-{ending}.tar.xz" if ending != "backup" else "backup.tar.xz")
    if recording.exists():
        return
    plan = {"kind": kind, "ending": ending, "members": 4 if ending == "moving" else 3,
            "has_banned_node": ending == "killed" and kind != "fixed", "stages": {}}
    with Warehouses(program) as cluster:
        nodes = live(cluster, admin, plan)
        written = until_agreed(nodes, everything)
        if ending == "backup":
            administer(admin, cluster, "backup", cluster.folder / "backup.bin")
        elif ending == "moving":
            for node in begin_move(cluster, kind):
                node.kill()
        elif ending == "stopped":
            stop(nodes)
        else:
            # The third node misses the last changes.
            kill(nodes[2:])
            nodes[0].ask("write", GENERATIONS[-1], CHANGE, 4)
            written |= until_agreed(nodes[:2], lambda node: node.listing("objects"))
            kill(nodes[:2])
        paths = cluster.folder.glob("backup.bin" if ending == "backup" else "data?/**/*")
        files = {str(path.relative_to(cluster.folder)): path.read_bytes() for path in paths if path.is_file()}
        draft = cluster.folder / recording.name
        pack(draft, files)
        for stage, nodes, read in observe(program, draft, plan):
            found = until_agreed(nodes, read)
            # Leases end with a restore.
            restored = without(written, " days", "leased in kv", "leased in kv revision")
            wrong = differences(({"together": written, "restored": restored} | plan["stages"]).get(stage, found), found)
            expect(not wrong, f"expected the stage '{stage}' of {recording.name} to keep all values, found {wrong[:8]}")
            plan["stages"][stage] = found
    pack(recording, files | {"values.json": json.dumps(plan, indent=1).encode()})
    print(f"recorded {recording}", flush=True)


def record_all(program, admin, folder):
    """Makes the recordings that the folder lacks."""
    folder.mkdir(exist_ok=True)
    plans = [*((kind, ending) for kind in KINDS for ending in ENDINGS), ("raft", "backup")]
    with ProcessPoolExecutor(3) as pool:
        runs = [pool.submit(record, program, admin, folder, *plan) for plan in plans]
    failures = [f"{plan}: {run.exception()!r}" for plan, run in zip(plans, runs, strict=True) if run.exception()]
    expect(not failures, "\n".join(failures))


if __name__ == "__main__":
    verb, *paths = sys.argv[1:] or [None]
    if (verb, len(paths)) not in (("check", 2), ("record", 3)):
        sys.exit(__doc__)
    try:
        (check if verb == "check" else record_all)(*(Path(path).resolve() for path in paths))
    except Failed as failure:
        sys.exit(f"FAILED: {failure}")
