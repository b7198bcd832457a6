#!/usr/bin/env bash
# In OpenSSL 3.0 (Debian 12), SSL_read with read-ahead moves all buffered input to the front of its buffer before each
# record. So a larger buffer means more copying for the same data.
#
# Expected: read-ahead saves calls of the transport, and SSL_set_default_read_buffer_len saves more of them, at no other
# cost than memory. Input would be moved only if a record is incomplete at the end of the buffer. In fact, the work grows
# with the square of the number of records in the buffer. This script counts the bytes that pass through memmove while a
# server reads 2,000 ordinary records of 64 bytes.
#
# Seen:   no read-ahead: 0 bytes moved for each byte read
#         read-ahead: 127
#         read-ahead with a buffer of 128 KiB: 855
#
# Needs Debian 12 with apt-get, dpkg-deb, gcc and the program openssl. Installs into a temporary folder, and removes it.
# Exits with 0 if OpenSSL still behaves like this.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

apt-get -qq -o APT::Sandbox::User=root download libssl3='3.0.*' libssl-dev='3.0.*' >/dev/null
for package in *.deb; do
    dpkg-deb --extract "$package" root
done
openssl req -x509 -newkey ed25519 -noenc -subj /CN=test -keyout test.pem -out test.pem 2>/dev/null

cat >count.c <<'END_OF_PROGRAM'
#include <openssl/ssl.h>
#include <stdio.h>
#include <stdlib.h>

static size_t moved;

/* Replaces the C library's function, in libssl too. */
void* memmove(void* to, const void* from, size_t size) {
    char* a = to;
    const char* b = from;
    moved += size;
    if (a < b) {
        for (size_t at = 0; at < size; ++at) a[at] = b[at];
    } else {
        while (size-- > 0) a[size] = b[size];
    }
    return to;
}

static double moved_for_each_byte(int reads_ahead, size_t buffer_bytes) {
    SSL_CTX* context = SSL_CTX_new(TLS_method());
    SSL_CTX_use_certificate_file(context, "test.pem", SSL_FILETYPE_PEM);
    SSL_CTX_use_PrivateKey_file(context, "test.pem", SSL_FILETYPE_PEM);
    SSL *client = SSL_new(context), *server = SSL_new(context);
    BIO *near, *far;
    BIO_new_bio_pair(&near, 1 << 20, &far, 1 << 20);
    SSL_set_bio(client, near, near);
    SSL_set_bio(server, far, far);
    SSL_set_read_ahead(server, reads_ahead);
    SSL_set_default_read_buffer_len(server, buffer_bytes);
    for (int flight = 0; flight < 3; ++flight) {
        SSL_connect(client);
        SSL_accept(server);
    }
    enum { records = 2000, size = 64 };
    char data[size] = {0};
    for (int count = 0; count < records; ++count) {
        if (SSL_write(client, data, size) != size) exit(2);
    }
    moved = 0;
    for (int count = 0; count < records; ++count) {
        if (SSL_read(server, data, size) != size) exit(2);
    }
    return (double)moved / (records * size);
}

int main(void) {
    const double plain = moved_for_each_byte(0, 0), ahead = moved_for_each_byte(1, 0), large = moved_for_each_byte(1, 128 << 10);
    printf("no read-ahead: %.0f bytes moved for each byte read\n", plain);
    printf("read-ahead: %.0f\n", ahead);
    printf("read-ahead with a buffer of 128 KiB: %.0f\n", large);
    return plain < 1 && ahead > 50 && large > 4 * ahead ? 0 : 1;
}
END_OF_PROGRAM
machine=$(gcc -print-multiarch)
gcc -O1 -fno-builtin -Iroot/usr/include -I"root/usr/include/$machine" count.c -o count -L"root/usr/lib/$machine" -lssl -lcrypto
LD_LIBRARY_PATH=root/usr/lib/$machine ./count
