"""Runs nodes of examples/peer/catalog.cpp on loopback, with relays between them that can be cut."""

import http.client
import json
import select
import socket
import subprocess
import threading

from peers.processes import HOST, Failed, Process, free_ports, within

PATIENCE_SECONDS = 60


class Relay:
    """Forwards the connections of a port of its own to `target`. While it is cut, it closes them instead."""

    def __init__(self, target):
        self.target, self.is_cut = target, False
        self.door = socket.create_server((HOST, 0))
        self.port = self.door.getsockname()[1]
        self.lock = threading.Lock()  # no byte passes after cut() has returned
        threading.Thread(target=self.accept, daemon=True).start()

    def cut(self, is_cut=True):
        with self.lock:
            self.is_cut = is_cut

    def accept(self):
        while True:
            threading.Thread(target=self.forward, args=(self.door.accept()[0],), daemon=True).start()

    def forward(self, near):
        try:
            with near, socket.create_connection((HOST, self.target)) as far:
                for end in near, far:
                    end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                while not self.is_cut:
                    for source in select.select([near, far], [], [], 0.1)[0]:
                        data = source.recv(1 << 16)
                        with self.lock:
                            if not data or self.is_cut:
                                return
                            (far if source is near else near).sendall(data)
        except OSError:
            pass  # one of the nodes is down


class Node(Process):
    """One process of the catalog. It belongs to `cluster`, whose program is the catalog."""

    def __init__(self, cluster, admin, number, ports, dials, options):
        self.number, (self.listen, serve, self.metrics) = number, ports
        self.data, self.admin_program = cluster.folder / f"data{number}", admin
        self.access = ["--cluster", cluster.name, "--secret-file", str(cluster.secret_file)]
        command = [cluster.program, "--id", number, *self.access, "--data", self.data, "--listen", self.address,
                   "--serve", f"{HOST}:{serve}", "--metrics", f"{HOST}:{self.metrics}", *options,
                   *(f"--peer={HOST}:{port}" for port in dials)]
        super().__init__(f"node {number}", command, serve, cluster.folder / f"node-{number}.log")
        cluster.peers.append(self)

    @property
    def address(self):
        return f"{HOST}:{self.listen}"

    def ask(self, request):
        """Returns the lines of the reply. The last one has the outcome."""
        with socket.create_connection((HOST, self.port), PATIENCE_SECONDS) as connection:
            connection.sendall(request.encode() + b"\n")
            connection.shutdown(socket.SHUT_WR)
            return connection.makefile().read().splitlines() or ["no reply"]

    def until_ok(self, request):
        """Repeats a request that does no harm if it is applied twice."""
        replies = []
        within(PATIENCE_SECONDS, lambda: replies.append(self.ask(request)[-1]) or replies[-1] == "ok",
               lambda: f"{self.name} to accept `{request}`, found {replies[-1]},")

    def answers(self):
        if not self.is_running():
            raise Failed(f"{self.name} ended with status {self.process.returncode}:\n{self.log_text()[-3000:]}")
        try:
            return self.ask("list")[-1] == "ok"
        except OSError:
            return False

    def metric(self, series):
        """Returns the value of a series, or None."""
        connection = http.client.HTTPConnection(HOST, self.metrics, timeout=PATIENCE_SECONDS)
        try:
            connection.request("GET", "/metrics")
            rows = (line.rpartition(" ") for line in connection.getresponse().read().decode().splitlines())
            return next((float(value) for name, _, value in rows if name == series), None)
        finally:
            connection.close()

    def admin(self, *words, statuses=(0,)):
        """Runs phoenix-admin with `words` and this node's address, and returns the finished process."""
        done = subprocess.run([self.admin_program, *map(str, words), self.address, *self.access], text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        if done.returncode not in statuses:
            raise Failed(f"expected phoenix-admin {words[0]} to exit with one of {statuses}, found "
                         f"{done.returncode}: {done.stdout}")
        return done

    def get(self, key):
        return json.loads(self.admin("get", key).stdout)["value"]


def start_nodes(cluster, admin, *options):
    """Starts three nodes that dial each other directly."""
    ports = [free_ports(3) for _ in range(3)]
    for number, own in enumerate(ports, 1):
        Node(cluster, admin, number, own, [each[0] for each in ports], options)
    return cluster.start()
