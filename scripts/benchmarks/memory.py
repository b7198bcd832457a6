"""Fills servers with keys, and brings peers into the state in which their memory is measured."""

import time

from benchmarks.programs import ProgramFailed
from peers.processes import within
from peers.resp import encode

NUMBER = "#######" # stands for seven digits


def pour(server, command, numbers):
    """Sends the command for each number, 500 at a time, and waits until the second server has them all."""
    template = encode(command.split())
    with server.client(90) as client:
        for first in range(0, len(numbers), 500):
            chunk = numbers[first:first + 500]
            client.socket.sendall(b"".join(template.replace(NUMBER.encode(), b"%07d" % number) for number in chunk))
            left = len(chunk)
            while left:
                replies = client.socket.recv(1 << 16)
                if not replies or b"-" in replies:
                    raise ProgramFailed(f"{command}: expected success, found {replies[-200:]}")
                left -= replies.count(b"\n")
        if client("WAIT", 1, 60_000) < 1:
            raise ProgramFailed(f"{command}: expected the second server to acknowledge it within 60 s")


def compare(pair):
    """Makes the peers hash and compare all keys, which builds their indexes for repairs."""
    with pair.server.client() as client:
        client("PHOENIX.REPAIR")
    spent = []

    def have_finished():
        time.sleep(0.3)
        spent.append(sum(peer.status()["repair_us"] for peer in (pair.server, pair.other)))
        return len(spent) > 2 and spent[-1] - spent[-3] < 5000

    within(120, have_finished, "the peers to stop hashing")
