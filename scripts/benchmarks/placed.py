"""The suite `placed`: keys and agents with three copies in a keyspace.

Placed keys on 3 and on 6 peers are compared with Valkey and two replicas. With 3 peers, the client's peer has a copy of each
key; with 6, of half of them. Agents are compared with those that have a copy on each of nine nodes."""

import re
from contextlib import ExitStack

from benchmarks.programs import ProgramFailed, Programs, measure_lines, progress
from benchmarks.resp import LOADER, PEER, VALUE_BYTES, commands_processed, cpu_seconds, write_random_values
from benchmarks.result import Measured, of_ratios
from benchmarks.valkey import Valkey
from peers.processes import HOST, Cluster, Failed, Process, free_ports, within

AGENTS = "phoenix_bench_agent_copies"
KEYS = 20_000
REQUESTS = {"SET": "SET key:__rand_int__ __data__", "GET": "GET key:__rand_int__"}
SCENES = (("SET", 1), ("SET", 50), ("GET", 1)) # with the number of connections
PIPELINE = 32
AIMS = {"3 peers": "<= 1.5", "6 peers": "<= 5", "an agent on a replica": "<= 0.7", "an agent on any node": "<= 2"}


def info(server, section):
    with server.client() as client:
        return client("INFO", section)


def start_peers(cluster, count):
    ports = free_ports(count)
    peers = [cluster.add(number, port, ports, level="warning", options=("--placed-prefix", "key:")).start()
             for number, port in enumerate(ports, 1)]
    for peer in peers:
        peer.ready()
    within(60, lambda: all("placed_settled:1" in info(peer, "placement") for peer in peers), "the shards to be placed")
    return peers


def start_valkey(cluster, valkey):
    ports = free_ports(3)
    servers = []
    for port in ports:
        command = [valkey.server, "--dir", cluster.folder, "--dbfilename", f"{port}.rdb", "--bind", HOST, "--save", "", "--port", port,
                   "--repl-diskless-sync-delay", "0", *(["--replicaof", HOST, ports[0]] if servers else [])]
        servers.append(Process(valkey.name, command, port, cluster.folder / f"valkey-{port}.log"))
        cluster.others.append(servers[-1])
        servers[-1].start().ready()
    within(20, lambda: len(re.findall("state=online", info(servers[0], "replication"))) == 2, "the replicas to be linked")
    return servers


def cpu_per_request(loader, servers, command, connections, seconds):
    """Loads the first server, and returns the microseconds that all of them have used for a request."""
    def total():
        return sum(cpu_seconds(each.process) for each in servers)

    requests, used = commands_processed(servers[0]), total()
    write_random_values([loader], servers[0].port, REQUESTS[command], "-n", KEYS, "-l", VALUE_BYTES, "-P", connections,
                        "--pipeline", PIPELINE, "-t", seconds)
    return (total() - used) * 1e6 / (commands_processed(servers[0]) - requests)


def measure_keys(given, folder, scenes):
    valkey = Valkey(given.valkey)
    with ExitStack() as stack:
        clusters = [stack.enter_context(Cluster(folder / PEER)) for _ in range(2)]
        groups = {"3 peers": start_peers(clusters[0], 3), "6 peers": start_peers(clusters[1], 6),
                  valkey.name: start_valkey(clusters[0], valkey)}
        for servers in groups.values():
            cpu_per_request(folder / LOADER, servers, "SET", 50, 2) # creates the keys
        for scene, (command, connections) in scenes.items():
            found = {name: [] for name in groups}
            for number in range(given.repeat):
                progress(f"{scene}: round {number + 1} of {given.repeat}")
                for name in list(groups)[::-1 if number % 2 else 1]:
                    found[name].append(cpu_per_request(folder / LOADER, groups[name], command, connections, given.seconds))
            for name in "3 peers", "6 peers":
                yield of_ratios(f"{scene}: {name}", found[name], "us", valkey.name, found[valkey.name], scene=scene,
                                label=f"{name}, CPU time", aim=AIMS[name])


def measure_agents(given, folder, measured):
    for (name, unit, rival), lines in measure_lines(Programs(folder, 300), AGENTS, given.repeat, measured).items():
        scene, _, label = name.partition(": ")
        yield of_ratios(name, [line["value"] for line in lines], unit, rival, [line["rival_value"] for line in lines],
                        scene=scene, label=label, aim=AIMS[scene] if unit == "us" else "")


def measure(_, given, find_programs):
    folder = find_programs((PEER, LOADER))
    measured = Measured(rounds=f"{given.repeat}, each of {given.seconds:g} s",
                        note=f"The CPU time of all servers for a request, without pinning or disks. {KEYS:,} keys with {VALUE_BYTES} "
                             "new random bytes. The agents run in the simulator.")
    scenes = {f"{command}, {connections} x {PIPELINE}": (command, connections) for command, connections in SCENES}
    scenes = {name: scene for name, scene in scenes.items() if (given.only or "") in name}
    try:
        measured.results += measure_keys(given, folder, scenes) if scenes else []
    except (ProgramFailed, Failed, OSError) as failure:
        measured.failures.append(str(failure))
    if (given.only or "") in "agents":
        measured.results += measure_agents(given, folder, measured)
    return measured
