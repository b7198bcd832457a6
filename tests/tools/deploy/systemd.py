#!/usr/bin/env python3
"""Installs the Debian package on a machine with systemd, and runs the commands of the operating guide. Checks TLS and its
renewal, the Unix socket, a backup, the priorities in the journal, an upgrade and a purge. A second machine boots with a
peer that cannot join. Too slow for CI. Needs root, debootstrap and openssl."""

import argparse
import re
import sys
import tempfile
from pathlib import Path

sys.dont_write_bytecode = True

from machine import Failed, Machine, expect_equal, make_root, run  # noqa: E402

ROOT = Path(__file__).resolve().parents[3]
# These units would act on the kernel, the disks or the console of the real machine.
BOOT = """systemctl mask systemd-{sysctl,modules-load,binfmt,pstore}.service console-getty.service fstrim.timer
exec /lib/systemd/systemd"""
CERTIFY = "./make-certs certs server=localhost app"
TLS_CLIENT = "redis-cli -e -p 6380 --tls --cacert certs/authority.crt --cert certs/app.crt --key certs/app.key"
SERVED_SERIAL = """{ openssl s_client -connect 127.0.0.1:6380 -CAfile certs/authority.crt -cert certs/app.crt \
    -key certs/app.key 2>/dev/null || true; } | openssl x509 -noout -serial"""
MAIN_PROCESS = "systemctl show --value --property MainPID phoenix-peer"


def guide_blocks():
    """Returns the commands of the guide's section on systemd, with the names that the package uses, and between them the
    settings from the gateway's page."""
    section = re.search(r"^### systemd\n(.*?)^### ", (ROOT / "docs/operating/README.md").read_text(), re.M | re.S)[1]
    start, install_certificates = re.findall(r"^```\w+\n(.*?)^```", section, re.M | re.S)
    settings, = re.findall(r"^```toml\n(.*?)^```", (ROOT / "docs/gateway.md").read_text(), re.M | re.S)
    return start.replace("catalog", "phoenix-peer"), settings, install_certificates.replace("node.", "server.")


def configure(lines):
    return f"cat >> /etc/phoenix/peer.toml <<'END'\n{lines}END\n"


def journal(priority):
    return f"journalctl --quiet --output cat --priority {priority} _SYSTEMD_UNIT=phoenix-peer.service"


def check_renewal(machine, install_certificates):
    process, old = machine.run(MAIN_PROCESS), machine.run(SERVED_SERIAL)
    new = machine.run(f"{CERTIFY}\n{install_certificates}openssl x509 -noout -serial -in certs/server.crt")
    expect_equal(new != old, True, "the renewed certificate has another serial number")
    machine.until(f'[ "$({SERVED_SERIAL})" = {new} ]', "the renewed certificate to be served")
    expect_equal(machine.run(MAIN_PROCESS), process, "the renewed certificate is served by the same process")


def check_socket_and_backup(machine):
    client = "env --chdir / runuser --user nobody --group phoenix --"
    expect_equal(machine.run(f"{client} redis-cli -e -s /run/phoenix/peer.sock get tea"), "green",
                 "a member of the group reads over the Unix socket")
    expect_equal(machine.run(f"{client} find /etc/phoenix/secret /etc/phoenix/server.key -readable"), "",
                 "that member can read no key")
    machine.run("phoenix-admin backup monday 127.0.0.1:7901 --cluster phoenix --secret-file /etc/phoenix/secret\n"
                "phoenix-admin verify monday\n"
                f"{TLS_CLIENT} del tea\n"
                "systemctl stop phoenix-peer && rm -r /var/lib/phoenix/data\n"
                "install -o phoenix -m 600 monday /srv/backups\n"
                + configure('restore = "/srv/backups/monday"\n') +
                "systemctl start phoenix-peer\n"
                "sed -i '/^restore = /d' /etc/phoenix/peer.toml")
    expect_equal(machine.run(f"{TLS_CLIENT} get tea"), "green", "a backup brings a deleted key back")


def check_priorities(machine):
    machine.run("redis-cli -p 6380 ping || true")
    machine.until(f"{journal('warning..warning')} | grep 'disconnecting client'", "a warning about a client without TLS")
    expect_equal([machine.run(f"{journal(priority)} | grep -c 'listens for peers' || true") for priority in ("warning", "info")],
                 ["0", "2"], "the two starts are logged, but not as warnings")


def check_package(machine, install):
    process = machine.run(MAIN_PROCESS)
    machine.run(install)
    expect_equal(machine.run(MAIN_PROCESS), process, "an upgrade leaves the restart to the operator")
    machine.run("dpkg --purge phoenix-peer")
    expect_equal(machine.run(f"[ -d /proc/{process} ] || echo ended"), "ended", "a purge stops the peer")
    expect_equal(machine.run("find /etc -name 'phoenix-peer*' -o -name peer.toml"), "", "a purge leaves no configuration")
    expect_equal(machine.run("ls /var/lib/phoenix"), "data", "a purge keeps the data")


def check(package, root, work):
    make_root(root, "systemd, openssl, redis-tools", run("dpkg-deb", "--field", package, "Depends"))
    install = f"dpkg --install {package.name}\n"
    start, settings, install_certificates = guide_blocks()
    (work / "make-certs").symlink_to(ROOT / "scripts/certs")
    booted = "systemctl is-active multi-user.target"

    with Machine(root, BOOT, [package, work / "make-certs"]) as machine:
        machine.until(booted, "the machine to boot")
        machine.run(install + start)
        machine.until("systemctl is-active phoenix-peer", "the peer to start with the shipped configuration")
        machine.run(f"{CERTIFY}\n{install_certificates}{configure(settings)}"
                    "install -d -o phoenix -m 700 /srv/backups\n"
                    "systemctl restart phoenix-peer || { journalctl --unit phoenix-peer; false; }")
        expect_equal(machine.run(f"{TLS_CLIENT} set tea green"), "OK", "a client writes over TLS")
        check_renewal(machine, install_certificates)
        check_socket_and_backup(machine)
        check_priorities(machine)
        check_package(machine, install)

    alone = configure('peer = ["127.0.0.1:7902"]\nbootstrap-expect = 3\n')
    with Machine(root, install + alone + start.replace(" --now", "") + BOOT, [package]) as machine:
        machine.until(booted, "multi-user.target to be reached beside a peer that cannot join")
        machine.until("systemctl show --value --property StatusText phoenix-peer | grep .", "the peer to report its state")
        expect_equal(machine.run("systemctl is-active phoenix-peer || true"), "activating",
                     "the machine has booted, although its peer still waits")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("package", type=Path, help="the package phoenix-peer, as cpack makes it with -static-libstdc++")
    parser.add_argument("--root", type=Path, help="a folder that keeps the Debian root for further runs")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="phoenix-systemd-") as folder:
        try:
            check(given.package, given.root or Path(folder) / "root", Path(folder))
        except Failed as failure:
            sys.exit(f"FAILED: {failure}")
    print("passed")


if __name__ == "__main__":
    main()
