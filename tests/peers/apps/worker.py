"""Uses a library in a loop until SIGTERM, and prints a line of JSON for each event. libraries.py describes the events.

    /usr/bin/python3 worker.py django|redispy REDIS_PORT NAME
"""

import json
import random
import signal
import sys
import threading
import time

import redis
from django.conf import settings
from django.core.cache import cache

LOCK_SECONDS = 1
library, port, name = sys.argv[1:]
url = f"redis://127.0.0.1:{port}/0"
client = redis.from_url(url)
settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": url}})


def report(**event):
    print(json.dumps(event), flush=True)


def count():
    key = f"{name}:{int(time.monotonic())}" # each second, all workers race to start a counter
    cache.add(key, 0, timeout=3600)
    report(done=[cache.make_key(key), cache.incr(key)])


def hold_lock():
    lock = client.lock(f"locks:{name}", timeout=LOCK_SECONDS)
    asked = time.monotonic()
    if lock.acquire(blocking=False):
        acquired = time.monotonic()
        time.sleep(0.005)
        report(done=[acquired, min(time.monotonic(), asked + LOCK_SECONDS)])
        lock.extend(LOCK_SECONDS, replace_ttl=True)
        lock.release()
        time.sleep(0.01)


step = {"django": count, "redispy": hold_lock}[library]
may_end = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: may_end.set())
report(ready=True)
while not may_end.is_set():
    try:
        step()
    except redis.RedisError as error:
        report(error=repr(error))
        time.sleep(0.1)
    time.sleep(0.005 * random.random())
