// Reads and checks the fields of `batch_head`, which the messages `batch` and `batch_part` have in common.
#pragma once

#include <phoenix/codec/detail/batch.hpp>

#include "checks.hpp"

#include <string>
#include <string_view>

namespace phoenix::codec::detail {

template <class Table>
[[nodiscard]] batch_head read_head(const Table& flat) {
    return {.origin = {flat.node(), flat.incarnation()},
            .first = flat.first(),
            .last = flat.last(),
            .latest = {flat.latest_wall_us(), flat.latest_logical()},
            .group_last = flat.group_last(),
            .last_dot = flat.last_dot(),
            .has_states = flat.has_states()};
}

inline void check_head(std::string_view message, const batch_head& head) {
    if (head.first == 0) [[unlikely]] {
        refuse(std::string(message) + ".first", "a number of 1 or more", head.first);
    }
    if (head.last < head.first) [[unlikely]] {
        refuse(std::string(message) + ".last",
               "at least " + std::to_string(head.first) + " (the value of `first`)", head.last);
    }
    if (head.group_last != 0 && head.group_last < head.last) [[unlikely]] {
        refuse(std::string(message) + ".group_last",
               "0, or at least " + std::to_string(head.last) + " (the value of `last`)", head.group_last);
    }
    if (head.last_dot >> 63 != 0) [[unlikely]] {
        refuse(std::string(message) + ".last_dot", "a number below 2^63", head.last_dot);
    }
}

} // namespace phoenix::codec::detail
