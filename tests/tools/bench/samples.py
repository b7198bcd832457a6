"""Invented benchmark results, in the format that `phoenix-bench --json` prints.

A run is described by its latency curve: a list of pairs (`n`, latency in µs). `n` selects the percentile: 1 for 90 %,
2 for 99 %, 3 for 99.9 % and so on. Between two pairs, the logarithm of the latency is interpolated linearly.
"""

import math
import random

NAMED = {"p50": 0.5, "p90": 0.9, "p99": 0.99, "p99.9": 0.999, "p99.99": 0.9999, "p99.999": 0.99999}

STEADY = [(0, 15.1), (0.3, 23.5), (1, 26), (2, 41), (3, 90), (4, 210), (5, 800), (5.61, 1210)]
BAD_TAIL = [(0, 61), (0.3, 84), (1, 131), (1.6, 240), (1.75, 3900), (2, 7400), (3, 21_300), (4, 48_100), (5.3, 61_000)]
REPLICATED = [(0, 118), (0.3, 196), (1, 260), (2, 412), (3, 1150), (4, 2300), (4.5, 2480)]
SERVED = [(0, 88), (0.3, 241), (1, 330), (2, 480), (3, 910), (4, 1900), (5, 4100), (6.3, 9800)]

MACHINE = {"cpu": "AMD EPYC 7763 64-Core Processor", "cores": 8, "kernel": "Linux 6.1.0-28-amd64", "driver": "io_uring",
           "cpu_us_per_message": 11.2, "sent_bytes_per_message": 64.0, "received_bytes_per_message": 64.0}


def latency_at(curve, share):
    """Returns the latency in µs at the quantile `share`, which is between 0 and 1."""
    nines = min(-math.log10(max(1 - share, 1e-9)), curve[-1][0])
    for (left, low), (right, high) in zip(curve, curve[1:]):
        if nines <= right:
            return low * (high / low) ** ((nines - left) / (right - left))
    return curve[-1][1]


def bucket_end(nanoseconds):
    """Returns the highest value in the bucket of this latency. There are 32 buckets between two powers of two."""
    width = 1 << max(nanoseconds.bit_length() - 6, 0)
    return nanoseconds // width * width + width - 1


def histogram(curve, count):
    """Spreads the samples over the buckets. The last sample has the greatest latency."""
    buckets, left = [], count
    end = bucket_end(int(curve[0][1] * 1000))
    last = bucket_end(int(curve[-1][1] * 1000))
    while end < last and left > 1:
        low, high = 0.0, 1.0
        for _ in range(40):  # binary search for the share of samples whose latency is at most `end`
            middle = (low + high) / 2
            low, high = (middle, high) if latency_at(curve, middle) * 1000 <= end else (low, middle)
        here = min(left - 1, left - round(count * (1 - low)))
        if here > 0:
            buckets.append([end, here])
            left -= here
        end = bucket_end(end + 1)
    return buckets + [[last, left]]


def with_latency(document, curve, count):
    latency = {name: round(latency_at(curve, share), 1) for name, share in NAMED.items()}
    mean = sum(latency_at(curve, (i + 0.5) / 1000) for i in range(1000)) / 1000
    document["latency_us"] = {"min": curve[0][1], "mean": round(mean, 1), **latency, "max": curve[-1][1]}
    document["histogram_ns"] = histogram(curve, count)


def run(workload, unit, per_second, curve=None, seconds=10, samples=None, noise=0.02, stalls=(), **options):
    """Returns a document. During the seconds in `stalls`, throughput is low and latency is high."""
    chance = random.Random(f"{workload} {seconds}")
    given = {"seconds": seconds, "omit": 1, "parallel": 1, "bytes": 64, "rate": 0, "objects": 100_000} | options
    document = {
        "program": "phoenix-bench 0.1.0", "started": "2026-12-22T17:30:00Z", "workload": workload,
        "target": "10.0.0.2:7801", "loop": "open" if given["rate"] else "closed", "options": given, "unit": unit,
        "totals": {"messages": round(per_second * seconds), "seconds": float(seconds),
                   "messages_per_s": float(per_second), "bits_per_s": per_second * given["bytes"] * 8.0,
                   "overwritten": 0, "overdue": max(0, round((given["rate"] - per_second) * seconds)), "missing": 0},
        "intervals": [], "client": dict(MACHINE), "server": MACHINE | {"cpu_us_per_message": 10.9}}
    for second in range(math.ceil(seconds)):
        rate = per_second * (0.62 if second in stalls else 1 - abs(chance.gauss(0, noise)))
        interval = {"from_s": second, "to_s": min(second + 1, seconds), "messages_per_s": round(rate, 1),
                    "bits_per_s": rate * given["bytes"] * 8}
        if curve:
            worse = 5 if second in stalls else math.exp(abs(chance.gauss(0, 0.15)))
            interval |= {"p50_us": curve[1][1], "p99_us": round(latency_at(curve, 0.99) * worse, 1),
                         "max_us": round(latency_at(curve, 0.9999) * worse, 1)}
        document["intervals"].append(interval)
    if curve:
        with_latency(document, curve, samples or document["totals"]["messages"])
    return document


