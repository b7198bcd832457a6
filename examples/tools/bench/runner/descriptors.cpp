#include <tools/bench/runner/descriptors.hpp>

#include <algorithm>

#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

namespace bench {

void keep_standard_streams() noexcept {
    int opened = 0;
    while (opened >= 0 && opened <= STDERR_FILENO) {
        opened = ::open("/dev/null", O_RDWR);
    }
    ::close(opened);
}

std::uint64_t connections_max() noexcept {
    // Reserved for the standard streams, the loop, listeners, and connections that are being refused.
    constexpr rlim_t others = 32;
    rlimit limit{};
    ::getrlimit(RLIMIT_NOFILE, &limit);
    limit.rlim_cur = limit.rlim_max;
    ::setrlimit(RLIMIT_NOFILE, &limit);
    ::getrlimit(RLIMIT_NOFILE, &limit);
    return std::max(limit.rlim_cur, others) - others;
}

} // namespace bench
