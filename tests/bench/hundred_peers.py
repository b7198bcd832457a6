#!/usr/bin/env python3
"""Many peers with default options form a cluster, idle, take writes, survive the restart of a tenth, and end equal.

  hundred_peers.py PHOENIX_PEER [--nodes N]

Prints the costs of each step, as means per node. Bytes exclude TCP headers. The last line is `right` or `WRONG`. Costs
are not judged, and the time limits allow for a busy machine.
"""

import argparse
import ctypes
import http.client
import sys
import time
from collections import Counter
from pathlib import Path
from statistics import mean

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "scripts"))

from peers.contents import difference, read_all  # noqa: E402
from peers.processes import HOST, Cluster, Failed, free_ports  # noqa: E402
from peers.resp import ReplyError, encode  # noqa: E402

WRITES_PER_SECOND = 20
KEYS = 37 # a prime, so that each key is written at many nodes
STEP_SECONDS_MAX = 300
BEGUN = time.monotonic()


def say(text):
    print(f"{time.monotonic() - BEGUN:6.1f} s  {text}", flush=True)


def cpu_seconds(peer):
    """Reads the CPU clock of the process, since the ticks in /proc are too coarse for an idle peer."""
    clock = ctypes.c_int()
    if not peer.is_running() or ctypes.CDLL(None).clock_getcpuclockid(peer.process.pid, ctypes.byref(clock)):
        raise Failed(f"{peer.name} has ended:\n{peer.log_text()[-3000:]}")
    return time.clock_gettime(clock.value)


def scrape(peer):
    """Returns the value of each series, by its name with labels. Retries while the peer's event loop is too busy."""
    deadline = time.monotonic() + STEP_SECONDS_MAX
    while time.monotonic() < deadline:
        connection = http.client.HTTPConnection(HOST, peer.metrics, timeout=STEP_SECONDS_MAX)
        try:
            connection.request("GET", "/metrics")
            lines = connection.getresponse().read().decode().splitlines()
        finally:
            connection.close()
        if "phoenix_loop_responsive 1" in lines:
            samples = (line.rpartition(" ") for line in lines if line.startswith("phoenix_"))
            return {series: float(value) for series, _, value in samples}
        time.sleep(1)
    raise Failed(f"expected the metrics of {peer.name} within {STEP_SECONDS_MAX} s")


def until_all(peers, what, fault_of):
    """Waits until fault_of(peer) has been empty once for each peer. Polls one peer at a time, to save CPU time."""
    begun = reported = time.monotonic()
    for peer in peers:
        while fault := fault_of(peer):
            if time.monotonic() - begun > STEP_SECONDS_MAX:
                raise Failed(f"expected all peers to be {what} within {STEP_SECONDS_MAX} s; {peer.name}: {fault}")
            if time.monotonic() - reported > 5:
                reported = time.monotonic()
                say(f"  {peer.name} is not {what} yet: {fault}")
            time.sleep(0.25)


def until_linked(peers):
    def fault_of(peer):
        if not peer.answers():
            return "starting or loading"
        missing = len(peers) - 1 - scrape(peer)['phoenix_peers{state="linked"}']
        return missing and f"{missing:.0f} links are missing"

    until_all(peers, "linked", fault_of)


class Writes:
    """Increments counters, and remembers the values that all peers must reach."""

    def __init__(self):
        self.counts = Counter()

    def run(self, peers, seconds):
        """The peers take turns. Replies are read at the end, so that a slow peer does not lower the rate."""
        clients = [peer.client(STEP_SECONDS_MAX) for peer in peers]
        turns = [clients[number % len(clients)] for number in range(seconds * WRITES_PER_SECOND)]
        begun = time.monotonic()
        for number, client in enumerate(turns):
            time.sleep(max(0, begun + number / WRITES_PER_SECOND - time.monotonic()))
            key = f"hits:{number % KEYS}"
            client.socket.sendall(encode(("INCR", key)))
            self.counts[key] += 1
        for client in turns:
            client.reply()
        for client in clients:
            client.close()

    def until_visible(self, peers):
        expected = {key: ("string", str(count)) for key, count in self.counts.items()}

        def fault_of(peer):
            with peer.client(STEP_SECONDS_MAX) as client:
                found = read_all(client)
            return found != expected and difference([expected, found])

        begun = time.monotonic()
        until_all(peers, "equal", fault_of)
        say(f"all peers have all {sum(self.counts.values())} writes after {time.monotonic() - begun:.1f} s")


