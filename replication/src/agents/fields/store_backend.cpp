#include "agents/fields/store_backend.hpp"

#include "agents/fields/cell_operations.hpp"

#include <fmt/format.h>

namespace phoenix::replication::agents::detail {

consistency_level store_backend::promised_level() const noexcept {
    const policy& rules = field_.declared;
    if (rules.durability() == durability_level::replicated) {
        return consistency_level::nodes(rules.factor()).durable();
    }
    return rules.durability() == durability_level::disk ? consistency_level::local.durable()
                                                        : consistency_level::local;
}

bool store_backend::apply(field_operation& change, consistency_level promised, bool is_awaited) {
    object_store& store = *cell_.store();
    if (promised.is_durable() && !cell_.has_disk()) {
        throw refusal(errc::invalid_options, "the tier persistent needs a disk: set node_options::directory");
    }
    if (promised.is_durable() && store.is_disk_full()) {
        throw refusal(errc::storage_full,
                      fmt::format("the disk of node {} is full or has failed", store.self().node));
    }
    check_memory(store, &change);
    return cell_.apply(change, is_awaited);
}

tier_backend::pending_update store_backend::update(field_operation& change, consistency_level wanted,
                                                   net::monotonic_time deadline) {
    if (!cell_.can_change_now()) {
        return apply_when_possible(&change, wanted, deadline, false);
    }
    cell_.refresh();
    const consistency_level promised = promised_level();
    const bool is_awaited = !promised.is_local() || !wanted.is_local();
    const bool has_own_delta = apply(change, promised, is_awaited);
    if (!change.is_modification && !wanted.is_local()) {
        return apply_again(&change, wanted, deadline);
    }
    if (is_awaited) {
        return confirm(cell_.home().receipt(), has_own_delta, promised, wanted, deadline);
    }
    // A receipt would close a batch for each update.
    cell_.note_write({});
    return std::nullopt;
}

net::task<result<>> store_backend::apply_when_possible(field_operation* change, consistency_level wanted,
                                                       net::monotonic_time deadline, bool is_fresh) {
    const consistency_level promised = promised_level();
    bool has_own_delta = false;
    const std::function<void()> step = [&] {
        has_own_delta = apply(*change, promised, true);
    };
    const result<write_receipt> applied = co_await cell_.change(step, deadline);
    if (!applied) {
        co_return applied;
    }
    if (!change->is_modification && !wanted.is_local() && !is_fresh) {
        co_return co_await apply_again(change, wanted, deadline);
    }
    co_return co_await confirm(applied.value, has_own_delta, promised, wanted, deadline);
}

net::task<result<>> store_backend::apply_again(field_operation* change, consistency_level wanted,
                                               net::monotonic_time deadline) {
    co_await cell_.until_loaded(deadline, wanted);
    co_return co_await apply_when_possible(change, wanted, deadline, true);
}

net::task<result<>> store_backend::confirm(write_receipt written, bool has_own_delta,
                                           consistency_level promised, consistency_level wanted,
                                           net::monotonic_time deadline) {
    result<> found;
    const std::size_t disks = std::max<std::size_t>(promised.node_count(), 1);
    if (!promised.is_local()) {
        const std::size_t present = context_.at_most_members(disks);
        const consistency_level possible =
            present < disks ? consistency_level::nodes(present).durable() : promised;
        found = co_await cell_.home().acknowledge(*field_.stored, written, has_own_delta, possible, deadline);
        if (found && present < disks) {
            found = too_few_members();
        }
    }
    if (!found) {
        found =
            result<>::unconfirmed(errc::not_durable, fmt::format("expected the update on {} disk{}; {}",
                                                                 disks, disks == 1 ? "" : "s", found.reason));
    } else if (!wanted.is_local()) {
        found = co_await cell_.home().acknowledge(*field_.stored, written, has_own_delta, wanted, deadline);
    }
    // Only now, so that the caller's token() names it whatever other users of the agent have done meanwhile.
    cell_.note_write(written);
    co_return found;
}

net::task<result<bool>> store_backend::expire_after(std::optional<std::chrono::microseconds> time,
                                                    consistency_level wanted, net::monotonic_time deadline) {
    if (!field_.stored->is_expirable()) {
        throw refusal(
            errc::unsupported_type,
            "a deadline needs a plain value or a removable CRDT, such as counter, set or map, but no record");
    }
    co_await cell_.until_loaded(deadline);
    if (!cell_.has_value()) {
        co_return result<bool>::ok(false);
    }
    field_amendment change(slot_, {.deadline = cell_.chosen_deadline(time)});
    result<> status;
    if (pending_update pending = update(change, wanted, deadline)) {
        status = co_await std::move(*pending);
    }
    co_return result<bool>(std::move(status), change.was_applied());
}

std::optional<field_source> store_backend::held() {
    cell_.refresh();
    if (context_.host.is_loading() || !cell_.is_known()) {
        return std::nullopt;
    }
    return cell_.stored_value();
}

net::task<> store_backend::until_held(net::monotonic_time deadline) {
    return cell_.until_loaded(deadline);
}

bool store_backend::has_value() {
    cell_.refresh();
    return cell_.has_value();
}

std::optional<field_source> store_backend::try_read() {
    return cell_.is_here() ? held() : std::nullopt;
}

net::task<field_source> store_backend::read(consistency_level wanted, net::monotonic_time deadline) {
    // The node may begin to load again during any wait.
    do {
        co_await cell_.until_loaded(deadline, wanted);
    } while (context_.host.is_loading());
    co_return cell_.stored_value();
}

std::vector<node_id> store_backend::replicas() const {
    return cell_.home().replicas();
}

write_times store_backend::times() const {
    const stored_object* const object = cell_.object();
    return object != nullptr ? field_.cells->times(*object).live() : write_times();
}

net::task<> store_backend::add_times(write_times added, net::monotonic_time deadline) {
    field_amendment change(slot_, {.times = std::move(added)});
    const std::function<void()> step = [&] {
        cell_.apply(change, false);
    };
    [[maybe_unused]] const auto applied = co_await cell_.change(step, deadline);
}

} // namespace phoenix::replication::agents::detail
