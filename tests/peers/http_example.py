#!/usr/bin/env python3
"""Two processes of the example http-service share their flags and their rate limit, also across a restart.

  http_example.py HTTP_SERVICE
"""

import signal
import socket
from contextlib import closing
from http.client import HTTPConnection

from judge import expect, say
from peers.processes import HOST, free_ports
from quoted_examples import running, until_printed

LIMIT = 10


def request(port, method, path, body=None):
    with closing(HTTPConnection(HOST, port)) as connection:
        connection.request(method, path, body)
        response = connection.getresponse()
        return response.status, response.read().decode()


def leave_in_time_wait(port):
    """Acts as another server that has just ended, and has closed a connection."""
    with socket.create_server((HOST, port)) as server, socket.create_connection((HOST, port)):
        server.accept()[0].close()


def main():
    first, second, *links = free_ports(4)
    addresses = [f"{HOST}:{port}" for port in links]
    leave_in_time_wait(first)

    def service(node, port):
        return running("http-service", node, port, addresses[node - 1], *addresses)

    with service(1, first) as one:
        with service(2, second) as two:
            until_printed("serving", one, two)
            expect(request(first, "PUT", "/flags/polite", "yes")[0] == 400, "expected an invalid body to be refused")
            for port in (first, second) * (LIMIT // 2):
                expect(request(port, "GET", "/hello/ann") == (200, "Hi, ann\n"), "expected a greeting within the limit")
            expect(request(first, "PUT", "/flags/polite", "on")[0] == 204, "expected the flag to be accepted")
            expect(request(first, "GET", "/hello/bob")[1] == "Good day, bob\n", "expected the flag to apply at once")
            two.terminate()
            expect(two.wait() == 0, f"expected the exit status 0, found {two.returncode}")
        with service(2, second) as two:
            until_printed("serving", two)
            expect(request(second, "GET", "/hello/bob")[1] == "Good day, bob\n", "expected the flag on the other node")
            expect(request(second, "GET", "/hello/ann")[0] == 429, "expected the requests to both nodes to count")
    say("the flags and the limit are shared")


if __name__ == "__main__":
    signal.alarm(120)
    main()
