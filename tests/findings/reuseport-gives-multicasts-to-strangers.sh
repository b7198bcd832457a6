#!/usr/bin/env bash
# With SO_REUSEPORT, Linux 7.3 gives a group's datagrams to a socket that has not joined it, instead of its member.
#
# Expected: with IP_MULTICAST_ALL switched off, a socket gets the datagrams of its own groups, and of no others. In fact,
# if exactly one socket of a shared port matches an IPv4 multicast from another machine, the kernel distributes it among
# all sockets of the port, as it does with unicasts. With SO_REUSEADDR, or without net.ipv4.udp_early_demux, it does not.
#
# Seen:   SO_REUSEPORT: the member got 46 of 100, the other socket 54
#         SO_REUSEADDR: the member got 100 of 100, the other socket 0
#
# Needs root, python3, iproute2 and util-linux. Uses two network namespaces of its own, and installs nothing, since the
# behaviour is the kernel's. Exits with 0 if the kernel still behaves like this.
set -euo pipefail

exec unshare --net python3 - <<'END_OF_PROGRAM'
import socket
import subprocess
import sys

IP_MULTICAST_ALL = 49
SEND = """import socket, sys
for port in sys.stdin:
    for _ in range(100):
        socket.socket(type=socket.SOCK_DGRAM).sendto(b"x", ("239.1.1.1", int(port)))"""


def member_of(group, port, option):
    made = socket.socket(type=socket.SOCK_DGRAM)
    made.setsockopt(socket.SOL_SOCKET, option, 1)
    made.setsockopt(socket.IPPROTO_IP, IP_MULTICAST_ALL, 0)
    made.bind(("", port))
    made.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, socket.inet_aton(group) + socket.inet_aton("10.9.0.1"))
    made.settimeout(1)
    return made


def count(receiver):
    for number in range(1000):
        try:
            receiver.recv(1)
        except TimeoutError:
            return number


with subprocess.Popen(["unshare", "--net", "sh", "-c", 'echo; exec python3 -c "$0"', SEND],
                      stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as sender:
    sender.stdout.readline()
    subprocess.run(f"""ip link add near type veth peer name far netns {sender.pid}
        ip address add 10.9.0.1/24 dev near; ip link set near up
        nsenter -t {sender.pid} -n sh -ec 'ip address add 10.9.0.2/24 dev far; ip link set far up; ip route add default dev far'
        sleep 1""", shell=True, check=True)
    strangers = []
    for port, name in enumerate(("SO_REUSEPORT", "SO_REUSEADDR"), 7000):
        member, other = (member_of(group, port, getattr(socket, name)) for group in ("239.1.1.1", "239.1.1.2"))
        print(port, file=sender.stdin, flush=True)
        own = count(member)
        strangers.append(count(other))
        print(f"{name}: the member got {own} of 100, the other socket {strangers[-1]}")
sys.exit(0 if strangers[0] > 0 and strangers[1] == 0 else 1)
END_OF_PROGRAM
