#!/usr/bin/env bash
# Under qemu-user 7.2 (Debian 12), pwritev2 works without flags, but fails with RWF_DSYNC, on any file system.
#
# Expected: the emulator passes the call to the kernel, or fails it with ENOSYS. In fact, QEMU lacks the call, and glibc
# hides that: it uses pwritev if there are no flags, and otherwise reports EOPNOTSUPP, as if the file were to blame.
#
# Seen:   native: no flags: written; RWF_DSYNC: written;
#         QEMU: no flags: written; RWF_DSYNC: Operation not supported;
#
# Needs Debian 12 with apt-get, dpkg-deb and gcc. Installs into a temporary folder, and removes it.
# Exits with 0 if QEMU still behaves like this.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

apt-get -qq -o APT::Sandbox::User=root download 'qemu-user-static=1:7.2+*' >/dev/null
dpkg-deb --extract qemu-user-static*.deb root

cat >write.c <<'END_OF_PROGRAM'
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/uio.h>

static void try_write(const char* name, int flags) {
    const struct iovec data = {"tea", 3};
    const int file = open("file", O_WRONLY | O_CREAT, 0600);
    printf(" %s: %s;", name, pwritev2(file, &data, 1, 0, flags) == 3 ? "written" : strerror(errno));
}

int main(void) {
    try_write("no flags", 0);
    try_write("RWF_DSYNC", RWF_DSYNC);
}
END_OF_PROGRAM
gcc write.c -o write
printf '%s\n' "native:$(./write)" "QEMU:$("root/usr/bin/qemu-$(uname -m)-static" ./write)" | tee seen
[ "$(cut -d ';' -f 1,2 seen)" = "native: no flags: written; RWF_DSYNC: written
QEMU: no flags: written; RWF_DSYNC: Operation not supported" ]