def measure(peers, name, work):
    """Runs work(), and prints its costs. The CPU time excludes the scrapes."""
    def snapshot():
        return [scrape(peer) | {"time": time.monotonic()} for peer in peers]

    def growth(prefix):
        # The counters of a link restart when the link returns.
        return sum(value - old.get(series, 0) if value >= old.get(series, 0) else value
                   for old, new in zip(before, after) for series, value in new.items() if series.startswith(prefix))

    before = snapshot()
    begun, cpu = time.monotonic(), mean(map(cpu_seconds, peers))
    work()
    seconds, cpu = time.monotonic() - begun, mean(map(cpu_seconds, peers)) - cpu
    after = snapshot()
    say(f"{name}, per node: CPU {cpu / seconds * 1e3:.2f} ms/s, "
        f"sent {growth('phoenix_link_sent_bytes_total') / growth('time'):,.0f} bytes/s, "
        f"resident {mean(peer.memory_bytes() for peer in peers) / 1e6:.1f} MB")
    made, joined, redundant = (growth(f'phoenix_delta_batches_total{{event="{event}"}}')
                               for event in ("made", "joined", "redundant"))
    if made and joined:
        say(f"{made:.0f} batches: {(joined + redundant) / joined:.2f} copies for each receiver, "
            f"{cpu * len(peers) / made * 1e3:.2f} ms of CPU time for each in the whole cluster")


def form(cluster, nodes):
    ports = free_ports(nodes)
    for index, metrics in enumerate(free_ports(nodes)):
        others = ports[:index] + ports[index + 1:]
        cluster.add(index + 1, ports[index], others, options=("--metrics", f"{HOST}:{metrics}")).metrics = metrics
    say(f"starting {nodes} peers")
    begun = time.monotonic()
    peers = [peer.start() for peer in cluster.peers]
    until_linked(peers)
    say(f"formed in {time.monotonic() - begun:.1f} s, with {mean(map(cpu_seconds, peers)) * 1e3:.0f} ms of CPU time per node")
    return peers


def restart_some(peers, writes):
    """Requires that all writes have spread, since a killed peer loses those that it has not sent."""
    victims = peers[::10]
    survivors = [peer for peer in peers if peer not in victims]
    say(f"killing {len(victims)} of the peers, while the others take writes")
    for peer in victims:
        peer.kill()
    writes.run(survivors, 5)
    say("restarting them")
    begun = time.monotonic()
    for peer in victims:
        peer.start()
    while not all(peer.answers() for peer in victims) and time.monotonic() - begun < STEP_SECONDS_MAX:
        writes.run(survivors[:WRITES_PER_SECOND], 1)
    until_linked(peers)
    say(f"linked again within {time.monotonic() - begun:.1f} s")


def run(cluster, nodes):
    peers, writes = form(cluster, nodes), Writes()
    time.sleep(3) # lets the traffic of the start end
    say("idling for 10 s")
    measure(peers, "idle", lambda: time.sleep(10))
    say(f"making {WRITES_PER_SECOND} writes per second for 30 s")
    measure(peers, "writing", lambda: writes.run(peers, 30))
    writes.until_visible(peers)
    restart_some(peers, writes)
    measure(peers, "writing after the restart", lambda: writes.run(peers, 10))
    writes.until_visible(peers)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=Path, metavar="PHOENIX_PEER", help="the program phoenix-peer")
    parser.add_argument("--nodes", type=int, default=100, metavar="N", help="number of peers (default: 100)")
    given = parser.parse_args()
    if not 2 <= given.nodes <= 200:
        parser.error(f"--nodes: expected 2 to 200, found {given.nodes}")
    try:
        with Cluster(given.program.resolve()) as cluster:
            run(cluster, given.nodes)
    except (Failed, OSError, ReplyError, http.client.HTTPException) as failure:
        say(f"{type(failure).__name__}: {failure}")
        print("WRONG")
        sys.exit(1)
    print("right")


if __name__ == "__main__":
    main()
