/* A typical hand-written io_uring loop in C with liburing. It uses multishot receives into a ring of provided buffers.
 * Its sends have MSG_DONTWAIT and CQE_SKIP_SUCCESS, so they finish during the submit call. Only a failed or partial
 * send produces a completion, so successful sends do not wake the loop. */
#define _GNU_SOURCE
#include "bench_common.h"

#include <liburing.h>

#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    buffer_group = 1,
    buffer_bytes = bench_window_bytes,
    buffer_count = 256,
    out_bytes_max = 2 * bench_window_bytes,
};

/* The lowest bit of a completion's user data. The other bits are the address of a `struct end`, one side of a
 * connection. */
enum tag { tag_receive, tag_send, tag_mask = 1 };

struct end {
    int fd;
    bool open;
    bool dirty;                 /* in the list of ends with data to send */
    bool refused;               /* the socket did not accept all data in this turn */
    struct bench_state* client; /* null for a server */
    /* Two buffers that alternate: one is being filled while the other is being sent. Null until used. */
    char* filling;
    size_t filling_bytes;
    char* sending;
    size_t sending_bytes; /* 0: no send is in progress */
    size_t sent_bytes;
};

struct loop {
    struct bench_run* run;
    struct io_uring ring;
    struct io_uring_buf_ring* buffers;
    char* buffer_memory;
    int buffers_back; /* number of buffers to return at the end of the turn */
    int open;
    struct end** dirty;
    int dirty_count;
    struct end** sending; /* each `struct end` that submitted a send in this turn */
    int sending_count;
};

static void open_ring(struct loop* loop) {
    struct io_uring_params params = {.flags = IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN |
                                              IORING_SETUP_CQSIZE,
                                     .cq_entries = 16384};
    errno = -io_uring_queue_init_params(4096, &loop->ring, &params);
    if (errno != 0) {
        bench_fail("cannot create the ring");
    }
    io_uring_register_ring_fd(&loop->ring);
    void* ring_memory = NULL;
    void* memory = NULL;
    if (posix_memalign(&ring_memory, 4096, buffer_count * sizeof(struct io_uring_buf)) != 0 ||
        posix_memalign(&memory, 4096, (size_t)buffer_count * buffer_bytes) != 0) {
        bench_fail("cannot allocate the buffers");
    }
    loop->buffers = ring_memory;
    loop->buffer_memory = memory;
    struct io_uring_buf_reg registration = {
        .ring_addr = (uint64_t)(uintptr_t)ring_memory, .ring_entries = buffer_count, .bgid = buffer_group};
    errno = -io_uring_register_buf_ring(&loop->ring, &registration, 0);
    if (errno != 0) {
        bench_fail("cannot register the provided buffers");
    }
    io_uring_buf_ring_init(loop->buffers);
    for (unsigned i = 0; i < buffer_count; ++i) {
        io_uring_buf_ring_add(loop->buffers, loop->buffer_memory + (size_t)i * buffer_bytes, buffer_bytes,
                              (unsigned short)i, io_uring_buf_ring_mask(buffer_count), (int)i);
    }
    io_uring_buf_ring_advance(loop->buffers, (int)buffer_count);
}

static struct io_uring_sqe* take_sqe(struct loop* loop) {
    struct io_uring_sqe* sqe = io_uring_get_sqe(&loop->ring);
    while (!sqe) {
        io_uring_submit(&loop->ring);
        sqe = io_uring_get_sqe(&loop->ring);
    }
    return sqe;
}

static void finish_sqe(struct io_uring_sqe* sqe, struct end* end, enum tag tag) {
    sqe->user_data = (uint64_t)(uintptr_t)end | tag;
}

static void arm_receive(struct loop* loop, struct end* end) {
    struct io_uring_sqe* sqe = take_sqe(loop);
    io_uring_prep_recv_multishot(sqe, end->fd, NULL, 0, 0);
    sqe->flags |= IOSQE_BUFFER_SELECT;
    sqe->buf_group = buffer_group;
    finish_sqe(sqe, end, tag_receive);
}

static void close_end(struct loop* loop, struct end* end) {
    if (end->client && !loop->run->done) {
        errno = 0;
        bench_fail("the server closed the connection");
    }
    if (end->open) {
        close(end->fd);
        end->open = false;
        --loop->open;
    }
}

/* --- sending: each turn of the loop combines all data for a connection into one send --- */

static void mark_dirty(struct loop* loop, struct end* end) {
    if (!end->dirty) {
        end->dirty = true;
        loop->dirty[loop->dirty_count++] = end;
    }
}

static char* room(struct end* end) {
    if (!end->filling) {
        end->filling = malloc(2 * out_bytes_max);
        end->sending = end->filling + out_bytes_max;
    }
    return end->filling + end->filling_bytes;
}

static void send_rest(struct loop* loop, struct end* end) {
    struct io_uring_sqe* sqe = take_sqe(loop);
    io_uring_prep_send(sqe, end->fd, end->sending + end->sent_bytes, end->sending_bytes - end->sent_bytes,
                       MSG_WAITALL | MSG_NOSIGNAL);
    finish_sqe(sqe, end, tag_send);
}

