#include "agents/fields/store_backend.hpp"

#include <phoenix/codec/detail/session_messages.hpp>

#include "agents/fields/cell_operations.hpp"

#include <fmt/format.h>

#include <array>

namespace phoenix::replication::agents::detail {

namespace {

/// Returns a level without durable(), which is only for writes.
[[nodiscard]] consistency_level for_reading(const consistency_level& wanted) noexcept {
    const std::array by_kind{consistency_level::local, consistency_level::nodes(wanted.node_count()),
                             consistency_level::others(wanted.node_count()), consistency_level::majority,
                             consistency_level::all};
    return by_kind[static_cast<std::size_t>(wanted.which())];
}

[[nodiscard]] bool has_read_elsewhere(const field_operation& change) noexcept {
    return change.floor != nullptr && change.floor->fetched != nullptr;
}

} // namespace

consistency_level store_backend::promised_level() const noexcept {
    const policy& rules = field_.declared;
    if (rules.durability() == durability_level::replicated) {
        return consistency_level::nodes(rules.factor()).durable();
    }
    if (rules.durability() != durability_level::disk) {
        return consistency_level::local;
    }
    // A guest has its own copy of such a field, but no disk.
    const bool needs_member = rules.is_on_all_nodes() && codec::is_guest(context_.store.self().node);
    return (needs_member ? consistency_level::nodes(1) : consistency_level::local).durable();
}

bool store_backend::apply(field_operation& change, write_time time, bool is_awaited) {
    cell_.refresh();
    if (promised_level().is_durable() && cell_.store()->is_disk_full()) {
        throw refusal(errc::storage_full,
                      fmt::format("the disk of node {} is full or has failed", cell_.store()->self().node));
    }
    return cell_.apply(change, time, is_awaited);
}

bool store_backend::apply_own(field_operation& change, bool is_awaited) {
    check_memory(*cell_.store(), &change);
    return apply(change, {slot_.node(), context_.next_write_time()}, is_awaited);
}

tier_backend::pending_update store_backend::update(field_operation& change, const field_call& call) {
    if (const result<> allowed =
            call.wanted.is_local() ? result<>() : context_.host.expect_members(call.wanted);
        !allowed) {
        throw refusal(allowed.error, allowed.reason);
    }
    if (!cell_.is_changed_here() || call.token != nullptr || has_read_elsewhere(change)) {
        return apply_anywhere(&change, call, false);
    }
    const bool is_awaited = !promised_level().is_local() || !call.wanted.is_local();
    const bool has_own_delta = apply_own(change, is_awaited);
    if (!change.is_modification && !call.wanted.is_local()) {
        return apply_again(&change, call);
    }
    // A receipt would close a batch for each update.
    return is_awaited ? pending_update(confirm({cell_.home().receipt(), has_own_delta}, call)) : std::nullopt;
}

net::task<result<>> store_backend::apply_anywhere(field_operation* change, field_call call, bool is_fresh) {
    const causal_token awaited = call.token != nullptr ? *call.token : causal_token();
    if (call.token != nullptr && cell_.is_changed_here()) {
        const result<> reached = co_await cell_.home().reach(awaited, call.deadline);
        if (!reached) {
            co_return reached;
        }
    }
    if (cell_.is_changed_here() && has_read_elsewhere(*change)) {
        co_await cell_.reach_floor(change, call.deadline);
    }
    result<sent_update> applied;
    if (cell_.is_changed_here()) {
        applied.value.has_own_delta = apply_own(*change, true);
        applied.value.receipt = cell_.home().receipt();
    } else {
        applied = co_await cell_.send(change, awaited, call.deadline);
    }
    if (!applied) {
        co_return applied;
    }
    if (!change->is_modification && !call.wanted.is_local() && !is_fresh) {
        co_return co_await apply_again(change, call);
    }
    co_return co_await confirm(applied.value, call);
}

net::task<result<>> store_backend::apply_again(field_operation* change, field_call call) {
    const field_call reading{for_reading(call.wanted), call.deadline, call.token};
    co_await cell_.until_loaded(reading);
    co_return co_await apply_anywhere(change, call, true);
}

net::task<result<>> store_backend::confirm(sent_update sent, field_call call) {
    const write_receipt& written = sent.receipt;
    if (call.token != nullptr) {
        try {
            // The receipt of an ordinary object names nothing. Without a token, token() throws the reason.
            call.token->merge(cell_.home().space() != nullptr && written.token ? *written.token
                                                                               : cell_.home().token());
        } catch (const std::system_error& e) {
            co_return result<>::unconfirmed(e.code(), e.what());
        }
    }
    const consistency_level promised = promised_level();
    result<> found;
    const std::size_t disks = std::max<std::size_t>(promised.node_count(), 1);
    if (!promised.is_local()) {
        const std::size_t present = context_.at_most_members(disks);
        const consistency_level possible =
            present < disks ? consistency_level::nodes(present).durable() : promised;
        found = co_await cell_.home().acknowledge(*field_.stored, written, sent.has_own_delta, possible,
                                                  call.deadline);
        if (found && present < disks) {
            found = too_few_members();
        }
    }
    if (!found) {
        found =
            result<>::unconfirmed(errc::not_durable, fmt::format("expected the update on {} disk{}; {}",
                                                                 disks, disks == 1 ? "" : "s", found.reason));
    } else if (!call.wanted.is_local()) {
        found = co_await cell_.home().acknowledge(*field_.stored, written, sent.has_own_delta, call.wanted,
                                                  call.deadline);
    }
    co_return found;
}

net::task<result<bool>> store_backend::expire_after(std::optional<std::chrono::microseconds> time,
                                                    field_call call) {
    if (!field_.stored->is_expirable()) {
        throw refusal(
            errc::unsupported_type,
            "a deadline needs a plain value or a removable CRDT, such as counter, set or map, but no record");
    }
    field_expiry change(slot_, cell_.chosen_deadline(time));
    result<> status;
    if (pending_update pending = update(change, call)) {
        status = co_await std::move(*pending);
    }
    const bool has_value = status.outcome != outcome::rejected && change.is_modification;
    co_return result<bool>(std::move(status), has_value);
}

std::optional<field_source> store_backend::held() {
    cell_.refresh();
    if (context_.host.is_loading() || !cell_.is_known()) {
        return std::nullopt;
    }
    return cell_.stored_value();
}

std::optional<field_source> store_backend::try_read() {
    return cell_.is_here() ? held() : std::nullopt;
}

net::task<field_source> store_backend::read(field_call call) {
    // The node may begin to load again during any wait.
    do {
        co_await cell_.until_loaded(call);
    } while (context_.host.is_loading());
    co_return cell_.stored_value();
}

std::vector<node_id> store_backend::replicas() const {
    return cell_.home().replicas();
}

crdt::version_vector store_backend::times() {
    cell_.refresh();
    const stored_object* const object = cell_.stored_value().object;
    return object != nullptr ? field_.cells->times(*object).to_vector() : crdt::version_vector();
}

} // namespace phoenix::replication::agents::detail
