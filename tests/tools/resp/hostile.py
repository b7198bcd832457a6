#!/usr/bin/env python3
"""Three linked peers keep working while one of them receives hostile and malformed input on its ports.

  hostile.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

In each round, the port for peers gets random bytes; truncated and oversized frames; frames with a wrong checksum or
of an unknown kind; hellos (the first messages of a connection) with another version, a wrong clock or garbage; a
recorded handshake; connections from real peers that have another secret or belong to another cluster; and silent
connections. The port for clients gets random bytes, excessive counts and lengths, truncated requests, and connections
from clients that never read or never send. Meanwhile, other clients write to all three peers. The attacked peer must
close each connection that delivers malformed input, and must not flood its log. The links must stay up, memory must
stay bounded, and all peers must converge.
"""

import socket
import threading
import time

import search_path  # noqa: F401
import judge
from judge import expect, say
from peers.contents import until_equal
from peers.processes import HOST, Cluster, expect_timely, free_ports, within
from peers.resp import ReplyError, encode
from wire import HELLO, first_frame, frame, with_field
from writer import Writer

MIB = 1 << 20
STRANGERS = 500
HANDSHAKE_SECONDS = 5
LOG_LINES = 400 # the most lines that the attacked peer may log in one round; its warnings are rate-limited
MEMORY_BYTES = 32 * MIB # the limit on the growth of each peer's memory
BUFFER_BYTES = 4 * MIB
STALL_SECONDS = 1 # the limit on reply times of well-behaved clients


class Recorder(threading.Thread):
    """A proxy in front of a peer. `heard` is the data that the dialling side of the latest connection has sent."""

    def __init__(self, target):
        super().__init__(daemon=True)
        self.target = target
        self.door = socket.create_server((HOST, 0))
        self.port = self.door.getsockname()[1]
        self.heard = bytearray()

    def run(self):
        while True:
            near, _ = self.door.accept()
            far = socket.create_connection((HOST, self.target))
            self.heard = bytearray()
            back = threading.Thread(target=self.pump, args=(far, near, bytearray()), daemon=True)
            back.start()
            self.pump(near, far, self.heard)
            back.join()
            near.close()
            far.close()

    @staticmethod
    def pump(source, sink, heard):
        try:
            while data := source.recv(1 << 16):
                heard += data
                sink.sendall(data)
            sink.shutdown(socket.SHUT_WR)
        except OSError:
            pass


def count(*_):
    return "INCR", "hits"


def is_closed(connection, seconds=HANDSHAKE_SECONDS + 10):
    """True if the other side closes the connection in time. Ignores data that arrives before that."""
    connection.settimeout(seconds)
    try:
        while connection.recv(1 << 16):
            pass
        return True
    except TimeoutError:
        return False
    except OSError:
        return True


def throw(port, data, name):
    """Sends the data and expects the peer to close the connection."""
    with socket.create_connection((HOST, port)) as connection:
        try:
            connection.sendall(data)
        except OSError:
            return  # the peer closed the connection before all the data was sent
        expect(is_closed(connection), f"expected the peer to close a connection with {name}")


