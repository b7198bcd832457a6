"""A client that writes from its own process, so that the threads of the test do not delay its replies."""

import multiprocessing
import time
from random import Random

from judge import Failed
from peers.resp import Client

# Start a new interpreter instead of forking, since a forked child would keep the connections of the test's proxies open.
PROCESSES = multiprocessing.get_context("spawn")


class Writer:
    """Sends commands to one peer, one at a time, until `total_bytes` are sent, and times each reply. If `goes_on` is
    true, the client then sends up to 1000 commands per second until end() is called. Each command comes from
    `change(random, number)`, which must be a top-level function of a module, since another process calls it."""

    def __init__(self, peer, change, seed, total_bytes=0, goes_on=False):
        self.name = peer.name
        self.may_end = PROCESSES.Event()
        if not goes_on:
            self.may_end.set()
        self.results, told = PROCESSES.Pipe(duplex=False)
        self.process = PROCESSES.Process(target=write, args=(peer.port, change, seed, total_bytes, self.may_end, told),
                                         daemon=True)
        self.process.start()
        told.close()

    def end(self):
        """Waits until everything is written. Returns the number of commands and the longest reply time."""
        self.may_end.set()
        try:
            return self.results.recv()
        except EOFError:
            raise Failed(f"expected {self.name} to accept all writes; the error is printed above") from None
        finally:
            self.process.join()


def write(port, change, seed, total_bytes, may_end, told):
    random, number, written, longest = Random(seed), 0, 0, 0.0
    with Client(port) as client:
        while written < total_bytes or not may_end.is_set():
            command = change(random, number)
            begun = time.perf_counter()
            client(*command)
            longest = max(longest, time.perf_counter() - begun)
            number += 1
            written += sum(len(str(word)) for word in command)
            if written >= total_bytes:
                # After `total_bytes`, write more slowly, so that other processes get enough CPU time.
                time.sleep(0.001)
    told.send((number, longest))
