#!/usr/bin/env python3
"""The example rpc contains none of the optional parts, and phoenix-peer contains those that it needs.

  optional_parts.py PHOENIX_PEER RPC
"""

import subprocess
import sys

import search_path  # noqa: F401
from judge import expect

# The main classes of the optional libraries.
UNUSED = ["keyspace_service", "field_service", "causal_service", "client_impl"]
USED_BY_PEER = [
    "client_server",
    "presence_service",
    "pubsub_service",
]


def symbols_of(program):
    return subprocess.run(["nm", "--defined-only", "--demangle", program], check=True, capture_output=True, text=True).stdout


if __name__ == "__main__":
    peer, rpc = map(symbols_of, sys.argv[1:3])
    if "::node_impl::" not in rpc:
        print("skipped: the libraries are shared, or the programs are stripped")
        sys.exit(77)
    for name in UNUSED + USED_BY_PEER:
        expect(f"::{name}::" not in rpc, f"expected no {name} in rpc")
    for name in USED_BY_PEER:
        expect(f"::{name}::" in peer, f"expected {name} in phoenix-peer")
