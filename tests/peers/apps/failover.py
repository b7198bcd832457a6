"""Writes through redis-py until it is killed. ../failover.py describes the arguments and the events."""

import itertools
import json
import sys
import time

import redis
from redis.sentinel import Sentinel


def report(**event):
    print(json.dumps(event), flush=True)


name, password, *ports = sys.argv[1:]
sentinel = Sentinel([("127.0.0.1", int(port)) for port in ports], socket_timeout=5,
                    sentinel_kwargs={"password": password, "socket_timeout": 5})
client = sentinel.master_for(name, password=password)
report(ready=redis.__version__)
for step in itertools.count():
    try:
        client.set(f"step:{step}", step)
        report(done=[step, client.info("server")["phoenix_id"]])
    except redis.RedisError as error:
        report(error=repr(error))
    time.sleep(0.002)
