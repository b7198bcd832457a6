"""The measurements of memory in endurance.py.

The Raft log is in memory. It grows to 100,000 entries, and is then replaced by a snapshot. A modest load needs most of
an hour for that, so the log would look like a leak. Each measurement therefore writes consensus keys until the peer has
just taken a snapshot. The peers receive these writes in turn, so that all have the same buffers in each measurement.
The leader uses about 0.8 MiB more than a follower, so only samples of equal roles are compared.

A peer also keeps its last 4 MiB of batches, which the load takes minutes to make. So each measurement first replaces
all of them by batches of one size.

Both logs are thus full once in each measurement, so a leak that the peer does not count raises the peak of its resident
size during that measurement (VmHWM). That peak varies by 8 MiB without a leak: the receive buffers of io_uring take
that much after a burst, until the peer next trims its heap. The size after the snapshot is a coarser measure, since it
also depends on whether the peer has returned the freed entries yet.
"""

import itertools
import re
import time
from collections import namedtuple
from pathlib import Path

import search_path  # noqa: F401
from client_memory import MIB, process_bytes
from endurance_cluster import until
from judge import expect, say
from raft_group import send_concurrently

BURST = 1000
LOGGED_BYTES = 4 * MIB # delta_tuning::buffer_bytes_kept
# A later figure may exceed the early one by this much. The last two also depend on fragmentation.
USED_SLACK, PEAK_SLACK, RESIDENT_SLACK = 2 * MIB, 12 * MIB, 20 * MIB

Sample = namedtuple("Sample", "process minute used resident peak is_leader")


def snapshot_index(peer):
    return float(re.search(r'^phoenix_raft_index\{group="keys",stage="snapshot"\} (\S+)$', peer.get("/metrics"), re.M)[1])


def fill_batch_logs(peers):
    # WAIT closes the open batch. The size is about that of the load's batches, so that the heap need not grow.
    commands = [("SET", "burst", "x" * 100), ("WAIT", len(peers) - 1, 0)] * BURST
    # A batch takes more memory at its writer, so the peers take turns.
    for writer in peers * 4: # 20,000 batches of over 300 bytes
        with writer.client() as client:
            client.pipeline(commands)

    def logged():
        return [peer.status()["buffered_bytes"] for peer in peers]

    until(lambda: all(LOGGED_BYTES - 4096 < each <= LOGGED_BYTES for each in logged()),
          lambda: f"each log to hold {LOGGED_BYTES} bytes of batches, found {logged()}")


def reset_peak(peer):
    """Otherwise, a high peak during an early fault would hide a leak. See proc_pid_clear_refs(5)."""
    Path(f"/proc/{peer.process.pid}/clear_refs").write_text("5")


def sample(peer, minute):
    """Returns the lowest of a few readings, since buffers come and go."""
    readings = [time.sleep(0.5) or (peer.info("memory")["used_memory"], peer.memory_bytes()) for _ in range(6)]
    used, resident = map(min, zip(*readings))
    return Sample(peer.process, minute, used, resident, process_bytes(peer, "VmHWM"), peer.is_leader())


def measure(peers, minute):
    """Returns a sample for each peer. Precondition: the load is paused."""
    for peer in peers:
        reset_peak(peer)
    fill_batch_logs(peers)
    receivers = itertools.cycle(peers)

    def write():
        return send_concurrently(next(receivers), [("SET", "raft:burst", number) for number in range(BURST)])

    before, samples = {peer: snapshot_index(peer) for peer in peers}, {}
    for _ in range(600):
        until(write, "a burst of consensus writes")
        samples.update({peer: sample(peer, minute) for peer in peers if peer not in samples and snapshot_index(peer) > before[peer]})
        if len(samples) == len(peers):
            break
    expect(len(samples) == len(peers), "expected each peer to replace its Raft log by a snapshot")
    for peer in peers:
        say(f"       memory of {peer.name}: {describe(samples[peer])}")
    return samples


def describe(found):
    role = ", as leader" if found.is_leader else ""
    return (f"used {found.used / MIB:.1f}, resident {found.resident / MIB:.1f} and peak {found.peak / MIB:.1f} MiB "
            f"at minute {found.minute:.0f}{role}")


def expect_level(early, later):
    """Compares each later sample with the peer's early one. If the peer is new, or has another role now, the largest early
    sample of that role stands in for it."""
    grown = []
    for peer, after in sorted((item for late in later for item in late.items()), key=lambda item: item[0].number):
        alike = {each: found for each, found in early.items() if found.is_leader == after.is_leader}
        expect(alike, "expected a leader and a follower in the early measurement")
        before = alike.get(peer) or max(alike.values(), key=lambda each: each.used)
        relation = ("the same process" if after.process is before.process else "restarted" if peer in alike else
                    "in another role" if peer in early else "a newcomer")
        say(f"memory of {peer.name} ({relation}): {describe(before)}; {describe(after)}")
        if (after.used > before.used + USED_SLACK or after.peak > before.peak + PEAK_SLACK
                or after.resident > before.resident + RESIDENT_SLACK):
            grown.append(f"{peer.name} (minute {after.minute:.0f})")
    expect(not grown, f"expected level memory, but it has grown at {', '.join(grown)}")
