#include "keyspace/quorum_rules.hpp"

#include <algorithm>

namespace phoenix::replication::detail {

namespace {

/// Returns the number of counted copies whose writes may be missing from the answers.
[[nodiscard]] std::size_t count_silent(std::span<const witness> all) noexcept {
    return static_cast<std::size_t>(std::ranges::count_if(all, [](const witness& each) {
        return each.counted != standing::none && each.heard != answer::open;
    }));
}

/// An enrolling copy does not vouch for the record, since it may not have heard a quorum yet.
[[nodiscard]] bool vouches(const witness& each) noexcept {
    return each.counted >= standing::confirming && each.heard == answer::open;
}

} // namespace

bool is_quorum(std::span<const witness> all, std::size_t majority) noexcept {
    const auto vouching = static_cast<std::size_t>(std::ranges::count_if(all, vouches));
    const std::size_t silent = count_silent(all);
    // Fewer copies than a majority may have been replaced without their knowledge, unless they are all that there is.
    return silent == 0 ? vouching > 0 : silent < majority && vouching >= majority;
}

bool is_census(std::span<const witness> all) noexcept {
    return std::ranges::none_of(
        all, [](const witness& each) { return each.is_holder && each.heard == answer::none; });
}

} // namespace phoenix::replication::detail
