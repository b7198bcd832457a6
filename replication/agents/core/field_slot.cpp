#include <phoenix/replication/agents/core/field_slot.hpp>

#include <phoenix/replication/agents/core/cell_operations.hpp>
#include <phoenix/replication/agents/core/field_tiers.hpp>
#include <phoenix/replication/agents/core/watch_list.hpp>
#include <phoenix/replication/shard/write_tracing.hpp>

#include <fmt/format.h>

namespace phoenix::replication::agents::detail {

encoded_value field_conversion::down_exactly(std::string_view latest) const {
    std::string cause;
    try {
        if (encoded_value previous = down(latest); up(previous) == latest) {
            return previous;
        }
    } catch (const std::exception& e) {
        cause = fmt::format(" ({})", e.what());
    }
    throw refusal(errc::unsupported_type,
                  fmt::format("the previous version cannot express this value{}: upgrade all members, and "
                              "call node::finalize_upgrade() first",
                              cause));
}

field_slot::field_slot(field_context& context, const field_definition& field, std::string_view agent)
    : context_(context), field_(field), key_(key_of(field.name, agent)),
      tiers_(std::make_unique<field_tiers>(context, *this)) {}

field_slot::~field_slot() = default;

std::string field_slot::key_of(std::string_view field, std::string_view agent) {
    return std::string(field).append("/").append(agent);
}

node_id field_slot::node() const noexcept {
    return context_.store.self().node;
}

crdt::byte_writer& field_slot::buffer() noexcept {
    return context_.buffer;
}

crdt::timestamp field_slot::stamp() {
    return where() == tier::consensus ? tiers_->consensus.stamp() : tiers_->cell.stamp();
}

const shared_trace& field_slot::current_trace() const noexcept {
    return context_.host.tracing().hub()->current;
}

bool field_slot::is_pending() const noexcept {
    return context_.formats->is_pending(field_.format);
}

bool field_slot::has_copies() const {
    return tiers_->consensus.has_copies();
}

// --- The present tier.

tier field_slot::where() const noexcept {
    return tiers_->cell.epoch().where;
}

bool field_slot::is_ready() {
    tiers_->cell.refresh();

    return tiers_->cell.is_adopted && !(tiers_->cell.is_tier_of_cell() && context_.host.is_loading());
}

net::task<> field_slot::until_ready(net::monotonic_time deadline) {
    while (!is_ready()) {
        if ((context_.host.is_loading() || (!tiers_->cell.is_known() && must_join())) &&
            where() != tier::consensus) {
            co_await tiers_->cell.until_loaded(deadline);
        } else if (needs_group()) {
            co_await tiers_->consensus.until_replayed(deadline);
        } else {
            const tier_epoch began = tiers_->cell.epoch();
            const bool was_here = tiers_->cell.is_here();
            if (must_join()) {
                const std::function<void()> step = [this] {
                    join_into_cell();
                };
                co_await change_in_epoch(step, deadline);
            }
            if (tiers_->cell.epoch() == began && tiers_->cell.is_here() == was_here &&
                !tiers_->cell.is_adopted) {
                adopt_epoch();
            }
        }
    }
}

net::task<> field_slot::change_in_epoch(std::function<void()> step, net::monotonic_time deadline) {
    const tier_epoch began = tiers_->cell.epoch();
    const std::function<void()> guarded = [&] {
        if (tiers_->cell.epoch() == began) {
            step();
        }
    };
    const result<write_receipt> applied = co_await tiers_->cell.change(guarded, deadline);
    result<> kept = applied;
    if (applied && !tiers_->cell.is_here() && tiers_->local.has_changes() && tiers_->cell.has_disk()) {
        // This node is about to drop its local changes, which the crash of another node must not lose.
        kept = co_await tiers_->cell.home().acknowledge(*field_.stored, applied.value, true,
                                                        consistency_level::local.durable(), deadline);
    }
    if (!kept) {
        throw refusal(kept.error, kept.reason);
    }
}

bool field_slot::needs_group() const noexcept {
    // The state of a demoted field may be missing, or the epoch may have ended long ago.
    const bool changes_cell = where() != tier::consensus || tiers_->local.has_changes();
    return !tiers_->cell.is_marked() &&
           (!context_.group.is_readable() || (changes_cell && !context_.has_replayed));
}

bool field_slot::must_join() const noexcept {
    return tiers_->local.has_changes() || (where() != tier::consensus && !tiers_->cell.is_marked());
}

void field_slot::join_into_cell() {
    if (tiers_->cell.is_adopted) {
        return;
    }
    tiers_->local.hand_over();
    if (where() != tier::consensus && !tiers_->cell.is_marked()) {
        tiers_->cell.seed();
    }
}

void field_slot::adopt_epoch() {
    tiers_->local.begin_epoch();
    tiers_->consensus.begin_epoch();
    tiers_->cell.is_adopted = true;
    context_.watches.schedule(key_);
}

void field_slot::try_adopt_epoch() {
    if (is_ready() || (context_.host.is_loading() && where() != tier::consensus) || needs_group() ||
        (must_join() && !tiers_->cell.is_here())) {
        return;
    }
    try {
        join_into_cell();
        adopt_epoch();
    } catch (const refusal&) { // NOLINT(bugprone-empty-catch): the store refuses writes for now
    }
}

void field_slot::report_local(const void* delta) {
    context_.watches.add_local(key_, delta);
}

bool field_slot::has_stranded_changes() {
    if (tiers_->local.has_changes()) {
        tiers_->cell.refresh();
    }
    return tiers_->local.has_changes() && !tiers_->cell.is_adopted;
}

void field_slot::close() noexcept {
    context_.slots.erase(key_);
    try {
        if (has_stranded_changes()) {
            if (!tiers_->cell.is_here()) {
                throw refusal(errc::unavailable, "no replica of the field has taken them");
            }
            tiers_->local.hand_over();
            tiers_->local.begin_epoch();
        }
    } catch (const std::exception& e) {
        context_.loop.log(
            net::log_level::warning, "fields", "field_changes_dropped",
            "the local changes of a promoted field are lost, because its agent was closed before "
            "they could be handed over",
            {{"field", key_}, {"reason", e.what()}});
    }
}

net::task<bool> field_slot::confirm_epoch(net::nanoseconds timeout) {
    const net::monotonic_time deadline = net::later(context_.loop.now(), timeout);
    try {
        co_await tiers_->cell.until_node_loaded(deadline);
        co_await tiers_->consensus.until_replayed(deadline);
        co_await until_ready(deadline);
        check_declaration();
        field_cell& cell = tiers_->cell;
        // A copy that this node does not serve may have changes that no replica has yet.
        if (cell.home().is_in_transit()) {
            co_return false;
        }
        const tier_epoch confirmed = cell.epoch();
        const bool was_here = cell.is_here();
        const auto is_undisturbed = [&] {
            return context_.group.is_readable() && cell.epoch() == confirmed;
        };
        const std::function<void()> step = [&] {
            if (!is_undisturbed()) {
                throw refusal(errc::stale, "the field has moved");
            }
            // After a restart, the cell's mark tells this node the tier before the group can.
            cell.seed();
            if (confirmed.stage == epoch_stage::removed && where() == tier::local &&
                field_.cells->is_removable()) {
                // No node would ever read or remove the updates that were concurrent with the removal.
                field_removal removal(*this);
                cell.apply(removal, false);
            }
        };
        const result<write_receipt> seeded = co_await cell.change(step, deadline);
        result<> kept = seeded;
        if (seeded && cell.has_disk()) {
            kept = co_await cell.home().acknowledge(*field_.stored, seeded.value, true,
                                                    consistency_level::local.durable(), deadline);
        }
        if (!kept || cell.is_here() != was_here) {
            co_return false;
        }
        co_await tiers_->consensus.commit_late_changes(deadline);
        if (cell.is_here() != was_here) {
            co_return false;
        }
        std::vector<std::byte> command = raft_fields::encode(confirm_command{key_, confirmed, node()});
        const auto sent = co_await context_.group.propose(std::move(command), context_.time_left(deadline));
        co_return sent.is_ok();
    } catch (const refusal&) {
        co_return false;
    }
}

// --- Updates.

void field_slot::check_declaration() const {
    if (context_.schema.is_disputed(field_.index)) [[unlikely]] {
        throw refusal(errc::schema_mismatch, context_.schema.why_disputed(field_.index));
    }
}

void field_slot::check_level(const consistency_level& wanted) const {
    if (!wanted.is_local() && (where() == tier::local || where() == tier::cache)) [[unlikely]] {
        throw refusal(
            errc::invalid_options,
            fmt::format("the tier {} has no consistency levels: leave the level out, or choose another tier",
                        to_string(where())));
    }
}

net::task<result<>> field_slot::update(std::unique_ptr<field_operation> change, consistency_level wanted,
                                       net::nanoseconds timeout) {
    const net::monotonic_time deadline = net::later(context_.loop.now(), timeout);
    result<> status;
    try {
        do {
            if (!is_ready()) {
                co_await until_ready(deadline);
            }
            check_declaration();
            check_level(wanted);
            const bool had_value =
                has_shared_value() || (tiers_->cell.is_tier_of_cell() && !tiers_->cell.is_here());
            tier_backend::pending_update pending = tiers_->current().update(*change, wanted, deadline);
            if (pending) {
                status = co_await std::move(*pending);
                tiers_->cell.refresh();
            }
            if (had_value && !has_shared_value() && status.outcome != outcome::rejected &&
                !change->removes_agent()) [[unlikely]] {
                co_await context_.on_emptied(this, deadline);
            }
            if (!pending) {
                if (is_watched_ && tiers_->cell.home().space() != nullptr) [[unlikely]] {
                    context_.watches.schedule(key_);
                }
                context_.count(where(), outcome::ok);
                co_return result<>();
            }
        } while (status.error == errc::stale);
    } catch (const refusal& why) {
        status = result<>::rejected(why.error, why.what());
    }
    if (is_watched_) {
        // The update may have arrived in a snapshot, which the watches would notice only later.
        context_.watches.schedule(key_);
    }
    context_.count(where(), status.outcome);
    co_return named(std::move(status));
}

void field_slot::check_removal() {
    if (field_.cells->is_removable()) {
        return;
    }
    tiers_->cell.refresh();
    if (where() == tier::consensus ? has_copies() : tiers_->cell.has_value()) {
        throw refusal(
            errc::unsupported_type,
            fmt::format("expected a removable type, such as counter or set, found {}", field_.type));
    }
}

net::task<result<>> field_slot::remove(removal_scope scope, consistency_level wanted,
                                       net::nanoseconds timeout, shared_trace trace) {
    const net::monotonic_time deadline = net::later(context_.loop.now(), timeout);
    result<> status;
    try {
        co_await until_ready(deadline);
        if (where() == tier::consensus && !has_value()) {
            co_await tiers_->consensus.catch_up(deadline);
            co_await until_ready(deadline);
        }
        if (where() == tier::local && tiers_->cell.has_value()) {
            // The next handle on a demoted field would begin with the cell's value again.
            field_removal removal(*this, scope);
            const std::function<void()> step = [&] {
                tiers_->cell.apply(removal, false);
            };
            check_declaration();
            check_level(scope == removal_scope::field ? wanted : consistency_level::local);
            co_await change_in_epoch(step, deadline);
        }
    } catch (const refusal& why) {
        context_.count(where(), outcome::rejected);
        co_return named(result<>::rejected(why.error, why.what()));
    }
    if (scope == removal_scope::agent && !is_shared()) {
        wanted = consistency_level::local;
    }
    // A write would make the group and the store remember a field that they do not have.
    if (where() != tier::consensus || has_value() || (!wanted.is_local() && tiers_->consensus.is_known())) {
        std::unique_ptr<field_operation> removal = std::make_unique<field_removal>(*this, scope);
        removal->trace = std::move(trace);
        status = co_await update(std::move(removal), wanted, context_.time_left(deadline));
    }
    const bool keeps_tier = scope == removal_scope::field && where() != field_.declared.consistency();
    if (status.outcome == outcome::rejected || status.outcome == outcome::unknown || keeps_tier ||
        where() == tier::cache) {
        co_return status;
    }
    // The wait for a level may have used up the time.
    const net::monotonic_time end = status ? deadline : net::later(context_.loop.now(), timeout);
    const result<> released = co_await tiers_->consensus.release(end);
    if (status && !released) {
        status = named(result<>::unconfirmed(
            released.error,
            "the field is empty, but keeps its tier until it is removed again: " + released.reason));
    }
    co_return status;
}

net::task<result<bool>> field_slot::expire_after(std::optional<std::chrono::microseconds> time,
                                                 consistency_level wanted, net::nanoseconds timeout,
                                                 shared_trace trace) {
    const net::monotonic_time deadline = net::later(context_.loop.now(), timeout);
    if (time) {
        time = std::clamp<std::chrono::microseconds>(*time, {}, std::chrono::years(100));
    }
    try {
        co_await until_ready(deadline);
        check_declaration();
        check_level(wanted);
        if (tiers_->cell.epoch().number != 0) {
            throw refusal(errc::invalid_request, moved_expiry_advice);
        }
        if (!time && field_.declared.ttl()) {
            throw refusal(errc::invalid_request, "the field's policy has a TTL: use expire_after() instead");
        }
        const result<bool> found = co_await tiers_->current().expire_after(time, wanted, deadline, trace);
        if (is_watched_) {
            context_.watches.schedule(key_);
        }
        co_return result<bool>(named(found), found.value);
    } catch (const refusal& why) {
        co_return named(result<>::rejected(why.error, why.what()));
    }
}

net::task<result<>> field_slot::keep(std::uint64_t /*ticket*/, std::size_t /*write*/,
                                     net::nanoseconds /*timeout*/) {
    co_return named(result<>::rejected(errc::invalid_request, "the field is a CRDT, and has no conflicts"));
}

result<> field_slot::named(result<> status) const {
    if (!status) {
        status.reason.insert(0, key_ + ": ");
    }
    return status;
}

// --- Reads.

std::optional<field_source> field_slot::try_locate(const consistency_level& wanted) {
    if (!is_ready() || where() == tier::consensus || !wanted.is_local() ||
        (tiers_->cell.is_tier_of_cell() && !tiers_->cell.is_here())) {
        return std::nullopt;
    }
    const field_source found = tiers_->current().held();
    return found.at.is_empty && where() == tier::cache ? std::nullopt : std::optional(found);
}

net::task<result<field_source>> field_slot::locate(consistency_level wanted, net::nanoseconds timeout) {
    const net::monotonic_time deadline = net::later(context_.loop.now(), timeout);
    try {
        // Each wait may end in a new epoch. The read then begins again, in the new tier.
        for (;;) {
            co_await until_ready(deadline);
            check_level(wanted);
            const tier_epoch began = tiers_->cell.epoch();
            const field_source found = co_await tiers_->current().read(wanted, deadline);
            if (is_ready() && tiers_->cell.epoch() == began) {
                co_return result<field_source>::ok(found);
            }
        }
    } catch (const refusal& why) {
        co_return failed_read(why);
    }
}

std::optional<field_source> field_slot::held() {
    if (!is_ready() || tiers_->cell.is_missing() ||
        (where() == tier::consensus && !context_.group.is_readable())) {
        return std::nullopt;
    }
    return tiers_->current().held();
}

net::task<result<>> field_slot::until_held(net::monotonic_time deadline) {
    try {
        co_await until_ready(deadline);
        if (tiers_->cell.is_tier_of_cell() || tiers_->cell.is_missing()) {
            co_await tiers_->cell.until_loaded(deadline);
            co_await until_ready(deadline);
        }
        if (where() == tier::consensus && !context_.group.is_readable()) {
            co_await tiers_->consensus.until_readable(deadline);
        }
    } catch (const refusal& why) {
        co_return failed_read(why);
    }
    co_return result<>();
}

bool field_slot::is_shared() const noexcept {
    return where() != tier::local && where() != tier::cache;
}

bool field_slot::has_shared_value() const {
    return where() == tier::consensus ? tiers_->consensus.has_committed_value()
                                      : is_shared() && tiers_->cell.has_value();
}

bool field_slot::has_value() {
    try_adopt_epoch();
    if (where() == tier::consensus) {
        return tiers_->consensus.has_value();
    }
    return where() == tier::local ? tiers_->local.has_value() : has_shared_value();
}

write_times field_slot::times() const {
    write_times all;
    if (const stored_object* const object = tiers_->cell.object()) {
        all = field_.cells->times(*object).live();
    }
    if (const raft_field* const found = context_.agreed.find(key_)) {
        all.join(found->times);
    }
    return all;
}

result<> field_slot::failed_read(const refusal& why) const {
    return result<>::rejected(why.error, fmt::format("reading {}: {}", key_, why.what()));
}

void field_slot::throw_wrong_type() const {
    throw_error(errc::unknown_type,
                fmt::format("reading {}: expected a {}, but {}", key_, field_.type, wrong_type_advice));
}

} // namespace phoenix::replication::agents::detail
