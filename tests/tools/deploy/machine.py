"""A minimal Debian machine for the tests of the files in tools/deploy. Needs root and debootstrap.

    make_root(root, "systemd")
    with Machine(root, "exec /lib/systemd/systemd", files=[package]) as machine:
        machine.run("systemctl status")

A machine has namespaces of its own, and by default no network but loopback. It cannot change the kernel's settings. Its
changes to the root are kept in memory, so each machine starts from the same state.
"""

import ctypes
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "scripts"))

from peers.processes import ENDS_WITH_US, Failed, within  # noqa: E402

ENVIRONMENT = ["env", "-i", "PATH=/usr/local/bin:/usr/sbin:/usr/bin", "HOME=/root", "DEBIAN_FRONTEND=noninteractive"]
# Runs in the new namespaces. The arguments are the root, the machine's folder, the controllers of cgroup v1, and the
# command of the first process.
ENTER = """
mount -t tmpfs changes "$2/changes" && cd "$2/changes" && mkdir upper work root
mount -t overlay -o "lowerdir=$1,upperdir=upper,workdir=work" root root && cd root
cp -r "$2/files/." root
mount -t proc proc proc && mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sys sys
if [ "$3" ]; then mount -t tmpfs groups sys/fs/cgroup; else mount -t cgroup2 groups sys/fs/cgroup; fi
for each in $3; do mount --mkdir -t cgroup -o $each groups sys/fs/cgroup/$each || exit; done
mount -t tmpfs -o mode=755 run run && mount -t tmpfs -o mode=755 dev dev
cp -a /dev/{null,zero,full,random,urandom,tty} dev && mkdir dev/pts dev/shm && touch dev/console
mount -t devpts -o newinstance,ptmxmode=666 pts dev/pts && ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd && ln -s fd/0 dev/stdin
mkdir .old && pivot_root . .old && cd /root && umount -l /.old && mount --make-rshared /
touch /run/entered
exec "${@:4}"
"""


def run(*command, seconds=None):
    """Returns the output of a command, which must succeed."""
    words = [str(word) for word in command]
    try:
        done = subprocess.run(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              timeout=seconds)
    except subprocess.TimeoutExpired:
        raise Failed(f"expected this to end within {seconds} s: {' '.join(words)}") from None
    if done.returncode != 0:
        raise Failed(f"expected this to succeed: {' '.join(words)}\n{done.stdout[-5000:]}")
    return done.stdout.strip()


def expect_equal(found, expected, what):
    if found != expected:
        raise Failed(f"{what}: expected {expected!r}, found {found!r}")
    print(f"right: {what}", flush=True)


def make_root(root, *dependencies):
    """Makes a minimal root of this system's release, with the same package sources, unless it exists. Then installs the
    dependencies, which have the syntax of a package's field Depends."""
    if not (root / "etc/debian_version").exists():
        release = re.search(r"^VERSION_CODENAME=(\w+)", Path("/etc/os-release").read_text(), re.M)[1]
        mirror = run("apt-get", "indextargets", "--format", "$(REPO_URI)", f"Codename: {release}").split()[0]
        run("debootstrap", "--variant=minbase", release, root, mirror)
        shutil.rmtree(root / "etc/apt")
        shutil.copytree("/etc/apt", root / "etc/apt")
        shutil.copy("/etc/hosts", root / "etc/hosts")
        run("chroot", root, "apt-get", "update")
    if dependencies:
        run("chroot", root, "env", "-u", "TMPDIR", "DEBIAN_FRONTEND=noninteractive",
            "apt-get", "satisfy", "--yes", "--no-install-recommends", *dependencies)


def own_control_groups():
    """Returns this process's folder in each hierarchy, by its controllers. The key of version 2 is empty."""
    groups = {}
    for controllers, path in re.findall(r"^\d+:(?!name=)(.*?):(.*)", Path("/proc/self/cgroup").read_text(), re.M):
        kind = ["cgroup", "--options", controllers] if controllers else ["cgroup2"]
        groups[controllers] = Path(run("findmnt", "--noheadings", "--first-only", "--output", "TARGET", "--types", *kind) + path)
    return groups


