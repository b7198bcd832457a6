#include <phoenix/replication/unstable.hpp>

#include "node/node_impl.hpp"

#include <utility>

namespace phoenix::replication {

crdt::buffer_allocator& unstable::buffers(node& owner) noexcept {
    return owner.impl_->data().buffers();
}

update_log& unstable::updates(node& owner) noexcept {
    return owner.impl_->data().updates();
}

void unstable::set_memory_gauge(node& owner, std::function<std::size_t()> gauge) {
    owner.impl_->data().census().set_gauge(std::move(gauge));
}

bool unstable::is_memory_short(node& owner) {
    return owner.impl_->data().census().is_short();
}

std::uint64_t unstable::expiry_time(node& owner) {
    return owner.impl_->data().expiry_time();
}

net::monotonic_time unstable::hurry_stable_time(node& owner) {
    return owner.impl_->data().hurry_times();
}

} // namespace phoenix::replication
