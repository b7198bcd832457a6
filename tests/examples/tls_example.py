#!/usr/bin/env python3
"""The example `tls-echo` serves `openssl s_client` and Python's clients, with certificates from scripts/certs.

  tls_example.py TLS_ECHO
"""

import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
from pathlib import Path

import search_path  # noqa: F401
import judge
from peers.processes import ENDS_WITH_US, Failed

CERTS = Path(__file__).resolve().parents[2] / "scripts" / "certs"


class Server:
    def __init__(self, folder):
        self.process = subprocess.Popen([*ENDS_WITH_US, sys.argv[1], folder, "127.0.0.1:0"], stdout=subprocess.PIPE,
                                        stderr=subprocess.STDOUT, text=True)
        self.port = int(self.await_line("tls-echo on ").rpartition(":")[2])

    def await_line(self, words):
        for line in self.process.stdout:
            if words in line:
                judge.say(line.strip())
                return line
        raise Failed(f"expected the server to print '{words}'")


def context_of(folder, name, newest=ssl.TLSVersion.TLSv1_3):
    made = ssl.create_default_context(cafile=folder / "authority.crt")
    made.maximum_version = newest
    if name:
        made.load_cert_chain(folder / f"{name}.crt", folder / f"{name}.key")
    return made


def greet(server, context, session=None):
    """Returns the server's greeting, the session, and whether that was resumed. Expects an echo and a clean close."""
    with context.wrap_socket(socket.create_connection(("127.0.0.1", server.port)), server_hostname="localhost",
                             session=session, suppress_ragged_eofs=False) as peer:
        with peer.makefile("rb") as lines:
            greeting = lines.readline()
            peer.sendall(b"echo\n")
            judge.expect(lines.readline() == b"echo\n", "expected an echo")
        found = greeting, peer.session, peer.session_reused
        peer.unwrap().close()
        return found


def expect_refusal(server, context, alert, cause, session=None):
    try:
        greet(server, context, session)
    except ssl.SSLError as error:
        judge.expect(alert in str(error), f"expected the alert {alert}, found {error}")
    else:
        raise Failed(f"expected the alert {alert}")
    server.await_line(cause)


def greet_with_s_client(server, folder):
    with subprocess.Popen(["openssl", "s_client", "-quiet", "-no_ign_eof", "-verify_return_error", "-verify_hostname",
                           "localhost", "-connect", f"127.0.0.1:{server.port}", "-CAfile", "authority.crt", "-cert",
                           "bob.crt", "-key", "bob.key"], cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          stderr=subprocess.DEVNULL) as client:
        return client.stdout.readline()


def check(folder):
    subprocess.run([CERTS, folder, "server=localhost", "ann", "bob"], check=True)
    server = Server(folder)
    try:
        judge.expect(greet_with_s_client(server, folder) == b"hello, CN=bob\n", "expected a greeting for s_client")
        ann = context_of(folder, "ann")
        _, session, _ = greet(server, ann)
        greeting, _, is_resumed = greet(server, ann, session)
        judge.expect(is_resumed and greeting == b"hello, CN=ann\n", f"expected a resumed session, found {greeting}")
        expect_refusal(server, context_of(folder, None), "CERTIFICATE_REQUIRED", "has sent no certificate")
        expect_refusal(server, context_of(folder, "ann", ssl.TLSVersion.TLSv1_2), "PROTOCOL_VERSION", "older version")

        subprocess.run([CERTS, folder, "--revoke", "ann"], check=True)
        server.await_line("new TLS credentials are in use")
        expect_refusal(server, ann, "CERTIFICATE_REVOKED", '"CN=ann" (certificate revoked)', session)
        greet(server, context_of(folder, "bob"))
    finally:
        server.process.kill()
        server.process.wait()


if __name__ == "__main__":
    signal.alarm(120)
    if not shutil.which("openssl"):
        judge.skip("openssl is not installed (Debian: openssl)")
    with tempfile.TemporaryDirectory(prefix="phoenix-tls-") as scratch:
        try:
            check(Path(scratch))
        except Failed as failure:
            sys.exit(f"FAILED: {failure}")
