#!/usr/bin/python3
"""Reads and changes the objects of hello-clients or phoenix-peer, as a client of one node."""

import argparse
import os
import sys
import time
from pathlib import Path

from client import Client, Rejected
from crdts import Counter, Names, signed
from redis_value import RedisValue

TYPES = [Counter, Names, RedisValue]
TYPE_OF = {operation: crdt for crdt in TYPES for operation in crdt.operations}
REPAIR_INTERVAL_SECONDS = 30


def parse_address(text):
    host, _, port = text.rpartition(":")
    if not host or not port.isdecimal():
        raise argparse.ArgumentTypeError(f"expected an address such as 127.0.0.1:7901, found {text!r}")
    return host.strip("[]"), int(port)


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("address", metavar="HOST:PORT", type=parse_address, help="where the node listens for its peers")
    parser.add_argument("--cluster", required=True)
    parser.add_argument("--secret-file", required=True, type=Path, help="its first line is the cluster's secret")
    parser.add_argument("--repair-tree-only", action="store_true", help="the nodes have this option")
    commands = parser.add_subparsers(dest="command", required=True, metavar="COMMAND")
    commands.add_parser("show", help="print all objects, and both Merkle roots")
    commands.add_parser("watch", help="print all objects, and then their changes")
    for operation, crdt in TYPE_OF.items():
        command = commands.add_parser(operation, help=f"change an object of the type {crdt.name.decode()}")
        command.add_argument("arguments", action="append", metavar="KEY", type=os.fsencode)
        for encoder in crdt.operations[operation][1:]:
            metavar, convert = ("AMOUNT", int) if encoder is signed else ("TEXT", os.fsencode)
            command.add_argument("arguments", action="append", metavar=metavar, type=convert)
    return parser.parse_args()


def print_object(crdt, key, value):
    print(crdt.name.decode(), key, "=", sorted(value) if isinstance(value, set) else value, flush=True)


def print_changes(client, previous):
    """Prints the values that differ from `previous`, and returns all values."""
    values = {(type(state), key): client.read(type(state), key) for key, state in client.objects.values()}
    for crdt, key in previous | values:
        if values.get((crdt, key)) != previous.get((crdt, key)):
            print_object(crdt, key, values.get((crdt, key)))
    return values


def watch(client):
    values = {}
    while True:
        next_repair = time.monotonic() + REPAIR_INTERVAL_SECONDS
        while time.monotonic() < next_repair:
            values = print_changes(client, values)
            client.poll()
        if repaired := client.repair():
            print("repaired objects:", repaired)


def main():
    options = parse_options()
    secret = options.secret_file.read_bytes().strip().split(b"\n")[0].strip()
    with Client(options.address, options.cluster, secret, TYPES, options.repair_tree_only) as client:
        if options.command == "show":
            root = client.member_root()
            print_changes(client, {})
            print(f"root of the node: {root.hex()}\nroot of the copy: {client.tree.hash().hex()}")
        elif options.command == "watch":
            watch(client)
        else:
            crdt = TYPE_OF[options.command]
            key, *arguments = options.arguments
            try:
                client.update(crdt, key, options.command, *arguments)
            except OSError as error:
                sys.exit(f"peer.py: the write may or may not have been applied: {error}")
            print_object(crdt, key, client.read(crdt, key))


if __name__ == "__main__":
    try:
        main()
    except (ConnectionRefusedError, TimeoutError) as error:
        sys.exit(f"peer.py: {error}: check that the node runs, and listens for its peers at this address "
                 "(--listen, not --resp)")
    except (OSError, Rejected, ValueError) as error:
        sys.exit(f"peer.py: {error}")
    except KeyboardInterrupt:
        pass
