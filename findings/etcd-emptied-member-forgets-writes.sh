#!/usr/bin/env bash
# An etcd 3.4 member with an emptied data directory rejoins its cluster, and acknowledged writes are lost.
#
# Expected: a member that has lost its data is refused, or takes no part in elections until it has the data of the others.
# In fact, if the member restarts with the same flags, it gets its old id and votes at once. Here, members 1 and 2
# acknowledge a write while member 3 is down. Then member 1 stops, and member 2 loses its data. Members 2 and 3 form a
# majority, elect a leader, and answer that the key does not exist.
#
# Seen:   write acknowledged: OK
#         read from the emptied member and the one that was behind: (nothing)
#         read after the first member is back: (nothing)
#
# Needs Debian 12 with apt-get and dpkg-deb. Installs into a temporary folder, listens on loopback, and removes the folder.
# Exits with 0 if etcd still behaves like this.
set -euo pipefail

folder=$(mktemp -d)
declare -A member
finish() {
    kill "${member[@]}" 2>/dev/null || true
    wait
    rm -rf "$folder"
}
trap finish EXIT
cd "$folder"

apt-get -qq -o APT::Sandbox::User=root download etcd-server=3.4.23-4+b4 etcd-client=3.4.23-4+b4 >/dev/null
for package in *.deb; do
    dpkg-deb --extract "$package" root
done
export ETCDCTL_API=3

port=$((20000 + RANDOM % 10000))
url() { echo "http://127.0.0.1:$((port + $1))"; }
all="m1=$(url 11),m2=$(url 12),m3=$(url 13)"
start() {
    root/usr/bin/etcd --name "m$1" --data-dir "data$1" --initial-cluster "$all" --initial-cluster-state new \
        --listen-peer-urls "$(url "1$1")" --initial-advertise-peer-urls "$(url "1$1")" \
        --listen-client-urls "$(url "$1")" --advertise-client-urls "$(url "$1")" >"log$1" 2>&1 &
    member[$1]=$!
}
stop() {
    kill "${member[$1]}"
    wait "${member[$1]}" || true
    unset "member[$1]"
}
ctl() { root/usr/bin/etcdctl --endpoints "$(url "$1")" --command-timeout 3s "${@:2}" 2>>errors; }
until_healthy() {
    for _ in $(seq 60); do
        if ctl "$1" endpoint health >/dev/null; then return; fi
        sleep 0.5
    done
    echo "member $1 did not become healthy" && tail -5 "log$1" && exit 1
}

start 1; start 2; start 3
until_healthy 1
stop 3
until_healthy 1
acknowledged=$(ctl 1 put tea green)
echo "write acknowledged: $acknowledged"

stop 1
stop 2
rm -r data2
start 2; start 3
until_healthy 2
lost=$(ctl 2 get tea --print-value-only)
echo "read from the emptied member and the one that was behind: ${lost:-(nothing)}"
start 1
sleep 5
until_healthy 2
later=$(ctl 2 get tea --print-value-only)
echo "read after the first member is back: ${later:-(nothing)}"

if [ "$acknowledged" = OK ] && [ -z "$lost" ]; then
    exit 0
fi
echo "changed: expected the write to be lost"
exit 1
