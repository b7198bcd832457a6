#include <phoenix/replication/agents/core/local_backend.hpp>

#include <phoenix/replication/agents/core/watch_list.hpp>

namespace phoenix::replication::agents::detail {

tier_backend::pending_update local_backend::update(field_operation& change, consistency_level /*wanted*/,
                                                   net::monotonic_time /*deadline*/) {
    expire();
    if (change.is_removal()) [[unlikely]] {
        remove(change);
        return std::nullopt;
    }
    if (const auto ttl = field_.declared.ttl()) {
        check_memory(context_.store, &change);
        deadline_ = net::later(context_.loop.now(), *ttl);
    } else if (deadline_ != net::no_deadline) [[unlikely]] {
        check_memory(context_.store, &change);
        deadline_ = slot_.has_local_value() ? deadline_ : net::no_deadline;
    }
    changed_at_ = context_.loop.now();
    has_changes_ = true;
    note_change();
    change.apply_locally(writer_);
    return std::nullopt;
}

void local_backend::note_change() {
    ++revision_;
    if (slot_.is_watched()) [[unlikely]] {
        context_.watches.schedule(slot_.key());
    }
}

void local_backend::remove(field_operation& removal) {
    removal.apply_locally(writer_);
    has_changes_ = false;
    deadline_ = net::no_deadline;
    note_change();
}

net::task<result<bool>> local_backend::expire_after(std::optional<std::chrono::microseconds> time,
                                                    consistency_level /*wanted*/,
                                                    net::monotonic_time /*deadline*/,
                                                    shared_trace /*trace*/) {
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

field_source local_backend::held() {
    expire();
    return {{tier::local, false, revision_}};
}

net::task<field_source> local_backend::read(consistency_level /*wanted*/, net::monotonic_time /*deadline*/) {
    co_return held();
}

std::vector<node_id> local_backend::replicas() const {
    return {slot_.node()};
}

void local_backend::expire() {
    if (deadline_ != net::no_deadline && context_.loop.now() >= deadline_) {
        deadline_ = net::no_deadline;
        has_changes_ = false;
        ++revision_;
        slot_.reset_local(nullptr);
        context_.watches.expire(slot_.key(), tier::local);
    }
}

encoded_state local_backend::export_state() {
    const auto age = std::chrono::duration_cast<std::chrono::microseconds>(context_.loop.now() - changed_at_);
    const std::uint64_t now = context_.store.wall_time();
    return slot_.export_local(writer_, {now - std::min(now, static_cast<std::uint64_t>(age.count())), 0});
}

void local_backend::hand_over() {
    expire();
    if (has_changes_ && cell_.epoch().stage == epoch_stage::active) {
        // A repetition must not give the same dot another timestamp.
        if (handed_over_.empty()) {
            handed_over_ = export_state();
        }
        cell_.join(handed_over_, std::nullopt,
                   write_times().record(slot_.node(), context_.next_write_time()));
    }
}

void local_backend::begin_epoch() {
    has_changes_ = false;
    handed_over_ = encoded_state();
    const bool is_demoted = cell_.epoch().where == tier::local && cell_.epoch().number != 0;
    slot_.reset_local(is_demoted ? cell_.object() : nullptr);
    ++revision_;
    deadline_ = net::no_deadline;
    writer_ = choose_writer();
}

crdt::replica_id local_backend::choose_writer() const noexcept {
    return {context_.store.self().node, context_.next_writer()};
}

} // namespace phoenix::replication::agents::detail
