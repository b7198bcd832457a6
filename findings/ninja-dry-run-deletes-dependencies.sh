#!/usr/bin/env bash
# A dry run of ninja 1.11 (Debian 12) causes a concurrent build to lose its header dependencies.
#
# Expected: `ninja -n` only prints the commands that a build would run. In fact, it also treats each of them as finished:
# it reads the list of headers that the compiler writes (a depfile with `deps = gcc`, as in CMake and Meson builds), and
# deletes that file. A concurrent build in the same folder then finds no list when its compiler exits, and records that
# the object depends on no header. Later builds ignore changes to the headers. Tools that count the remaining steps with
# `ninja -n` trigger this.
#
# Seen:   a build alone, then a changed header: [1/1] compile
#         a build with a dry run at the same time, then a changed header: ninja: no work to do.
#
# Needs Debian 12 with apt-get and dpkg-deb. Installs into a temporary folder, and removes it.
# Exits with 0 if ninja still behaves like this.
set -euo pipefail

folder=$(mktemp -d)
trap 'wait; rm -rf "$folder"' EXIT
cd "$folder"

apt-get -qq -o APT::Sandbox::User=root download ninja-build=1.11.1-2~deb12u1 >/dev/null
dpkg-deb --extract ninja-build*.deb root
ninja=$folder/root/usr/bin/ninja

# Like a compiler, the command writes the list of headers first, and the object file last.
cat >build.ninja <<'END_OF_RULES'
rule compile
  command = echo "$out: $in header" > $out.d && sleep 2 && cat $in header > $out
  description = compile
  depfile = $out.d
  deps = gcc
build object: compile source
END_OF_RULES

# Builds with or without a dry run at the same time, changes the header, and prints the last line of the next build.
rebuild_after() {
    rm -f object .ninja_deps .ninja_log
    echo 1 >source
    echo 1 >header
    "$ninja" >/dev/null &
    sleep 1
    [ "$1" = alone ] || "$ninja" -n >/dev/null
    wait $!
    sleep 0.1
    echo 2 >header
    "$ninja" | tail -n 1
}

alone=$(rebuild_after alone)
beside=$(rebuild_after dry-run)
echo "a build alone, then a changed header: $alone"
echo "a build with a dry run at the same time, then a changed header: $beside"
[ "$alone" = "[1/1] compile" ] && [ "$beside" = "ninja: no work to do." ]
