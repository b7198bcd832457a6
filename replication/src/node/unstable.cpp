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

} // namespace phoenix::replication
