#!/usr/bin/env python3
"""Under load, SIGTERM cuts no request that the example catalog has begun, and its exit status is 0.

  catalog_stops.py CATALOG [STOPS [SEED]]
"""

import itertools
import random
import socket
import sys
import threading
import time

import search_path  # noqa: F401
from judge import expect, say
from peers.catalog import PATIENCE_SECONDS, start_nodes
from peers.processes import HOST, Cluster

CLIENTS = 8


def write_until_closed(node, names, replies):
    """Each request registers a new backend, so the catalog shows afterwards which ones had begun."""
    try:
        with socket.create_connection((HOST, node.port), PATIENCE_SECONDS) as connection, connection.makefile() as lines:
            for name in names:
                replies[name] = ""
                connection.sendall(f"put {name} address blue 1\n".encode())
                replies[name] = lines.readline().strip()
                if not replies[name]:
                    return
    except ConnectionError:
        pass


def stop_under_load(node, prefix, seconds):
    """Returns the reply to each request; an empty one if there was none."""
    replies = {}
    clients = [threading.Thread(target=write_until_closed,
                                args=(node, map(f"{prefix}-{client}-{{}}".format, itertools.count()), replies))
               for client in range(CLIENTS)]
    for each in clients:
        each.start()
    time.sleep(seconds)
    status = node.stop(PATIENCE_SECONDS)
    for each in clients:
        each.join()
    expect(status == 0, f"the exit status 0, found {status}: {node.log_text()[-2000:]}")
    return replies


def main(catalog, stops=6, seed=None):
    seed = int(seed or random.randrange(2**32))
    say(f"seed {seed}")
    chance = random.Random(seed)
    answered = 0
    with Cluster(catalog, "shop") as cluster:
        nodes = start_nodes(cluster, None, "--bootstrap-expect=3", "--timeout=30000")
        for number in range(int(stops)):
            node = chance.choice(nodes)
            node.until_ok("put probe address blue 1")
            replies = stop_under_load(node, number, chance.uniform(0.02, 0.2))
            node.start().ready(PATIENCE_SECONDS)
            present = {row.split()[1] for row in node.ask("list")[:-1]}
            wrong = {name: reply for name, reply in replies.items() if reply != ("ok" if name in present else "")}
            expect(not wrong, f"ok for exactly the requests that have had an effect, found {wrong}")
            answered += len(present & replies.keys())
    expect(answered > 0, "some requests before the signals")
    say(f"{stops} stops, {answered} requests")


if __name__ == "__main__":
    main(*sys.argv[1:])
