#include <phoenix/replication/agents/core/field_cell.hpp>

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/replication/core/error.hpp>

namespace phoenix::replication::agents::detail {

namespace {

/// The store undoes a change that the previous version of a type cannot express.
template <class Change>
void refuse_if_unsupported(const Change& change) {
    try {
        change();
    } catch (const std::system_error& e) {
        if (e.code() != errc::unsupported_type) {
            throw;
        }
        throw refusal(e.code(), e.what());
    }
}

} // namespace

void field_cell::learn(const tier_epoch& seen) noexcept {
    if (seen != epoch_ && (!is_recorded_ || seen > epoch_)) {
        // The first write in the group, and the end of a removal, leave the value where it is.
        const bool stays = seen.where == epoch_.where && seen.number == 0 &&
                           (seen.where == tier::consensus || seen.stage == epoch_stage::forgotten);
        epoch_ = seen;
        is_adopted = is_adopted && stays;
    }
    is_recorded_ = true;
}

void field_cell::forget_epoch_if_gone() {
    if (context_.agreed.find(key()) == nullptr && context_.group.is_readable() &&
        !context_.host.is_loading()) {
        is_adopted = is_adopted && epoch_.where == field_.declared.consistency();
        epoch_ = {0, field_.declared.consistency()};
        is_recorded_ = false;
    }
}

const stored_object* field_cell::object() const {
    const stored_object* const found = context_.store.table().find_at(index_);
    return found != nullptr ? &context_.store.use(*found) : nullptr;
}

void field_cell::find() {
    const stored_object* const found = context_.store.find_object(*field_.stored, key());
    if (found == nullptr) {
        index_ = no_index;
        summary_ = {std::nullopt, never};
        return;
    }
    summary_ = field_.cells->summarize(context_.store.use(*found));
    index_ = found->index();
    seen_change_ = found->changed();
    if (summary_.mark) {
        learn(*summary_.mark);
    }
}

void field_cell::refresh() {
    if (epoch_.where == tier::cache) {
        return;
    }
    // No two objects have the same change number.
    if (const stored_object* const stored = context_.store.table().find_at(index_);
        stored == nullptr || stored->changed() != seen_change_) {
        find();
    }
    if (seen_moves_ != context_.agreed.moves()) [[unlikely]] {
        seen_moves_ = context_.agreed.moves();
        if (const raft_field* const found = context_.agreed.find_lasting(key())) {
            learn(found->epoch);
        }
    }
    if (is_recorded_ && !summary_.mark) [[unlikely]] {
        forget_epoch_if_gone();
    }
}

net::task<> field_cell::until_loaded(net::monotonic_time deadline) {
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

field_source field_cell::stored_value() const {
    const stored_object* const stored = object();
    if (stored == nullptr || stored->is_removed() ||
        (summary_.deadline != never && context_.store.wall_time() >= summary_.deadline)) {
        return {{tier::crdt}};
    }
    return {{tier::crdt, false, seen_change_}, stored};
}

field_source field_cell::raft_value() const {
    const raft_field* const found = context_.agreed.find(key());
    if (found == nullptr) {
        return {{tier::consensus}};
    }
    if (!found->state.empty() && found->type == field_.stored->previous_id() && field_.values.conversion) {
        if (converted_version_ != found->version) {
            converted_ = field_.values.conversion->up(text_of(found->state));
            converted_version_ = found->version;
        }
        return {{tier::consensus, false, found->version}, nullptr, view_of(converted_)};
    }
    if (!found->state.empty() && found->type != field_.stored->id()) {
        slot_.throw_wrong_type();
    }
    return {{tier::consensus, found->state.empty(), found->version}, nullptr, found->state};
}

void field_cell::check_store() const {
    try {
        if (!context_.store.can_change(*field_.stored, key())) [[unlikely]] {
            context_.store.check_change(*field_.stored, key());
        }
        if (context_.store.is_time_provisional()) [[unlikely]] {
            if (const stored_object* const found = context_.store.find_object(*field_.stored, key())) {
                context_.store.deadlines().check_start_anew(*found, found->deadline());
            }
        }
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
    check_store();
    const stored_object* const before = object();
    const bool had_delta = is_awaited && before != nullptr && field_.cells->has_delta(*before);
    const std::uint64_t now =
        field_.declared.ttl() || summary_.deadline != never ? context_.store.wall_time() : 0;
    const cell_change step{context_.store, before, now, deadline_after_update(now),
                           context_.next_write_time()};
    context_.store.table().locate(*field_.stored, key(), index_);
    refuse_if_unsupported([&] { change.apply_to_cell(step); });
    if (before != nullptr) {
        seen_change_ = before->changed();
        summary_ = field_.cells->summarize(*before);
    } else {
        find();
    }
    return is_awaited && !had_delta && index_ != no_index && field_.cells->has_delta(*object());
}

void field_cell::join(encoded_view state, const std::optional<tier_epoch>& mark, write_times times) {
    check_store();
    refuse_if_unsupported([&] {
        field_.cells->amend(context_.store, key(), {.state = state, .mark = mark, .times = std::move(times)});
    });
    refresh();
}

void field_cell::seed() {
    const raft_field* const found = context_.agreed.find(key());
    if (found != nullptr && found->epoch == epoch_) {
        const bool has_state = epoch_.where != tier::consensus || epoch_.stage == epoch_stage::removed;
        if (crdt::hybrid_clock& clock = context_.store.timestamps();
            clock.accepts(found->stamp, context_.store.wall_time())) {
            clock.restore(found->stamp);
        }
        join(has_state ? raft_value().bytes : encoded_view(), epoch_);
    }
}

} // namespace phoenix::replication::agents::detail
