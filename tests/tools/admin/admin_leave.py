#!/usr/bin/env python3
"""`phoenix-admin leave` repeats its command while the peer is still leaving, and gives up if the peer refuses. A script
plays the peer, since a real one takes 10 s for each such reply. pods_in_order.py uses real peers."""

import socket
import subprocess

import search_path  # noqa: F401
import judge
from judge import expect
from peers.processes import ENDS_WITH_US, HOST, ROOT, Failed
from peers.resp import encode

VOTE_NEEDED = "still needs this node's vote"


def check(admin, replies, status):
    request = encode(("PHOENIX.MEMBERS", "LEAVE"))
    with socket.create_server((HOST, 0)) as server:
        server.settimeout(30)
        command = [*ENDS_WITH_US, "env", "-u", "REDISCLI_AUTH", admin, "leave", f"{HOST}:{server.getsockname()[1]}"]
        process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        for reply in replies:
            try:
                client = server.accept()[0]
            except TimeoutError:
                raise Failed(f"expected a request for the reply {reply}") from None
            with client:
                expect(client.recv(len(request), socket.MSG_WAITALL) == request, "expected PHOENIX.MEMBERS LEAVE")
                client.sendall(f"{reply}\r\n".encode())
    output = process.communicate(timeout=60)[0]
    expect(process.returncode == status and replies[0][1:] in output,
           f"expected the status {status} and the obstacle, found {process.returncode} and {output}")


def main(given, _):
    admin = judge.program_beside(given.program, "admin")
    expect(VOTE_NEEDED in (ROOT / "replication/src/raft/group/raft_service.cpp").read_text(), f"expected a peer to say '{VOTE_NEEDED}'")
    check(admin, [f"-ERR the Raft group keys {VOTE_NEEDED}", "-UNKNOWN no link to node 2", "+OK"], 0)
    check(admin, ["-ERR no other member can vote"], 1)


if __name__ == "__main__":
    judge.run(main, __doc__, 1, 1)
