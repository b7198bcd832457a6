#!/usr/bin/env python3
"""The example catalog removes backends while its memory is full, and then accepts new ones again.

  catalog_example.py CATALOG
"""

import sys

import search_path  # noqa: F401
from judge import expect, say
from peers.catalog import Node
from peers.processes import Cluster, free_ports

BATCH = 200


def put(number):
    return f"put web{number} {'a' * 900} blue 1"


def main(catalog):
    with Cluster(catalog, "shop") as cluster:
        node = Node(cluster, None, 1, free_ports(3), [], ["--memory-max=16MiB", "--member=1"])
        cluster.start()
        node.until_ok(put(0))
        for first in range(0, 100_000, BATCH):
            if "memory" in node.ask("\n".join(map(put, range(first, first + BATCH))))[-1]:
                break
        reply = node.ask("load web0 5")[-1]
        expect(reply.startswith("rejected") and "memory" in reply, f"a full node, found {reply}")
        say(f"the node is full after about {first} backends")
        for reply in node.ask("\n".join(f"remove web{number}" for number in range(first // 4))):
            expect(reply.startswith(("ok", "unconfirmed")), f"a full node to remove a backend, found {reply}")
        node.until_ok(put(0))


if __name__ == "__main__":
    main(sys.argv[1])
