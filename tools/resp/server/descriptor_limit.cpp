#include <resp/server/descriptor_limit.hpp>

#include <algorithm>

#include <sys/resource.h>

namespace resp {

std::size_t make_room_for_clients(std::size_t wanted) noexcept {
    // Descriptors reserved for files, links to peers, and connections that are waiting to be served. In addition, the
    // closed streams of the two loops may hold an eighth of all descriptors (net/stream.hpp).
    constexpr rlim_t others = 192;
    rlimit limit{};
    if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) {
        return wanted;
    }
    const rlim_t needed = (wanted + others) * 8 / 7 + 1;
    if (limit.rlim_cur < needed && limit.rlim_cur < limit.rlim_max) {
        rlimit raised = limit;
        raised.rlim_cur = std::min(needed, limit.rlim_max);
        if (::setrlimit(RLIMIT_NOFILE, &raised) == 0) {
            limit = raised;
        }
    }
    return limit.rlim_cur >= needed ? wanted : std::max(limit.rlim_cur / 8 * 7, others + 1) - others;
}

} // namespace resp
