// Finalizes upgrades, and reports when this node no longer needs their conversions.
//
// Finalizing is a single change of the format_catalog, which spreads by itself. So the rest does not depend on the
// caller. Each member that learns of it waits for the last changes in the previous version, converts its data, and
// then sets a mark in its row of the member list.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/result.hpp>
#include <phoenix/replication/status.hpp>

#include "cluster/format_catalog.hpp"
#include "shard/placed_shards.hpp"

#include <string>
#include <vector>

namespace phoenix::replication::detail {

void declare_types(format_catalog& formats, const type_registry& types);

class upgrade_coordinator {
public:
    /// All references must outlive the object. See node_options::finalizes_upgrades for `is_automatic`.
    upgrade_coordinator(net::loop& owner, member_list& members, shard& data, placed_shards& placed,
                        const shard_log* log, const shard_host& host, bool is_automatic) noexcept
        : loop_(owner), members_(members), formats_(members.formats()), shard_(data), placed_(placed),
          log_(log), host_(host), is_automatic_(is_automatic) {}

    /// Runs until it is cancelled.
    [[nodiscard]] net::task<> run();

    /// Must be called when the catalog has changed.
    void formats_changed() noexcept {
        placed_.reset_barrier();
        changed_.set();
    }

    /// See node_admin::finalize_upgrade().
    [[nodiscard]] net::task<result<>> finalize(net::nanoseconds timeout);

    /// See node_status::upgrades.
    [[nodiscard]] std::vector<upgrade_status> status() const;

private:
    [[nodiscard]] bool has_pending() const;
    [[nodiscard]] bool is_converting(node_id node, const format_declaration& declared) const;
    /// True on a member while a guest may still bring batches in the previous version.
    [[nodiscard]] bool awaits_guests(const format_declaration& declared) const;
    [[nodiscard]] bool knows(node_id node, const format_declaration& declared) const;
    /// Rejects unless all members are known to have all new versions.
    [[nodiscard]] result<> check_members() const;
    /// Takes the irreversible step, if there is a pending upgrade.
    [[nodiscard]] net::task<result<>> decide(net::nanoseconds timeout);
    /// Returns false if this must be repeated.
    [[nodiscard]] net::task<bool> convert();

    net::loop& loop_;
    const member_list& members_;
    format_catalog& formats_;
    shard& shard_;
    placed_shards& placed_;
    /// Null if the node has no directory.
    const shard_log* log_;
    const shard_host& host_;
    const bool is_automatic_;
    net::event changed_;
};

} // namespace phoenix::replication::detail
