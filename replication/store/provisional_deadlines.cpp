#include <phoenix/replication/store/provisional_deadlines.hpp>

#include <phoenix/replication/core/error.hpp>
#include <phoenix/replication/store/object_store.hpp>

#include <algorithm>
#include <cstddef>

namespace phoenix::replication {

namespace {

constexpr std::size_t corrections_per_turn = 512;

[[nodiscard]] std::uint64_t moved_deadline(std::uint64_t deadline,
                                           std::chrono::microseconds amount) noexcept {
    const auto distance = static_cast<std::uint64_t>(std::chrono::abs(amount).count());
    return amount.count() < 0 ? deadline - std::min(deadline, distance)
                              : deadline + std::min(provisional_deadlines::none - 1 - deadline, distance);
}

} // namespace

void provisional_deadlines::check_start_anew(const stored_object& object, std::uint64_t deadline) const {
    if (!is_time_provisional() || object.is_removed() || deadline > objects_.wall_time()) {
        return;
    }
    const auto found = entries_.find(name_view(object.type().id(), object.key()));
    if (found == entries_.end() || found->second.deadline != deadline || found->second.steps != steps_) {
        throw_error(errc::provisional_time, "changing an object that seems to have expired: too few members "
                                            "have confirmed the time of node " +
                                                std::to_string(objects_.self().node) +
                                                ", so the object may still be alive: retry once the node has "
                                                "reached them, or use another node");
    }
}

void provisional_deadlines::record(const stored_object& object, std::uint64_t deadline,
                                   deadline_access access) {
    const name_view name(object.type().id(), object.key());
    if (const auto found = entries_.find(name); found != entries_.end()) {
        found->second = {deadline, steps_, access};
    } else if (deadline != none && trust_ != time_trust::confirmed) {
        entries_.emplace(entry_map::key_type(name), entry{deadline, steps_, access});
    }
}

void provisional_deadlines::changed_elsewhere(const stored_object& object) noexcept {
    if (const auto found = entries_.find(name_view(object.type().id(), object.key()));
        found != entries_.end()) {
        found->second.is_contested = true;
    }
}

void provisional_deadlines::time_stepped(std::chrono::microseconds amount) noexcept {
    steps_ += amount;
    next_ = entries_.begin();
}

bool provisional_deadlines::try_correct(name_view name, entry& recorded) {
    const object_type& type = *objects_.types().find(name.first);
    const stored_object* const object = objects_.find_object(type, name.second);
    if (object == nullptr || object->is_removed() || recorded.deadline == none) {
        recorded.deadline = none;
        return true;
    }
    const std::uint64_t present = recorded.access.read(*object);
    std::uint64_t corrected = moved_deadline(recorded.deadline, steps_ - recorded.steps);
    // Of concurrent deadlines, the latest holds. So a deadline moves back only if it cannot hide another one.
    const bool extends = corrected > std::max(present, recorded.deadline);
    const bool shortens = corrected < present && present == recorded.deadline && !recorded.is_contested;
    if (extends || shortens) {
        if (!objects_.can_change(type, name.second)) {
            return false;
        }
        const bool is_contested = recorded.is_contested;
        recorded.access.write(objects_, name.second, corrected);
        recorded.is_contested = is_contested;
        // The type may have rounded the deadline.
        corrected = recorded.access.read(*object);
    }
    recorded.deadline = corrected;
    recorded.steps = steps_;
    return true;
}

bool provisional_deadlines::correct() {
    for (std::size_t left = corrections_per_turn; left > 0; --left) {
        if (next_ != entries_.end()) {
            if (!try_correct(next_->first, next_->second)) {
                return false;
            }
            ++next_;
        } else if (trust_ == time_trust::confirmed && !entries_.empty()) {
            entries_.erase(entries_.begin());
        } else {
            return false;
        }
    }
    return true;
}

} // namespace phoenix::replication
