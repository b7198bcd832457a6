"""Shared code for the tests of copied data directories."""

import subprocess

from judge import expect
from peers.processes import free_ports, within
from raft_group import ask, status_of, until_served

FLAGS = ("--bootstrap-expect", 3)


def list_of(peer):
    with peer.client() as client:
        client("HELLO", 3)
        return client("PHOENIX.MEMBERS", "LIST")


def start_cluster(cluster):
    """Starts three voters, and stores the keys `a` and `raft:a` on their disks."""
    ports = free_ports(3)
    for number, port in enumerate(ports, 1):
        data = cluster.folder / f"data{number}"
        cluster.add(number, port, ports, options=("--data", data, *FLAGS)).data = data
    peers = list(cluster.start())
    for peer in peers:
        within(30, lambda: len(status_of(peer)["voters"]) == len(list_of(peer)["voters"]) == 3, "three voters")
        within(30, lambda: str(list_of(peer)["members"]).count("127.0.0.1:") == 3, "the addresses of all members")
    for peer in peers:
        until_served(peer, "SET", "raft:a", 1)
        with peer.client() as client:
            client("SET", "a", 1)
            client("WAITAOF", 1, 0, 0)
        ask(peer, "PHOENIX.RAFT", "BARRIER")
    return peers


def copy(original, target):
    subprocess.run(["cp", "-a", original, target], check=True)


def expect_refusal(peer, data, *texts):
    """Checks that a peer ends with an error that contains all `texts`, and changes no file in the directory `data`."""
    def files():
        return {path: path.stat().st_mtime_ns for path in data.rglob("*")}

    before, logged = files(), len(peer.log_text()) if peer.log.exists() else 0
    peer.start()
    within(20, lambda: not peer.is_running(), f"{peer.name} to refuse its directory")
    said = peer.log_text()[logged:]
    expect(peer.process.returncode == 1 and all(text in said for text in texts), f"expected {texts}, found:\n{said}")
    changed = {path.name for path, _ in files().items() ^ before.items()}
    expect(not changed, f"expected a refused start to change no file, found {changed}")
