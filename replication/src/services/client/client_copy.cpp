#include "services/client/client_copy.hpp"

#include <phoenix/codec/detail/session_messages.hpp>

#include <algorithm>
#include <utility>

namespace phoenix::replication {

client_copy::client_copy(const type_registry& types, completion_handler on_complete)
    : types_(types), on_complete_(std::move(on_complete)), current_(make_store()), next_(make_store()) {}

std::unique_ptr<object_store> client_copy::make_store() const {
    return std::make_unique<object_store>(types_, crdt::replica_id{node_id(codec::client_node), 1});
}

void client_copy::begin() {
    next_ = make_store();
    reader_.reset();
}

net::monotonic_time client_copy::tidy(net::monotonic_time now) noexcept {
    net::monotonic_time due = net::no_deadline;
    for (object_store* const each : {current_.get(), next_.get()}) {
        if (each != nullptr) {
            due = std::min(due, each->pack(now));
            due = each->reclaimer().free_some() ? now : due;
        }
    }
    return due;
}

void client_copy::apply(codec::client_objects message) {
    reader_.assemble(message);
    for (const codec::copy_entry& entry : message.entries) {
        reader_.take(target(), entry);
    }
    if (message.is_complete && !is_complete()) {
        if (on_complete_) {
            on_complete_(*next_);
        }
        current_ = std::move(next_);
    }
}

} // namespace phoenix::replication
