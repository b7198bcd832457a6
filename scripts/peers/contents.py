"""Reads the content of peers with Redis commands, and waits until all peers have the same content."""

import re
import time

from peers.processes import Failed
from peers.resp import ReplyError

READERS = {"string": "GET", "set": "SMEMBERS", "hash": "HGETALL"}


def read_all(client):
    """Returns all keys of a peer that has only ordinary ones, like read_keys()."""
    return read_keys(client, client("KEYS", "*"))


def read_keys(client, keys):
    """Returns those of the keys that exist, with their types and contents, in a form that can be compared."""
    keys = list(keys)
    # Consensus keys are always strings, and have no TYPE.
    types = ["string" if reply == 1 else reply
             for reply in client.pipeline(("EXISTS" if key.startswith("raft:") else "TYPE", key) for key in keys)]
    found = [(key, kind) for key, kind in zip(keys, types) if kind in READERS]
    contents = client.pipeline((READERS[kind], key) for key, kind in found)
    return {key: (kind, comparable(kind, content)) for (key, kind), content in zip(found, contents)}


def stored_keys(client):
    """Returns the number of ordinary keys, and of the placed keys that this peer holds."""
    return sum(map(int, re.findall(r"db0:keys=(\d+)", client("INFO", "keyspace"))))


def read_now(client):
    """Like `read_all`, but returns None if a key changed its type during the read, or if the peer is loading."""
    try:
        return read_all(client)
    except ReplyError as error:
        # A peer that has started leniently loads again once it meets its cluster.
        if not str(error).startswith(("WRONGTYPE", "LOADING")):
            raise
        return None


def comparable(kind, content):
    if kind == "set":
        return frozenset(content)
    if kind == "hash":
        return frozenset(zip(content[::2], content[1::2]) if isinstance(content, list) else content.items())
    return content


def difference(contents):
    """Describes how the contents of peers differ."""
    keys = sorted(key for key in set().union(*contents)
                  if any(one.get(key) != contents[0].get(key) for one in contents))
    shown = [f"{key}: {' / '.join(short(one.get(key)) for one in contents)}" for key in keys[:5]]
    return f"{len(keys)} keys differ: " + "; ".join(shown)


def short(value):
    if value is None:
        return "nothing"
    kind, content = value
    text = f"{len(content)} elements" if kind == "set" else f"{len(content)} fields" if kind == "hash" else str(content)
    return f"{kind} {text}"[:60]


def until_equal(clients, seconds, since=None):
    """Waits until all peers have the same content. Returns the seconds since `since`, and the content."""
    since = since or time.monotonic()
    while True:
        contents = [read_now(client) for client in clients]
        took = time.monotonic() - since
        if contents[0] is not None and all(one == contents[0] for one in contents):
            return took, contents[0]
        if took > seconds:
            found = "a loading peer, or keys that changed their type" if None in contents else difference(contents)
            raise Failed(f"expected all peers to have the same content within {seconds:g} s: {found}")
