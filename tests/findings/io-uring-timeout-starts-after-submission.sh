#!/usr/bin/env bash
# The timeout of io_uring_submit_and_wait_timeout (liburing 2.3, Linux 7.3) does not include the time of the submission.
#
# Expected: a call with a timeout of 20 ms returns after about 20 ms, if its submissions take less time than that. In
# fact, the kernel first performs all operations that can complete without waiting, and only then starts the timeout.
# So an event loop that submits and waits in one call runs its timers late, by the time that its sends and reads take.
# The delay is visible only if these operations post no completion (IOSQE_CQE_SKIP_SUCCESS), or fewer than are awaited.
#
# Seen:   sends alone 2.4 ms; timeout alone 20.0 ms; both in one call 22.2 ms
#
# Needs Debian 12 with apt-get, dpkg-deb and gcc, and a kernel that allows io_uring. Installs into a temporary folder,
# and removes it. Exits with 0 if the kernel still behaves like this.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

apt-get -qq -o APT::Sandbox::User=root download liburing-dev=2.3-3 >/dev/null
dpkg-deb --extract liburing-dev*.deb root

cat >late.c <<'END_OF_PROGRAM'
#include <liburing.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <time.h>

enum { sends = 128, rounds = 15 };

static double now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1e3 + now.tv_nsec / 1e6;
}

/// Times one call that submits `count` sends of 64 KiB, and then waits for `timeout_ms` (0: does not wait).
static double call_ms(struct io_uring* ring, int count, int timeout_ms) {
    static char data[64 * 1024];
    int pairs[sends][2];
    for (int i = 0; i < count; ++i) {
        if (socketpair(AF_UNIX, SOCK_STREAM, 0, pairs[i]) != 0) exit(2);
        struct io_uring_sqe* entry = io_uring_get_sqe(ring);
        io_uring_prep_send(entry, pairs[i][0], data, sizeof data, MSG_DONTWAIT);
        entry->flags |= IOSQE_CQE_SKIP_SUCCESS;
    }
    struct __kernel_timespec timeout = {0, timeout_ms * 1000000LL};
    struct io_uring_cqe* first;
    const double begun = now_ms();
    timeout_ms > 0 ? io_uring_submit_and_wait_timeout(ring, &first, 1, &timeout, NULL) : io_uring_submit(ring);
    const double took = now_ms() - begun;
    for (int i = 0; i < count; ++i) close(pairs[i][0]), close(pairs[i][1]);
    return took;
}

static double least_ms(struct io_uring* ring, int count, int timeout_ms) {
    double least = 1e9;
    for (int round = 0; round < rounds; ++round) {
        const double took = call_ms(ring, count, timeout_ms);
        least = took < least ? took : least;
    }
    return least;
}

int main(void) {
    struct io_uring ring;
    if (io_uring_queue_init(sends, &ring, 0) != 0) return 2;
    const double submit = least_ms(&ring, sends, 0), wait = least_ms(&ring, 0, 20), both = least_ms(&ring, sends, 20);
    printf("sends alone %.1f ms; timeout alone %.1f ms; both in one call %.1f ms\n", submit, wait, both);
    return submit < 15 && both > wait + submit / 2 ? 0 : 1;
}
END_OF_PROGRAM
gcc -O1 -D_GNU_SOURCE -include unistd.h -isystem root/usr/include late.c root/usr/lib/*/liburing.a -o late
./late
