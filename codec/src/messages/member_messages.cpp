#include <phoenix/codec/detail/member_messages.hpp>

#include <algorithm>

namespace phoenix::codec {

limits lowered(limits own, const member& to) noexcept {
    const auto lower = [](auto& limit, auto other) {
        limit = other != 0 ? std::min(limit, other) : limit;
    };
    lower(own.object_bytes_max, to.object_bytes_max);
    lower(own.frame_bytes_max, to.frame_bytes_max);
    lower(own.entries_max, to.entries_max);
    lower(own.key_bytes_max, to.key_bytes_max);
    return own;
}

} // namespace phoenix::codec
