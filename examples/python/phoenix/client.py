"""A live copy that outlasts its connections."""

import logging
import random
import time

from .link import Refused
from .session import APPLY, EXPIRE, PATIENCE_SECONDS_MAX, PATIENCE_SECONDS_MIN, PERSIST, REMOVE, Rejected, Session
from .values import to_bytes

PAUSE_SECONDS_MIN, PAUSE_SECONDS_MAX = 0.05, 2

log = logging.getLogger("phoenix")


class Unavailable(ConnectionError):
    """No member has given the client a copy in time. A write that raises this was not sent."""


class OutcomeUnknown(Exception):
    """A write may or may not have been applied. Sending it again may apply it twice."""


def parse_address(text):
    host, _, port = text.rpartition(":")
    if not host or not port.isdecimal() or int(port) > 65535:
        raise ValueError(f"expected an address such as 127.0.0.1:7901, found {text!r}")
    return host.strip("[]"), int(port)


def clean_client_key(secret: bytes) -> bytes:
    """Removes the white space and the byte order mark of its file from a client key. Other secrets stay unchanged."""
    key = secret.removeprefix(b"\xef\xbb\xbf").strip()
    if not key.startswith(b"phoenix-client-"):
        return secret
    if len(key) != 79:
        raise ValueError(f"expected a client key of 79 characters, found {len(key)}")
    return key


class Client:
    """Reads and changes objects of the given `types`, through one of the members at `addresses`.

    The client has no thread, and is not thread-safe. Each call first handles the frames that have arrived. If the link
    has ended or been silent for 3 s, the call tries the addresses in turn, and loads a new copy. It raises Unavailable
    once it has tried all of them, and `timeout` seconds have passed. Later calls try again.

    A member drops a client that is silent for 5 s. Call poll() while idle to avoid loading the copy again.
    """

    def __init__(self, addresses, cluster, secret, types, *, timeout=30, tree_only=False):
        """Connects, and waits until the copy is complete. `tree_only` must match the members' repair method."""
        self.addresses = [parse_address(each) for each in ([addresses] if isinstance(addresses, str) else addresses)]
        if not self.addresses:
            raise ValueError("expected the address of a member, found none")
        self.settings = cluster, clean_client_key(to_bytes(secret)), list(types), tree_only
        self.timeout = timeout
        self.session = None  # linked to the first of the addresses
        self._connect()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        if self.session:
            self.session.close()
        self.session = None

    def read(self, crdt, key):
        """Returns the value of an object. That of an absent or expired object is 0, empty or None, as in C++."""
        return self._current().read(crdt, key)

    def values(self):
        """Returns the values of all objects that exist, by their type and their key (bytes)."""
        return self._current().values()

    def update(self, crdt, key, operation, *arguments):
        """Applies one of `crdt.operations`, as write() does."""
        self.write(crdt, key, APPLY, crdt.operation(operation, *arguments))

    def remove(self, crdt, key):
        self.write(crdt, key, REMOVE)

    def expire_after(self, crdt, key, seconds):
        self.write(crdt, key, EXPIRE, lifetime_us=round(seconds * 10**6))

    def persist(self, crdt, key):
        self.write(crdt, key, PERSIST)

    def write(self, crdt, key, action, operation=b"", lifetime_us=0):
        """Returns once the member and this copy have the change. Sends the write once at most.

        After Rejected or Unavailable, nothing has changed. After OutcomeUnknown, only the data can tell.
        """
        key = to_bytes(key)
        session = self._current()
        try:
            self._guard(session.write, crdt, key, action, operation, lifetime_us)
        except Rejected:
            raise
        except Exception as error:
            raise OutcomeUnknown(f"the write may or may not have been applied: {error}") from error

    def poll(self):
        """Waits for the member's next frame, normally at most a second."""
        self._retry(Session.poll)

    def repair(self):
        """Compares the Merkle trees, replaces the objects that differ by the member's, and returns their number."""
        return self._retry(Session.repair)

    def _current(self):
        """Returns a session that is up to date. It finds most ended links before a write would be lost on them."""
        self._retry(Session.catch_up)
        return self.session

    def _retry(self, method):
        """Calls a method of the session that is safe to repeat, and calls it once more if the link has ended."""
        if self.session:
            try:
                return self._guard(method, self.session)
            except OSError as error:
                log.info("the link has ended: %s", error)
        session = self._connect()
        try:
            return self._guard(method, session)
        except OSError as error:
            raise Unavailable(f"expected the new link to last, found: {error}") from error

    def _guard(self, call, *arguments):
        """Ends the session if the call fails, even by KeyboardInterrupt: it may have stopped within a frame."""
        try:
            return call(*arguments)
        except Rejected:
            raise
        except BaseException:
            self.close()
            raise

    def _connect(self):
        deadline, failures = time.monotonic() + self.timeout, {}
        pause, patience = PAUSE_SECONDS_MIN, PATIENCE_SECONDS_MIN
        while True:
            for _ in range(len(self.addresses)):
                address = "{}:{}".format(*self.addresses[0])
                try:
                    self.session = Session(self.addresses[0], *self.settings, patience)
                    return self.session
                except OSError as error:
                    if str(error) != str(failures.get(address)):
                        log.warning("cannot use %s: %s", address, error)
                    failures[address] = error
                    self.addresses.append(self.addresses.pop(0))
            remaining = deadline - time.monotonic()
            if remaining <= 0 or all(isinstance(error, Refused) for error in failures.values()):
                found = "; ".join(f"{address}: {error}" for address, error in failures.items())
                raise Unavailable(f"expected a node that listens for its peers and serves this client, found {found}")
            # The random part keeps the clients of a restarted member from returning all at once.
            time.sleep(min(pause * random.uniform(0.5, 1), remaining))
            pause = min(2 * pause, PAUSE_SECONDS_MAX)
            # A member with many objects of other types can look like one that is loading.
            patience = max(PATIENCE_SECONDS_MIN, min(2 * patience, remaining, PATIENCE_SECONDS_MAX))
