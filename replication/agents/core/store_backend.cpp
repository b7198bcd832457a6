#include <phoenix/replication/agents/core/store_backend.hpp>

#include <phoenix/replication/agents/core/cell_operations.hpp>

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
    check_memory(&change);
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

net::task<result<bool>> store_backend::expire_after(std::optional<std::chrono::microseconds> time,
                                                    consistency_level wanted, net::monotonic_time deadline) {
    if (!field_.stored->is_expirable()) {
        throw refusal(
            errc::unsupported_type,
            "a deadline needs a plain value or a removable CRDT, such as counter, set or map, but no record");
    }
    if (!cell_.has_value()) {
        co_return result<bool>::ok(false);
    }
    field_amendment change(slot_, {.deadline = cell_.chosen_deadline(time)});
    result<> status;
    if (pending_update pending = update(change, wanted, deadline)) {
        status = co_await std::move(*pending);
    }
    co_return result<bool>(std::move(status), true);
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
