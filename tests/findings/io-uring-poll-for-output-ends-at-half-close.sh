#!/usr/bin/env bash
# An io_uring poll for POLLOUT (liburing 2.3, Linux 7.3) ends although the socket cannot be written to.
#
# Expected: like poll(2), it waits until the socket is writable, has an error, or is closed in both directions. In fact,
# io_uring always adds POLLRDHUP to the requested events. Once the peer has ended only its own sending side, as many
# clients do after their request, each poll completes at once. A writer that waits for room in this way spins.
#
# Seen:   full socket, peer has ended its side: poll(2) reports 0x0; io_uring reports 0x2000
#
# Needs Debian 12 with apt-get, dpkg-deb and gcc, and a kernel that allows io_uring. Installs into a temporary folder,
# and removes it. Exits with 0 if the kernel still behaves like this.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

apt-get -qq -o APT::Sandbox::User=root download liburing-dev=2.3-3 >/dev/null
dpkg-deb --extract liburing-dev*.deb root

cat >room.c <<'END_OF_PROGRAM'
#include <liburing.h>
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

int main(void) {
    static char page[4096];
    int ends[2];
    struct io_uring ring;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends) != 0 || io_uring_queue_init(4, &ring, 0) != 0) return 2;
    while (write(ends[0], page, sizeof page) > 0) {}
    shutdown(ends[1], SHUT_WR);

    struct pollfd asked = {.fd = ends[0], .events = POLLOUT};
    poll(&asked, 1, 100);

    struct io_uring_cqe* done = NULL;
    io_uring_prep_poll_add(io_uring_get_sqe(&ring), ends[0], POLLOUT);
    io_uring_submit(&ring);
    const int events = io_uring_wait_cqe_timeout(&ring, &done, &(struct __kernel_timespec){.tv_sec = 1}) == 0 ? done->res : 0;
    printf("full socket, peer has ended its side: poll(2) reports 0x%x; io_uring reports 0x%x\n", asked.revents, events);
    return asked.revents == 0 && events == POLLRDHUP ? 0 : 1;
}
END_OF_PROGRAM
gcc -O1 -D_GNU_SOURCE -isystem root/usr/include room.c root/usr/lib/*/liburing.a -o room
./room
