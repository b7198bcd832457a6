#include <phoenix/replication/shard/store/wire_versions.hpp>

#include <algorithm>
#include <utility>

namespace phoenix::replication {

std::vector<const object_type*> wire_versions::select(const member_search& find_without) {
    const std::vector<limited_type> before = std::exchange(limited_, {});
    for (const auto& each : types_.all()) {
        if (find_without(each->id()) == 0) {
            continue;
        }
        const std::uint64_t previous = each->previous_id() != 0 ? each->previous_id() : each->id();
        limited_.push_back({each.get(), previous, find_without(previous)});
    }
    std::vector<const object_type*> upgraded;
    for (const limited_type& each : before) {
        if (each.id != each.type->id() && id_of(*each.type) == each.type->id()) {
            upgraded.push_back(each.type);
        }
    }
    return upgraded;
}

bool wire_versions::is_any_unknown() const noexcept {
    return std::ranges::any_of(limited_, [](const limited_type& each) { return each.unknown_to != 0; });
}

const wire_versions::limited_type* wire_versions::find(const object_type& type) const noexcept {
    const auto found = std::ranges::find(limited_, &type, &limited_type::type);
    return found != limited_.end() ? &*found : nullptr;
}

} // namespace phoenix::replication
