#include "agents/fields/field_cell.hpp"

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/replication/detail/agents/field_base.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/error.hpp>

#include <algorithm>
#include <exception>
#include <utility>

namespace phoenix::replication::agents::detail {

namespace {

/// A loan of dots delays the replica's garbage collection. So it is short at first, and doubles with each attempt.
constexpr std::uint64_t first_loan_ms = 500;

[[nodiscard]] net::task<net::semaphore::permit> acquire_permit(net::semaphore* from) {
    co_return co_await from->acquire();
}

} // namespace

const stored_object* field_cell::find_unchanged(const object_store& in) const noexcept {
    // No two objects of a store have the same change number.
    const stored_object* const found = in.table().find_at(index_);
    return found != nullptr && seen_ == sighting(&in, in.self().incarnation, found->changed()) ? found
                                                                                               : nullptr;
}

const stored_object* field_cell::object_in(const object_store* in) const {
    if (in == nullptr) {
        return is_fetched_ && fetched_->version.change != 0 ? fetched_->object.get() : nullptr;
    }
    const stored_object* found = find_unchanged(*in);
    found = found != nullptr || index_ == no_index ? found : in->find_object(*field_.stored, key());
    return found != nullptr ? &in->use(*found) : nullptr;
}

void field_cell::note(const object_store* in, const stored_object& found) {
    const sighting now = in != nullptr ? sighting(in, in->self().incarnation, found.changed())
                                       : sighting(nullptr, 0, fetches_);
    revision_ += std::exchange(seen_, now) != now ? 1 : 0;
    summary_ = field_.cells->summarize(found);
    index_ = in != nullptr ? found.index() : no_index;
}

void field_cell::find(const object_store* in) {
    is_fetched_ = is_fetched_ && in == nullptr;
    const stored_object* const found = in != nullptr ? in->find_object(*field_.stored, key()) : object_in(in);
    if (found == nullptr) {
        index_ = no_index;
        summary_ = {never};
        return;
    }
    note(in, in != nullptr ? in->use(*found) : *found);
}

void field_cell::refresh() {
    if (const object_store* const in = store(); in == nullptr || find_unchanged(*in) == nullptr) {
        find(in);
    }
}

crdt::timestamp field_cell::stamp() const {
    return (is_changed_here() ? *store() : context_.store).stamp();
}

// --- Waiting.

net::task<> field_cell::until_loaded(field_call call) {
    if (context_.host.is_loading()) {
        co_await until_node_loaded(&context_, call.deadline);
    }
    const causal_token awaited = call.token != nullptr ? *call.token : causal_token();
    for (bool is_met = false; !is_met;) {
        refresh();
        const bool was_here = is_here();
        result<> fresh;
        if (!was_here) {
            fresh = co_await fetch(call.wanted, awaited, call.deadline);
        } else if (call.token != nullptr) {
            fresh = co_await home_.reach(awaited, call.deadline);
        }
        if (was_here && fresh && !call.wanted.is_local()) {
            fresh = co_await home_.read_barrier(call.wanted, call.deadline);
        }
        if (!fresh) {
            throw refusal(fresh.error, fresh.reason);
        }
        refresh();
        is_met = is_here() == was_here && is_known();
    }
}

std::shared_ptr<const unpacked_object> field_cell::decode(const cell_report& report) const {
    const object_type& type = *field_.stored;
    std::unique_ptr<unpacked_object> made = type.create(key());
    encoded_state state(view_of(report.state).begin(), view_of(report.state).end());
    if (report.version.change == 0) {
        crdt::byte_writer empty;
        made->write_state(empty);
        state = empty.take();
    } else if (report.type != 0 && report.type == type.previous_id()) {
        state = type.conversion()->from_previous(state);
    } else if (report.type != type.id()) {
        throw_error(errc::schema_mismatch, "expected a state in a known version of the type " + type.name());
    }
    made->read_packed(state);
    return made;
}

net::task<result<>> field_cell::fetch(consistency_level wanted, causal_token awaited,
                                      net::monotonic_time deadline, std::uint64_t loan_ms) {
    const std::shared_ptr<const fetched_cell> known = fetched_;
    fetched_cell answer{.object = nullptr, .version = {}, .token = std::move(awaited)};
    const cell_request request{context_.store.version_of(*field_.stored),
                               known ? known->version : cell_version(), loan_ms};
    const encoded_state argument = crdt::encode(request);
    const raw_options extras{.token = &answer.token, .preferred = replica_};
    const auto reply = co_await home_.call(context_.requests.read, operation_kind::query, key(), argument,
                                           wanted, deadline, extras);
    const result<cell_report> report = decode_reply<cell_report>(reply);
    if (!report) {
        co_return result<>::rejected(report.error, report.reason);
    }
    answer.version = report.value.version;
    try {
        answer.object =
            known && known->version.has_state_of(answer.version) ? known->object : decode(report.value);
    } catch (const std::exception& e) {
        co_return result<>::rejected(errc::schema_mismatch, e.what());
    }
    observe_stamp(context_.store, report.value.stamp);
    if (loan_ms > 0) {
        loan_ = answer.version;
    }
    if (fetched_ == nullptr || !fetched_->version.is_later_than(answer.version)) {
        fetches_ += fetched_ != nullptr && fetched_->version.has_state_of(answer.version) ? 0 : 1;
        replica_ = answer.version.copy.node;
        fetched_ = std::make_shared<const fetched_cell>(std::move(answer));
    }
    is_fetched_ = !is_here();
    co_return result<>();
}

net::task<> field_cell::until_node_loaded(field_context* context, net::monotonic_time deadline) {
    try {
        co_await net::with_deadline(context->host.caught_up(), deadline);
    } catch (const std::system_error& e) {
        rethrow_if_canceled(e);
        if (e.code() != net::errc::timed_out) {
            throw refusal(e.code(), e.what());
        }
        try {
            // A node that was removed will never finish loading.
            context->store.check_unfrozen("");
        } catch (const std::system_error& frozen) {
            throw refusal(frozen.code(), frozen.what());
        }
        throw refusal(errc::not_ready,
                      "this node is still loading: check that run() is active, and that its peers are up");
    }
}

// --- Values.

field_source field_cell::stored_value() const {
    const stored_object* const stored = object();
    // The readers of an empty log need its marks.
    if (stored == nullptr || !(has_value() || (summary_.is_empty && field_.cells->keeps_marks()))) {
        return {{tier::crdt}};
    }
    return {{tier::crdt, false, revision_}, stored};
}

// --- Monotonic reads.

void field_cell::raise(read_floor& floor) const {
    const object_store* const in = store();
    floor.copy = in != nullptr ? in->self() : fetched_->version.copy;
    floor.fetched = in != nullptr ? nullptr : fetched_;
}

bool field_cell::admit(read_floor& floor) const {
    const object_store* const in = store();
    if (in != nullptr && floor.copy == in->self() && floor.fetched == nullptr) [[likely]] {
        return true;
    }
    const fetched_cell* const before = floor.fetched.get();
    const bool is_same_copy = in != nullptr ? floor.copy == in->self()
                                            : before != nullptr && floor.copy == fetched_->version.copy &&
                                                  !before->version.is_later_than(fetched_->version);
    // A token names the whole shard. Comparing the states first keeps the loss of other cells from failing this one.
    const auto has_its_state = [&] {
        const stored_object* const shown = object();
        return before != nullptr && (before->version.change == 0 ||
                                     (shown != nullptr && field_.cells->leq(*before->object, *shown)));
    };
    if (floor.copy != crdt::replica_id() && !is_same_copy && !has_its_state()) {
        return false;
    }
    raise(floor);
    return true;
}

net::task<> field_cell::catch_up(read_floor* floor, net::monotonic_time deadline) {
    const read_floor before = *floor;
    const causal_token needed =
        before.fetched ? before.fetched->token : home_.token_since(before.copy.incarnation);
    const bool was_here = is_here();
    result<> reached;
    if (was_here) {
        reached = co_await home_.reach(needed, deadline);
    } else {
        const consistency_level any = consistency_level::local;
        reached = co_await fetch(any, needed, deadline);
    }
    if (reached.error == errc::invalid_token) {
        // No replica will ever be able to compare its copy with this floor.
        *floor = *floor == before ? read_floor() : *floor;
        throw refusal(
            errc::invalid_token,
            "the last read of this handle is too old to be compared: its next read may be an older one");
    }
    if (!reached) {
        throw refusal(errc::unavailable,
                      "expected a replica with the state that this handle has read at node " +
                          std::to_string(before.copy.node) + " (" + reached.reason +
                          "): if that is lost, open the agent again");
    }
    refresh();
    if (is_here() == was_here && is_known() && *floor == before) {
        raise(*floor);
    }
}

net::task<> field_cell::reach_floor(const field_operation* change, net::monotonic_time deadline) {
    if (change->floor == nullptr || change->is_blind()) {
        co_return;
    }
    // A function that started from an older value would replace the one that its caller has seen.
    read_floor needed = *change->floor;
    for (refresh(); !is_known() || !admit(needed);) {
        co_await catch_up(&needed, deadline);
    }
}

// --- Changes.

net::task<net::semaphore::permit> field_cell::until_sole_writer(net::monotonic_time deadline) {
    try {
        co_return co_await net::with_deadline(acquire_permit(&conditional_writer_), deadline);
    } catch (const std::system_error& e) {
        rethrow_if_canceled(e);
        throw refusal(errc::busy, "earlier updates of this field have not ended in time");
    }
}

bool field_cell::describe(field_operation& change, bool has_state, cell_write& request,
                          std::exception_ptr& failure) const {
    request = {context_.store.version_of(*field_.stored), slot_.node(), context_.next_write_time()};
    failure = nullptr;
    try {
        if (has_state) {
            cell_version& version = request.condition.emplace(fetched_->version);
            version.dots_floor = loan_.dots_floor;
            // The replica may only hide the content of an expired cell.
            crdt::detail::writer_facts facts{.is_masked =
                                                 version.is_expired || fetched_->object->has_restarts()};
            crdt::dot_clock clock{version.copy, version.dots_floor, version.dots_floor, loan_.dots_forgotten,
                                  &facts};
            const crdt::dot_clock::scope writing(clock);
            const scope_exit at_end(
                [&] { request.borrowed_dots = static_cast<std::uint32_t>(clock.last - clock.floor); });
            const cell_base base{*fetched_->object, version.copy, version.is_expired};
            static_cast<void>(change.describe(request.edit, &base));
        } else if (!change.describe(request.edit, nullptr)) {
            return false;
        }
    } catch (...) {
        failure = std::current_exception();
    }
    if (request.type == field_.stored->id()) {
        return true;
    }
    // Only states can be converted to the previous version.
    if (request.edit.what == cell_edit::action::delta) {
        request.edit.parts.front() = field_.values.conversion->down_exactly(request.edit.parts.front());
    }
    return request.edit.what != cell_edit::action::operations;
}

net::task<result<sent_update>> field_cell::send(field_operation* change, causal_token awaited,
                                                net::monotonic_time deadline) {
    if (context_.store.is_frozen()) {
        std::ignore = checked_store();
    }
    const consistency_level any = consistency_level::local;
    const operation_kind kind = change->may_add_data() ? operation_kind::update : operation_kind::shrink;
    std::optional<net::semaphore::permit> permit;
    cell_write request;
    std::exception_ptr failure;
    result<cell_written> written;
    // The replica must have the changes that were made in this node's copy, if there is one.
    awaited.merge(home_.receipt().token.value_or(causal_token()));
    causal_token token;
    if (conditional_writer_.available() == 0) {
        // An update that needs only one round trip would otherwise overtake an earlier one.
        permit = co_await until_sole_writer(deadline);
    }
    std::uint64_t loan_ms = first_loan_ms / 2;
    for (bool needs_state = false;; needs_state = true) {
        if (needs_state) {
            if (!permit) {
                permit = co_await until_sole_writer(deadline);
            }
            loan_ms = std::min(2 * loan_ms, cell_request::loan_ms_max);
            const result<> fresh = co_await fetch(any, awaited, deadline, loan_ms);
            if (!fresh && written.value.needs_state && context_.loop.now() >= deadline) {
                throw refusal(errc::conflict, "other nodes kept changing the field");
            }
            if (!fresh) {
                co_return fresh;
            }
            if (!is_here()) {
                co_await reach_floor(change, deadline);
            }
            if (!loan_.has_state_of(fetched_->version)) {
                continue; // a later read has brought another state
            }
        }
        if (!describe(*change, needs_state, request, failure)) {
            continue;
        }
        if (!needs_state) {
            permit.reset();
        }
        if (request.edit.what == cell_edit::action::none) {
            written =
                result<cell_written>::ok({.replica = replica_, .is_modification = change->is_modification});
            token = needs_state ? fetched_->token : awaited;
            break;
        }
        token = awaited;
        const encoded_state argument = crdt::encode(request);
        const raw_options extras{.token = &token, .preferred = replica_};
        const auto reply =
            co_await home_.call(context_.requests.write, kind, key(), argument, any, deadline, extras);
        written = decode_reply<cell_written>(reply);
        if (!written.value.needs_state) {
            break;
        }
    }
    if (failure) {
        std::rethrow_exception(failure);
    }
    if (!written) {
        co_return result<>(written);
    }
    replica_ = written.value.replica;
    change->is_modification = written.value.is_modification;
    result<sent_update> sent = result<sent_update>::ok({{replica_, token}, written.value.has_own_delta});
    if (is_here()) {
        // The caller's next read uses this node's copy.
        const result<> reached = co_await home_.reach(token, deadline);
        if (!reached) {
            co_return result<>::unconfirmed(errc::level_not_met,
                                            "the update has not reached this node's copy in time");
        }
    } else if (slot_.is_watched()) {
        // The subscribers of this node get its updates by the end of the next round, or else from the replica.
        [[maybe_unused]] const result<> shown = co_await fetch(any, token, deadline);
    }
    refresh();
    co_return sent;
}

object_store& field_cell::checked_store() const {
    // A node that stops, or was fenced, refuses changes wherever the cell is.
    object_store& in = context_.store.is_frozen() ? context_.store : *store();
    try {
        if (!in.can_change(*field_.stored, key())) [[unlikely]] {
            in.check_change(*field_.stored, key());
        }
        if (in.is_time_provisional()) [[unlikely]] {
            if (const stored_object* const found = in.find_object(*field_.stored, key())) {
                in.deadlines().check_start_anew(*found, found->deadline());
            }
        }
        return in;
    } catch (const std::system_error& e) {
        throw refusal(e.code(), e.what());
    }
}

// An update keeps a chosen deadline, but not one from the TTL of an earlier release. Only chosen deadlines are odd.

std::uint64_t field_cell::chosen_deadline(std::optional<std::chrono::microseconds> time) const {
    return time ? (context_.store.wall_time() + static_cast<std::uint64_t>(time->count()) - 1) | 1U : never;
}

std::uint64_t field_cell::deadline_after_update(std::uint64_t now) const noexcept {
    if (const std::optional<std::chrono::microseconds> ttl = field_.declared.ttl()) {
        return (now + static_cast<std::uint64_t>(ttl->count())) / 2 * 2;
    }
    return has_deadline() && summary_.deadline % 2 == 1 && now < summary_.deadline ? summary_.deadline
                                                                                   : never;
}

bool field_cell::apply(field_operation& change, write_time time, bool is_awaited) {
    object_store& in = checked_store();
    const stored_object* const before = object_in(&in);
    const bool had_delta = is_awaited && before != nullptr && field_.cells->has_delta(*before);
    const std::uint64_t now = field_.declared.ttl() || summary_.deadline != never ? in.wall_time() : 0;
    const cell_change step{in, before, now, deadline_after_update(now), time};
    in.table().locate(*field_.stored, key(), index_);
    try {
        change.apply_to_cell(step);
    } catch (const std::system_error& e) {
        // The store undoes a change that the previous version of a type cannot express.
        if (e.code() != errc::unsupported_type) {
            throw;
        }
        throw refusal(e.code(), e.what());
    }
    if (before != nullptr) {
        note(&in, *before);
    } else {
        find(&in);
    }
    return is_awaited && !had_delta && index_ != no_index && field_.cells->has_delta(*object());
}

} // namespace phoenix::replication::agents::detail
