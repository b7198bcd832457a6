#include <phoenix/replication/client/client_copy.hpp>

#include <phoenix/codec/session_messages.hpp>
#include <phoenix/replication/core/identity.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

namespace phoenix::replication {

client_copy::client_copy(const type_registry& types, const codec::limits& frames,
                         completion_handler on_complete)
    : types_(types), object_bytes_max_(frames.object_bytes_max), on_complete_(std::move(on_complete)),
      current_(make_store()), next_(make_store()) {}

std::unique_ptr<object_store> client_copy::make_store() const {
    return std::make_unique<object_store>(types_, crdt::replica_id{node_id(codec::client_node), 1});
}

void client_copy::begin() {
    next_ = make_store();
    partial_.reset();
    staged_.reset();
}

void client_copy::assemble(codec::client_objects& message) {
    std::vector<codec::copy_entry>& entries = message.entries;
    if (partial_) {
        if (entries.empty() || entries[0].action != partial_->action || entries[0].type != partial_->type ||
            entries[0].key != partial_->key) {
            throw_error(errc::protocol_violation, "expected the next part of " + quote_key(partial_->key) +
                                                      ", found another entry or none");
        }
        if (partial_->state.size() + entries[0].state.size() > object_bytes_max_) {
            throw_error(errc::protocol_violation, fmt::format("expected at most {} bytes of {}, found more",
                                                              object_bytes_max_, quote_key(partial_->key)));
        }
        partial_->state.insert(partial_->state.end(), entries[0].state.begin(), entries[0].state.end());
        entries[0] = std::move(*partial_);
        partial_.reset();
    }
    if (message.remaining != 0) {
        partial_ = std::move(entries.back());
        entries.pop_back();
    }
}

const object_type& client_copy::type_of(const codec::copy_entry& entry) const {
    const object_type* const type = types_.find(entry.type);
    if (type == nullptr) {
        throw_error(errc::protocol_violation,
                    "expected a type of this client, found " + type_to_string(entry.type));
    }
    return *type;
}

void client_copy::take(const codec::copy_entry& entry) {
    object_store& target = is_complete() ? *current_ : *next_;
    const crdt::reclaimer::scope deferring(target.reclaimer());
    const bool is_staged =
        staged_ != nullptr && &staged_->type() == &type_of(entry) && staged_->key() == entry.key;
    if (entry.action == codec::copy_action::stage) {
        if (!is_staged) {
            staged_ = type_of(entry).create(entry.key);
        }
        target.stage(*staged_, entry.type, entry.state);
    } else if (entry.action == codec::copy_action::commit) {
        if (!is_staged) {
            throw_error(errc::protocol_violation,
                        "expected the slices of " + quote_key(entry.key) + ", found only their end");
        }
        target.stage(*staged_, entry.type, entry.state);
        target.restore(std::move(staged_));
    } else {
        if (is_staged) {
            staged_.reset();
        }
        store(entry);
    }
}

void client_copy::store(const codec::copy_entry& entry) {
    const object_type* const type = &type_of(entry);
    object_store& target = is_complete() ? *current_ : *next_;
    const bool exists = target.find_object(*type, entry.key) != nullptr;
    if (entry.action == codec::copy_action::replace) {
        target.restore(entry.type, entry.key, entry.state);
    } else if (entry.action == codec::copy_action::join) {
        if (!exists) {
            throw_error(errc::protocol_violation,
                        "expected the state of " + quote_key(entry.key) + ", found a delta");
        }
        target.join(entry.type, entry.key, entry.state);
    } else if (exists) {
        crdt::byte_writer bottom;
        type->create({})->write_state(bottom);
        target.collect(target.restore(type->id(), entry.key, bottom.bytes()));
    }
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
    assemble(message);
    for (const codec::copy_entry& entry : message.entries) {
        take(entry);
    }
    if (message.is_complete && !is_complete()) {
        if (on_complete_) {
            on_complete_(*next_);
        }
        current_ = std::move(next_);
    }
}

} // namespace phoenix::replication
