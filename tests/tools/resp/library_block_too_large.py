#!/usr/bin/env python3
"""Libraries wrap megabytes of writes in MULTI without being asked, such as Django's set_many().

  library_block_too_large.py PHOENIX_PEER [--rounds N] [--seed N] [--short]

A block of nearly 16 MiB runs, and another peer shows all of it or nothing.
"""

import concurrent.futures
import time

import search_path  # noqa: F401
import judge
from judge import expect
from peers.processes import Cluster
from peers.resp import ReplyError
from raft_group import start_group

KEYS = 2000
VALUE = "x" * 8335  # with their metadata, the changes exceed 16 MiB


def write_block(peer, keys):
    with peer.client() as client:
        try:
            reply = client.pipeline([("MULTI",), *(("SET", key, VALUE, "EX", 300) for key in keys), ("EXEC",)])[-1]
        except ReplyError as error:
            reply = error
    expect(reply == ["OK"] * KEYS, f"expected EXEC to set {KEYS} keys, found {str(reply)[:200]}")


def judge_large_blocks(given, _random):
    with Cluster(given.program) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        peers = start_group(cluster)
        keys = [f"page:{number}" for number in range(KEYS)]
        sample = keys[::40]
        writing = pool.submit(write_block, peers[1], keys)
        with peers[2].client() as reader:
            deadline = time.monotonic() + 60
            while (found := reader("EXISTS", *sample)) == 0 and time.monotonic() < deadline:
                if writing.done():
                    writing.result()
                time.sleep(0.002)
            expect(found == len(sample), f"expected all {len(sample)} sampled keys, found {found}")
        writing.result()


if __name__ == "__main__":
    judge.run(judge_large_blocks, __doc__, rounds=1, short_rounds=1)
