"""Runs processes of the warehouse on loopback, and sends them requests."""

import socket
import sys
from pathlib import Path

sys.path.insert(1, str(Path(__file__).resolve().parents[1] / "support"))

from judge import expect  # noqa: E402
from peers.processes import HOST, Cluster, Failed, Process, free_ports, within  # noqa: E402

# The recordings depend on these values.
CLUSTER, SECRET = "warehouse", "the secret of the recorded warehouses"
GENERATIONS = ("snapshot:", "both:", "journal:")  # named after the files that hold their writes
FILL, CHANGE, WRITE_ON = range(3)

PATIENCE_SECONDS = 90


class Refused(Failed):
    """The warehouse has not carried out a request."""


class Warehouse(Process):
    def __init__(self, cluster, number):
        self.number, self.listen, self.data = number, cluster.ports[number - 1], cluster.folder / f"data{number}"
        super().__init__(f"node {number}", [], free_ports(1)[0], cluster.folder / f"node-{number}.log")
        self.common = [cluster.program, "--id", number, "--data", self.data, "--serve", f"{HOST}:{self.port}",
                       "--listen", f"{HOST}:{self.listen}", *cluster.access,
                       # The address ends up on disk. It leads nowhere, so that no check dials another test.
                       "--advertise", f"{HOST}:{number}"]

    def run(self, *flags):
        self.command = [str(word) for word in (*self.common, *flags)]
        return self.start()

    def ask(self, *words):
        """Returns the lines of the reply as a dictionary."""
        if not self.is_running():
            raise Failed(f"{self.name} ended with status {self.process.returncode}:\n{self.log_text()[-3000:]}")
        try:
            with socket.create_connection((HOST, self.port), PATIENCE_SECONDS) as connection:
                connection.sendall(" ".join(map(str, words)).encode() + b"\n")
                *lines, outcome = connection.makefile().read().splitlines() or ["no reply"]
        except OSError as error:
            lines, outcome = [], str(error)
        if outcome != "ok":
            raise Refused(f"expected {self.name} to carry out {words}, found: {outcome}\n{self.log_text()[-2000:]}")
        return dict(line.split(" = ", 1) for line in lines)

    def listing(self, *parts):
        found = {}
        for part in parts:
            for generation in GENERATIONS:
                found |= self.ask(part, generation)
        return found

    def until_status(self, **wanted):
        def read():
            status = self.ask("status")
            return {name: status[name] for name in wanted}

        until_equal(read, {name: str(value) for name, value in wanted.items()}, f"the status of {self.name}")


class Warehouses(Cluster):
    def __init__(self, program):
        super().__init__(program, CLUSTER, SECRET)
        self.access = ("--cluster", CLUSTER, "--secret-file", self.secret_file)
        self.ports = free_ports(4)
        self.peers = [Warehouse(self, number) for number in (1, 2, 3, 4)]

    def __exit__(self, *failure):
        damaged = [node.name for node in self.peers if node.process and "damaged" in node.log_text()]
        super().__exit__(*failure)
        expect(failure[0] or not damaged, f"expected no damage, found some at {damaged}")

    def start_node(self, number, kind, count, *flags):
        """Starts a node of a cluster with `count` members, in this kind of member list."""
        flags = [*flags, *(f"--peer={HOST}:{port}" for port in self.ports[:count])]
        return self.peers[number - 1].run(*flags_of_list(kind, number, count), *flags)


def flags_of_list(kind, number, count):
    if kind == "fixed":
        # These recordings also cover the other algorithms.
        return [*(f"--member={member}" for member in range(1, count + 1)),
                "--snapshot-compression", ("lz4", "zstd", "snappy", "none")[number - 1]]
    return {"automatic": [], "raft": ["--bootstrap-expect", 3]}[kind]


def until_answered(read, what):
    """Repeats read() while it is refused, and returns its result."""
    problem = None

    def attempt():
        nonlocal problem
        try:
            return [read()]
        except Refused as refusal:
            problem = refusal
            return None

    return within(PATIENCE_SECONDS, attempt, lambda: f"{what} ({problem})")[0]


def differences(expected, found):
    return [f"{name}: expected {expected.get(name)}, found {found.get(name)}"[:1500]
            for name in sorted(expected.keys() | found.keys()) if expected.get(name) != found.get(name)]


def until_equal(read, expected, what):
    found = {}

    def is_equal():
        nonlocal found
        found = until_answered(read, what)
        return found == expected

    within(PATIENCE_SECONDS, is_equal, lambda: "\n".join([f"{what} to be right:", *differences(expected, found)[:8], ""]))


def until_agreed(nodes, read):
    """Returns read(node), once that is the same for all nodes."""
    found = []

    def agree():
        nonlocal found
        found = [until_answered(lambda node=node: read(node), f"the values of {node.name}") for node in nodes]
        return all(each == found[0] for each in found)

    within(PATIENCE_SECONDS, agree, lambda: f"equal values, found {[differences(found[0], each)[:4] for each in found]}")
    return found[0]


def until_settled(nodes):
    members = " ".join(str(node.number) for node in nodes)
    for node in nodes:
        node.until_status(is_loading=0, is_settled=1, members=f"[{members}]")
