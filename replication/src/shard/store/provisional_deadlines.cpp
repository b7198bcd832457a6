#include <phoenix/replication/detail/store/provisional_deadlines.hpp>

#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/error.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <cstddef>
#include <map>
#include <string>

namespace phoenix::replication {

namespace {

constexpr std::size_t steps_per_correction = 4;

[[nodiscard]] std::uint64_t moved_deadline(std::uint64_t deadline,
                                           std::chrono::microseconds amount) noexcept {
    const auto distance = static_cast<std::uint64_t>(std::chrono::abs(amount).count());
    return amount.count() < 0 ? deadline - std::min(deadline, distance)
                              : deadline + std::min(provisional_deadlines::none - 1 - deadline, distance);
}

} // namespace

struct provisional_deadlines::table {
    struct by_name {
        using is_transparent = void;

        bool operator()(name_view one, name_view other) const noexcept { return one < other; }
    };

    using entry_map = std::map<std::pair<std::uint64_t, std::string>, entry, by_name>;

    entry_map entries;
    /// During a correction, all entries before this one include all steps.
    entry_map::iterator next;
};

provisional_deadlines::provisional_deadlines(object_store& objects) noexcept : objects_(objects) {}

provisional_deadlines::~provisional_deadlines() = default;

provisional_deadlines::entry* provisional_deadlines::find(const stored_object& object) const noexcept {
    if (table_ == nullptr) {
        return nullptr;
    }
    const auto found = table_->entries.find(name_view(object.type().id(), object.key()));
    return found != table_->entries.end() ? &found->second : nullptr;
}

void provisional_deadlines::check_start_anew(const stored_object& object, std::uint64_t deadline) const {
    if (!is_time_provisional() || object.is_removed() || deadline > objects_.wall_time()) {
        return;
    }
    const entry* const found = find(object);
    if (found == nullptr || found->deadline != deadline || found->steps != steps_) {
        throw_error(errc::provisional_time,
                    fmt::format("changing an object that seems to have expired: too few members have "
                                "confirmed the time of node {}, so the object may still be alive: retry once "
                                "the node has reached them, or use another node",
                                objects_.self().node));
    }
}

void provisional_deadlines::record(const stored_object& object, std::uint64_t deadline,
                                   deadline_access access) {
    if (entry* const found = find(object)) {
        *found = {deadline, steps_, access};
    } else if (deadline != none && trust_ != time_trust::confirmed) {
        if (table_ == nullptr) {
            table_ = std::make_unique<table>();
        }
        table_->entries.emplace(table::entry_map::key_type(object.type().id(), object.key()),
                                entry{deadline, steps_, access});
    }
}

void provisional_deadlines::changed_remotely(const stored_object& object) noexcept {
    if (entry* const found = find(object)) {
        found->is_contested = true;
    }
}

void provisional_deadlines::time_stepped(std::chrono::microseconds amount) noexcept {
    steps_ += amount;
    if (table_ != nullptr) {
        table_->next = table_->entries.begin();
        is_correcting_ = !table_->entries.empty();
    }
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
        recorded.access.write(objects_, type, name.second, corrected);
        recorded.is_contested = is_contested;
        // The type may have rounded the deadline.
        corrected = recorded.access.read(objects_.at(object->index()));
    }
    recorded.deadline = corrected;
    recorded.steps = steps_;
    return true;
}

bool provisional_deadlines::correct() {
    net::background_slice slice = objects_.background();
    do {
        if (is_correcting_) {
            if (!try_correct(table_->next->first, table_->next->second)) {
                return false;
            }
            is_correcting_ = ++table_->next != table_->entries.end();
        } else if (trust_ != time_trust::confirmed || table_ == nullptr) {
            return false;
        } else if (table_->entries.size() > 1) {
            table_->entries.erase(table_->entries.begin());
        } else {
            table_.reset();
        }
    } while (!slice.spend(steps_per_correction));
    return true;
}

} // namespace phoenix::replication
