"""Reads and changes the objects of a cluster, as a client of one node.

  python -m phoenix 127.0.0.1:7901 --cluster tea --secret-file client-key update counter hits increment 3

Strings are printed in quotes. FlatBuffers tables are printed and given as the hexadecimal digits of their buffers.
"""

import argparse
import codecs
import logging
import re
import sys
import time
from collections.abc import Mapping
from pathlib import Path

from . import Client, OutcomeUnknown, Rejected
from .crdts import parse_type
from .merkle import type_id
from .session import APPLY

REPAIR_INTERVAL_SECONDS = 30


def parse_options():
    parser = argparse.ArgumentParser("python -m phoenix", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("addresses", metavar="HOST:PORT,...", help="where the nodes listen for their peers")
    parser.add_argument("--cluster", required=True)
    parser.add_argument("--secret-file", required=True, type=Path, help="its first line is a client key or the secret")
    parser.add_argument("--timeout", type=float, default=10, metavar="SECONDS", help="for finding a node (default: 10)")
    parser.add_argument("--repair-tree-only", action="store_true", help="the nodes have this option")
    commands = parser.add_subparsers(dest="command", required=True, metavar="COMMAND")
    commands.add_parser("show", help="print all objects, and both Merkle roots")
    commands.add_parser("watch", help="print all objects, and then their changes")
    for name, text in (("get", "print an object"), ("update", "change an object"), ("remove", "remove an object")):
        command = commands.add_parser(name, help=text)
        command.add_argument("type", metavar="TYPE", help="such as counter or 'map<string,int64>'")
        command.add_argument("key", metavar="KEY")
        if name == "update":
            command.add_argument("words", nargs="+", metavar="WORD", help="an operation and its arguments")
    return parser.parse_args()


def to_text(value):
    if isinstance(value, Mapping):
        return "{" + ", ".join(f"{to_text(key)}: {to_text(each)}" for key, each in value.items()) + "}"
    if isinstance(value, frozenset):
        return repr(sorted(value))
    return value.hex() if isinstance(value, bytes) else repr(value)


def print_object(crdt, key, value):
    print(crdt, repr(key), "=", to_text(value), flush=True)


def print_changes(client, previous):
    """Prints the values that differ from `previous`, and returns all values."""
    values = client.values()
    for crdt, key in previous | values:
        if values.get((crdt, key)) != previous.get((crdt, key)):
            print_object(crdt, key.decode(errors="surrogateescape"), values.get((crdt, key), crdt.empty))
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


def shared_types(client):
    """Returns the member's types that this package can decode, and names the others."""
    types = []
    for name in client.session.member_types():
        try:
            crdt = parse_type(name)
        except TypeError:
            crdt = None
        if crdt and type_id(crdt) in client.session.link.welcome.typeIds:
            types.append(crdt)
        else:
            print(f"phoenix: leaving out the objects of the type {name}, which Python cannot decode", file=sys.stderr)
    return types


def read_secret(path: Path) -> bytes:
    data = path.read_bytes()
    if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        raise ValueError(f"{path}: expected UTF-8, found UTF-16: save the file as UTF-8")
    for number, line in enumerate(map(bytes.strip, data.removeprefix(codecs.BOM_UTF8).split(b"\n")), 1):
        if re.match(rb"#|-----|(//|;|--).* ", line):
            raise ValueError(f"{path}: expected a secret, found a comment or the armour of a key on line {number}: remove it")
        if line:
            return line
    raise ValueError(f"{path}: expected a secret, found an empty file")


def main():
    options = parse_options()
    # The final error names each failure, so only `watch` logs them as well.
    logging.basicConfig(format="phoenix: %(message)s", level="INFO" if options.command == "watch" else "ERROR")
    secret = read_secret(options.secret_file)

    def connect(types):
        return Client(options.addresses.split(","), options.cluster, secret, types, timeout=options.timeout,
                      tree_only=options.repair_tree_only)

    if options.command in ("show", "watch"):
        with connect([]) as client:
            types = shared_types(client)
    else:
        types = [crdt := parse_type(options.type)]
    with connect(types) as client:
        if options.command == "show":
            print_changes(client, {})
            root = client.session.member_root()
            print(f"root of the node: {root.hex()}\nroot of the copy: {client.session.tree.hash().hex()}")
        elif options.command == "watch":
            client.timeout = float("inf")
            watch(client)
        else:
            if options.command == "update":
                client.write(crdt, options.key, APPLY, crdt.operation(*options.words, from_text=True))
            elif options.command == "remove":
                client.remove(crdt, options.key)
            # A failure of client.read() would look like one of the write.
            print_object(crdt, options.key, client.session.read(crdt, options.key))


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
    except (OSError, OutcomeUnknown, Rejected, TypeError, ValueError) as error:
        sys.exit(f"phoenix: {error}")
