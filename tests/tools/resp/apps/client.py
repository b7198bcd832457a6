"""Runs one part of ../clients.py through redis-py.

    /usr/bin/python3 client.py data|lock PORT OTHER_PORT PASSWORD
"""

import sys
import time

import redis

part, *ports, password = sys.argv[1:]
here, there = (redis.Redis("127.0.0.1", int(port), password=password, decode_responses=True, socket_timeout=60) for port in ports)


def use_data():
    assert here.set("py:text", "green") and here.append("py:text", " tea") == 9
    assert here.incr("py:count", 5) == 5 and here.decr("py:count") == 4
    assert here.sadd("py:set", "a", "b") == 2 and here.srem("py:set", "a") == 1
    assert here.hset("py:hash", mapping={"sort": "green", "cups": 1}) == 2 and here.hincrby("py:hash", "cups") == 2
    assert here.expire("py:hash", 1000) and here.set("py:brief", 1, px=1)
    assert here.wait(2, 60_000) == 2
    assert there.mget("py:text", "py:count") == ["green tea", "4"] and there.smembers("py:set") == {"b"}
    assert there.hgetall("py:hash") == {"sort": "green", "cups": "2"} and 0 < there.ttl("py:hash") <= 1001
    while there.exists("py:brief"):
        time.sleep(0.01)
    subscriber = there.pubsub()
    subscriber.subscribe("py:news")
    assert subscriber.get_message(timeout=60)["type"] == "subscribe"
    assert here.publish("py:news", "ready") == 1
    assert subscriber.get_message(timeout=60)["data"] == "ready"


def use_lock():
    assert here.set("raft:py", "ann", nx=True, px=100_000)
    assert not there.set("raft:py", "bob", nx=True, px=100_000)
    assert here.execute_command("SET", "raft:py", "ann", "IFEQ", "ann", "PX", 900_000) and there.pttl("raft:py") > 100_000
    assert there.execute_command("DELEX", "raft:py", "IFEQ", "bob") == 0
    assert here.execute_command("DELEX", "raft:py", "IFEQ", "ann") == 1
    assert there.set("raft:py", "bob", nx=True, px=100_000)


{"data": use_data, "lock": use_lock}[part]()
