// Keeps sockets and files from getting the descriptors of the standard streams.
#pragma once

#include <fcntl.h>
#include <unistd.h>

namespace phoenix::replication::detail {

/// Opens /dev/null in place of each standard stream that is closed. Otherwise, a socket could get the descriptor of
/// that stream, and receive its output.
inline void keep_standard_streams() noexcept {
    int opened = 0;
    while (opened >= 0 && opened <= STDERR_FILENO) {
        opened = ::open("/dev/null", O_RDWR);
    }
    ::close(opened);
}

} // namespace phoenix::replication::detail
