"""TCP proxies between peers. They can be cut, and then silently drop data.

A proxy that is cut reads and drops the data from both sides. Connections stay open, and new ones are accepted but
get no answer. When the proxy is healed, each connection that lost data has one of three fates. It may be reset, as
if a router had forgotten it. It may stay silent until the peers time out. Or it may continue with a gap in its data,
which TCP alone never causes. If the gap begins or ends inside a frame, a checksum fails. If the gap consists of whole
frames, the peers must notice that changes are missing. Changes are sent in numbered batches, so a peer refuses the next
batch after a gap. If no batch follows, the sender waits ten seconds for an acknowledgement
(`delta_options::stall_max`), and then closes the link.
"""

import random
import selectors
import socket
import struct
import threading
import time

HOST = "127.0.0.1"
CHUNK = 1 << 16
RESET = struct.pack("ii", 1, 0)  # SO_LINGER: close sends RST
ENDS = ("reset", "reset", "reset", "silent", "hole")


class Pair:
    """A connection through a proxy: `near` is the socket to the dialling peer, and `far` the socket to the target.
    `far` is None if the proxy was cut when it accepted `near`."""

    def __init__(self, near, far):
        self.ends = [end for end in (near, far) if end]
        self.waiting = {end: bytearray() for end in self.ends} # bytes still to be written to each side
        self.lost = far is None # data was dropped, or will be dropped since there is no `far`
        self.silent = False # all data is dropped until both sides have closed

    def other(self, end):
        return next((one for one in self.ends if one is not end), None)


class Proxy:
    def __init__(self, proxies, target):
        self.proxies, self.target = proxies, target
        self.door = socket.create_server((HOST, 0), backlog=64)
        self.door.setblocking(False)
        self.port = self.door.getsockname()[1]
        self.is_cut = False
        self.pairs = []


class Proxies:
    """All proxies of a run. They share one thread. Any thread may call to(), cut() and heal()."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.selector = selectors.DefaultSelector()
        self.lock = threading.RLock()
        self.bell, self.ring = socket.socketpair()
        self.bell.setblocking(False)
        self.selector.register(self.bell, selectors.EVENT_READ, None)
        self.stopped = False
        self.proxies = []
        self.thread = threading.Thread(target=self.work, daemon=True)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stopped = True
        self.ring.send(b".")
        self.thread.join()
        with self.lock:
            for proxy in self.proxies:
                proxy.door.close()
                for pair in list(proxy.pairs):
                    for end in list(pair.ends):
                        self.close(proxy, pair, end)
        self.selector.close()
        self.bell.close()
        self.ring.close()

    def to(self, target):
        """Returns a new proxy in front of the port `target`."""
        with self.lock:
            proxy = Proxy(self, target)
            self.proxies.append(proxy)
            self.selector.register(proxy.door, selectors.EVENT_READ, (proxy, None))
        self.ring.send(b".")
        return proxy

    def cut(self, *proxies):
        with self.lock:
            for proxy in proxies:
                proxy.is_cut = True

    def heal(self, *proxies):
        with self.lock:
            for proxy in proxies:
                if not proxy.is_cut:
                    continue
                proxy.is_cut = False
                for pair in list(proxy.pairs):
                    if pair.lost:
                        self.end(proxy, pair)
        self.ring.send(b".")

    def end(self, proxy, pair):
        how = self.random.choice(ENDS)
        if how == "silent":
            pair.silent = True
        elif how == "hole" and len(pair.ends) == 2:
            pair.lost = False
        else:
            for end in list(pair.ends):
                self.close(proxy, pair, end, reset=True)

    # --- The proxy thread.

    def work(self):
        while not self.stopped:
            for key, events in self.selector.select():
                with self.lock:
                    if key.fileobj is self.bell:
                        self.bell.recv(CHUNK)
                    elif key.fileobj.fileno() < 0:
                        pass # closed by an earlier event of this iteration
                    elif key.data[1] is None:
                        self.accept(key.data[0])
                    else:
                        self.serve(key.fileobj, *key.data, events)

    def accept(self, proxy):
        near, _ = proxy.door.accept()
        far = None
        if not proxy.is_cut:
            try:
                far = socket.create_connection((HOST, proxy.target), timeout=1)
            except OSError:
                near.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)
                near.close() # no listener: the dialling peer gets an error
                return
        pair = Pair(near, far)
        proxy.pairs.append(pair)
        for end in pair.ends:
            end.setblocking(False)
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.selector.register(end, selectors.EVENT_READ, (proxy, pair))

    def serve(self, end, proxy, pair, events):
        try:
            if events & selectors.EVENT_WRITE:
                if not pair.waiting[end]:
                    # Reading is paused and there is nothing to write. The socket is still polled for writing, since
                    # `selectors` requires at least one event. That event always fires, so sleep to avoid a busy loop.
                    time.sleep(0.001)
                self.flush(pair, end)
            if events & selectors.EVENT_READ:
                self.forward(proxy, pair, end)
        except BlockingIOError:
            pass
        except OSError:
            self.hung_up(proxy, pair, end)
        for one in pair.ends:
            self.selector.modify(one, self.wanted(pair, one), (proxy, pair))

    @staticmethod
    def wanted(pair, end):
        """Returns the events to wait for. Reading pauses if too much data is queued for the other side."""
        other = pair.other(end)
        is_full = other is not None and len(pair.waiting[other]) > 4 * CHUNK
        events = (0 if is_full else selectors.EVENT_READ) | (selectors.EVENT_WRITE if pair.waiting[end] else 0)
        return events or selectors.EVENT_WRITE

    def forward(self, proxy, pair, end):
        data = end.recv(CHUNK)
        if not data:
            self.hung_up(proxy, pair, end)
        elif proxy.is_cut or pair.silent or pair.other(end) is None:
            pair.lost = True
        else:
            pair.waiting[pair.other(end)] += data
            self.flush(pair, pair.other(end))

    @staticmethod
    def flush(pair, end):
        try:
            while pair.waiting[end]:
                del pair.waiting[end][:end.send(pair.waiting[end])]
        except BlockingIOError:
            pass

    def hung_up(self, proxy, pair, end):
        """Closes the side that hung up, and also the other side unless the connection is dropping data."""
        other = pair.other(end)
        self.close(proxy, pair, end)
        if proxy.is_cut or pair.silent:
            pair.lost = True
        elif other:
            self.close(proxy, pair, other)

    def close(self, proxy, pair, end, reset=False):
        pair.ends.remove(end)
        if not pair.ends:
            proxy.pairs.remove(pair)
        self.selector.unregister(end)
        if reset:
            end.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)
        end.close()
