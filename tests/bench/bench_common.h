/* Code shared by the programs that are compared (the contestants): the command line, making and checking messages,
 * the measured period, the clocks and the report. A contestant adds only its loop:
 *
 *     static void contest(struct bench_run* run, const void* settings) {
 *         bench_connect(run, ends, nonblocking);
 *         bench_start(run);
 *         // a server: answer with bench_answer(run, NULL, ...) until all connections are closed
 *         // a client: send the output of bench_fill(); answer with bench_answer(run, &state, ...)
 *         //           until run->done; then close
 *     }
 *     int main(int argc, char** argv) { return bench_main(argc, argv, NULL, NULL, contest); }
 *
 * This header is C11, and C++ programs include it too. A `bench_run` belongs to one thread. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

enum {
    bench_message_bytes = 64,
    bench_in_flight_max = 32,
    /* Maximum number of bytes in flight on one connection. The stream scenario has no such limit. */
    bench_window_bytes = bench_message_bytes * bench_in_flight_max,
    bench_stream_bytes = 64 * 1024,
};

enum bench_scenario { bench_pingpong, bench_connections, bench_idle, bench_stream };

enum bench_role { bench_both, bench_server, bench_client };

struct bench_options {
    enum bench_scenario scenario;
    enum bench_role role;
    int connections; /* number of open connections */
    int busy;        /* number of connections that carry messages */
    int in_flight;   /* messages in flight per busy connection */
    int cpu;         /* -1: not pinned */
    double seconds;
    double warm_up_seconds;
    int port; /* 0: a server takes any free port, and a client reads the port file */
    const char* port_file;
};

/* Progress of a connection's numbered messages, initially all zero. */
struct bench_state {
    uint64_t sent;           /* messages */
    uint64_t received_bytes; /* of replies or of the stream */
    uint64_t probe;          /* number of the message at whose reply the clock is read */
    bool has_probe;
};

/* One end of the connections, server or client. */
struct bench_run {
    const char* program;
    struct bench_options options; /* the role is never bench_both */
    bool done;                    /* the measured period is over: a client stops sending and closes */
    int listener;                 /* -1 if the server is a separate process */
    uint64_t messages;

    /* Private. */
    bool alone; /* the other end is a separate process */
    int phase;
    int server_pid; /* 0: unknown, or this process */
    uint64_t checksum;
    uint64_t phase_end_ns;
    uint64_t begun_ns, ended_ns;
    uint64_t begun_messages, ended_messages;
    uint64_t begun_cpu_ns, ended_cpu_ns;
    uint64_t begun_server_cpu_ns, ended_server_cpu_ns;
    uint64_t begun_server_memory, ended_server_memory;
};

/* Reads one option of the contestant into its settings. Returns false if the name or the value is invalid. */
typedef bool (*bench_option_handler)(void* settings, const char* name, const char* value);

/* Runs one end until the benchmark is over. */
typedef void (*bench_contestant)(struct bench_run* run, const void* settings);

/* Implements main(): reads the command line, pins the process, starts the watchdog, runs the selected ends and
 * prints a line of JSON. If both ends are in one process, each has its own thread. Returns the exit code. */
int bench_main(int argc, char** argv, bench_option_handler handler, void* settings,
               bench_contestant contestant);

/* Opens all connections and stores their descriptors in `ends`. `nonblocking` sets O_NONBLOCK once they are open. */
void bench_connect(struct bench_run* run, int* ends, bool nonblocking);

/* Returns true if connection `index` carries messages. The `busy` connections that do so are evenly spaced. */
bool bench_is_busy(const struct bench_run* run, int index);

/* Starts the warm-up, after which the measured period begins. Must be called when all connections are open,
 * before the first message. */
void bench_start(struct bench_run* run);

/* Checks bytes that a client has received, and counts the messages. Returns the number of new messages to send. */
size_t bench_take(struct bench_run* run, struct bench_state* state, const char* data, size_t bytes);

/* Writes `count` numbered messages and returns their length in bytes. */
size_t bench_fill(struct bench_state* state, char* out, size_t count);

/* Writes the answer to `data` into `out`, and returns its length. A server passes a null `state` and echoes the data.
 * A client checks the received messages, and writes one new message for each. `out` may equal `data`. */
size_t bench_answer(struct bench_run* run, struct bench_state* state, const char* data, size_t bytes,
                    char* out);

/* The one-way stream from server to client. The sender numbers all messages, the receiver adds the numbers up,
 * and the sum is checked at the end. Sent blocks contain whole messages; received blocks may end within a message. */
void bench_stream_fill(struct bench_state* state, char* block, size_t bytes);
void bench_stream_take(struct bench_run* run, struct bench_state* state, const char* data, size_t bytes);

/* Prints the error, with the description of `errno` if `errno` is set, and exits with status 1. */
__attribute__((noreturn)) void bench_fail(const char* what);

/* --- internal --- */
void bench_print(const struct bench_run* run);
uint64_t bench_memory_bytes(int pid);
extern const char* const bench_scenario_names[];

#ifdef __cplusplus
}
#endif
