"""The suite `cache`: three peers take ten times their memory limit, as a cache whose keys have Zipf-distributed popularity.

A client reads keys in batches, at each peer in turn, and writes those that it has missed. Valkey with `allkeys-lru` then gets
the same reads, under a limit at which it holds as many keys."""

import itertools
import random
from dataclasses import dataclass
from statistics import mean

from benchmarks.memory import FAILURES
from benchmarks.programs import progress
from benchmarks.resp import PEER
from benchmarks.result import Measured, of_ratios, of_values
from benchmarks.valkey import Valkey
from peers.processes import HOST, Cluster, Process, free_ports, within
from peers.resp import ReplyError, encode

BATCH = 100
EXPONENT = 0.9
KEY_OVERHEAD = 150 # about the memory of a key in a peer, beside its value
SAMPLE_INTERVAL = 50 # in batches


@dataclass(frozen=True)
class Scene:
    value_bytes: int
    is_peer_down: bool = False
    options: tuple = ("--cache-prefix", "key:")


PLACED = ("--placed-prefix", "key:", "--placed-cache")
SCENES = {"1 kB": Scene(1000), "1 kB, a peer down": Scene(1000, True),
          "100 B": Scene(100), "100 B, a peer down": Scene(100, True),
          "50 kB": Scene(50_000), "50 kB, a peer down": Scene(50_000, True),
          "1 kB, placed": Scene(1000, False, PLACED), "1 kB, placed, a peer down": Scene(1000, True, PLACED)}


def field(client, name):
    return int(next(line for line in client("INFO").splitlines() if line.startswith(f"{name}:")).split(":")[1])


def batches_of(keys, seed):
    chance = random.Random(seed)
    weights = list(itertools.accumulate(rank ** -EXPONENT for rank in range(1, keys + 1)))
    while True:
        yield [f"key:{number:08}" for number in chance.choices(range(keys), cum_weights=weights, k=BATCH)]


def exchange(client, commands):
    client.socket.sendall(b"".join(map(encode, commands)))
    return [client.element() for _ in commands]


def read_through(client, keys, value_bytes):
    """Returns the numbers of misses and of errors. STRLEN counts as a read in both programs, and spares the client the values."""
    lengths = exchange(client, [("STRLEN", key) for key in keys])
    missed = dict.fromkeys(key for key, length in zip(keys, lengths) if length == 0)
    replies = exchange(client, [("SET", key, random.randbytes(value_bytes)) for key in missed])
    return len(missed), sum(isinstance(reply, ReplyError) for reply in lengths + replies)


def second_half(values):
    return values[len(values) // 2:]


def hit_rate(misses):
    return 100 * (1 - mean(second_half(misses)) / BATCH)


def run_peers(program, scene, limit, turnovers, batches):
    """Returns the misses of each batch, the errors, the usual number of keys, and the greatest growth of resident memory."""
    with Cluster(program) as cluster:
        peers = cluster.mesh(["auto"] * 3, level="warning", options=("--memory-max", limit, *scene.options))
        clients = [peer.client() for peer in peers]
        if scene.options == PLACED:
            within(60, lambda: all(field(client, "placed_settled") for client in clients), "the shards to be placed")
        empty = min(peer.memory_bytes() for peer in peers)
        misses, sizes, errors, written, resident = [], [], 0, 0, 0
        while written < turnovers * limit:
            if scene.is_peer_down and len(clients) == 3 and written > turnovers * limit / 3:
                clients.pop().close()
                peers[2].kill()
            missed, refused = read_through(clients[len(misses) % len(clients)], next(batches), scene.value_bytes)
            misses.append(missed)
            errors += refused
            written += missed * (scene.value_bytes + KEY_OVERHEAD)
            resident = max(resident, *(peer.memory_bytes() for peer in peers[:len(clients)]))
            if len(misses) % (1 if scene.value_bytes > 10_000 else SAMPLE_INTERVAL) == 0:
                sizes.append(clients[0]("DBSIZE"))
        return misses, errors, round(mean(second_half(sizes))), resident - empty


def run_valkey(valkey, scene, keys, count, batches):
    """Returns the misses of each batch, and the final number of keys."""
    with Cluster(valkey.server) as cluster:
        port, = free_ports(1)
        command = [valkey.server, "--dir", cluster.folder, "--bind", HOST, "--port", port, "--save", "",
                   "--maxmemory-policy", "allkeys-lru"]
        cluster.others.append(Process(valkey.name, command, port, cluster.folder / "valkey.log"))
        with cluster.others[0].start().ready().client() as client:
            misses, size, limit = [], 0, 0
            for batch in itertools.islice(batches, count):
                misses.append(read_through(client, batch, scene.value_bytes)[0])
                if not limit and (size := client("DBSIZE")) >= keys:
                    limit = field(client, "used_memory") - (size - keys) * scene.value_bytes
                    client("CONFIG", "SET", "maxmemory", limit)
            return misses, client("DBSIZE")


def measure_scene(name, scene, given, program, valkey):
    limit, turnovers = (16 << 20, 2) if given.quick else (64 << 20, 10)
    keys = 10 * limit // (scene.value_bytes + KEY_OVERHEAD)
    rounds = []
    for seed in range(given.repeat):
        progress(f"{name}: round {seed + 1} of {given.repeat}")
        misses, errors, size, resident = run_peers(program, scene, limit, turnovers, batches_of(keys, seed))
        rival_misses, rival_size = run_valkey(valkey, scene, size, len(misses), batches_of(keys, seed))
        rounds.append((hit_rate(misses), hit_rate(rival_misses), size, rival_size, errors, resident / limit))
    rates, rival_rates, sizes, rival_sizes, errors, residents = zip(*rounds)

    def named(label, aim=""):
        return {"name": f"{name}: {label}", "scene": name, "label": label, "aim": aim}

    return [of_ratios(values=rates, unit="%", rival=valkey.name, rival_values=rival_rates, **named("hit rate", ">= 1")),
            of_ratios(values=sizes, unit="keys", rival=valkey.name, rival_values=rival_sizes, **named("size")),
            of_values(values=[sum(errors)], unit="commands", **named("errors in all rounds", "0")),
            of_values(values=[max(residents)], unit="limits", **named("greatest growth of resident memory", "<= 1.1"))]


def measure(_, given, find_programs):
    valkey = Valkey(given.valkey)
    program = find_programs((PEER,)) / PEER
    measured = Measured(rounds=f"{given.repeat}, each of {'2 times 16' if given.quick else '10 times 64'} MiB",
                        note=f"The keys would take ten times the limit, and the exponent is {EXPONENT}. Hit rates and sizes are those "
                             "of the second half. A peer that is down is killed after a third. No disks.")
    for name, scene in SCENES.items():
        try:
            measured.results += measure_scene(name, scene, given, program, valkey) if (given.only or "") in name else []
        except FAILURES as failure:
            measured.failures.append(f"{name}: {failure}")
    return measured