static void flush(struct loop* loop) {
    for (int i = 0; i < loop->dirty_count; ++i) {
        struct end* end = loop->dirty[i];
        end->dirty = false;
        if (end->sending_bytes != 0 || end->filling_bytes == 0 || !end->open) {
            continue; /* one send at a time: send_ended() marks this end again */
        }
        char* swap = end->sending;
        end->sending = end->filling;
        end->filling = swap;
        end->sending_bytes = end->filling_bytes;
        end->filling_bytes = 0;
        end->sent_bytes = 0;
        struct io_uring_sqe* sqe = take_sqe(loop);
        io_uring_prep_send(sqe, end->fd, end->sending, end->sending_bytes,
                           MSG_DONTWAIT | MSG_WAITALL | MSG_NOSIGNAL);
        sqe->flags |= IOSQE_CQE_SKIP_SUCCESS;
        finish_sqe(sqe, end, tag_send);
        loop->sending[loop->sending_count++] = end;
    }
    loop->dirty_count = 0;
}

static void send_ended(struct loop* loop, struct end* end) {
    end->sending_bytes = 0;
    if (end->filling_bytes != 0) {
        mark_dirty(loop, end);
    }
}

static void on_sent(struct loop* loop, struct end* end, int result) {
    if (result < 0 && result != -EAGAIN) {
        close_end(loop, end);
        return;
    }
    end->sent_bytes += result > 0 ? (size_t)result : 0;
    if (end->sent_bytes < end->sending_bytes) {
        end->refused = true;
        send_rest(loop, end);
    } else {
        send_ended(loop, end);
    }
}

/* Called once the completions of the last submit call are handled. A send that produced no completion has succeeded. */
static void settle_sends(struct loop* loop) {
    for (int i = 0; i < loop->sending_count; ++i) {
        struct end* end = loop->sending[i];
        if (!end->refused) {
            send_ended(loop, end);
        }
        end->refused = false;
    }
    loop->sending_count = 0;
}

/* --- receiving --- */

static void on_bytes(struct loop* loop, struct end* end, const char* data, size_t bytes) {
    const size_t due = bench_answer(loop->run, end->client, data, bytes, room(end));
    end->filling_bytes += due;
    if (due > 0 && !loop->run->done) {
        mark_dirty(loop, end);
    }
}

static void on_received(struct loop* loop, struct end* end, const struct io_uring_cqe* cqe) {
    const char* data = NULL;
    unsigned buffer = 0;
    if (cqe->flags & IORING_CQE_F_BUFFER) {
        buffer = cqe->flags >> IORING_CQE_BUFFER_SHIFT;
        data = loop->buffer_memory + (size_t)buffer * buffer_bytes;
    }
    if (cqe->res > 0) {
        on_bytes(loop, end, data, (size_t)cqe->res);
    } else if (cqe->res != -ENOBUFS) {
        close_end(loop, end);
    }
    if (cqe->flags & IORING_CQE_F_BUFFER) {
        io_uring_buf_ring_add(loop->buffers, loop->buffer_memory + (size_t)buffer * buffer_bytes,
                              buffer_bytes, (unsigned short)buffer, io_uring_buf_ring_mask(buffer_count),
                              loop->buffers_back++);
    }
    if (end->open && !(cqe->flags & IORING_CQE_F_MORE)) {
        arm_receive(loop, end);
    }
}

static void turn(struct loop* loop) {
    flush(loop);
    io_uring_submit_and_wait(&loop->ring, 1);
    struct io_uring_cqe* cqe;
    unsigned head;
    unsigned seen = 0;
    io_uring_for_each_cqe(&loop->ring, head, cqe) {
        struct end* end = (struct end*)(uintptr_t)(cqe->user_data & ~(uint64_t)tag_mask);
        if ((cqe->user_data & tag_mask) == tag_send) {
            on_sent(loop, end, cqe->res);
        } else if (end->open) {
            on_received(loop, end, cqe);
        }
        ++seen;
    }
    io_uring_cq_advance(&loop->ring, seen);
    if (loop->buffers_back > 0) {
        io_uring_buf_ring_advance(loop->buffers, loop->buffers_back);
        loop->buffers_back = 0;
    }
    settle_sends(loop);
}

static void add(struct loop* loop, struct end* end, int fd) {
    end->fd = fd;
    end->open = true;
    end->client = loop->run->options.role == bench_client ? calloc(1, sizeof *end->client) : NULL;
    ++loop->open;
    arm_receive(loop, end);
}

static void contest(struct bench_run* run, const void* settings) {
    (void)settings;
    const struct bench_options* options = &run->options;
    if (options->scenario == bench_stream) {
        errno = 0;
        bench_fail("expected a scenario other than stream");
    }
    struct loop loop = {.run = run};
    open_ring(&loop);
    const size_t connections = (size_t)options->connections;
    loop.dirty = calloc(connections, sizeof *loop.dirty);
    loop.sending = calloc(connections, sizeof *loop.sending);
    struct end* ends = calloc(connections, sizeof *ends);
    int* fds = calloc(connections, sizeof *fds);
    bench_connect(run, fds, false);
    bench_start(run);
    for (int i = 0; i < options->connections; ++i) {
        add(&loop, &ends[i], fds[i]);
        if (ends[i].client && bench_is_busy(run, i)) {
            const size_t count = (size_t)options->in_flight;
            ends[i].filling_bytes = bench_fill(ends[i].client, room(&ends[i]), count);
            mark_dirty(&loop, &ends[i]);
        }
    }
    while (!run->done && loop.open > 0) {
        turn(&loop);
    }
    for (int i = 0; i < options->connections; ++i) {
        if (ends[i].open) {
            shutdown(ends[i].fd, SHUT_RDWR); /* a pending receive would keep the socket open */
            close_end(&loop, &ends[i]);
        }
    }
    io_uring_queue_exit(&loop.ring);
}

int main(int argc, char** argv) {
    return bench_main(argc, argv, NULL, NULL, contest);
}