def joins(times_ms, objects=100_000):
    """Returns a run in which new nodes join one after another, and each receives all objects."""
    times = sorted(times_ms)
    seconds = sum(times) / 1000
    document = run("join", "objects", objects * len(times) / seconds, seconds=seconds, objects=objects)
    at = {name: times[max(math.ceil(share * len(times)) - 1, 0)] * 1000.0 for name, share in NAMED.items()}
    mean = seconds * 1e6 / len(times)
    document["latency_us"] = {"min": times[0] * 1000.0, "mean": mean, **at, "max": times[-1] * 1000.0}
    ends = [bucket_end(int(time * 1e6)) for time in times]
    document["histogram_ns"] = [[end, ends.count(end)] for end in sorted(set(ends))]
    rates = {name: document["totals"][name] for name in ("messages_per_s", "bits_per_s")}
    document["intervals"] = [{"from_s": 0, "to_s": seconds, **rates}]
    return document


def cluster(servers):
    """Returns a run of a cluster in which only the first node writes."""
    document = run("cluster", "writes", 5000, REPLICATED, rate=5000, servers=servers)
    nodes = [MACHINE | {"address": f"10.0.0.{index + 1}:7801", "deliveries": 0} for index in range(servers)]
    for index, node in enumerate(nodes[1:]):
        node |= {"deliveries": 50_000, "bytes_per_delivery": 180.0, "latency_us": {"p99": 400.0 - index % 4 * 50}}
    for part in document["totals"], *document["intervals"]:
        part["bytes_per_delivery"] = 180.0
    document["totals"]["deliveries"] = 50_000 * (servers - 1)
    return document | {"nodes": nodes, "target": ",".join(node["address"] for node in nodes), "clock": {"error_us": 28.0}}


def sweep(limit_us):
    """Returns a sweep of a link that carries 150,000 round trips per second."""
    steps = []
    for rate in *(1000 << power for power in range(8)), 140_000, 152_000, 181_000, 256_000:
        p50 = 30 / (1 - rate / 150_000) if rate < 150_000 else rate * 2
        steps.append({"rate": rate, "meets_limit": 4 * p50 <= limit_us, "is_overloaded": rate > 160_000,
                      "totals": {"messages": min(rate, 150_000), "messages_per_s": min(rate, 150_000)},
                      "latency_us": {"p50": p50, "p99": 4 * p50}})
    best = max((step["rate"] for step in steps if step["meets_limit"]), default=1000)
    document = run("ping", "round trips", best, SERVED, seconds=1, rate=best, arrivals="random")
    return document | {"sweep": {"p99_limit_us": limit_us, "steps": steps}}


def documents():
    """Returns all samples, by name."""
    stream = run("stream", "messages", 17_950, bytes=65_536, parallel=4, stalls=(6,))
    delta = run("delta", "writes", 5000, REPLICATED, rate=5000, parallel=8, bytes=100)
    delta["clock"] = {"offset_us": 1201.2, "error_us": 14.0}
    served = run("resp", "requests", 182_400, SERVED, parallel=50)
    del served["server"]
    stalled = run("delta", "writes", 2000, BAD_TAIL, samples=50_000, rate=5000, bytes=1024)
    stalled["totals"] |= {"overwritten": 400, "overdue": 0, "missing": 29_600}
    stalled |= {"failure": "59.2 % of the writes did not arrive", "lateness_us": {"p50": 55, "p99": 80, "max": 900}}
    return {
        "ping": run("ping", "round trips", 41_203, STEADY),
        "open": run("ping", "round trips", 18_310, BAD_TAIL, seconds=30, rate=20_000, parallel=8, stalls=(11, 12, 23)),
        "stream": stream,
        "delta": delta,
        "cluster": cluster(5),
        "join": joins([412.4]),
        "joins": joins([98, 402, 404, 405, 409, 411, 412, 417, 431, 433, 478, 561]),
        "resp": served,
        "long": run("ping", "round trips", 39_870, STEADY, seconds=3600, noise=0.04, stalls=(1800, 1801, 2903)),
        "short": run("ping", "round trips", 40_950, STEADY, seconds=3),
        "moment": run("ping", "round trips", 40_950, STEADY, seconds=1, samples=512),
        "stalled": stalled,
        "sweep": sweep(1000),
        "strict sweep": sweep(50),
    }
