#include "agents/fields/kept_fields.hpp"

#include "agents/fields/local_backend.hpp"
#include "shard/gc/memory_census.hpp"

#include <exception>
#include <utility>

namespace phoenix::replication::agents::detail {

void kept_fields::offer(std::unique_ptr<field_slot> slot) noexcept {
    // The map's node, the loop's timer, and the headers of the slot's blocks.
    constexpr std::size_t overhead_bytes = 176;
    if (slot->where() != tier::local) {
        return;
    }
    auto& local = static_cast<local_backend&>(slot->backend());
    try {
        if (local.deadline() == net::no_deadline || !local.has_value()) {
            return;
        }
        entry& kept = entries_.try_emplace(slot->key(), *this).first->second;
        kept.bytes = overhead_bytes + sizeof(local) + crdt::heap_meter()(slot->key()) + slot->local_memory();
        loop_.arm(kept, local.deadline());
        kept.slot = std::move(slot);
        set_bytes(bytes_ + kept.bytes);
    } catch (const std::exception&) {
        // Without memory, the value ends early.
        entries_.erase(slot->key());
    }
}

std::unique_ptr<field_slot> kept_fields::take(std::string_view key) noexcept {
    const auto found = entries_.find(key);
    if (found == entries_.end()) {
        return nullptr;
    }
    std::unique_ptr<field_slot> slot = std::move(found->second.slot);
    set_bytes(bytes_ - found->second.bytes);
    entries_.erase(found);
    return slot;
}

void kept_fields::expire(net::timer& fired) noexcept {
    const auto& due = static_cast<entry&>(fired);
    due.owner.take(due.slot->key()).reset();
}

void kept_fields::report_to(memory_census* census) noexcept {
    census_ = census;
    set_bytes(bytes_);
}

void kept_fields::set_bytes(std::size_t bytes) noexcept {
    bytes_ = bytes;
    if (census_ != nullptr) {
        census_->set_auxiliary(&auxiliary_memory::local_fields, bytes);
    }
}

} // namespace phoenix::replication::agents::detail
