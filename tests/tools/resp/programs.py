#!/usr/bin/env python3
"""Third-party programs store their data in two peers, and lose nothing when each peer in turn is killed and restarted.

  programs.py PHOENIX_PEER [--install] [--only NAME] [--rounds N] [--seed N]

The programs are PHP's session handler and Django's cache (python3-django-redis) from Debian, and connect-redis
and keyv from npm. Each uses its own Redis client and connects through a load balancer. The test writes and checks the data through the
program itself: before a peer is killed, while the first peer is stopped, and while the second peer is stopped.
--install installs missing programs with apt-get and npm; the npm packages go to a temporary folder. Programs that are not installed are
skipped. Commands that the peers refused are printed.
"""

import http.client
import json
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request
from http.cookiejar import CookieJar
from pathlib import Path

import search_path  # noqa: F401
import judge
from front import Front
from judge import expect, say
from peers.contents import until_equal
from peers.processes import HOST, Cluster, Process, free_ports, within

APPS = Path(__file__).resolve().parent / "apps"
MODULES = Path(tempfile.gettempdir()) / "phoenix-programs"
WRITES = 20 # the number of writes before the first kill, and again after each of the two kills
RETRY_SECONDS = 15 # how long a program may answer with errors after its peer was killed
SHORT_LIFE = 3  # seconds
DRIVERS = (("uring", "asio"), ("uring", "uring"), ("asio", "asio"))  # I/O drivers of the two peers; each round uses the next pair


def opener(*handlers):
    """Returns an HTTP client that uses no proxy."""
    return urllib.request.build_opener(urllib.request.ProxyHandler({}), *handlers)


class Program(Process):
    """A program that serves HTTP on loopback. Its pages set, show and delete values, each of which belongs to a visitor
    with separate cookies. This object also records the data that the program must return."""

    packages = () # Debian packages
    modules = () # npm packages

    def __init__(self, store, folder, random):
        self.store, self.folder, self.random = store, folder, random
        port = free_ports(1)[0]
        super().__init__(self.name, self.line(port), port, folder / "program.log")
        self.content, self.visitors, self.brief = {}, {}, None

    def answers(self):
        expect(self.is_running(), f"{self.name} ended: {self.log_text()[-1000:]}")
        try:
            self.request("/")
        except OSError as error:
            return isinstance(error, urllib.error.HTTPError)
        return True

    def request(self, path, body=None, opener=opener()):
        with opener.open(f"http://{HOST}:{self.port}{path}", body, timeout=10) as response:
            return response.read().decode()

    def insist(self, ask):
        """Calls ask() until it succeeds, like a user who reloads a page after an error. Returns the answer."""
        errors = []

        def answer():
            try:
                return [ask()]
            except (OSError, http.client.HTTPException) as error:
                errors.append(f"{error}: {error.read().decode()[:300]}" if isinstance(error, urllib.error.HTTPError) else error)
                time.sleep(0.05)
        return within(RETRY_SECONDS, answer, lambda: f"{self.name} to answer (last error: {errors[-1]})")[0]

    def ask(self, key, **options):
        visitor = self.visitors.setdefault(key, opener(urllib.request.HTTPCookieProcessor(CookieJar())))
        path = "/?" + urllib.parse.urlencode({"key": key, **options})
        return self.insist(lambda: json.loads(self.request(path, opener=visitor)))

    def write(self):
        for _ in range(WRITES):
            old = self.random.choice([*self.content]) if self.content and self.random.random() < 0.4 else None
            if old and self.random.random() < 0.5:
                self.ask(old, end=1)
                self.content[old] = None
            else:
                key = old or f"key{len(self.content)}"
                self.content[key] = f"value {self.random.getrandbits(64)}"
                self.ask(key, set=self.content[key])
        if self.brief is None:
            self.ask("brief", set="gone soon", seconds=SHORT_LIFE)
            self.brief = time.monotonic() + SHORT_LIFE

    def check(self):
        for key, value in self.content.items():
            found = self.ask(key)
            expect(found == value, f"expected {self.name} to show {value!r} for {key}, found {found!r}")

    def finish(self):
        within(SHORT_LIFE + 1, lambda: time.monotonic() > self.brief + 0.5, "the lifetime of a value to end")
        found = self.ask("brief")
        expect(found is None, f"expected a value with a lifetime of {SHORT_LIFE} s to have expired, found {found!r}")
        return f"{sum(value is not None for value in self.content.values())} values"


