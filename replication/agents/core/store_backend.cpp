#include <phoenix/replication/agents/core/store_backend.hpp>

#include <fmt/format.h>

namespace phoenix::replication::agents::detail {

consistency_level store_backend::promised_level() const noexcept {
    const policy& rules = field_.declared;
    // A field is demoted to `crdt` so that its updates need not wait.
    const bool keeps_declared =
        cell_.epoch().where == tier::persistent || cell_.epoch().where == rules.consistency();
    const durability_level declared = keeps_declared ? rules.durability() : durability_level::memory;
    if (declared == durability_level::replicated) {
        return consistency_level::nodes(rules.factor()).durable();
    }
    const bool needs_disk = declared == durability_level::disk || cell_.epoch().where == tier::persistent;
    return needs_disk ? consistency_level::local.durable() : consistency_level::local;
}

tier_backend::pending_update store_backend::update(field_operation& change, consistency_level wanted,
                                                   net::monotonic_time deadline) {
    const consistency_level promised = promised_level();
    if (promised.is_durable() && !context_.has_disk) {
        throw refusal(errc::invalid_options, "the tier persistent needs a disk: set node_options::directory");
    }
    if (promised.is_durable() && context_.store.is_disk_full()) {
        throw refusal(errc::storage_full, "the disk of this node is full or has failed");
    }
    if (context_.store.is_memory_full() && change.may_add_data()) [[unlikely]] {
        throw refusal(errc::memory_full,
                      "the objects of this node exceed their share of node_options::memory_max: "
                      "free memory with shrink(), or raise the limit");
    }
    const bool is_awaited = !promised.is_local() || !wanted.is_local();
    const bool has_own_delta = cell_.apply(change, is_awaited);
    return is_awaited ? pending_update(confirm(has_own_delta, promised, wanted, deadline)) : std::nullopt;
}

net::task<result<>> store_backend::confirm(bool has_own_delta, consistency_level promised,
                                           consistency_level wanted, net::monotonic_time deadline) {
    result<acknowledgements> found;
    if (!promised.is_local()) {
        found = co_await context_.host.acknowledge_writes(*field_.stored, has_own_delta, promised,
                                                          context_.time_left(deadline));
    }
    if (!found) {
        const std::size_t disks = std::max<std::size_t>(promised.node_count(), 1);
        co_return result<>::unconfirmed(
            errc::not_durable,
            fmt::format("expected the update on {} disk{}; {}", disks, disks == 1 ? "" : "s", found.reason));
    }
    if (!wanted.is_local()) {
        found = co_await context_.host.acknowledge_writes(*field_.stored, has_own_delta, wanted,
                                                          context_.time_left(deadline));
    }
    co_return found;
}

field_source store_backend::held() {
    return cell_.stored_value();
}

net::task<field_source> store_backend::read(consistency_level wanted, net::monotonic_time deadline) {
    if (!wanted.is_local()) {
        const auto fresh = co_await context_.host.read_barrier(wanted, context_.time_left(deadline));
        if (!fresh) {
            throw refusal(fresh.error, fresh.reason);
        }
        cell_.refresh();
    }
    co_return held();
}

std::vector<node_id> store_backend::replicas() const {
    return context_.schema.members();
}

} // namespace phoenix::replication::agents::detail
