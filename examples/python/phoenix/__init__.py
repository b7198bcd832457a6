"""A live copy of the objects of a Phoenix cluster. See "A peer in Python" in docs/guides/writing-a-peer.md.

    with Client(["127.0.0.1:7901", "127.0.0.1:7902"], "tea", secret, [Counter()]) as client:
        client.update(Counter(), "hits", "increment", 3)
        print(client.read(Counter(), "hits"))
"""

from .client import Client, OutcomeUnknown, Unavailable
from .crdts import Counter, Map, Set, Value
from .session import Rejected
from .values import DecodeError

__all__ = ["Client", "Counter", "DecodeError", "Map", "OutcomeUnknown", "Rejected", "Set", "Unavailable", "Value"]
