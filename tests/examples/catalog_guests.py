#!/usr/bin/env python3
"""The example catalog runs as a guest without a change: it serves, stops, and exits with a status once it is removed.

  catalog_guests.py CATALOG PHOENIX_ADMIN
"""

import signal
import subprocess
import sys

import search_path  # noqa: F401
from judge import expect
from peers.catalog import PATIENCE_SECONDS, Node, start_nodes
from peers.processes import Cluster, free_ports, within


def start_guest(cluster, member):
    guest = Node(cluster, member.admin_program, len(cluster.peers) + 1, free_ports(3), [member.listen], ["--guest"])
    for flag in "--id", "--data", "--listen":
        index = guest.command.index(flag)
        del guest.command[index:index + 2]
    return guest.start().ready(PATIENCE_SECONDS)


def until_counted(member, count):
    def counted():
        return sum(member.metric(f'phoenix_guests{{state="{state}"}}') for state in ("linked", "absent"))

    within(PATIENCE_SECONDS, lambda: counted() == count, lambda: f"{count} guests, found {counted()},")


def check_mistakes(guest, member):
    for command, message in (([*guest.command, "--id=7"], "--guest: expected no --id"),
                             ([each for each in guest.command if member.address not in each], "expected --peer")):
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        expect(done.returncode == 2 and message in done.stderr, f"expected `{message}`, found {done.stderr}")


def main(catalog, admin):
    with Cluster(catalog, "shop") as cluster:
        member = start_nodes(cluster, admin, "--bootstrap-expect=3", "--bootstrap-delay=100", "--link-timeout=4000",
                             "--guest-timeout=3000")[1]
        writer, reader = start_guest(cluster, member), start_guest(cluster, member)
        check_mistakes(writer, member)
        writer.until_ok("put web1 10.0.0.1:80 blue 1")
        writer.until_ok("activate blue")
        within(PATIENCE_SECONDS, lambda: reader.ask("route")[0].startswith("backend web1"),
               "the other guest to route to web1")

        until_counted(member, 2)
        listed = member.admin("members", "list", "--guests").stdout
        expect("guests: 2 linked, 0 absent" in listed and listed.count("\nguest 9") == 2, f"two guests, found {listed}")
        expect(writer.stop() == 0, f"expected the status 0 after a stop:\n{writer.log_text()}")
        until_counted(member, 1)

        reader.process.send_signal(signal.SIGSTOP)
        until_counted(member, 0)
        reader.process.send_signal(signal.SIGCONT)
        status = reader.process.wait(PATIENCE_SECONDS)
        expect(status == 4 and "It has no unconfirmed writes" in reader.log_text(),
               f"expected the status 4 after a removal, found {status}:\n{reader.log_text()}")


if __name__ == "__main__":
    main(*sys.argv[1:])
