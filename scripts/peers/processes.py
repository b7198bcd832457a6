"""Runs processes of phoenix-peer on loopback, and kills them when the script ends."""

import os
import random
import signal
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from peers.resp import Client, ReplyError

HOST = "127.0.0.1"
ROOT = Path(__file__).resolve().parents[2]
ENDS_WITH_US = ("setpriv", "--pdeathsig", "KILL", "--") # the kernel kills the process when this script ends


class Failed(Exception):
    """A requirement was not met; the message describes it."""


class Delayed(Failed):
    """A time limit or a rate was missed. A busy machine can cause this too, by pausing a process. See best_of()."""


def build(target, what, preset="release", *options):
    """Builds targets, which spaces separate, with a preset of CMake; `what` names them. Shows the progress on standard
    error."""
    for step in (["scripts/install-dependencies", "demo" if preset == "quick" else "tests"],
                 ["cmake", "--preset", preset, "-DPHOENIX_EXAMPLES=ON", "--log-level=WARNING", *options],
                 ["cmake", "--build", "--preset", preset, "--target", *target.split()]):
        if subprocess.run(step, cwd=ROOT, stdout=sys.stderr).returncode != 0:
            raise Failed(f"{what} could not be built: {' '.join(step)} failed")


def is_free(port):
    try:
        socket.create_server((HOST, port)).close()
        return True
    except OSError:
        return False


PORTS = range(10_000, 30_000) # below the kernel's range for automatic ports
CLAIMS = [] # sockets that stay open until the script ends


def claim(port):
    """Reserves a port among all scripts that use this module, even while its server is not running. Returns False if
    the port is reserved already, or in use."""
    lock = socket.socket(socket.AF_UNIX)
    try:
        lock.bind(f"\0phoenix-port-{port}")
    except OSError:
        lock.close()
        return False
    CLAIMS.append(lock)
    return is_free(port)


def free_ports(count):
    """Reserves and returns distinct ports on which nothing listens."""
    ports = []
    while len(ports) < count:
        port = random.SystemRandom().choice(PORTS)
        if claim(port):
            ports.append(port)
    return ports


def within(seconds, done, what, error=Failed):
    """Repeats done() until its result is true, and returns this result. Raises `error` if a call that began after
    `seconds` still has no result. The pauses between calls add at most 1 ms or 2 % to the waiting time."""
    begun = time.monotonic()
    while True:
        waited = time.monotonic() - begun
        if answer := done():
            return answer
        if waited > seconds:
            raise error(f"expected {what() if callable(what) else what} within {seconds:g} s")
        time.sleep(min(max(0.001, waited / 50), 0.05))


def expect_timely(holds, what):
    if not holds:
        raise Delayed(what)


def best_of(attempts, measure, *arguments):
    """Returns the result of measure(*arguments). Repeats the call if it raises Delayed, since a pause of the machine
    spoils only some attempts, while a slow program spoils all. Any other failure is final."""
    for attempt in range(1, attempts + 1):
        try:
            return measure(*arguments)
        except Delayed as delay:
            if attempt == attempts:
                raise Failed(f"{delay} (attempt {attempt} of {attempts})") from None
            print(f"attempt {attempt} of {attempts}: {delay}", flush=True)


