#include <phoenix/replication/detail/store/tentative_change.hpp>

#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/error.hpp>

#include <fmt/format.h>

#include <optional>
#include <utility>

namespace phoenix::replication {

void undo_logs::add(const stored_object& object, std::uint64_t before, std::span<const std::byte> delta) {
    // Smaller objects are copied for each change.
    constexpr std::size_t state_bytes_min = 1024;
    const auto found = logs_.find(object.index());
    if (found == logs_.end()) {
        return;
    }
    log& kept = found->second;
    kept.delta_bytes += delta.size();
    if (kept.changed != before || kept.parts.front().size() < state_bytes_min + kept.delta_bytes) {
        logs_.erase(found);
        return;
    }
    kept.parts.emplace_back(delta.begin(), delta.end());
    kept.changed = object.changed();
}

void undo_logs::erase(const stored_object& object) noexcept {
    logs_.erase(object.index());
}

void undo_logs::clear() noexcept {
    logs_.clear();
}

tentative_change::tentative_change(object_store& objects, undo_logs& logs, stored_object& object)
    : objects_(objects), logs_(logs), object_(object) {
    if (const auto kept = logs.logs_.extract(object.index());
        kept && kept.mapped().changed == object.changed()) {
        before_ = std::move(kept.mapped());
    } else {
        crdt::byte_writer state;
        object.write_state(state);
        before_.parts.push_back(state.take());
        before_.changed = object.changed();
    }
    earlier_ = object.type().conversion()->begin_change(object);
}

tentative_change::~tentative_change() {
    if (earlier_ != nullptr) {
        end();
    }
}

void tentative_change::commit() {
    if (!end()) {
        throw_error(
            errc::unsupported_type,
            fmt::format("changing an object of type \"{}\": version {} cannot express this change, so it was "
                        "not made: upgrade all members, and call node_admin::finalize_upgrade() first",
                        object_.type().name(), object_.type().version() - 1));
    }
}

bool tentative_change::end() {
    const object_type& type = object_.type();
    const std::unique_ptr<object_delta> earlier = std::move(earlier_);
    if (const auto delta = type.conversion()->end_change(object_, *earlier)) {
        const std::uint64_t changed = before_.changed;
        logs_.logs_[object_.index()] = std::move(before_);
        logs_.add(object_, changed, *delta);
        return true;
    }
    object_store rebuilt(objects_.types(), objects_.self());
    for (const std::vector<std::byte>& each : before_.parts) {
        rebuilt.join(type.id(), object_.key(), std::span(each));
    }
    crdt::byte_writer state;
    rebuilt.at(0).write_state(state);
    objects_.restore(type.id(), object_.key(), state.bytes());
    return false;
}

} // namespace phoenix::replication
