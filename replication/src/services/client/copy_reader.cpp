#include "services/client/copy_reader.hpp"

#include <phoenix/replication/detail/identity.hpp>

#include <fmt/format.h>

#include <utility>
#include <vector>

namespace phoenix::replication {

void copy_reader::assemble(codec::client_objects& message) {
    std::vector<codec::copy_entry>& entries = message.entries;
    if (partial_) {
        if (entries.empty() || entries[0].action != partial_->action || entries[0].type != partial_->type ||
            entries[0].key != partial_->key) {
            throw_error(errc::protocol_violation, "expected the next part of " + quote_key(partial_->key) +
                                                      ", found another entry or none");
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

const object_type& copy_reader::type_of(const object_store& target, const codec::copy_entry& entry) {
    const object_type* const type = target.types().find(entry.type);
    if (type == nullptr) {
        throw_error(errc::protocol_violation,
                    "expected a type of this client, found " + type_to_string(entry.type));
    }
    return *type;
}

void copy_reader::take(object_store& target, const codec::copy_entry& entry) {
    const crdt::reclaimer::scope deferring(target.reclaimer());
    const bool is_staged =
        staged_ != nullptr && &staged_->type() == &type_of(target, entry) && staged_->key() == entry.key;
    if (entry.action == codec::copy_action::stage) {
        if (!is_staged) {
            staged_ = type_of(target, entry).create(entry.key);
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
        store(target, entry);
    }
}

void copy_reader::store(object_store& target, const codec::copy_entry& entry) {
    const object_type* const type = &type_of(target, entry);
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

} // namespace phoenix::replication