class Machine:
    """Runs the script `boot` as the first process. Scripts run in /root, which has copies of `files`. With `cgroup_v1`,
    the machine gets the controllers of version 1 instead of version 2. With `is_online`, it shares the caller's network."""

    def __init__(self, root, boot, files=(), cgroup_v1=False, is_online=False):
        self.root, self.boot, self.files, self.is_online = root.resolve(), boot, files, is_online
        self.parent_groups = {name: group for name, group in own_control_groups().items() if bool(name) == cgroup_v1}
        if not self.parent_groups:
            raise Failed(f"expected a system with cgroup v{1 if cgroup_v1 else 2}")
        self.first_process = None

    def __enter__(self):
        self.folder = Path(tempfile.mkdtemp(prefix="phoenix-machine-"))
        for name in ("changes", "files"):
            (self.folder / name).mkdir()
        for file in self.files:
            shutil.copy(file, self.folder / "files")
        # Below the caller's groups, so that their limits apply. The machine sees no other group.
        self.groups = [parent / self.folder.name for parent in self.parent_groups.values()]
        for group in self.groups:
            group.mkdir()
            if (group / "cpuset.effective_cpus").exists():  # in version 1, a new group has no processors and no memory
                for name in ("cpuset.cpus", "cpuset.mems"):
                    (group / name).write_text((group.parent / name).read_text())
        with open(self.folder / "log", "w") as log:
            self.process = subprocess.Popen(
                [*ENDS_WITH_US, "unshare", "--mount", "--pid", "--uts", "--ipc", "--cgroup", "--fork", "--kill-child",
                 *([] if self.is_online else ["--net"]),
                 # With `set -e` alone, a failure before && would be ignored.
                 "bash", "-c", " &&\n".join(ENTER.strip().splitlines()), "enter", self.root, self.folder,
                 " ".join(self.parent_groups), *ENVIRONMENT, "container=other", "bash", "-ec", self.boot],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True,
                preexec_fn=lambda: [(group / "cgroup.procs").write_text("0") for group in self.groups])
        try:
            within(60, self.has_entered, lambda: "the machine to start")
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        if self.first_process and self.process.poll() is None:
            # The kernel ends all other processes of the namespace before it reports the end of the first.
            os.kill(self.first_process, signal.SIGKILL)
        else:
            self.process.kill()
        self.process.wait()
        run("find", *self.groups, "-depth", "-type", "d", "-delete")
        shutil.rmtree(self.folder)

    def expect_running(self):
        if self.process.poll() is not None:
            raise Failed(f"the machine ended with status {self.process.returncode}:\n{(self.folder / 'log').read_text()}")

    def has_entered(self):
        self.expect_running()
        children = subprocess.run(["pgrep", "--parent", str(self.process.pid)], stdout=subprocess.PIPE).stdout
        self.first_process = int(children) if children else None
        return self.first_process and self.path("run/entered").exists()

    def path(self, name):
        """Returns the path under which the caller sees a file of the machine. `name` is relative to its root."""
        return Path(f"/proc/{self.first_process}/root", name)

    def join_network(self):
        """Moves the calling thread into the machine's network for good, with the threads that it starts later."""
        with open(f"/proc/{self.first_process}/ns/net") as namespace:
            if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), 0) != 0:
                raise Failed(f"expected to join the machine's network: {os.strerror(ctypes.get_errno())}")

    def run(self, script, seconds=120):
        """Returns the output of a bash script, all of whose commands must succeed."""
        self.expect_running()
        return run("nsenter", "--target", self.first_process, "--all", *ENVIRONMENT,
                   "bash", "-o", "pipefail", "-ec", f"cd /root\n{script}", seconds=seconds)

    def until(self, script, what, seconds=60):
        """Repeats a script until it succeeds."""
        failure = None

        def succeeds():
            nonlocal failure
            self.expect_running()
            try:
                self.run(script)
                return True
            except Failed as error:
                failure = error
                time.sleep(0.5)  # each attempt starts several processes
                return False

        within(seconds, succeeds, lambda: f"{what} ({failure})")
