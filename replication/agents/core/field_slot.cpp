// Reads and updates of a field. field_slot_raft.cpp has those of the tier `consensus`.
#include <phoenix/replication/agents/core/field_slot.hpp>

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/agents/core/field_context.hpp>

#include <algorithm>
#include <chrono>
#include <system_error>
#include <utility>

namespace phoenix::replication::agents::detail {

namespace {

void check_disk(const field_context& context, const consistency_level& promised) {
    if (promised.is_durable() && !context.has_disk) {
        throw refusal("the tier persistent needs a disk: set node_options::directory");
    }
    if (promised.is_durable() && context.store->is_disk_full()) {
        throw refusal("the disk of this node is full or has failed");
    }
}

} // namespace

field_slot::field_slot(field_context& context, const field_definition& field, std::string_view agent)
    : context_(context), field_(field), key_(key_of(field.name, agent)),
      epoch_{0, field.declared.consistency()} {
    choose_local_writer();
}

field_slot::~field_slot() {
    context_.slots.erase(key_);
}

std::string field_slot::key_of(std::string_view field, std::string_view agent) {
    return std::string(field).append("/").append(agent);
}

node_id field_slot::node() const noexcept {
    return context_.store->self().node;
}

crdt::byte_writer& field_slot::buffer() noexcept {
    return context_.buffer;
}

crdt::timestamp field_slot::stamp() {
    return epoch_.where == tier::consensus ? next_agreed_stamp() : context_.store->stamp();
}

crdt::timestamp field_slot::last_local_change() const {
    const auto age =
        std::chrono::duration_cast<std::chrono::microseconds>(context_.loop.now() - local_changed_at_);
    const std::uint64_t now = context_.store->wall_time();
    return {now - std::min(now, static_cast<std::uint64_t>(age.count())), 0};
}

// --- The present tier.

bool field_slot::is_in_store() const noexcept {
    return epoch_.where == tier::crdt || epoch_.where == tier::persistent;
}

consistency_level field_slot::promised_level() const noexcept {
    const policy& rules = field_.declared;
    // A field is demoted to `crdt` so that its updates need not wait.
    const bool keeps_declared = epoch_.where == tier::persistent || epoch_.where == rules.consistency();
    const durability_level declared = keeps_declared ? rules.durability() : durability_level::memory;
    if (declared == durability_level::replicated) {
        return consistency_level::nodes(rules.factor()).durable();
    }
    const bool needs_disk = declared == durability_level::disk || epoch_.where == tier::persistent;
    return needs_disk ? consistency_level::local.durable() : consistency_level::local;
}

void field_slot::learn(const tier_epoch& seen) noexcept {
    if (seen != epoch_ && (!is_recorded_ || seen > epoch_)) {
        epoch_ = seen;
        is_adopted_ = false;
    }
    is_recorded_ = true;
}

void field_slot::find_cell() {
    object_ = context_.store->find_object(*field_.stored, key_);
    if (object_ == nullptr) {
        summary_ = {std::nullopt, never};
        return;
    }
    index_ = object_->index();
    seen_change_ = object_->changed();
    summary_ = field_.cells->summarize(*object_);
    if (summary_.mark) {
        learn(*summary_.mark);
    }
}

void field_slot::refresh() {
    if (epoch_.where == tier::cache) {
        return;
    }
    // No two objects have the same change number.
    object_ = context_.store->table().find_at(index_);
    if (object_ == nullptr || object_->changed() != seen_change_) {
        find_cell();
    }
    if (seen_moves_ != context_.agreed.moves()) [[unlikely]] {
        seen_moves_ = context_.agreed.moves();
        if (const raft_field* const found = context_.agreed.find_lasting(key_)) {
            learn(found->epoch);
        }
    }
}

bool field_slot::is_ready() {
    refresh();
    return is_adopted_ && !(is_in_store() && context_.host.is_loading());
}

net::task<> field_slot::until_loaded(net::monotonic_time deadline) {
    try {
        co_await net::with_deadline(context_.host.caught_up(), deadline);
    } catch (const std::system_error& e) {
        if (net::is_canceled(e.code())) {
            throw;
        }
        throw refusal(
            e.code() == net::errc::timed_out
                ? "this node is still loading: check that run() is active, and that its peers are up"
                : e.what());
    }
}

net::task<> field_slot::until_ready(net::monotonic_time deadline) {
    while (!is_ready()) {
        if (context_.host.is_loading() && epoch_.where != tier::consensus) {
            co_await until_loaded(deadline);
        } else if (!context_.group.is_readable() && summary_.mark < epoch_) {
            // The state of a demoted field may be missing.
            co_await or_refuse(context_.group.allow_stale_read(time_left(deadline)));
        } else {
            adopt_epoch();
        }
    }
}

// --- Updates.

void field_slot::check_declaration() const {
    if (context_.schema.is_disputed(field_.index)) [[unlikely]] {
        throw_disputed();
    }
}

void field_slot::check_no_level(const consistency_level& wanted) const {
    if (!wanted.is_local()) [[unlikely]] {
        throw_no_levels();
    }
}

void field_slot::check_store() const {
    try {
        if (!context_.store->can_change(*field_.stored, key_)) [[unlikely]] {
            context_.store->check_change(*field_.stored, key_);
        }
        if (context_.store->is_time_provisional()) [[unlikely]] {
            if (const stored_object* const found = context_.store->find_object(*field_.stored, key_)) {
                context_.store->deadlines().check_start_anew(*found, found->deadline());
            }
        }
    } catch (const std::system_error& e) {
        throw refusal(e.what());
    }
}

void field_slot::expire_local() {
    if (local_deadline_ != net::no_deadline && context_.loop.now() >= local_deadline_) {
        local_deadline_ = net::no_deadline;
        has_local_changes_ = false;
        ++local_revision_;
        reset_local(nullptr);
    }
}

void field_slot::change_local(field_operation& change) {
    expire_local();
    if (const auto ttl = field_.declared.ttl()) {
        local_deadline_ = net::later(context_.loop.now(), *ttl);
    }
    has_local_changes_ = true;
    local_changed_at_ = context_.loop.now();
    ++local_revision_;
    change.apply_locally();
}

bool field_slot::change_cell(field_operation& change, bool is_awaited) {
    check_store();
    const bool had_delta = is_awaited && object_ != nullptr && field_.cells->has_delta(*object_);
    const std::optional<std::chrono::microseconds> ttl = field_.declared.ttl();
    // An earlier release of the program may have set a deadline, even if this one has no TTL.
    const std::uint64_t now = ttl || summary_.deadline != never ? context_.store->wall_time() : 0;
    const std::uint64_t deadline = ttl ? now + static_cast<std::uint64_t>(ttl->count()) : never;
    context_.store->table().locate(*field_.stored, key_, index_);
    change.apply_to_cell({*context_.store, object_, now, deadline});
    if (object_ != nullptr) {
        seen_change_ = object_->changed();
        summary_.deadline = deadline;
    } else {
        find_cell();
    }
    return is_awaited && !had_delta && object_ != nullptr && field_.cells->has_delta(*object_);
}

// The usual paths are all in this coroutine, since a nested one would cost more than the rest of a quick update.
net::task<update_result> field_slot::update(std::unique_ptr<field_operation> change, consistency_level wanted,
                                            net::nanoseconds timeout) {
    const net::monotonic_time deadline = net::later(context_.loop.now(), timeout);
    update_result result;
    try {
        if (!is_ready()) {
            co_await until_ready(deadline);
        }
        check_declaration();
        if (epoch_.where == tier::consensus) {
            std::optional<update_result> agreed = co_await update_raft(change.get(), wanted, deadline);
            if (!agreed) {
                co_return co_await update(std::move(change), wanted, time_left(deadline));
            }
            result = *std::move(agreed);
        } else if (is_in_store()) {
            const consistency_level promised = promised_level();
            check_disk(context_, promised);
            const bool has_own_delta = change_cell(*change, !promised.is_local() || !wanted.is_local());
            if (!promised.is_local()) {
                const acknowledgements kept =
                    co_await context_.host.acknowledge_writes(has_own_delta, promised, time_left(deadline));
                if (!kept) {
                    result = not_on_disk(kept);
                }
            }
            if (result && !wanted.is_local()) {
                result = co_await until_level(
                    context_.host.acknowledge_writes(has_own_delta, wanted, time_left(deadline)));
            }
        } else if (epoch_.where == tier::cache) {
            check_no_level(wanted);
            result = co_await update_cached(*change, deadline);
        } else {
            check_no_level(wanted);
            change_local(*change);
        }
    } catch (const refusal& why) {
        result = update_result::rejected(why.what());
    }
    context_.count(epoch_.where, result.outcome);
    if (result) [[likely]] {
        co_return update_result();
    }
    co_return named(std::move(result));
}

net::task<update_result> field_slot::update_cached(field_operation& change, net::monotonic_time deadline) {
    if (!change.is_blind()) {
        return swap_cached(&change, deadline);
    }
    const net::nanoseconds ttl = field_.declared.ttl().value_or(std::chrono::milliseconds(0));
    return context_.cache.put(key_, change.apply_to_cached({}), ttl, time_left(deadline));
}

net::task<update_result> field_slot::swap_cached(field_operation* change, net::monotonic_time deadline) {
    const net::nanoseconds ttl = field_.declared.ttl().value_or(std::chrono::milliseconds(0));
    for (;;) {
        const std::optional<cache_entry> before = co_await context_.cache.get(key_, time_left(deadline));
        encoded_state next = change->apply_to_cached(before ? encoded_view(before->value) : encoded_view());
        const std::uint64_t version = before ? before->version : 0;
        std::optional<update_result> result =
            co_await context_.cache.put_if(key_, version, std::move(next), ttl, time_left(deadline));
        if (result) {
            co_return *std::move(result);
        }
        if (context_.loop.now() >= deadline) {
            throw refusal("other nodes kept changing the field");
        }
        co_await net::yield();
    }
}

net::task<update_result> field_slot::invalidate(net::nanoseconds timeout) {
    if (epoch_.where != tier::cache) {
        co_return named(update_result::rejected("only a field with policy::cache can be invalidated"));
    }
    update_result result = co_await context_.cache.invalidate(key_, timeout);
    context_.count(tier::cache, result.outcome);
    co_return named(std::move(result));
}

net::task<update_result> field_slot::keep(std::uint64_t /*ticket*/, std::size_t /*write*/,
                                          net::nanoseconds /*timeout*/) {
    co_return named(update_result::rejected("the field is a CRDT, and has no conflicts"));
}

// --- Reads.

field_source field_slot::present() {
    if (epoch_.where == tier::local) {
        expire_local();
        return {{tier::local, false, local_revision_}};
    }
    if (epoch_.where == tier::consensus) {
        return raft_source();
    }
    if (epoch_.where == tier::cache) {
        const cache_entry* const found = context_.cache.find(key_);
        return found != nullptr ? field_source{{tier::cache, false, found->version}, nullptr, found->value}
                                : field_source{{tier::cache}};
    }
    if (object_ == nullptr || object_->is_removed() ||
        (summary_.deadline != never && context_.store->wall_time() >= summary_.deadline)) {
        return {{tier::crdt}};
    }
    return {{tier::crdt, false, seen_change_}, object_};
}

std::optional<field_source> field_slot::try_locate(const consistency_level& wanted) {
    if (!is_ready() || epoch_.where == tier::consensus || !wanted.is_local()) {
        return std::nullopt;
    }
    const field_source found = present();
    return found.at.is_empty && epoch_.where == tier::cache ? std::nullopt : std::optional(found);
}

net::task<field_source> field_slot::locate(consistency_level wanted, net::nanoseconds timeout) {
    try {
        co_return co_await fetch(wanted, net::later(context_.loop.now(), timeout));
    } catch (const refusal& why) {
        throw_unavailable(why);
    }
}

net::task<field_source> field_slot::fetch(consistency_level wanted, net::monotonic_time deadline) {
    // Each wait may end in a new epoch. The read then begins again, in the new tier.
    for (;;) {
        co_await until_ready(deadline);
        const tier_epoch began = epoch_;
        if (epoch_.where == tier::consensus) {
            co_await catch_up(deadline);
            co_await commit_late_changes(deadline);
        } else if (!is_in_store()) {
            check_no_level(wanted);
        } else if (!wanted.is_local()) {
            const acknowledgements fresh = co_await context_.host.read_barrier(wanted, time_left(deadline));
            if (!fresh) {
                throw refusal(to_string(fresh));
            }
        }
        if (epoch_.where == tier::cache) {
            std::optional<cache_entry> found = co_await context_.cache.get(key_, time_left(deadline));
            scratch_ = found ? std::move(found->value) : encoded_state();
            co_return field_source{{tier::cache, !found, found ? found->version : 0}, nullptr, scratch_};
        }
        if (is_ready() && epoch_ == began) {
            co_return present();
        }
    }
}

std::optional<field_source> field_slot::held() {
    if (!is_ready() || (epoch_.where == tier::consensus && !context_.group.is_readable())) {
        return std::nullopt;
    }
    field_source found = present();
    if (epoch_.where == tier::consensus) {
        if (std::optional<encoded_state> joined = with_late_changes(found.bytes)) {
            scratch_ = *std::move(joined);
            return field_source{{tier::consensus, false, found.at.number, seen_change_}, nullptr, scratch_};
        }
    }
    return found;
}

net::task<> field_slot::until_held(net::monotonic_time deadline) {
    try {
        co_await until_ready(deadline);
        if (epoch_.where == tier::consensus && !context_.group.is_readable()) {
            co_await or_refuse(context_.group.allow_stale_read(time_left(deadline)));
        }
    } catch (const refusal& why) {
        throw_unavailable(why);
    }
}

} // namespace phoenix::replication::agents::detail
