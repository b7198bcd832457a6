"""Placed keys with three copies, and a Valkey or Redis server with two replicas."""

import re

from benchmarks.resp import VALUE_BYTES, commands_processed, cpu_us, write_random_values
from peers.processes import HOST, Process, free_ports, within

KEYS = 20_000
PIPELINE = 32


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


def cpu_per_write(loader, servers, connections, seconds):
    """Sends SETs to the first server, and returns the microseconds that all of them have used for one."""
    requests, used = commands_processed(servers[0]), cpu_us(servers)
    write_random_values([loader], servers[0].port, "-n", KEYS, "-l", VALUE_BYTES, "-P", connections, "--pipeline", PIPELINE,
                        "-t", seconds)
    return (cpu_us(servers) - used) / (commands_processed(servers[0]) - requests)