class Process:
    """A server that listens on `port`, and its log file."""

    def __init__(self, name, command, port, log):
        self.name, self.command, self.port, self.log = name, [str(word) for word in command], port, log
        self.process = None

    def start(self):
        with open(self.log, "ab") as log:
            # In a separate session, so that Ctrl-C reaches only the script, which then ends its processes itself.
            self.process = subprocess.Popen([*ENDS_WITH_US, *self.command], stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                            start_new_session=True)
        return self

    def ready(self, seconds=20):
        within(seconds, self.answers, lambda: f"{self.name} to answer")
        return self

    def answers(self):
        """Returns True if the reply to PING is PONG. A server that is loading replies with an error."""
        if self.process.poll() is not None:
            raise Failed(f"{self.name} ended with status {self.process.returncode}:\n{self.log_text()[-3000:]}")
        try:
            with self.client() as client:
                return client("PING") == "PONG"
        except (OSError, ReplyError):
            return False

    def client(self, timeout=30.0):
        return Client(self.port, timeout=timeout)

    def status(self):
        """Returns the reply to PHOENIX.STATUS as a dictionary."""
        with self.client() as client:
            client("HELLO", 3)
            return client("PHOENIX.STATUS")

    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def kill(self):
        """Ends the process by SIGKILL."""
        self.process.kill()
        self.process.wait()

    def stop(self, seconds=10):
        """Ends the process by SIGTERM and returns its exit status. A peer first waits, for at most 8 s,
        until it has handed its data over to another peer."""
        self.process.terminate()
        try:
            return self.process.wait(seconds)
        except subprocess.TimeoutExpired:
            self.kill()
            raise Failed(f"{self.name} did not end within {seconds} s of SIGTERM") from None

    def memory_bytes(self):
        return int(Path(f"/proc/{self.process.pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGESIZE")

    def log_text(self):
        return Path(self.log).read_text(errors="replace")


URING_REFUSALS = ("io_uring_setup: ", "has no io_uring driver") # by the kernel, and by the build
HAS_URING = {} # by program


def interrupt(*_):
    """Ends the script with an exception, like Ctrl-C, so that its peers are ended too."""
    raise KeyboardInterrupt


class Cluster:
    """Peers, and the folder with their common secret and their logs. At the end of a `with` block, a cluster kills all
    its processes and removes the folder."""

    def __init__(self, program, name="loopback", secret=None):
        self.program, self.name = str(program), name
        self.peers = []
        self.others = []
        self.scratch = tempfile.TemporaryDirectory(prefix="phoenix-")
        self.folder = Path(self.scratch.name)
        self.secret_file = self.folder / "secret"
        self.secret_file.write_text(secret or os.urandom(24).hex())
        self.secret_file.chmod(0o600)

    def __enter__(self):
        self.previous = signal.signal(signal.SIGTERM, interrupt)
        return self

    def __exit__(self, *_):
        for process in self.peers + self.others:
            if process.is_running():
                process.kill()
        self.scratch.cleanup()
        signal.signal(signal.SIGTERM, self.previous)

    def has_uring(self):
        """Returns True if the program can use io_uring here. Otherwise prints the reason, once."""
        if self.program not in HAS_URING:
            listen, resp = free_ports(2)
            command = [self.program, "--id", 1, "--listen", f"{HOST}:{listen}", "--resp", f"{HOST}:{resp}", "--driver", "uring",
                       "--cluster", self.name, "--secret-file", self.secret_file]
            probe = Process("a peer on io_uring", command, resp, self.folder / "probe.log").start()
            try:
                probe.ready(60)
                HAS_URING[self.program] = True
            except Failed:
                if not any(words in probe.log_text() for words in URING_REFUSALS):
                    raise
                print(f"all peers use Asio: {probe.log_text().strip()}", flush=True)
                HAS_URING[self.program] = False
            finally:
                probe.kill()
        return HAS_URING[self.program]

    def add(self, number, listen, dials, driver="auto", resp=None, level="info", options=(), cluster=None, secret_file=None):
        """Adds a peer without starting it. It listens for peers on port `listen`, dials the ports `dials`, and listens for clients on `resp`.
        Asio replaces the driver "uring" where io_uring is not available."""
        if driver == "uring" and not self.has_uring():
            driver = "asio"
        resp = resp or free_ports(1)[0]
        command = [self.program, "--id", number, "--listen", f"{HOST}:{listen}", "--resp", f"{HOST}:{resp}"]
        for port in dials:
            command += ["--peer", f"{HOST}:{port}"]
        command += ["--driver", driver, "--cluster", cluster or self.name, "--secret-file",
                    secret_file or self.secret_file, "--log", level, "--bootstrap-delay", 100, *options]
        made = Process(f"peer {number}", command, resp, self.folder / f"peer-{number}.log")
        made.number, made.listen = number, listen
        self.peers.append(made)
        return made

    def mesh(self, drivers, resp_ports=None, **more):
        """Starts peers that all dial each other, and waits until they are ready."""
        ports = free_ports(len(drivers))
        for place, driver in enumerate(drivers):
            self.add(place + 1, ports[place], ports[:place] + ports[place + 1:], driver,
                     resp_ports[place] if resp_ports else None, **more)
        return self.start()

    def start(self):
        for peer in self.peers:
            peer.start()
        for peer in self.peers:
            peer.ready()
        return self.peers
