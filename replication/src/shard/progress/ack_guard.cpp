#include "shard/progress/ack_guard.hpp"

#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>

#include "base/number_max.hpp"

#include <fmt/format.h>

namespace phoenix::replication {

void ack_guard::check_vector(const crdt::replica_id& from, const std::vector<codec::vector_entry>& has,
                             const batch_vector& known) {
    std::size_t added = 0;
    for (const codec::vector_entry& each : has) {
        const crdt::replica_id origin = from_wire(each.origin);
        check_range(from, origin, batch_vector::is_summary(each.number) ? 0 : each.number);
        added += known.at(origin) == 0 ? 1 : 0;
    }
    check_room(from, known.size(), added);
    for (const codec::vector_entry& each : has) {
        if (from_wire(each.origin) == self_) {
            check_origin(from, self_, each.number);
        }
    }
}

void ack_guard::check_room(const crdt::replica_id& from, std::size_t known, std::size_t added) const {
    if (added > 0 && known + added > options_.origins_max) {
        throw_error(errc::limit_exceeded,
                    fmt::format("node {} reported batches of {} more processes beside {} known ones: "
                                "expected at most {} in all (origins_max)",
                                to_string(from), added, known, options_.origins_max));
    }
}

void ack_guard::check_range(const crdt::replica_id& from, const crdt::replica_id& origin,
                            std::uint64_t number) const {
    check_incarnation(from, origin);
    if (number > number_max) {
        throw_error(errc::protocol_violation,
                    fmt::format("node {} reported batch {} of node {}: expected at most {}", to_string(from),
                                number, to_string(origin), number_max));
    }
    if (codec::is_guest(from.node) && number > joined_.at(origin)) [[unlikely]] {
        check_guest_batch(from, origin, number);
    }
}

[[gnu::cold]] void ack_guard::check_guest_batch(const crdt::replica_id& from, const crdt::replica_id& origin,
                                                std::uint64_t number) const {
    const closing_ledger& ledger = others_.members().closings();
    const bool is_final = ledger.completed().excludes(origin, number);
    if (is_final || ledger.promised().excludes(origin, number)) {
        throw_error(is_final ? errc::banned : errc::stale,
                    fmt::format("the guest {} has batch {} of node {}, which a closing {} without it",
                                from.node, number, to_string(origin),
                                is_final ? "has ended" : "is about to end"));
    }
}

[[gnu::cold]] void ack_guard::check_loaded_guest(const crdt::replica_id& from,
                                                 const batch_vector& has) const {
    const batch_vector& horizon = others_.members().closings().settled().horizon;
    if (!horizon.leq(has) && horizon.leq(joined_.entries())) {
        throw_error(errc::banned, fmt::format("the guest {} has data from before a closing", from.node));
    }
}

void ack_guard::check_origin(const crdt::replica_id& from, const crdt::replica_id& origin,
                             std::uint64_t number) {
    check_range(from, origin, number);
    if (origin == self_ && number > joined_.at(self_)) {
        disputer_ = from.node;
        throw_error(errc::protocol_violation,
                    fmt::format("node {} reported batch {} of node {}: expected at most {}, the last batch "
                                "that this process has made",
                                to_string(from), number, to_string(self_), joined_.at(self_)));
    }
}

void ack_guard::record_rival(std::uint64_t incarnation, std::uint64_t time_us) noexcept {
    if (incarnation <= self_.incarnation || incarnation < fenced_by_) {
        return;
    }
    fenced_by_ = incarnation;
    if (time_us != 0 && std::exchange(rival_time_us_, time_us) != time_us) {
        has_sign_of_life_ = true;
    }
}

void ack_guard::check_peer(const crdt::replica_id& peer) const {
    check_incarnation(peer, peer);
    if (others_.peers().find(peer.node) == nullptr && others_.peers().all().size() >= options_.nodes_max) {
        throw_error(errc::limit_exceeded,
                    fmt::format("adding node {}: expected at most {} other nodes (nodes_max)", peer.node,
                                options_.nodes_max));
    }
}

void ack_guard::check_time(const crdt::replica_id& from, std::uint64_t time_us) {
    if (time_us > number_max) {
        throw_error(errc::protocol_violation,
                    fmt::format("node {} reported the time {} us: expected at most {}", to_string(from),
                                time_us, number_max));
    }
}

bool ack_guard::is_valid_incarnation(std::uint64_t incarnation) const {
    // An incarnation can lie far in the future, since it must exceed the previous one even if a clock was set back.
    return incarnation <= usual_incarnation_max ||
           incarnation <= (time_us_ ? incarnation_max_at(time_us_()) : number_max);
}

void ack_guard::check_incarnation(const crdt::replica_id& from, const crdt::replica_id& replica) const {
    if (!is_valid_incarnation(replica.incarnation)) {
        throw_error(errc::protocol_violation,
                    fmt::format("node {} reported node {}: expected an incarnation that is a time in "
                                "microseconds since 1970, or a lower number",
                                to_string(from), to_string(replica)));
    }
}

void ack_guard::check_type(const crdt::replica_id& from, std::uint64_t type, std::string_view key) const {
    if (objects_.types().find(type) == nullptr && !others_.members().may_send(from, type)) {
        throw_error(errc::protocol_violation,
                    fmt::format("node {} sent key {} with the unknown type {}: expected a type that a node "
                                "has announced in its welcome",
                                to_string(from), quote_key(key), type_to_string(type)));
    }
}

void ack_guard::check_types(const crdt::replica_id& from, const codec::entries_view& entries) const {
    for (const std::uint32_t end : entries.type_ends()) {
        const codec::entry last = entries[end - 1];
        check_type(from, last.type, key_text(last.key));
    }
}

void ack_guard::receive_timestamp(const crdt::timestamp& latest) {
    if (latest <= objects_.timestamps().last()) {
        return;
    }
    if (objects_.timestamps().accepts(latest, objects_.wall_time())) {
        // receive() would also advance the clock to the wall time, which may be unchecked.
        objects_.timestamps().restore(latest);
    } else {
        ++refused_timestamps_;
    }
}

} // namespace phoenix::replication
