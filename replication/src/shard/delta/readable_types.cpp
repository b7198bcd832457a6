#include "shard/delta/readable_types.hpp"

#include <algorithm>

namespace phoenix::replication {

readable_types::readable_types(const object_store& own, const std::vector<std::uint64_t>& ids) : own_(&own) {
    for (const auto& each : own.types().all()) {
        const bool has_latest = std::ranges::binary_search(ids, each->id());
        const bool has_previous = std::ranges::binary_search(ids, each->previous_id());
        if (each->previous_id() != 0 && has_latest != has_previous) {
            partly_.push_back({each.get(), has_latest ? each->id() : each->previous_id()});
        }
    }
}

bool readable_types::needs_other_version(std::uint64_t id) const noexcept {
    return std::ranges::any_of(partly_, [&](const row& each) {
        return id != each.id && (id == each.type->id() || id == each.type->previous_id());
    });
}

std::uint64_t readable_types::version_of(const object_type& type) const noexcept {
    const auto found = std::ranges::find(partly_, &type, &row::type);
    if (found != partly_.end()) {
        return found->id;
    }
    return own_ != nullptr ? own_->version_of(type) : type.id();
}

} // namespace phoenix::replication
