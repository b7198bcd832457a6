// The facts about a node that its client_server needs.
#include <phoenix/replication/detail/node_impl.hpp>

namespace phoenix::replication::detail {

bool node_impl::can_serve_clients() const noexcept {
    return delta_.acks().has_opened() && !is_loading() && !is_handing_over_ && !is_fenced_ && !is_non_member_;
}

client_host::level_check node_impl::watch_level(const object_type& type, consistency_level wanted) {
    // In these two cases, a local writer awaits until_durable().
    const bool needs_disk = disk_ && (type.kept() == durability::disk ||
                                      (type.kept() == durability::interval && is_disk_behind()));
    if (wanted.is_local() && !needs_disk) {
        return {};
    }
    const write_mark written = mark();
    writes_.request_sync(written, wanted);
    if (needs_disk) {
        writes_.request_sync(written, consistency_level::local.durable());
    }
    // A write that has changed nothing relies on an earlier one, which any node may have made.
    return [this, written, wanted, needs_disk, received = delta_.covered()] {
        const auto shortfall = [&](consistency_level level) {
            acknowledgements found = writes_.acknowledged(written, level, received);
            return level.is_met_by(found) ? std::nullopt : std::optional(std::move(found));
        };
        const auto too_few = shortfall(wanted);
        return !too_few && needs_disk ? shortfall(consistency_level::local.durable()) : too_few;
    };
}

} // namespace phoenix::replication::detail
