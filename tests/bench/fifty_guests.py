#!/usr/bin/env python3
"""Guests with default options start together beside three members with many objects. Under load, they are then replaced
in turn, every second one after a kill.

  fifty_guests.py PHOENIX_PEER [--guests N] [--objects N]

Prints the time until a guest is ready, and the CPU time of the members. The last line is `right` or `WRONG`: no request
may fail, and each increment must count once.
"""

import argparse
import itertools
import sys
import threading
import time
from statistics import median

from hundred_peers import STEP_SECONDS_MAX, cpu_seconds, say
from peers.processes import Cluster, Failed, free_ports, within
from peers.resp import ReplyError

WRITES_PER_SECOND = 100


def start_guest(cluster, members):
    guest = cluster.add(len(cluster.peers) + 1, 0, [each.listen for each in members], options=["--guest"])
    for flag in "--id", "--listen":
        index = guest.command.index(flag)
        del guest.command[index:index + 2]
    guest.started = time.monotonic()
    return guest.start()


def until_ready(guests):
    """Returns the seconds that each guest has taken."""
    took = {}

    def are_ready():
        for guest in guests:
            if guest not in took and guest.answers():
                took[guest] = time.monotonic() - guest.started
        return len(took) == len(guests) or time.sleep(0.02)

    within(STEP_SECONDS_MAX, are_ready, "all guests to be ready")
    return list(took.values())


class Load(threading.Thread):
    """Increments a counter at the guests in turn, and waits for two members, as a load balancer's clients would."""

    def __init__(self, guests):
        super().__init__(daemon=True)
        self.guests, self.lock, self.done = guests, threading.Lock(), threading.Event()
        self.requests, self.failures, self.delays = 0, [], []

    def run(self):
        for turn in itertools.count():
            if self.done.wait(1 / WRITES_PER_SECOND):
                return
            with self.lock:
                guest, begun = self.guests[turn % len(self.guests)], time.monotonic()
                self.requests += 1
                try:
                    with guest.client() as client:
                        client("INCR", "hits")
                        if client("WAIT", 2, 5000) < 2:
                            self.failures.append(f"{guest.name}: no majority")
                except (OSError, ReplyError) as error:
                    self.failures.append(f"{guest.name}: {error}")
                self.delays.append(time.monotonic() - begun)


def replace_all(cluster, members, guests):
    load, took = Load(guests), []
    load.start()
    for turn in range(len(guests)):
        successor = start_guest(cluster, members)
        took += until_ready([successor])
        with load.lock:
            former, guests[turn] = guests[turn], successor
        if turn % 2 == 0:
            former.kill()
        elif former.stop(30) != 0:
            raise Failed(f"{former.name} did not stop in order:\n{former.log_text()[-3000:]}")
    load.done.set()
    load.join()
    return load, took


def measure(cluster, given):
    ports = free_ports(3)
    for number, port in enumerate(ports, 1):
        cluster.add(number, port, ports, options=["--bootstrap-expect=3", "--data", cluster.folder / f"data{number}"])
    members = list(cluster.start())
    with members[0].client() as client:
        for first in range(0, given.objects, 1000):
            client.pipeline([("SET", f"key:{each}", "x" * 32) for each in range(first, first + 1000)])
        client("WAIT", 2, 60_000)
    time.sleep(5)
    last = [time.monotonic(), sum(map(cpu_seconds, members))]

    def report(step):
        now = [time.monotonic(), sum(map(cpu_seconds, members))]
        say(f"{step}; {now[0] - last[0]:.1f} s, in which the members used {now[1] - last[1]:.2f} s of CPU together")
        last[:] = now

    guests = [start_guest(cluster, members) for _ in range(given.guests)]
    took = until_ready(guests)
    report(f"{len(guests)} guests start: ready after {median(took):.2f} s in the median, and {max(took):.2f} s at most")
    time.sleep(10)
    report("they link with each other")
    time.sleep(10)
    report("idle")
    load, took = replace_all(cluster, members, guests)
    report(f"each is replaced: ready after {median(took):.2f} s in the median, and {max(took):.2f} s at most")
    say(f"{load.requests} requests took {1000 * median(load.delays):.1f} ms in the median, and "
        f"{1000 * max(load.delays):.0f} ms at most")
    if load.failures:
        raise Failed(f"{len(load.failures)} requests have failed, such as {load.failures[0]}")
    for each in members + guests:
        with each.client() as client:
            within(10, lambda ask=client: int(ask("GET", "hits")) == load.requests and ask("DBSIZE") > given.objects,
                   f"{each.name} to have all objects and increments")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", metavar="PHOENIX_PEER")
    parser.add_argument("--guests", type=int, default=50, metavar="N")
    parser.add_argument("--objects", type=int, default=100_000, metavar="N")
    given = parser.parse_args()
    with Cluster(given.program) as cluster:
        try:
            measure(cluster, given)
        except Failed as failure:
            sys.exit(f"WRONG: {failure}")
    print("right")


if __name__ == "__main__":
    main()
