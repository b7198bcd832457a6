#include "agents/fields/raft_backend.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/error.hpp>

#include "raft/consensus/consensus.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

namespace phoenix::replication::agents::detail {

namespace {

constexpr std::chrono::milliseconds voters_poll(10);
constexpr std::chrono::milliseconds resolve_pause(20);
constexpr std::chrono::milliseconds claim_length_min(200);

constexpr const char* not_in_group =
    "this node is not in the fields' Raft group: in a new cluster, set bootstrap_expect or "
    "call node_admin::bootstrap(); or else wait until the group's leader is linked to this node";

/// Limits for the work of building a shared commit in one turn. Each update counts with the size of the whole state.
constexpr std::size_t shared_updates_max = 256;
constexpr std::size_t shared_bytes_max = raft::command_bytes_max;

[[nodiscard]] std::size_t voters_in(const raft::group& group) noexcept {
    const raft::consensus* const core = group.core();
    return core != nullptr ? core->log().members().voters.size() : 0;
}

/// An upper bound for the size of a transaction without its keys and its record.
constexpr std::size_t transaction_overhead = 128;

} // namespace

agreed_field decode_agreed(std::string_view value) {
    try {
        return crdt::decode<agreed_field>(view_of(value));
    } catch (const crdt::decode_error&) {
        return {.state = std::string(value)};
    }
}

// --- Reads.

encoded_value raft_backend::latest_state(const agreed_field& stored) const {
    if (stored.state.empty() || stored.type == field_.stored->id()) {
        return stored.state;
    }
    if (stored.type != field_.stored->previous_id() || stored.type == 0 || !field_.values.conversion) {
        slot_.throw_wrong_type();
    }
    return field_.values.conversion->up(stored.state);
}

field_source raft_backend::source_of(std::string_view value, raft::log_index revision) {
    if (state_revision_ != revision) {
        state_ = latest_state(decode_agreed(value));
        state_revision_ = revision;
    }
    return {{tier::consensus, false, revision.value}, nullptr, view_of(state_)};
}

field_source raft_backend::committed_value() {
    const auto* const found = context_.agreed_copy.records().find(slot_.key());
    return found != nullptr ? source_of(found->value.text, found->revision) : field_source{{tier::consensus}};
}

std::optional<field_source> raft_backend::held() {
    return context_.group.is_readable() ? std::optional(committed_value()) : std::nullopt;
}

net::task<field_source> raft_backend::read(field_call call) {
    // A token names no commit, so only a linearizable read is sure to see those of its client.
    if (call.token != nullptr && call.wanted.is_local()) {
        call.wanted = consistency_level::majority;
    }
    if (call.wanted.which() == consistency_level::kind::majority && !call.wanted.is_durable()) {
        co_await until_enough_voters(call.deadline);
    }
    const call_options options(call.wanted, context_.time_left(call.deadline));
    const result<> fresh = co_await context_.group.catch_up(options);
    if (!fresh) {
        throw refusal(fresh.error, voters_in(context_.group) == 0 ? not_in_group : fresh.reason);
    }
    co_return committed_value();
}

crdt::version_vector raft_backend::times() {
    const raft::kv_value* const found = context_.agreed_copy.find(slot_.key());
    return found != nullptr ? decode_agreed(found->text).times : crdt::version_vector();
}

std::vector<node_id> raft_backend::replicas() const {
    const raft::group_status group = context_.group.status();
    // A node is listed twice while its disk is being replaced.
    std::set<node_id> nodes;
    for (const raft::member& each : group.members.all()) {
        nodes.insert(each.id.node);
    }
    return {nodes.begin(), nodes.end()};
}

bool raft_backend::has_enough_voters() const {
    // A commit must need as many nodes as it would in a group that has `factor` voters. This also keeps a group that
    // was bootstrapped by mistake, and has found no other member, from answering.
    const std::size_t voters = voters_in(context_.group);
    const std::size_t factor = field_.declared.factor();
    return voters > 0 && (voters >= factor || voters / 2 >= context_.at_most_members(factor) / 2);
}

net::task<> raft_backend::until_enough_voters(net::monotonic_time deadline) {
    while (!has_enough_voters()) {
        if (context_.loop.now() < deadline) {
            co_await net::sleep_for(voters_poll);
            continue;
        }
        const std::size_t voters = voters_in(context_.group);
        if (context_.group.core() == nullptr) {
            throw refusal(errc::not_ready, "this node is not running: await node::run() beside this task");
        }
        if (voters == 0 && !context_.schema.has_links() && field_.declared.factor() > 1) {
            throw refusal(errc::unavailable, "this node has no link to a peer: see the warnings in its log");
        }
        if (voters == 0) {
            throw refusal(errc::unavailable, not_in_group);
        }
        throw refusal(errc::unavailable,
                      fmt::format("the replication factor is {}, but the number of voters is {}: start more "
                                  "nodes, or lower the factor",
                                  field_.declared.factor(), voters));
    }
}

// --- Updates.

crdt::timestamp raft_backend::stamp() {
    // In a type such as lww_map, a later commit must win even if its writer's clock is behind. The node's own clock is
    // left alone, so that a wrong time in one field cannot spread to other objects.
    const crdt::timestamp successor{stamp_.wall_us, stamp_.logical + 1};
    stamp_ = std::max(context_.store.stamp(), successor);
    return stamp_;
}

void raft_backend::clear(draft& target, encoded_view state, std::uint64_t writer) const {
    const encoded_state marks = field_.cells->marks_in(state);
    if (marks.empty() || context_.mark_retention == net::nanoseconds(0)) {
        target = {{}, expiry::never(), true};
        return;
    }
    agreed_field next{.type = context_.store.version_of(*field_.stored),
                      .stamp = std::max(target.field.stamp, stamp_),
                      .writer = writer,
                      .has_only_marks = true};
    next.state = next.type == field_.stored->id() ? encoded_value(text_of(marks))
                                                  : field_.values.conversion->down_exactly(text_of(marks));
    // Further trims of an empty log must not prolong its marks.
    if (next.type != target.field.type || next.state != target.field.state) {
        target = {std::move(next), expiry::after(context_.mark_retention), true};
    }
}

void raft_backend::clear(draft& target) const {
    const std::uint64_t type = target.field.type;
    const bool is_readable = type == field_.stored->id() ||
                             (type == field_.stored->previous_id() && type != 0 && field_.values.conversion);
    const encoded_value state =
        field_.cells->keeps_marks() && is_readable ? latest_state(target.field) : encoded_value();
    clear(target, view_of(state), target.field.writer);
}

void raft_backend::apply(field_operation& change, draft& target) {
    if (change.is_removal()) {
        return clear(target);
    }
    const agreed_field& before = target.field;
    stamp_ = before.stamp;
    agreed_field next{.type = context_.store.version_of(*field_.stored),
                      .writer = before.state.empty() ? context_.next_writer() : before.writer,
                      .times = before.times,
                      .is_deadline_chosen = before.is_deadline_chosen};
    const encoded_value present = latest_state(before);
    const encoded_state state = change.apply_to_raft(view_of(present), {0, next.writer});
    if (field_.cells->is_empty(state)) {
        return clear(target, state, next.writer);
    }
    next.state = next.type == field_.stored->id() ? encoded_value(text_of(state))
                                                  : field_.values.conversion->down_exactly(text_of(state));
    if (!change.is_modification && next.type == before.type && next.state == before.state) {
        return;
    }
    next.stamp = stamp_;
    const std::optional<std::chrono::milliseconds> ttl = field_.declared.ttl();
    const bool sets_deadline = change.is_modification && (ttl || !before.is_deadline_chosen);
    if (change.is_modification) {
        write_time{slot_.node(), context_.next_write_time()}.add_to(next.times);
        next.is_deadline_chosen = !sets_deadline;
    }
    const std::size_t bytes = next.state.size() + crdt::encode(next.times).size() + 4 * slot_.key().size();
    if (bytes + transaction_overhead > raft::command_bytes_max) {
        throw refusal(errc::limit_exceeded,
                      fmt::format("expected a state that fits into a command of {} bytes, found {} bytes",
                                  raft::command_bytes_max, next.state.size()));
    }
    target.field = std::move(next);
    target.is_changed = true;
    if (sets_deadline) {
        target.ends = ttl ? expiry::after(*ttl) : expiry::never();
    }
}

tier_backend::pending_update raft_backend::update(field_operation& change, const field_call& call) {
    return commit_operation(&change, call);
}

net::task<result<>> raft_backend::commit_operation(field_operation* change, field_call call) {
    const step work = [this, change](draft& target) {
        apply(*change, target);
    };
    const result<raft::operation_id> status = co_await submit(work, call);
    change->proposal = status.value;
    if (status && change->is_modification && field_.declared.durability() == durability_level::replicated &&
        voters_in(context_.group) / 2 < field_.declared.factor() / 2) {
        co_return too_few_members();
    }
    co_return status;
}

net::task<result<bool>> raft_backend::expire_after(std::optional<std::chrono::microseconds> time,
                                                   field_call call) {
    const expiry ends = time ? expiry::after(*time) : expiry::never();
    bool exists = false;
    const step work = [&](draft& target) {
        exists = !target.field.state.empty() && !target.field.has_only_marks;
        if (exists && ends.lifetime().count() == 0) {
            // A later update of the same commit must begin with an empty field, and not inherit this deadline.
            clear(target);
        } else if (exists) {
            target.field.is_deadline_chosen = target.is_changed = true;
            target.ends = ends;
        }
    };
    const result<> status = co_await submit(work, call);
    co_return result<bool>(status, exists && status.outcome != outcome::rejected);
}

bool raft_backend::meets(const consistency_level& wanted) const noexcept {
    using kind = consistency_level::kind;
    return (wanted.which() == kind::local || wanted.which() == kind::majority) &&
           (!wanted.is_durable() || context_.group.is_durable());
}

// --- Commits.

void raft_backend::waiting_update::end(result<raft::operation_id> found) {
    if (work) {
        work = nullptr;
        status = std::move(found);
        if (failure && !status) {
            status = result<>::rejected(status.error, status.reason);
        }
        has_ended.set();
    }
}

net::task<result<raft::operation_id>> raft_backend::submit(step work, field_call call) {
    if (!meets(call.wanted)) {
        throw_error(errc::invalid_options, slot_.key() +
                                               ": a commit has a majority of the voters, and is "
                                               "durable only with a directory: leave the level out");
    }
    co_await until_enough_voters(call.deadline);
    if (context_.tasks == nullptr) {
        throw refusal(errc::not_ready, "this node is not running: await node::run() beside this task");
    }
    const std::shared_ptr<waiting_update> own = waiting_.emplace_back(std::make_shared<waiting_update>());
    own->deadline = call.deadline;
    own->work = std::move(work);
    const scope_exit leave([&own] { own->work = nullptr; });
    // The commits run in a task of their own, so that the cancellation of one update does not harm the others.
    if (!is_running_) {
        context_.tasks->spawn(run(context_.slots.at(slot_.key()).lock(), this));
        is_running_ = true;
    }
    net::event_timer timer(context_.loop, own->has_ended);
    timer.set(call.deadline);
    do {
        co_await own->has_ended.wait();
        own->has_ended.reset();
    } while (own->work && own->is_sent);
    if (own->work) {
        throw refusal(errc::busy, "other updates of this field have not ended in time");
    }
    if (own->status && own->failure) {
        std::rethrow_exception(own->failure);
    }
    co_return own->status;
}

net::task<> raft_backend::run([[maybe_unused]] std::shared_ptr<field_slot> slot, raft_backend* self) {
    const scope_exit at_end([self] {
        self->is_running_ = false;
        for (const auto& each : std::exchange(self->waiting_, {})) {
            each->end(result<>{each->is_sent ? outcome::unknown : outcome::rejected, errc::unavailable,
                               "this node is stopping"});
        }
    });
    const auto drop_ended = [self] {
        const net::monotonic_time now = self->context_.loop.now();
        self->waiting_.remove_if([now](const auto& each) { return !each->work || each->deadline <= now; });
        return self->waiting_.empty();
    };
    for (bool has_won = true; !drop_ended();) {
        if (!has_won || !self->oldest_claim().empty()) {
            const net::monotonic_time latest =
                std::ranges::max(self->waiting_, {}, &waiting_update::deadline)->deadline;
            co_await self->claim(latest);
        }
        if (!drop_ended()) {
            has_won = co_await self->attempt();
        }
    }
}

raft::kv::transaction raft_backend::prepare(update_list& batch) {
    // The first attempt saves a round trip by assuming that this node's copy is up to date.
    const std::string& key = slot_.key();
    const raft::kv::item before = context_.agreed_copy.item_of(key, context_.agreed_copy.records().find(key));
    draft next{before.revision != raft::kv::absent ? decode_agreed(before.value) : agreed_field(),
               std::nullopt};
    std::size_t bytes = 0;
    for (const auto& each : waiting_) {
        if (bytes > shared_bytes_max || batch.size() == shared_updates_max) {
            break;
        }
        batch.push_back(each);
        each->is_sent = true;
        each->failure = nullptr;
        try {
            // An earlier function may have cancelled this update.
            if (each->work) {
                each->work(next);
            }
        } catch (...) {
            each->failure = std::current_exception();
        }
        bytes += next.field.state.size();
    }
    raft::kv::transaction steps;
    steps.expect(key, before.revision);
    if (next.is_changed && next.field.state.empty()) {
        steps.remove(key);
    } else if (next.is_changed) {
        const std::vector<std::byte> value = crdt::encode(next.field);
        next.ends ? steps.put(key, text_of(value), *next.ends) : steps.put(key, text_of(value));
    }
    if (const std::string own = own_claim(); context_.agreed_copy.find(own) != nullptr) {
        steps.remove(own).remove(claim_marker());
    } else {
        steps.expect(claim_marker(), raft::kv::absent);
    }
    return steps;
}

net::task<bool> raft_backend::attempt() {
    update_list batch;
    const raft::kv::transaction steps = prepare(batch);
    // Only a call that has returned knows the id of its proposal. So each call ends at the earliest deadline.
    const auto earliest = [&batch] {
        return std::ranges::min(batch, {}, &waiting_update::deadline)->deadline;
    };
    net::monotonic_time until = earliest();
    result<raft::kv::receipt> sent = co_await context_.agreed.commit(steps, context_.time_left(until));
    const raft::operation_id id = sent.value.id;
    for (bool is_resolved = false;; is_resolved = true) {
        const net::monotonic_time now = context_.loop.now();
        const bool is_unknown = sent.outcome == outcome::unknown;
        const bool has_lost = sent.error == errc::conflict;
        const bool can_go_on = has_lost || (!sent && (now >= until || (is_resolved && !is_unknown)));
        const bool can_settle = is_unknown && sent.error != errc::outcome_expired;
        for (const auto& each : batch) {
            each->is_sent = is_unknown;
            // The kv settles a commit only until the earliest deadline, and resolve() gives up with its leader.
            const bool waits = can_settle && (is_resolved || each->deadline > until);
            if (has_lost && now >= each->deadline) {
                each->end(result<>::rejected(errc::conflict, "other nodes kept changing the field"));
            } else if (!(can_go_on || waits) || now >= each->deadline) {
                each->end({sent, is_unknown ? id : raft::operation_id()});
            }
        }
        batch.remove_if([](const auto& each) { return !each->work; });
        if (!is_unknown || batch.empty()) {
            co_return !has_lost;
        }
        const bool has_failed_early = now < until;
        until = earliest();
        if (has_failed_early) {
            const net::nanoseconds pause =
                std::min<net::nanoseconds>(resolve_pause, context_.time_left(until));
            co_await net::sleep_for(pause);
        }
        sent = co_await context_.agreed.resolve(id, context_.time_left(until));
    }
}

// --- Claims.

std::string raft_backend::claim_prefix() const {
    // No key of a field begins like this. The length keeps the claims of longer keys out.
    return fmt::format("?{}:{}", slot_.key().size(), slot_.key());
}

std::string raft_backend::claim_marker() const {
    return "!" + slot_.key();
}

std::string raft_backend::own_claim() const {
    return fmt::format("{}{}", claim_prefix(), slot_.node());
}

std::string raft_backend::oldest_claim() const {
    const std::string prefix = claim_prefix();
    const auto& records = context_.agreed_copy.records();
    std::string key;
    raft::log_index oldest;
    for (auto each = records.lower_bound(prefix); each != records.end() && each->first.starts_with(prefix);
         ++each) {
        if (key.empty() || each->second.revision < oldest) {
            key = each->first;
            oldest = each->second.revision;
        }
    }
    return key;
}

net::task<> raft_backend::claim(net::monotonic_time deadline) {
    const std::string own = own_claim();
    net::event changed;
    const auto wake = [&changed](auto&&... /*events*/) {
        changed.set();
    };
    const subscription claims = context_.agreed.on_change_prefix(claim_prefix(), wake, wake);
    net::event_timer timer(context_.loop, changed);
    // A node that is cut off sees no claim end. Its commit then finds out why.
    const raft::consensus* const core = context_.group.core();
    const net::nanoseconds round_trips = core != nullptr ? core->election_timeout() : net::nanoseconds(0);
    const std::chrono::milliseconds length =
        std::max(claim_length_min, std::chrono::ceil<std::chrono::milliseconds>(round_trips));
    deadline = std::min(deadline, net::later(context_.loop.now(), 4 * length));
    timer.set(deadline);
    while (oldest_claim() != own && context_.loop.now() < deadline) {
        if (context_.agreed_copy.find(own) != nullptr) {
            changed.reset();
            co_await changed.wait();
            continue;
        }
        raft::kv::transaction steps;
        steps.put(own, {}, expiry::after(length)).put(claim_marker(), {}, expiry::after(length));
        const result<> sent = co_await context_.agreed.commit(steps, context_.time_left(deadline));
        if (!sent) {
            break;
        }
    }
}

} // namespace phoenix::replication::agents::detail
