#include <phoenix/net/descriptor.hpp>

#include <unistd.h>

namespace phoenix::net {

void owned_fd::reset() noexcept {
    if (fd_ >= 0) {
        ::close(std::exchange(fd_, -1)); // Linux closes it even if this fails with EINTR
    }
}

} // namespace phoenix::net
