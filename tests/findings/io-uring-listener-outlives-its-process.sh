#!/usr/bin/env bash
# A socket with a pending io_uring operation (liburing 2.3, Linux 7.3) stays open after waitpid has reported the end of
# its process.
#
# Expected: once waitpid has returned, the sockets of the process are closed, and a new server can listen on its port.
# In fact, each pending operation holds a reference to its file, and the kernel tears the ring down in the background.
# For some 10 ms, bind fails with EADDRINUSE in spite of SO_REUSEADDR. A plain exit is enough, and a poll has the same
# effect as an accept. The port is free at once if the ring polls an epoll instance that contains the socket.
#
# Seen:   port in use after waitpid: accept 20 of 20; poll 19 of 20; poll of an epoll instance 0 of 20
#
# Needs Debian 12 with apt-get, dpkg-deb and gcc, and a kernel that allows io_uring. Installs into a temporary folder,
# and removes it. Exits with 0 if the kernel still behaves like this.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

apt-get -qq -o APT::Sandbox::User=root download liburing-dev=2.3-3 >/dev/null
dpkg-deb --extract liburing-dev*.deb root

cat >busy.c <<'END_OF_PROGRAM'
#include <liburing.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/wait.h>

enum { rounds = 20 };
enum way { by_accept, by_poll, by_epoll };

/// Returns a bound socket, or -1 if the address is in use.
static int bound_to(const struct sockaddr_in* address) {
    const int fd = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(fd, (const struct sockaddr*)address, sizeof *address) == 0) return fd;
    close(fd);
    return -1;
}

static void wait_for_clients_and_exit(const struct sockaddr_in* address, enum way way) {
    struct io_uring ring;
    int fd = bound_to(address);
    if (listen(fd, 1) != 0 || io_uring_queue_init(4, &ring, 0) != 0) _exit(2);
    if (way == by_epoll) {
        const int watcher = epoll_create1(0);
        if (epoll_ctl(watcher, EPOLL_CTL_ADD, fd, &(struct epoll_event){.events = EPOLLIN}) != 0) _exit(2);
        fd = watcher;
    }
    struct io_uring_sqe* entry = io_uring_get_sqe(&ring);
    way == by_accept ? io_uring_prep_accept(entry, fd, NULL, NULL, 0) : io_uring_prep_poll_add(entry, fd, POLLIN);
    _exit(io_uring_submit(&ring) == 1 ? 0 : 2);
}

static int count_busy(enum way way) {
    int busy = 0;
    for (int round = 0; round < rounds; ++round) {
        // This socket does not listen. It only keeps other programs away from the port.
        struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
        const int reservation = bound_to(&address);
        getsockname(reservation, (struct sockaddr*)&address, &(socklen_t){sizeof address});
        if (fork() == 0) wait_for_clients_and_exit(&address, way);
        int status;
        if (wait(&status) < 0 || status != 0) exit(2);
        const int successor = bound_to(&address);
        successor < 0 ? ++busy : close(successor);
        close(reservation);
    }
    return busy;
}

int main(void) {
    const int accepts = count_busy(by_accept), polls = count_busy(by_poll), epolls = count_busy(by_epoll);
    printf("port in use after waitpid: accept %d of %d; poll %d of %d; poll of an epoll instance %d of %d\n", accepts,
           rounds, polls, rounds, epolls, rounds);
    return accepts > rounds / 2 && polls > rounds / 2 && epolls == 0 ? 0 : 1;
}
END_OF_PROGRAM
gcc -O1 -D_GNU_SOURCE -include unistd.h -isystem root/usr/include busy.c root/usr/lib/*/liburing.a -o busy
./busy
