#include "shard/consistency/read_tracker.hpp"

#include <phoenix/replication/error.hpp>

namespace phoenix::replication::detail {

net::task<result<acknowledgements>> read_tracker::read_barrier(consistency_level wanted,
                                                               net::nanoseconds timeout) {
    if (wanted.is_durable()) {
        throw_error(errc::invalid_options,
                    "reading: expected a level without durable(), which is for writes");
    }
    const net::monotonic_time began = loop_.now();
    const net::monotonic_time deadline = net::later(began, timeout);
    poll read;
    for (bool has_time = true;;) {
        acknowledgements found = count(read, wanted);
        if (wanted.is_met_by(found) || !has_time || deadline <= loop_.now()) {
            waits_.add(wanted.is_met_by(found), loop_.now() - began);
            co_return wanted.check(std::move(found), outcome::rejected);
        }
        ask_linked(read);
        has_time = co_await ticked_.wait_until(deadline);
    }
}

acknowledgements read_tracker::count(poll& read, consistency_level wanted) const {
    // An answer from before the present generation may lack the writes that a change of the members has spread.
    if (read.self != delta_.self() || read.generation != delta_.members().generation()) {
        read = poll();
        read.self = delta_.self();
        read.generation = delta_.members().generation();
    }
    collect_answers(read);
    // A node that has skipped changes has the batches of an answer without their writes, so no answer counts.
    const bool is_complete = !delta_.has_skipped_changes();
    return members_.count(wanted, is_complete && delta_.acks().has_opened(), [&](const known_peer& peer) {
        return is_complete && has_acknowledged(read, peer);
    });
}

void read_tracker::collect_answers(poll& read) const {
    const auto& links = delta_.acks().links();
    for (auto& [id, probe] : read.probes) {
        const auto found = links.find(id);
        if (probe != 0 && found != links.end() && found->second.probes.is_answered(probe)) {
            read.answers.try_emplace(found->second.peer, found->second.has);
            probe = 0;
        }
    }
}

bool read_tracker::has_acknowledged(const poll& read, const known_peer& peer) const {
    const auto answer = read.answers.find(peer.replica);
    return answer != read.answers.end() && answer->second.leq(delta_.joined());
}

void read_tracker::ask_linked(poll& read) {
    ack_exchange& acks = delta_.acks();
    for (const auto& [id, link] : acks.links()) {
        if (link.phase == codec::node_phase::open && !link.is_guest() && !read.probes.contains(id)) {
            read.probes.emplace(id, acks.ask(id));
            work_.set();
        }
    }
}

} // namespace phoenix::replication::detail
