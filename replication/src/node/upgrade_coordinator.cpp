#include "node/upgrade_coordinator.hpp"

#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/error.hpp>

#include "transport/protocol_host.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <optional>

namespace phoenix::replication::detail {

namespace {

/// The pause between two attempts to decide or to convert. Both ask the other members.
constexpr std::chrono::milliseconds upgrade_poll(100);
constexpr std::chrono::seconds upgrade_barrier_timeout(5);

} // namespace

void declare_types(format_catalog& formats, const type_registry& types) {
    for (const auto& type : types.all()) {
        const type_conversion* const conversion = type->conversion();
        formats.declare({.name = format_catalog::name_of_type(type->name()),
                         .version = type->version(),
                         .shape = type->shape(),
                         .previous_shape = conversion != nullptr ? std::optional(conversion->previous_shape())
                                                                 : std::nullopt,
                         .hashes_depend_on_shape = type->has_fields()});
    }
}

net::task<> upgrade_coordinator::run() {
    for (;;) {
        changed_.reset();
        if (is_automatic_ && has_pending()) {
            [[maybe_unused]] const result<> decided = co_await decide(upgrade_barrier_timeout);
        }
        const bool is_converted = co_await convert();
        if (!is_converted || (is_automatic_ && has_pending())) {
            co_await net::sleep_for(upgrade_poll);
        } else {
            co_await changed_.wait();
        }
    }
}

net::task<result<>> upgrade_coordinator::finalize(net::nanoseconds timeout) {
    const net::monotonic_time deadline = net::later(loop_.now(), timeout);
    const result<> decided = co_await decide(timeout);
    if (!decided) {
        co_return decided;
    }
    // The marks of the members arrive in their rows, and each change of a row causes a tick.
    const change_signal::condition has_ended = [this] {
        return status().empty() || shard_.is_stopping();
    };
    co_await shard_.ticked().until(has_ended, deadline);
    if (const std::vector<upgrade_status> left = status(); !left.empty()) {
        co_return result<>::unconfirmed(
            net::errc::timed_out,
            fmt::format("the upgrade is finalized, but the conversion of the {} has not ended on these "
                        "nodes: {}. It needs all members to be up",
                        left.front().name, fmt::join(left.front().awaited, ", ")));
    }
    co_return result<>();
}

net::task<result<>> upgrade_coordinator::decide(net::nanoseconds timeout) {
    if (const result<> ready = check_members(); !ready || !has_pending()) {
        co_return ready;
    }
    // The row of an unreachable member proves nothing: it may have been rolled back since.
    const result<acknowledgements> present =
        co_await shard_.reads().read_barrier(consistency_level::all, timeout);
    if (!has_pending()) {
        co_return result<>();
    }
    if (!present) {
        co_return result<>::rejected(present.error, "expected all members to be up: " + present.reason);
    }
    const result<> ready = check_members();
    if (ready) {
        formats_.finalize();
    }
    co_return ready;
}

result<> upgrade_coordinator::check_members() const {
    if (!shard_.is_current() || shard_.is_stopping()) {
        return result<>::rejected(errc::not_ready, "this node is loading, stopping or fenced");
    }
    const auto lacks = [](node_id node, const std::string& name, std::uint32_t version) {
        return result<>::rejected(errc::unsupported_type,
                                  fmt::format("node {} does not know version {} of the {}: upgrade that "
                                              "node, or remove it if it has left the cluster",
                                              node, version, name));
    };
    for (const auto& [name, declared] : formats_.declared()) {
        if (members_.is_marked_by_any(format_mark::converts(name, declared.version + 1))) {
            return lacks(members_.self(), name, declared.version + 1);
        }
    }
    for (const upgrade_status& each : status()) {
        if (!each.is_finalized && !each.awaited.empty()) {
            return lacks(each.awaited.front(), each.name, each.version);
        }
    }
    // A node that has met nobody does not know the members.
    if (const std::string missing = host_.missing_peers();
        has_pending() && members_.number() == 0 && members_.rows().size() <= 1 && !missing.empty()) {
        return result<>::rejected(errc::not_linked,
                                  "expected all members to be up, found no link to " + missing);
    }
    return {};
}

net::task<bool> upgrade_coordinator::convert() {
    std::vector<const format_declaration*> finalized;
    bool are_converted = true;
    for (const auto& [name, declared] : formats_.declared()) {
        if (declared.previous_shape && !formats_.is_pending(name) &&
            !std::ranges::binary_search(formats_.marks(), format_mark::converted(name, declared.version))) {
            finalized.push_back(&declared);
            are_converted =
                (!declared.convert || declared.convert()) && !awaits_guests(declared) && are_converted;
        }
    }
    if (finalized.empty() || !are_converted || !shard_.is_current() || !placed_.pass_barrier()) {
        co_return finalized.empty();
    }
    // The question follows the catalog on each link. So the answers cover all batches in the previous version.
    const result<acknowledgements> complete =
        co_await shard_.reads().read_barrier(consistency_level::all, upgrade_barrier_timeout);
    if (!complete || (log_ != nullptr && log_->has_outdated_files())) {
        co_return false;
    }
    if (codec::is_guest(members_.self())) {
        // No member asks a guest. So its mark must tell them that they have its batches.
        write_tracker& writes = shard_.writes();
        if (!co_await writes.write_barrier(writes.mark(), consistency_level::all, upgrade_barrier_timeout)) {
            co_return false;
        }
    }
    for (const format_declaration* const each : finalized) {
        formats_.set_converted(*each);
        loop_.log(
            net::log_level::info, node_component, "upgrade_finalized",
            fmt::format("the upgrade of the {} to version {} is finalized, and this node's data is converted",
                        each->name, each->version),
            {{"node", members_.self()}, {"format", each->name}});
    }
    co_return true;
}

bool upgrade_coordinator::is_converting(node_id node, const format_declaration& declared) const {
    return members_.has_mark(node, format_mark::converts(declared.name, declared.version)) &&
           !members_.has_mark(node, format_mark::converted(declared.name, declared.version));
}

bool upgrade_coordinator::awaits_guests(const format_declaration& declared) const {
    return !codec::is_guest(members_.self()) &&
           std::ranges::any_of(members_.guests(), [&](const crdt::replica_id& guest) {
               return is_converting(guest.node, declared);
           });
}

bool upgrade_coordinator::has_pending() const {
    return std::ranges::any_of(formats_.declared(),
                               [this](const auto& each) { return formats_.is_pending(each.first); });
}

bool upgrade_coordinator::knows(node_id node, const format_declaration& declared) const {
    // A peer without formats announces only the ids of its types.
    const auto row = members_.rows().find(node);
    const auto is_announced = [&](const auto& type) {
        return format_catalog::name_of_type(type->name()) == declared.name &&
               std::ranges::binary_search(row->second.types, type->id());
    };
    return members_.has_mark(node, format_mark::converts(declared.name, declared.version)) ||
           (row != members_.rows().end() &&
            std::ranges::any_of(shard_.objects().types().all(), is_announced));
}

std::vector<upgrade_status> upgrade_coordinator::status() const {
    std::vector<node_id> nodes = shard_.others().all_nodes();
    for (const crdt::replica_id& guest : members_.guests()) {
        nodes.push_back(guest.node);
    }
    std::vector<upgrade_status> all;
    for (const auto& [name, declared] : formats_.declared()) {
        if (!declared.previous_shape) {
            continue;
        }
        upgrade_status upgrade{name, declared.version, !formats_.is_pending(name)};
        for (const node_id node : nodes) {
            if (upgrade.is_finalized ? is_converting(node, declared) : !knows(node, declared)) {
                upgrade.awaited.push_back(node);
            }
        }
        if (!upgrade.is_finalized || !upgrade.awaited.empty()) {
            all.push_back(std::move(upgrade));
        }
    }
    return all;
}

} // namespace phoenix::replication::detail
