#include "agents/fields/local_backend.hpp"

#include <phoenix/replication/detail/scope_exit.hpp>

#include "agents/fields/field_watch.hpp"

namespace phoenix::replication::agents::detail {

tier_backend::pending_update local_backend::update(field_operation& change, const field_call& /*call*/) {
    expire();
    if (change.is_removal()) [[unlikely]] {
        remove(change);
        return std::nullopt;
    }
    const net::monotonic_time before = deadline_;
    if (const auto ttl = field_.declared.ttl()) {
        check_memory(context_.store, &change);
        deadline_ = net::later(context_.loop.now(), *ttl);
    } else if (deadline_ != net::no_deadline) [[unlikely]] {
        check_memory(context_.store, &change);
        deadline_ = slot_.has_local_value() ? deadline_ : net::no_deadline;
    }
    note_change();
    // The subscribers of a CRDT get the new deadline with the delta, so it is set first.
    const scope_exit at_end([&] {
        deadline_ = change.is_modification ? deadline_ : before;
        is_updating_ = false;
    });
    is_updating_ = true;
    change.apply_locally(writer_);
    return std::nullopt;
}

void local_backend::note_change() {
    ++revision_;
    if (slot_.is_watched()) [[unlikely]] {
        slot_.schedule_watches();
    }
}

void local_backend::remove(field_operation& removal) {
    removal.apply_locally(writer_);
    start_anew();
    note_change();
}

void local_backend::start_anew() noexcept {
    deadline_ = net::no_deadline;
    // An emptied state numbers its writes from 1 again. A log goes on after its mark, and must not gain one each time.
    if (!field_.cells->keeps_marks()) {
        writer_.incarnation = context_.next_writer();
    }
}

net::task<result<bool>> local_backend::expire_after(std::optional<std::chrono::microseconds> time,
                                                    field_call /*call*/) {
    if (!has_value()) {
        co_return result<bool>::ok(false);
    }
    if (time && deadline_ == net::no_deadline) {
        check_memory(context_.store);
    }
    deadline_ = time ? net::later(context_.loop.now(), *time) : net::no_deadline;
    note_change();
    co_return result<bool>::ok(true);
}

bool local_backend::has_value() {
    expire();
    return slot_.has_local_value();
}

std::optional<field_source> local_backend::held() {
    expire();
    return field_source{{tier::local, false, revision_}};
}

net::task<field_source> local_backend::read(field_call /*call*/) {
    co_return *held();
}

std::vector<node_id> local_backend::replicas() const {
    return {slot_.node()};
}

void local_backend::expire() {
    if (deadline_ != net::no_deadline && context_.loop.now() >= deadline_) {
        start_anew();
        ++revision_;
        slot_.clear_local();
        for (field_watch* const each : slot_.watches()) {
            each->expire();
        }
    }
}

} // namespace phoenix::replication::agents::detail
