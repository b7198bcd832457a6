#!/usr/bin/env python3
"""Three processes of the example gateway share their routes and quotas, and replace their janitor.

  gateway_example.py GATEWAY
"""

import signal
import socket
import time
from contextlib import ExitStack, closing
from http.client import HTTPConnection

import search_path  # noqa: F401
from judge import expect, say
from peers.processes import HOST, free_ports
from quoted_examples import running, until_printed

LIMIT = 10
TARGET = "https://example.com/menu"


def request(port, method, path, body=None, user="ann"):
    """Returns the status, and the target of a redirection or else the body."""
    with closing(HTTPConnection(HOST, port)) as connection:
        connection.request(method, path, body, {"User": user})
        response = connection.getresponse()
        return response.status, response.getheader("Location") or response.read().decode()


def status(port):
    return dict(line.partition(" ")[::2] for line in request(port, "GET", "/status")[1].splitlines())


def until(what, holds):
    say(f"waiting until {what}")
    while not holds():
        time.sleep(0.02)


def leave_in_time_wait(port):
    """Acts as another server that has just ended, and has closed a connection."""
    with socket.create_server((HOST, port)) as server, socket.create_connection((HOST, port)):
        server.accept()[0].close()


def main():
    *web, one, two, three = free_ports(6)
    ports = dict(zip("123", web))
    addresses = [f"{HOST}:{port}" for port in (one, two, three)]
    leave_in_time_wait(web[0])
    with ExitStack() as stack:
        nodes = {name: stack.enter_context(running("gateway", name, port, addresses[int(name) - 1], *addresses))
                 for name, port in ports.items()}
        until_printed("serving", *nodes.values())
        expect(request(web[0], "GET", "/go/menu")[0] == 404, "expected no route at first")
        expect(request(web[0], "PUT", "/routes/menu", TARGET)[0] == 204, "expected the route to be accepted")
        for port in web:
            until("the route applies", lambda: request(port, "GET", "/go/menu", user=f"of {port}") == (302, TARGET))
        for number in range(LIMIT):
            expect(request(web[number % 3], "GET", "/go/menu") == (302, TARGET), "expected a redirection within the quota")
        until("all nodes refuse", lambda: all(request(port, "GET", "/go/menu")[0] == 429 for port in web))
        expect(request(web[1], "GET", "/go/menu", user="bob")[0] == 302, "expected a quota for each user")

        until("all nodes name one janitor", lambda: {status(port)["janitor"] for port in web} in ({"1"}, {"2"}, {"3"}))
        first = status(web[0])["janitor"]
        nodes[first].terminate()
        expect(nodes[first].wait() == 0, f"expected the exit status 0, found {nodes[first].returncode}")
        del ports[first]
        left = list(ports.values())
        until("another node is the janitor", lambda: status(left[0])["janitor"] in ports)
        expect(int(status(left[0])["hits:menu"]) >= LIMIT + 4, "expected the hits of all nodes")
        until("the route is deleted", lambda: request(left[0], "DELETE", "/routes/menu")[0] == 204)
        until("the janitor has removed its counter", lambda: all("hits:menu" not in status(port) for port in left))
        expect(request(left[1], "GET", "/go/menu")[0] == 404, "expected the route to be gone")
    say("routes, quotas and the janitor are shared")


if __name__ == "__main__":
    signal.alarm(120)
    main()
