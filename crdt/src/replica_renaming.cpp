#include <phoenix/crdt/detail/replica_renaming.hpp>

#include <algorithm>

namespace phoenix::crdt::detail {

constinit thread_local const replica_renaming* replica_renaming::current = nullptr;

replica_id replica_renaming::operator()(const replica_id& replica) const noexcept {
    const auto found = std::ranges::find(incarnations, replica, &std::pair<replica_id, std::uint64_t>::first);
    return found != incarnations.end() ? replica_id{replica.node, found->second} : replica;
}

} // namespace phoenix::crdt::detail