class Php(Program):
    name = "PHP session handler"
    packages = ("php-cli", "php-redis")

    def line(self, port):
        return ["php", "-d", "session.save_handler=redis", "-d", f"session.save_path=tcp://{HOST}:{self.store}",
                "-S", f"{HOST}:{port}", APPS / "session.php"]


class Django(Program):
    name = "Django cache"
    packages = ("python3-django-redis",)

    def line(self, port):
        return ["/usr/bin/python3", "-B", APPS / "cache.py", port, self.store]


class Node(Program):
    script = None

    def line(self, port):
        return [*node_command(self.script), port, self.store]


class ConnectRedis(Node):
    name, script = "connect-redis", "session.mjs"
    modules = ("connect-redis", "express-session", "redis")


class Keyv(Node):
    name, script = "keyv", "cache.mjs"
    modules = ("keyv", "@keyv/redis")


PROGRAMS = (Php, Django, ConnectRedis, Keyv)


def is_installed(package):
    judge.tool("dpkg-query", "dpkg")
    asked = subprocess.run(["dpkg-query", "--show", "--showformat=${db:Status-Status}", package], capture_output=True, text=True)
    return asked.stdout == "installed"


def is_available(kind):
    """Returns True if the `packages` and `modules` of a program are installed. Otherwise prints the missing ones."""
    missing = [package for package in kind.packages if not is_installed(package)] + [
        module for module in kind.modules if not (MODULES / "node_modules" / module).is_dir()]
    if missing:
        say(f"skipped  {kind.name}: {', '.join(missing)} not installed (use --install)")
    return not missing


def node_command(script):
    return ["node", shutil.copy(APPS / script, MODULES)] # Node looks for modules in the script's folder


def install(kinds):
    packages = [package for kind in kinds for package in kind.packages if not is_installed(package)]
    if packages:
        subprocess.run(["apt-get", "install", "--yes", "--no-install-recommends", *packages], check=True, stdout=sys.stderr)
    MODULES.mkdir(exist_ok=True)
    shutil.copy(APPS / "package.json", MODULES)
    subprocess.run(["npm", "install", "--no-audit", "--no-fund"], cwd=MODULES, check=True, stdout=sys.stderr)


def judge_program(given, random, kind, drivers):
    """Returns True if the program kept its data, False if not, and None if it is not installed."""
    if not is_available(kind):
        return None
    with Cluster(given.program, "programs") as cluster:
        first, second = cluster.mesh(drivers)
        with Front([first, second]) as front:
            program = kind(front.port, cluster.folder, random)
            cluster.others.append(program)
            try:
                program.start().ready(30)
                program.write()
                program.check()
                for victim in (first, second):
                    equal(cluster)
                    victim.kill()
                    program.check()
                    program.write()
                    victim.start().ready(20)
                equal(cluster)
                program.check()
                say(f"passed   {kind.name}: {program.finish()}")
                return True
            except judge.Failed as failure:
                say(f"FAILED   {kind.name}: {failure}")
                return False
            finally:
                program.stop()
                for error, times in sorted(front.refused.items()):
                    say(f"         refused {times} x {error}")


def equal(cluster):
    clients = [peer.client() for peer in cluster.peers]
    until_equal(clients, 10)
    for client in clients:
        client.close()


def judge_programs(given, random):
    if given.install:
        install(PROGRAMS)
    chosen = [kind for kind in PROGRAMS if given.only in (None, kind.__name__.lower())]
    expect(chosen, f"expected --only to name one of {', '.join(kind.__name__.lower() for kind in PROGRAMS)}")
    results = [judge_program(given, random, kind, DRIVERS[number % len(DRIVERS)])
               for number in range(given.rounds) for kind in chosen]
    expect(False not in results, f"expected all programs to keep their data, but {results.count(False)} did not")
    if True not in results:
        judge.skip("none of the programs is installed")


def add_options(parser):
    parser.add_argument("--install", action="store_true", help="install missing programs first, with apt-get and npm")
    parser.add_argument("--only", metavar="NAME", help="run only one program: " + ", ".join(kind.__name__.lower() for kind in PROGRAMS))


if __name__ == "__main__":
    judge.run(judge_programs, __doc__, rounds=1, short_rounds=1, add_options=add_options)
