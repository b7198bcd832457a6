#!/usr/bin/env bash
# Linux 7.3 gives a socket an IPv6 group from every interface on which any socket has joined that group.
#
# Expected: with IP_MULTICAST_ALL or IPV6_MULTICAST_ALL switched off, a socket gets a group only from the interface on
# which it has joined. IPv4 does that. IPv6 compares only the group's address.
#
# Seen:   239.1.1.1: the member on lan got 1 of 1, the member on lo 0
#         ff05::11: the member on lan got 1 of 1, the member on lo 1
#
# Needs root, python3, iproute2 and util-linux. Uses a network namespace of its own, and installs nothing, since the
# behaviour is the kernel's. Exits with 0 if the kernel still behaves like this.
set -euo pipefail

exec unshare --net python3 - <<'END_OF_PROGRAM'
import socket
import struct
import subprocess
import sys

IP_MULTICAST_ALL = 49
IPV6_MULTICAST_ALL = 29


def member_of(group, interface):
    index = socket.if_nametoindex(interface)
    made = socket.socket(socket.AF_INET6 if ":" in group else socket.AF_INET, socket.SOCK_DGRAM)
    made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    made.bind(("", 7000))
    address = socket.inet_pton(made.family, group)
    if made.family == socket.AF_INET6:
        made.setsockopt(socket.IPPROTO_IPV6, IPV6_MULTICAST_ALL, 0)
        made.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_IF, index)
        made.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, struct.pack("16si", address, index))
    else:
        request = struct.pack("4s4xi", address, index)
        made.setsockopt(socket.IPPROTO_IP, IP_MULTICAST_ALL, 0)
        made.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, request)
        made.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, request)
    made.settimeout(1)
    return made


def count(receiver):
    try:
        return len(receiver.recv(1))
    except TimeoutError:
        return 0


subprocess.run("""set -e; ip link add lan type veth peer name far
    ip link set lo up; ip link set lan up; ip link set far up
    ip address add 10.9.0.1/24 dev lan; ip address add fd00::1/64 dev lan nodad
    sleep 1""", shell=True, check=True)
strangers = []
for group in ("239.1.1.1", "ff05::11"):
    member, other = (member_of(group, interface) for interface in ("lan", "lo"))
    member.sendto(b"x", (group, 7000))
    own = count(member)
    strangers.append(count(other))
    print(f"{group}: the member on lan got {own} of 1, the member on lo {strangers[-1]}")
    member.close()
    other.close()
sys.exit(0 if strangers == [0, 1] else 1)
END_OF_PROGRAM
