#include "shard/rejoin/retired_origins.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>

#include <fmt/format.h>

#include <string>
#include <system_error>

namespace phoenix::replication {

void retired_origins::admit(net::monotonic_time now, const peer_link& from, const batch_vector& has) {
    for (const batch_vector::entry& each : has) {
        if (batch_vector::is_summary(each.counter)) {
            admit_summary(now, from, each);
        }
    }
}

void retired_origins::admit(net::monotonic_time now, const peer_link& from, const codec::ack& message) {
    for (const codec::vector_entry& each : message.has) {
        if (batch_vector::is_summary(each.number)) [[unlikely]] {
            context_.acks.guard().check_incarnation(from.peer, from_wire(each.origin));
            admit_summary(now, from, {from_wire(each.origin), each.number});
        }
    }
}

bool retired_origins::is_known(const batch_vector::entry& summary) const noexcept {
    const std::uint64_t number = context_.joined.vector.at(summary.replica);
    return number == summary.counter || number == batch_vector::retired;
}

bool retired_origins::retires_self(const batch_vector::entry& summary) const noexcept {
    const crdt::replica_id& self = context_.objects.self();
    return self.node == summary.replica.node && self <= summary.replica;
}

bool retired_origins::contradicts(const batch_vector::entry& summary) const {
    const batch_vector& joined = context_.joined.vector.entries();
    batch_vector covered = joined;
    covered.merge(uncovered_.covered_by());
    return joined.contradicts(summary) || covered.contradicts(summary);
}

void retired_origins::serve(net::monotonic_time now) {
    const std::size_t origins = context_.joined.vector.entries().size();
    if (std::exchange(origins_seen_, origins) == origins) [[likely]] {
        return;
    }
    for (const auto& [id, link] : context_.acks.links()) {
        try {
            admit(now, link, link.has);
        } catch (const std::system_error& e) {
            context_.out.fail(id, e.what());
        }
    }
}

void retired_origins::admit_summary(net::monotonic_time now, const peer_link& from,
                                    const batch_vector::entry& summary) {
    const crdt::replica_id& last = summary.replica;
    if (is_known(summary)) {
        return;
    }
    const crdt::replica_id& self = context_.objects.self();
    if (retires_self(summary)) {
        throw_error(
            errc::stale,
            fmt::format(
                "node {} has retired the incarnation of this process: expected one above {}, found {}",
                from.peer.node, last.incarnation, self.incarnation));
    }
    if (contradicts(summary)) {
        const std::string reason = fmt::format(
            "node {0} has retired the incarnations up to {1}: expected the same batches of them on node {2}, "
            "found others. The data of node {2} is too old to be merged: keep a copy of its directory, and "
            "start it with an empty one, so that it loads the data of its peers",
            from.peer.node, to_string(last), self.node);
        if (!std::exchange(has_refused_, true)) {
            context_.out.log(net::log_level::error, "data_outdated", reason, {{"peer", from.peer.node}});
        }
        throw_error(errc::stale, reason);
    }
    if (context_.joined.vector.entries().summarize(last) != 0) {
        adopt(now, summary);
    }
}

void retired_origins::adopt(net::monotonic_time now, const batch_vector::entry& summary) {
    // All batches of a retired incarnation count as joined, so peers would skip the next ones of this process.
    PHOENIX_ASSERT(!retires_self(summary), "a running incarnation is not retired",
                   summary.replica.incarnation);
    context_.joined.vector.advance(summary.replica, summary.counter);
    ++adoptions_;
    origins_seen_ = 0;
    context_.acks.schedule(now);

    batch_vector retired;
    retired.advance(summary.replica, summary.counter);
    context_.joined.log.erase_retired(retired);
    context_.blocks.shorten(summary);
    // A subscriber of the summary's own origin still has to learn that it needs a transfer.
    std::erase_if(context_.subscribers,
                  [&](const auto& each) { return retired.at(each.first) == batch_vector::retired; });
    selector_.erase_retired();
}

} // namespace phoenix::replication
