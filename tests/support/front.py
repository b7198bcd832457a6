"""A simple load balancer, which lets clients reach several peers at one address.

Each new connection is forwarded to the first peer that answers PING with PONG, and is closed when that peer closes it. A client that
reconnects after an error therefore reaches a running peer that has finished loading. Commands that a peer refuses are recorded.
"""

import socket
import threading
import time
from collections import Counter

from peers.resp import Client, ReplyError

HOST = "127.0.0.1"
CHUNK = 1 << 16
CONTAINERS = ("CLIENT", "COMMAND", "CONFIG") # commands with subcommands


class Incomplete(Exception):
    """The rest of the value has not arrived."""


class Values:
    """Parses a stream of RESP values that arrives in pieces. Errors become ReplyError. Push messages are skipped."""

    def __init__(self):
        self.received, self.at = bytearray(), 0

    def feed(self, data):
        """Adds received data. Returns the values that have now arrived completely."""
        self.received += data
        values = []
        while self.at < len(self.received):
            begin = self.at
            is_push = self.received[begin:begin + 1] == b">"
            try:
                value = self.value()
            except Incomplete:
                self.at = begin
                break
            if not is_push:
                values.append(value)
        del self.received[:self.at]
        self.at = 0
        return values

    def value(self):
        line = self.until(self.received.find(b"\r\n", self.at))
        kind, rest = line[:1], line[1:]
        if kind in b"$=!" and rest != b"-1":
            text = self.until(self.at + int(rest)).decode(errors="replace")
            return ReplyError(text) if kind == b"!" else text
        if kind in b"*~>%|" and rest != b"-1":
            return [self.value() for _ in range(int(rest) * (2 if kind in b"%|" else 1))]
        return ReplyError(rest.decode()) if kind == b"-" else rest.decode()

    def until(self, end):
        """Returns the bytes before `end`, and skips the line break that follows them."""
        if end < 0 or len(self.received) < end + 2:
            raise Incomplete
        text = bytes(self.received[self.at:end])
        self.at = end + 2
        return text


class Front:
    """The load balancer, which runs on its own threads. Clients connect to `port`. The attribute `refused` counts error
    replies by command and error text. It does not count -LOADING."""

    def __init__(self, peers):
        self.peers = peers
        self.refused = Counter()
        self.door = socket.create_server((HOST, 0), backlog=64)
        self.port = self.door.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.door.close()

    def accept(self):
        while True:
            try:
                near, _ = self.door.accept()
            except OSError:
                return
            threading.Thread(target=self.serve, args=(near,), daemon=True).start()

    def serve(self, near):
        far = self.connect()
        if far is None:
            near.close()
            return
        commands = []
        back = threading.Thread(target=self.pump, args=(far, near, lambda reply: self.note(commands.pop(0), reply)), daemon=True)
        back.start()
        self.pump(near, far, commands.append)
        back.join()
        near.close()
        far.close()

    def connect(self):
        """Returns a connection to a peer that accepts clients, or None if no peer does so within 10 s."""
        end = time.monotonic() + 10
        while time.monotonic() < end:
            for peer in self.peers:
                try:
                    with Client(peer.port, timeout=1) as client:
                        client("PING")
                    far = socket.create_connection((HOST, peer.port))
                    far.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    return far
                except (OSError, ReplyError):
                    continue
            time.sleep(0.05)
        return None

    def pump(self, source, target, each):
        """Copies data until either socket closes, and then shuts down both sockets. Calls `each(value)` for every RESP
        value, before the last byte of that value is forwarded."""
        values = Values()
        try:
            while data := source.recv(CHUNK):
                for value in values.feed(data):
                    each(value)
                target.sendall(data)
        except OSError:
            pass
        for end in (source, target):
            try:
                end.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass

    def note(self, command, reply):
        for error in reply if isinstance(reply, list) else [reply]:
            if isinstance(error, ReplyError) and not str(error).startswith("LOADING"):
                words = command[:2] if command[0].upper() in CONTAINERS else command[:1]
                self.refused[f"{' '.join(words).upper()}: {str(error).split(', with args')[0]}"] += 1
