#include <phoenix/crdt/detail/replica_renaming.hpp>

#include <algorithm>

namespace phoenix::crdt::detail {

constinit thread_local const replica_renaming* replica_renaming::current = nullptr;

replica_id replica_renaming::operator()(const replica_id& replica) const noexcept {
    const auto found = std::ranges::find(incarnations, replica, &std::pair<replica_id, std::uint64_t>::first);
    return found != incarnations.end() ? replica_id{replica.node, found->second} : replica;
}

std::uint64_t replica_renaming::moved(std::uint64_t wall_us) const noexcept {
    // No clock has produced a time that the shift would take out of range.
    std::uint64_t result = 0;
    return wall_us == 0 || __builtin_add_overflow(wall_us, time_shift_us, &result) ? wall_us : result;
}

} // namespace phoenix::crdt::detail
