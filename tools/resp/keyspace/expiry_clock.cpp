#include <resp/keyspace/expiry_clock.hpp>

#include <algorithm>
#include <cstdlib>

namespace resp {

std::int64_t client_clock::ahead() {
    constexpr std::int64_t tolerance = 1000;
    const auto found =
        static_cast<std::int64_t>(clock_.wall_time()) - static_cast<std::int64_t>(clock_.now());
    if (std::abs(found - ahead_) > tolerance) {
        ahead_ = std::abs(found) > tolerance ? found : 0;
    }
    return ahead_;
}

unix_milliseconds client_clock::to_cluster(std::int64_t time) {
    std::int64_t moved = 0;
    if (__builtin_sub_overflow(time, ahead(), &moved)) {
        return time > 0 ? last_deadline : 1;
    }
    return static_cast<unix_milliseconds>(std::max<std::int64_t>(moved, 1));
}

std::int64_t client_clock::from_cluster(unix_milliseconds time) {
    std::int64_t moved = 0;
    const auto most = static_cast<std::int64_t>(last_deadline);
    return __builtin_add_overflow(static_cast<std::int64_t>(std::min(time, last_deadline)), ahead(), &moved)
               ? most
               : moved;
}

} // namespace resp
