#include "checks.hpp"

#include <phoenix/codec/error.hpp>

#include <fmt/format.h>

namespace phoenix::codec::detail {

namespace {

[[nodiscard]] std::string text_of(const identity& each) {
    return fmt::format("{}/{}", each.node, each.incarnation);
}

[[nodiscard]] std::string row(std::string_view where, std::size_t index) {
    return fmt::format("{}[{}]", where, index);
}

[[nodiscard]] std::string more_than(const std::string& before) {
    return "more than the previous value " + before;
}

} // namespace

void refuse(std::string_view where, std::string_view expected, std::string_view found) {
    throw_error(errc::malformed_message, fmt::format("{}: expected {}, found {}", where, expected, found));
}

void refuse(std::string_view where, std::string_view expected, std::uint64_t found) {
    refuse(where, expected, std::to_string(found));
}

void refuse_limit(std::string_view where, std::uint64_t most, std::uint64_t found) {
    throw_error(errc::limit_exceeded, fmt::format("{}: expected at most {}, found {}", where, most, found));
}

void require_ends(std::string_view where, std::span<const std::uint32_t> ends, std::size_t size) {
    for (std::size_t i = 1; i < ends.size(); ++i) {
        if (ends[i] < ends[i - 1]) [[unlikely]] {
            refuse(row(where, i), fmt::format("{} or more", ends[i - 1]), ends[i]);
        }
    }
    const std::size_t last = ends.empty() ? 0 : ends.back();
    if (last != size) [[unlikely]] {
        refuse(where,
               fmt::format(
                   "the last end position to be {} (the size of the column that the positions divide)", size),
               last);
    }
}

void require_ascending(std::string_view where, std::span<const std::uint64_t> numbers) {
    for (std::size_t i = 1; i < numbers.size(); ++i) {
        if (numbers[i] <= numbers[i - 1]) [[unlikely]] {
            refuse(row(where, i), more_than(std::to_string(numbers[i - 1])), numbers[i]);
        }
    }
}

void require_ascending(std::string_view where, std::span<const identity> identities) {
    for (std::size_t i = 1; i < identities.size(); ++i) {
        if (identities[i] <= identities[i - 1]) [[unlikely]] {
            refuse(row(where, i), more_than(text_of(identities[i - 1])), text_of(identities[i]));
        }
    }
}

void require_version_vector(std::string_view where, std::span<const vector_entry> has) {
    for (std::size_t i = 0; i < has.size(); ++i) {
        if (has[i].number == 0) [[unlikely]] {
            refuse(row(where, i), "a number of 1 or more", std::uint64_t{0});
        }
        if (i > 0 && has[i].origin <= has[i - 1].origin) [[unlikely]] {
            refuse(row(where, i), more_than(text_of(has[i - 1].origin)), text_of(has[i].origin));
        }
    }
}

} // namespace phoenix::codec::detail
