#include "agents/fields/kept_fields.hpp"

#include <phoenix/net/event.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include "agents/fields/local_backend.hpp"
#include "shard/gc/memory_census.hpp"

#include <exception>
#include <utility>

namespace phoenix::replication::agents::detail {

void kept_fields::offer(std::unique_ptr<field_slot> slot) noexcept {
    // The nodes of the two maps, and the headers of the slot's blocks.
    constexpr std::size_t overhead_bytes = 176;
    if (slot->where() != tier::local) {
        return;
    }
    auto& local = static_cast<local_backend&>(slot->backend());
    try {
        if (local.deadline() == net::no_deadline || !local.has_value()) {
            return;
        }
        const std::string_view key = slot->key();
        const std::size_t added =
            overhead_bytes + sizeof(local) + crdt::heap_meter()(slot->key()) + slot->local_memory();
        // The deadline's node is built aside, so that a failed allocation leaves both maps as they were.
        deadline_index aside{{local.deadline(), key}};
        entry& kept = entries_[key];
        kept = {std::move(slot), added, deadlines_.insert(aside.extract(aside.begin()))};
        set_bytes(bytes_ + added);
        if (local.deadline() < due_) {
            is_due_.set();
        }
    } catch (const std::exception&) { // NOLINT(bugprone-empty-catch): without memory, the value ends early
    }
}

std::unique_ptr<field_slot> kept_fields::take(std::string_view key) noexcept {
    const auto found = entries_.find(key);
    if (found == entries_.end()) {
        return nullptr;
    }
    entry taken = std::move(found->second);
    entries_.erase(found);
    deadlines_.erase(taken.deadline);
    set_bytes(bytes_ - taken.bytes);
    return std::move(taken.slot);
}

void kept_fields::set_bytes(std::size_t bytes) noexcept {
    bytes_ = bytes;
    if (census_ != nullptr) {
        census_->set_auxiliary(&auxiliary_memory::local_fields, bytes);
    }
}

net::task<> kept_fields::run(memory_census* census) {
    constexpr int freed_per_turn = 256;
    net::loop& loop = co_await net::this_loop();
    net::event_timer timer(loop, is_due_);
    census_ = census;
    const scope_exit guard([this] { census_ = nullptr; });
    set_bytes(bytes_);
    for (;;) {
        due_ = deadlines_.empty() ? net::no_deadline : deadlines_.begin()->first;
        timer.set(due_);
        co_await is_due_.wait();
        is_due_.reset();
        for (int left = freed_per_turn;
             left > 0 && !deadlines_.empty() && deadlines_.begin()->first <= loop.now(); --left) {
            take(deadlines_.begin()->second).reset();
        }
    }
}

} // namespace phoenix::replication::agents::detail
