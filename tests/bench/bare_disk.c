// `bare_disk FILE [--seconds S]` measures how many records of 100 bytes a program can make durable per second.
// Each record takes one pwrite() and one fdatasync(). The file is filled with zeros before the measurement.
//
// `bare_disk FILE --serve PORT` writes such a record for each request of a client, and answers with +OK. It does not
// parse requests, so no durable server can reply faster. The program exits after ten minutes.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

enum { record_bytes = 100, file_bytes = 16 * 1024 * 1024, block_bytes = 1024 * 1024 };

static void fail(const char* what) {
    fprintf(stderr, "bare_disk: %s: %s\n", what, strerror(errno));
    exit(1);
}

static double seconds_now(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec * 1e-9;
}

/// Writes record number `number`, and makes it durable.
static void write_durably(int file, const char* record, long number) {
    const off_t at = number * record_bytes % (file_bytes - record_bytes);
    if (pwrite(file, record, record_bytes, at) != record_bytes || fdatasync(file) != 0) {
        fail("write");
    }
}

static int listen_on(int port) {
    const int listener = socket(AF_INET, SOCK_STREAM, 0);
    const int yes = 1;
    const struct sockaddr_in here = {
        .sin_family = AF_INET, .sin_port = htons((in_port_t)port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    if (listener < 0 || setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes)) != 0 ||
        bind(listener, (const struct sockaddr*)&here, sizeof(here)) != 0 || listen(listener, 8) != 0) {
        fail("listen");
    }
    return listener;
}

static void serve(int file, const char* record, int client) {
    char request[4096];
    for (long number = 0; recv(client, request, sizeof(request), 0) > 0; ++number) {
        write_durably(file, record, number);
        if (send(client, "+OK\r\n", 5, MSG_NOSIGNAL) != 5) {
            break;
        }
    }
    close(client);
}

int main(int count, char** arguments) {
    if ((count != 2 && count != 4) || arguments[1][0] == '-') {
        fprintf(stderr, "usage: bare_disk FILE [--seconds S | --serve PORT]\n");
        return 2;
    }
    const int port = count == 4 && strcmp(arguments[2], "--serve") == 0 ? atoi(arguments[3]) : 0;
    const double seconds = count == 4 ? atof(arguments[3]) : 1.0;
    const int file = open(arguments[1], O_RDWR | O_CREAT | O_TRUNC, 0600);
    if (file < 0) {
        fail("open");
    }
    char* const block = calloc(1, block_bytes);
    for (int at = 0; at < file_bytes; at += block_bytes) {
        if (block == NULL || pwrite(file, block, block_bytes, at) != block_bytes) {
            fail("fill");
        }
    }
    if (fsync(file) != 0) {
        fail("fsync");
    }
    memset(block, 'x', record_bytes);
    if (port != 0) {
        alarm(600);
        const int listener = listen_on(port);
        for (;;) {
            serve(file, block, accept(listener, NULL, NULL));
        }
    }
    long written = 0;
    const double began = seconds_now();
    double now = began;
    while (now - began < seconds) {
        write_durably(file, block, written);
        ++written;
        now = seconds_now();
    }
    printf("{\"name\": \"bare disk\", \"value\": %.0f, \"unit\": \"records/s\"}\n",
           (double)written / (now - began));
    free(block);
    close(file);
    return 0;
}