def bad_frames(random, recorded):
    """Yields the name and the bytes of each malformed input that is sent to the port for peers."""
    kind, hello, rest = first_frame(recorded)
    expect(kind == HELLO and hello[4:8] == b"PHNX", "expected a connection to begin with a hello")
    yield "a recorded handshake", bytes(recorded)
    yield "a wrong checksum", frame(HELLO, hello, wrong_crc=True)
    yield "only unknown versions", frame(HELLO, with_field(with_field(hello, 1, "<H", 9), 0, "<H", 9))
    yield "only older versions", frame(HELLO, with_field(with_field(hello, 1, "<H", 2), 0, "<H", 1))
    yield "the node's own id", frame(HELLO, with_field(hello, 3, "<Q", 1)) + rest
    yield "two hellos", frame(HELLO, hello) * 2
    yield "a ping before the proof", frame(HELLO, hello) + frame(5, bytes(8))
    yield "an oversized frame", frame(HELLO, hello, length=0xFFFFFFFF)
    yield "a bulk frame of 1 GiB", frame(17, b"", lane=1, length=1 << 30)
    yield "an unknown kind", frame(100, hello)
    yield "a hello on the wrong lane", frame(HELLO, hello, lane=1)
    yield "a frame marked as compressed", frame(HELLO, hello, compression=1)
    yield "a frame with unknown flags", frame(HELLO, hello, flags=128)
    yield "an empty hello", frame(HELLO, b"")
    yield "a request of a web browser", b"GET / HTTP/1.1\r\nHost: peer\r\n\r\n"
    yield "a request of a Redis client", encode(["PING"]) * 4
    for size in (1, 15, 17, len(hello) // 2):
        yield "a frame cut short", frame(HELLO, hello)[:size]
    for _ in range(20):
        yield "random bytes", random.randbytes(random.randint(24, 4096))
    for _ in range(60):
        changed = bytearray(hello)
        for _ in range(random.randint(1, 8)):
            changed[random.randrange(len(changed))] = random.randrange(256)
        yield "a hello with garbage in it", frame(HELLO, bytes(changed)) + frame(2, random.randbytes(64))


def bad_requests(random):
    """Yields the name and the bytes of each malformed input that is sent to the port for clients."""
    yield "an excessive count", b"*2147483648\r\n"
    yield "a count that is not a number", b"*x\r\n"
    yield "an excessive length", b"*1\r\n$99999999999\r\n"
    yield "a negative length", b"*1\r\n$-5\r\n"
    yield "a missing length", b"*1\r\n:5\r\n"
    yield "an endless inline command", b"A" * (2 * MIB)
    yield "unclosed quotes", b'SET "a b\r\n'
    for _ in range(20):
        yield "random bytes", b"*" + random.randbytes(random.randint(1, 4096))


def silent(port, count):
    return [socket.create_connection((HOST, port)) for _ in range(count)]


def throw_at_peers_port(peer, random, recorded):
    thrown = 0
    for name, data in bad_frames(random, recorded):
        if name == "a frame cut short":
            # The peer waits for the rest of the frame. The shutdown ends this wait before the handshake timeout does.
            with socket.create_connection((HOST, peer.listen)) as connection:
                connection.sendall(data)
                connection.shutdown(socket.SHUT_WR)
                expect(is_closed(connection), f"expected the peer to close a connection with {name}")
        else:
            throw(peer.listen, data, name)
        thrown += 1
    return thrown


def throw_at_clients_port(peer, random):
    thrown = 0
    for name, data in bad_requests(random):
        with socket.create_connection((HOST, peer.port)) as connection:
            try:
                connection.sendall(data)
                connection.shutdown(socket.SHUT_WR)
            except OSError:
                pass
            expect(is_closed(connection), f"expected the peer to close a client's connection with {name}")
        thrown += 1
    for word in ("NOSUCH", "PHOENIX.NOSUCH"):
        with peer.client() as client:
            try:
                client(word, "x" * 1000)
                raise judge.Failed(f"expected an error reply to {word}")
            except ReplyError:
                pass
            expect(client("PING") == "PONG", "expected a connection to stay open after an unknown command")
    # This client sends requests and never reads the replies. The peer may slow it down or disconnect it, but must not
    # delay other clients.
    with socket.create_connection((HOST, peer.port)) as greedy:
        greedy.settimeout(0.5)
        with peer.client() as client:
            client("SET", "large", "x" * 100_000)
        try:
            for _ in range(2000):
                greedy.sendall(encode(["GET", "large"]))
        except OSError:
            pass
        with peer.client(timeout=5) as client:
            expect(client("PING") == "PONG", "expected a peer to serve clients while another client does not read")
    return thrown + 3


def wrong_peers(cluster, victim):
    """Starts two real peers that `victim` must refuse: one has another secret, and one is in another cluster."""
    other_secret = cluster.folder / "other-secret"
    other_secret.write_text("0123456789abcdef0123456789abcdef")
    other_secret.chmod(0o600)
    strangers = [cluster.add(8, free_ports(1)[0], [], secret_file=other_secret),
                 cluster.add(9, free_ports(1)[0], [], cluster="elsewhere")]
    for stranger in strangers:
        del cluster.peers[cluster.peers.index(stranger)]
        cluster.others.append(stranger)
        stranger.start().ready()
        with stranger.client() as client:
            client("SET", "stranger", stranger.number)
            # Not earlier, since a peer that is refused from its start on does not become ready.
            client("PHOENIX.PEER", "ADD", f"{HOST}:{victim.listen}")
    return strangers


def judge_hostile(given, random):
    with Cluster(given.program) as cluster:
        listens = free_ports(3)
        recorder = Recorder(listens[0])
        recorder.start()
        # Peer 2 dials peer 1 through the recorder. Peer 3 dials peers 1 and 2 directly.
        for number, driver, dials in ((1, "auto", []), (2, "asio", [recorder.port]), (3, "auto", listens[:2])):
            cluster.add(number, listens[number - 1], dials, driver,
                        options=("--delta-buffer-bytes", BUFFER_BYTES)).start().ready()
        peers = list(cluster.peers)
        victim = peers[0]
        within(10, lambda: all(len(peer.status()["links"]) == 2 for peer in peers), "each peer to be linked to both others")
        recorded = bytes(recorder.heard)
        quiet_logs = [len(peer.log_text()) for peer in peers]
        before = [peer.memory_bytes() for peer in peers]
        writers = [Writer(peer, count, 0, goes_on=True) for peer in peers]
        strangers = []
        for number in range(1, given.rounds + 1):
            lines = victim.log_text().count("\n")
            begun = time.monotonic()
            thrown = throw_at_peers_port(victim, random, recorded)
            quiet = silent(victim.listen, STRANGERS)
            quiet_clients = silent(victim.port, STRANGERS // 5)
            # The malformed input is sent again while hundreds of silent connections are open.
            thrown += throw_at_peers_port(victim, random, recorded) + throw_at_clients_port(victim, random)
            # These peers start last, because they keep redialling, and each refusal causes a warning. Those warnings
            # could use up the log's rate limit, and so suppress the warnings about malformed input.
            strangers = strangers or wrong_peers(cluster, victim)
            for connection in quiet:
                expect(is_closed(connection), "expected a silent connection to be closed at the handshake timeout")
            for connection in quiet + quiet_clients:
                connection.close()
            lines = victim.log_text().count("\n") - lines
            expect(lines <= LOG_LINES, f"expected at most {LOG_LINES} log lines, found {lines}")
            grown = [peer.memory_bytes() - old for peer, old in zip(peers, before)]
            expect(max(grown) <= MEMORY_BYTES, f"expected memory to grow by at most {MEMORY_BYTES // MIB} MiB, found "
                   f"{[size // MIB for size in grown]} MiB")
            say(f"round {number}: {thrown} bad connections and {STRANGERS} silent ones in {time.monotonic() - begun:.1f} s; "
                f"{lines} log lines; memory grew by {' '.join(f'{size / MIB:.1f}' for size in grown)} MiB")
        written = [writer.end() for writer in writers]
        clients = [peer.client() for peer in peers]
        _, contents = until_equal(clients, 10)
        for client in clients:
            client.close()
        total = sum(number for number, _ in written)
        expect(contents["hits"] == ("string", str(total)), f"expected {total} hits, found {contents['hits']}")
        expect("stranger" not in contents, "expected no data from peers with another secret or of another cluster")
        for words in ("wrong proof", "no common version", "checksum", "limit exceeded", "another cluster"):
            within(30, lambda: words in victim.log_text(), f"the log of peer 1 to say \"{words}\"")
        for peer, begin in zip(peers, quiet_logs):
            ended = [line for line in peer.log_text()[begin:].splitlines() if "ended:" in line]
            expect(not ended, f"expected all links to stay up, found in the log of {peer.name}: {ended[:1]}")
        for stranger in strangers:
            expect(stranger.is_running(), f"expected {stranger.name} to keep running although {victim.name} refused it")
        longest = max(seconds for _, seconds in written)
        expect_timely(longest <= STALL_SECONDS,
                      f"expected no reply to take longer than {STALL_SECONDS} s, found {longest:.2f} s")
        say(f"{total:,} concurrent writes, all counted at every peer; slowest reply after {longest * 1000:.1f} ms; "
            "all links stayed up")


if __name__ == "__main__":
    judge.run(judge_hostile, __doc__, rounds=3, short_rounds=1)
