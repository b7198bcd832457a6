#include <phoenix/replication/detail/store/wire_versions.hpp>

#include <algorithm>
#include <utility>

namespace phoenix::replication {

bool wire_versions::select(const member_search& find_without, const type_filter& is_pending) {
    const std::vector<limited_type> before = std::exchange(limited_, {});
    for (const auto& each : types_.all()) {
        const std::uint64_t id =
            each->previous_id() != 0 && is_pending(*each) ? each->previous_id() : each->id();
        if (const node_id unknown_to = find_without(id); id != each->id() || unknown_to != 0) {
            limited_.push_back({each.get(), id, unknown_to});
        }
    }
    return std::ranges::any_of(before, [this](const limited_type& each) {
        return each.id != each.type->id() && id_of(*each.type) == each.type->id();
    });
}

const wire_versions::limited_type* wire_versions::find(const object_type& type) const noexcept {
    const auto found = std::ranges::find(limited_, &type, &limited_type::type);
    return found != limited_.end() ? &*found : nullptr;
}

} // namespace phoenix::replication
