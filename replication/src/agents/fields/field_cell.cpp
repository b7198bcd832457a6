#include "agents/fields/field_cell.hpp"

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/replication/detail/agents/field_base.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/error.hpp>

namespace phoenix::replication::agents::detail {

const stored_object* field_cell::find_unchanged(const object_store& in) const noexcept {
    // No two objects of a store have the same change number.
    const stored_object* const found = in.table().find_at(index_);
    return found != nullptr && seen_ == sighting(&in, in.self().incarnation, found->changed()) ? found
                                                                                               : nullptr;
}

const stored_object* field_cell::object() const {
    const object_store* const in = store();
    if (in == nullptr) {
        return is_fetched_ ? remote_->object() : nullptr;
    }
    const stored_object* found = find_unchanged(*in);
    found = found != nullptr || index_ == no_index ? found : in->find_object(*field_.stored, key());
    return found != nullptr ? &in->use(*found) : nullptr;
}

void field_cell::note(const object_store* in, const stored_object& found) {
    const sighting now = in != nullptr ? sighting(in, in->self().incarnation, found.changed())
                                       : sighting(nullptr, 0, remote_->revision());
    revision_ += std::exchange(seen_, now) != now ? 1 : 0;
    summary_ = field_.cells->summarize(found);
    index_ = in != nullptr ? found.index() : no_index;
}

void field_cell::find() {
    const object_store* const in = store();
    is_fetched_ = is_fetched_ && (in == nullptr || in == draft_);
    const stored_object* const found = in != nullptr ? in->find_object(*field_.stored, key()) : object();
    if (found == nullptr) {
        index_ = no_index;
        summary_ = {never};
        return;
    }
    note(in, in != nullptr ? in->use(*found) : *found);
}

void field_cell::refresh() {
    if (const object_store* const in = store(); in == nullptr || find_unchanged(*in) == nullptr) {
        find();
    }
}

bool field_cell::has_disk() const {
    return home_.store() != nullptr || remote_ == nullptr ? context_.has_disk : remote_->has_disk();
}

crdt::timestamp field_cell::stamp() const {
    object_store* const in = store();
    return (in != nullptr ? *in : context_.store).stamp();
}

// --- Waiting.

remote_cell& field_cell::remote() {
    if (remote_ == nullptr) {
        remote_ = std::make_unique<remote_cell>(context_, field_, *this);
    }
    return *remote_;
}

net::task<> field_cell::until_loaded(net::monotonic_time deadline, consistency_level wanted) {
    if (context_.host.is_loading()) {
        co_await until_node_loaded(deadline);
    }
    const causal_token anything;
    for (bool is_met = false; !is_met;) {
        refresh();
        const bool was_here = is_here();
        result<> fresh;
        if (!was_here) {
            fresh = co_await fetch(wanted, anything, deadline);
        } else if (!wanted.is_local()) {
            fresh = co_await home_.read_barrier(wanted, deadline);
        }
        if (!fresh) {
            throw refusal(fresh.error, fresh.reason);
        }
        refresh();
        is_met = is_here() == was_here && is_known();
    }
}

net::task<result<>> field_cell::fetch(consistency_level wanted, causal_token awaited,
                                      net::monotonic_time deadline) {
    result<> fresh = co_await remote().fetch(wanted, std::move(awaited), deadline);
    is_fetched_ = (is_fetched_ || fresh.is_ok()) && !is_here();
    co_return fresh;
}

net::task<result<>> field_cell::reach(causal_token awaited, net::monotonic_time deadline) {
    const net::nanoseconds timeout = context_.time_left(deadline);
    for (;;) {
        const bool was_here = is_here();
        result<> reached;
        if (was_here) {
            reached = co_await home_.reach(awaited, deadline);
        } else {
            reached = co_await remote().fetch(consistency_level::local, awaited, deadline);
            if (reached) {
                remote_->insist_on_token(net::later(context_.loop.now(), timeout));
            }
        }
        if (!reached || is_here() == was_here) {
            co_return reached;
        }
    }
}

causal_token field_cell::shown_token() const {
    return is_here() || remote_ == nullptr ? home_.token() : remote_->token();
}

causal_token field_cell::token() {
    causal_token issued = shown_token();
    is_named_ = true;
    if (lacks_receipt_ && !is_here()) {
        throw_error(
            errc::unavailable,
            "making a token: expected the copy in which " + key() +
                " was updated, but its shard has left this node: call token() right after the update");
    }
    // The copy or the replica behind `issued` need not be the one that has taken the writes.
    if (!home_.covers(written_)) {
        issued.merge(written_);
    }
    if (std::exchange(lacks_receipt_, false)) {
        written_ = issued;
    }
    return issued;
}

void field_cell::note_write(const write_receipt& written) {
    if (home_.space() == nullptr) {
        return; // the ordinary objects stay here
    }
    // Named writes are kept until now, for other users of the agent. If they were kept for ever, one that was lost
    // with its replica would make all later tokens unreachable.
    if (std::exchange(is_named_, false)) {
        written_ = causal_token();
        lacks_receipt_ = false;
    }
    if (written.token) {
        written_.merge(*written.token);
    } else {
        lacks_receipt_ = true;
    }
}

net::task<> field_cell::until_node_loaded(net::monotonic_time deadline) {
    try {
        co_await net::with_deadline(context_.host.caught_up(), deadline);
    } catch (const std::system_error& e) {
        rethrow_if_canceled(e);
        if (e.code() != net::errc::timed_out) {
            throw refusal(e.code(), e.what());
        }
        throw refusal(errc::not_ready,
                      "this node is still loading: check that run() is active, and that its peers are up");
    }
}

// --- Values.

field_source field_cell::stored_value() const {
    const stored_object* const stored = object();
    if (stored == nullptr || !has_value()) {
        return {{tier::crdt}};
    }
    return {{tier::crdt, false, revision_}, stored};
}

// --- Changes.

net::task<result<write_receipt>> field_cell::change(std::function<void()> step,
                                                    net::monotonic_time deadline) {
    if (!can_change_now()) {
        if (context_.store.is_frozen()) {
            std::ignore = checked_store();
        }
        result<write_receipt> applied = co_await remote().change(step, deadline);
        if (applied && applied.value.token && applied.value.replica != context_.store.self().node) {
            // If this node has a copy, too, the caller's next read uses that one.
            const causal_token& written = *applied.value.token;
            const result<> reached = co_await home_.reach(written, deadline);
            if (!reached) {
                applied = result<>::unconfirmed(errc::level_not_met,
                                                "the update has not reached this node's copy in time");
            }
        }
        // At the deadline, it is better to overtake a borrower than to fail.
        if (applied.outcome != outcome::rejected || !is_here()) {
            refresh();
            co_return applied;
        }
    }
    refresh();
    step();
    co_return result<write_receipt>::ok(home_.receipt());
}

void field_cell::with_draft(object_store& draft, const std::function<void()>& steps) {
    // Two drafts may have the same address, identity and change numbers.
    const scope_exit at_end([this] {
        draft_ = nullptr;
        seen_ = {};
        find();
    });
    draft_ = &draft;
    seen_ = {};
    is_fetched_ = true;
    steps();
}

object_store& field_cell::checked_store() const {
    // A node that stops, or was fenced, refuses changes wherever the cell is.
    object_store& in = context_.store.is_frozen() ? context_.store : *store();
    try {
        check_cell_change(in, *field_.stored, key());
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

bool field_cell::apply(field_operation& change, bool is_awaited) {
    object_store& in = checked_store();
    const stored_object* const before = object();
    const bool had_delta = is_awaited && before != nullptr && field_.cells->has_delta(*before);
    const std::uint64_t now = field_.declared.ttl() || summary_.deadline != never ? in.wall_time() : 0;
    const cell_change step{
        in, before, now, deadline_after_update(now), {slot_.node(), context_.next_write_time()}};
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
        find();
    }
    return is_awaited && !had_delta && index_ != no_index && field_.cells->has_delta(*object());
}

} // namespace phoenix::replication::agents::detail
