#include <phoenix/replication/client/client_copy.hpp>

#include <phoenix/codec/session_messages.hpp>
#include <phoenix/replication/core/identity.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <vector>

namespace phoenix::replication {

namespace {

[[nodiscard]] std::vector<std::byte> content_in_copy(const stored_object* object) {
    crdt::byte_writer out;
    return object != nullptr && object->write_content(out) ? out.take() : std::vector<std::byte>();
}

} // namespace

client_copy::client_copy(const type_registry& types, const codec::limits& frames,
                         subscribers::error_handler failed)
    : types_(types), object_bytes_max_(frames.object_bytes_max), failed_(std::move(failed)),
      current_(make_store()), next_(make_store()) {}

std::unique_ptr<object_store> client_copy::make_store() const {
    return std::make_unique<object_store>(types_, crdt::replica_id{node_id(codec::client_node), 1});
}

void client_copy::begin() {
    next_ = make_store();
    partial_.reset();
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

bool client_copy::store(const codec::copy_entry& entry) {
    const object_type* const type = types_.find(entry.type);
    if (type == nullptr) {
        throw_error(errc::protocol_violation,
                    "expected a type of this client, found " + type_to_string(entry.type));
    }
    object_store& target = is_complete() ? *current_ : *next_;
    const bool exists = target.find_object(*type, entry.key) != nullptr;
    if (entry.action == codec::copy_action::replace) {
        target.restore(entry.type, entry.key, entry.state);
        return true;
    }
    if (entry.action == codec::copy_action::join) {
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
    return exists;
}

void client_copy::apply(codec::client_objects message) {
    // Not done in subscribe(), which a callback may call while its own list is in use.
    if (to_one_.size() > next_sweep_) {
        std::erase_if(to_one_, [](const auto& each) { return each.second.is_over(); });
        next_sweep_ = 2 * to_one_.size();
    }
    assemble(message);
    std::vector<const codec::copy_entry*> changed;
    const auto notify_all = [&] {
        for (const codec::copy_entry* const entry : changed) {
            notify(*types_.find(entry->type), entry->key);
        }
    };
    try {
        for (const codec::copy_entry& entry : message.entries) {
            if (store(entry) && is_complete()) {
                changed.push_back(&entry);
            }
        }
    } catch (...) {
        notify_all();
        throw;
    }
    notify_all();
    if (message.is_complete && !is_complete()) {
        replace_store();
    }
}

void client_copy::repair(const codec::copy_entry& entry) {
    if (store(entry)) {
        notify(*types_.find(entry.type), entry.key);
    }
}

void client_copy::replace_store() {
    const std::unique_ptr<object_store> previous = std::exchange(current_, std::move(next_));
    const auto compare = [&](const object_type& type, const std::string& key) {
        if (content_in_copy(previous->find_object(type, key)) !=
            content_in_copy(current_->find_object(type, key))) {
            notify(type, key);
        }
    };
    if (to_all_.is_over()) {
        for (const auto& [name, callbacks] : to_one_) {
            compare(*types_.find(name.first), name.second);
        }
        return;
    }
    for (std::size_t index = 0; index < std::max(previous->indices(), current_->indices()); ++index) {
        if (const stored_object* const object = current_->table().find_at(index)) {
            compare(object->type(), std::string(object->key()));
        }
        const stored_object* const old = previous->table().find_at(index);
        if (old != nullptr && current_->find_object(old->type(), old->key()) == nullptr) {
            compare(old->type(), std::string(old->key()));
        }
    }
}

subscription client_copy::subscribe(const object_type& type, std::string key,
                                    subscribers::callback callback) {
    return to_one_[{type.id(), std::move(key)}].add(std::move(callback));
}

void client_copy::notify(const object_type& type, const std::string& key) {
    const stored_object* const found = current_->find_object(type, key);
    const std::unique_ptr<stored_object> empty = found == nullptr ? type.create(key) : nullptr;
    const stored_object& object = found != nullptr ? *found : *empty;
    to_all_.call(object, failed_);
    if (const auto watched = to_one_.find({type.id(), key}); watched != to_one_.end()) {
        watched->second.call(object, failed_);
    }
}

} // namespace phoenix::replication
