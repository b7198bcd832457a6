"""Three members of an etcd cluster, and a minimal gRPC client for KV.Put.

Generic load generators such as h2load repeat one request, and gRPC libraries would take much of the CPU time that etcd
needs. This client implements just enough of HTTP/2 (RFC 9113), and sends all ready requests with one system call."""

import contextlib
import http.client
import selectors
import socket
import struct
import subprocess
import time
from dataclasses import dataclass

from benchmarks.programs import ProgramFailed
from peers.processes import HOST, Process, free_ports, within

DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM, ACK, END_HEADERS = 1, 1, 4
FRAME_HEADER = struct.Struct(">IBI") # length and type, flags, stream
FIRST_WINDOW = 65_535
FIELDS = ((b":method", b"POST"), (b":scheme", b"http"), (b":path", b"/etcdserverpb.KV/Put"), (b":authority", b"etcd"),
          (b"content-type", b"application/grpc"), (b"te", b"trailers"))
# HPACK (RFC 7541): the first request adds the fields to the dynamic table, whose newest entry has the index 62.
FIRST_FIELDS = b"".join(b"\x40%c%b%c%b" % (len(name), name, len(value), value) for name, value in FIELDS)
INDEXED_FIELDS = bytes(0x80 | 62 + age for age in reversed(range(len(FIELDS))))


def frame(kind, flags, stream, payload=b""):
    return FRAME_HEADER.pack(len(payload) << 8 | kind, flags, stream) + payload


def length_delimited(field, content):
    """Encodes a length-delimited protobuf field. `content` must be shorter than 16 KiB."""
    size = bytes([len(content)]) if len(content) < 128 else bytes([len(content) & 127 | 128, len(content) >> 7])
    return bytes([field << 3 | 2]) + size + content


def put_request(key, value):
    message = length_delimited(1, key) + length_delimited(2, value)
    return struct.pack(">BI", 0, len(message)) + message


class Connection:
    """Keeps up to `depth` requests in flight."""

    def __init__(self, port, depth):
        self.socket = socket.create_connection((HOST, port))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0) +
                            frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))
        self.depth, self.window, self.next_stream = depth, FIRST_WINDOW, 1
        self.received, self.unsent = b"", []
        self.began = {} # the start time of each request in flight, by stream
        self.answered = set() # streams that have a response, but no trailers yet
        self.receive([]) # waits for the server's settings

    def send(self, requests):
        now = time.monotonic()
        while requests and len(self.began) < self.depth and len(requests[-1]) <= self.window:
            stream, body = self.next_stream, requests.pop()
            self.unsent += (frame(HEADERS, END_HEADERS, stream, FIRST_FIELDS if stream == 1 else INDEXED_FIELDS),
                            frame(DATA, END_STREAM, stream, body))
            self.began[stream] = now
            self.window -= len(body)
            self.next_stream += 2
        if self.unsent:
            self.socket.sendall(b"".join(self.unsent))
            self.unsent.clear()

    def frames(self):
        """Reads once, and yields the type, flags, stream and payload of each complete frame."""
        data = self.socket.recv(1 << 16)
        if not data:
            raise ProgramFailed("etcd has closed a connection")
        data, at = self.received + data, 0
        while (start := at + FRAME_HEADER.size) <= len(data):
            length_and_kind, flags, stream = FRAME_HEADER.unpack_from(data, at)
            if (end := start + (length_and_kind >> 8)) > len(data):
                break
            yield length_and_kind & 255, flags, stream, data[start:end]
            at = end
        self.received = data[at:]

    def receive(self, latencies_us):
        for kind, flags, stream, payload in self.frames():
            if kind == DATA:
                self.answered.add(stream)
            elif kind == HEADERS and flags & END_STREAM:
                if stream not in self.answered: # a failed call has trailers, but no response
                    raise ProgramFailed("etcd has refused a put")
                self.answered.remove(stream)
                latencies_us.append((time.monotonic() - self.began.pop(stream)) * 1e6)
            elif kind == WINDOW_UPDATE and stream == 0:
                self.window += int.from_bytes(payload, "big")
            elif kind in (SETTINGS, PING) and not flags & ACK:
                self.unsent.append(frame(kind, ACK, 0, payload if kind == PING else b""))
            elif kind == GOAWAY or (kind == RST_STREAM and stream in self.began):
                raise ProgramFailed(f"etcd has aborted a put: {payload!r}")


@dataclass
class Puts:
    rate: float
    latencies_us: list # sorted


def drive(requests, connections):
    """Sends the encoded requests, each as soon as a connection has room for it. Closes the connections."""
    count, latencies_us = len(requests), []
    with contextlib.ExitStack() as sockets, selectors.DefaultSelector() as selector:
        for connection in connections:
            selector.register(sockets.enter_context(connection.socket), selectors.EVENT_READ, connection)
        began = time.monotonic()
        for connection in connections:
            connection.send(requests)
        while len(latencies_us) < count:
            if not (ready := selector.select(30)):
                raise ProgramFailed("the server has not replied for 30 s")
            for key, _ in ready:
                key.data.receive(latencies_us)
                key.data.send(requests)
        seconds = time.monotonic() - began
        return Puts(count / seconds, sorted(latencies_us))


def name_and_version():
    return "etcd " + subprocess.run(["etcd", "--version"], stdout=subprocess.PIPE, text=True, check=True).stdout.split()[2]


class Etcd:
    """Three members with default settings. Clients talk only to the leader."""

    def __init__(self, cluster):
        ports = free_ports(6)
        self.client_ports = ports[:3]
        urls = [f"http://{HOST}:{port}" for port in ports]
        members = ",".join(f"n{index}={urls[index + 3]}" for index in range(3))
        for index in range(3):
            command = ["etcd", "--name", f"n{index}", "--data-dir", cluster.folder / f"etcd{index}", "--initial-cluster", members,
                       "--listen-peer-urls", urls[index + 3], "--initial-advertise-peer-urls", urls[index + 3],
                       "--listen-client-urls", urls[index], "--advertise-client-urls", urls[index], "--logger", "zap", "--log-level", "error"]
            cluster.others.append(Process(f"etcd {index}", command, ports[index], cluster.folder / f"etcd{index}.log").start())

    def find_leader(self):
        for port in self.client_ports:
            with contextlib.suppress(OSError), contextlib.closing(http.client.HTTPConnection(HOST, port, timeout=5)) as member:
                member.request("GET", "/metrics")
                if b"\netcd_server_is_leader 1" in member.getresponse().read():
                    return port
        return None

    def put(self, entries, clients, connections):
        """Writes pairs of key and value. `clients` must be a multiple of `connections`. Encoding and connecting are not timed."""
        requests = [put_request(key, value) for key, value in entries]
        leader = within(20, self.find_leader, "etcd to elect a leader")
        return drive(requests, [Connection(leader, clients // connections) for _ in range(connections)])
