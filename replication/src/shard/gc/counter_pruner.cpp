#include "shard/gc/counter_pruner.hpp"

#include <phoenix/config.hpp>

#include <algorithm>
#include <cstddef>
#include <utility>

namespace phoenix::replication {

namespace {

constexpr std::size_t steps_per_fold = 4;

/// False if the object has nothing to fold. It is not unpacked for that.
[[nodiscard]] bool may_need_fold(const stored_object& object) {
    const plain_codec* const plain = object.type().plain();
    stored_object::state_buffer room;
    return object.type().is_foldable() &&
           (!object.is_packed() || plain == nullptr || !plain->is_simple(object.encoded_state(room)));
}

} // namespace

net::task<> counter_pruner::run() {
    crdt::dot_vector folded;
    std::uint64_t searched = 0;
    const auto has_new_origins = [this, &folded] {
        return closings_.settled().ended != folded;
    };
    const auto has_work = [&] {
        return may_fold() && (objects_.changes() != searched || has_new_origins());
    };
    for (;;) {
        co_await procedure_.until(has_work);
        std::uint64_t until = objects_.changes();
        // Each reset of a closed share leaves a floor. But most garbage is something else, and is gone after this wait.
        const net::monotonic_time settled =
            net::later(net::later(procedure_.now(), options_.interval), options_.interval);
        co_await procedure_.until(has_new_origins, settled);
        co_await procedure_.until(may_fold_);
        if (has_new_origins()) {
            folded = closings_.settled().ended;
            searched = 0;
            until = objects_.changes();
        }
        co_await fold_objects(searched, until);
        searched = until;
    }
}

bool counter_pruner::may_fold() const {
    // This is false while the disk is full, for example, or while the type is being upgraded.
    const auto accepts_folds = [this](const auto& type) {
        return !type->is_foldable() ||
               (objects_.can_change(*type, {}) && objects_.is_current_everywhere(*type));
    };
    return closings_.is_latest_closer() && !closings_.settled().ended.empty() && delta_.is_covered() &&
           !delta_.has_skipped_changes() && std::ranges::all_of(objects_.types().all(), accepts_folds);
}

net::task<> counter_pruner::fold_objects(std::uint64_t since, std::uint64_t until) {
    std::size_t last_folded = no_index;
    for (std::size_t index = 0; (index = objects_.table().find_changed(index, since)) != no_index;) {
        PHOENIX_ASSERT(closings_.is_latest_closer(), "no other process folds", index);
        const stored_object& object = objects_.at(index);
        const bool is_due =
            since == 0 || index == last_folded || (object.changed() <= until && object.has_garbage());
        // A large object takes several folds.
        if (is_due && may_need_fold(object) && objects_.fold(index, closings_.settled().ended)) {
            folded_ += std::exchange(last_folded, index) != index ? 1 : 0;
        } else {
            ++index;
        }
        if (procedure_.spend(is_due ? steps_per_fold : 1)) {
            co_await procedure_.yield(may_fold_);
        }
    }
}

} // namespace phoenix::replication
