#include <phoenix/replication/agents/core/local_backend.hpp>

#include <phoenix/replication/agents/core/watch_list.hpp>

namespace phoenix::replication::agents::detail {

tier_backend::pending_update local_backend::update(field_operation& change, consistency_level /*wanted*/,
                                                   net::monotonic_time /*deadline*/) {
    expire();
    changed_at_ = context_.loop.now();
    if (const auto ttl = field_.declared.ttl()) {
        deadline_ = net::later(changed_at_, *ttl);
    }
    has_changes_ = true;
    ++revision_;
    if (slot_.is_watched()) [[unlikely]] {
        context_.watches.schedule(slot_.key());
    }
    change.apply_locally(writer_);
    return std::nullopt;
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
    if (has_changes_) {
        cell_.join(export_state(), std::nullopt);
        has_changes_ = false;
    }
}

void local_backend::begin_epoch() {
    slot_.reset_local(cell_.epoch().where == tier::local ? cell_.object() : nullptr);
    ++revision_;
    writer_ = choose_writer();
}

crdt::replica_id local_backend::choose_writer() const noexcept {
    // An incarnation is a time in microseconds, which leaves the bits from this one on free.
    constexpr int epoch_shift = 52;
    const crdt::replica_id& self = context_.store.self();
    return {self.node, self.incarnation + ((cell_.epoch().number + 1) << epoch_shift)};
}

} // namespace phoenix::replication::agents::detail
