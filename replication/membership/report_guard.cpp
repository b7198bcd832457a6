#include <phoenix/replication/membership/report_guard.hpp>

#include <phoenix/replication/core/error.hpp>
#include <phoenix/replication/core/identity.hpp>
#include <phoenix/replication/core/number_max.hpp>

#include <algorithm>
#include <string>

namespace phoenix::replication {

void report_guard::check_vector(const crdt::replica_id& from, const std::vector<codec::vector_entry>& has,
                                const crdt::version_vector& known) {
    std::size_t added = 0;
    for (const codec::vector_entry& each : has) {
        const crdt::replica_id origin = from_wire(each.origin);
        check_origin(from, origin, each.number);
        added += known.at(origin) == 0 ? 1 : 0;
    }
    check_room(from, known.size(), added);
}

void report_guard::check_room(const crdt::replica_id& from, std::size_t known, std::size_t added) const {
    if (added > 0 && known + added > options_.origins_max) {
        throw_error(errc::limit_exceeded, "node " + to_text(from) + " reported batches of " +
                                              std::to_string(added) + " more processes beside " +
                                              std::to_string(known) + " known ones: expected at most " +
                                              std::to_string(options_.origins_max) + " in all (origins_max)");
    }
}

void report_guard::check_origin(const crdt::replica_id& from, const crdt::replica_id& origin,
                                std::uint64_t number) {
    check_incarnation(from, origin);
    if (number > number_max) {
        throw_error(errc::protocol_violation, "node " + to_text(from) + " reported batch " +
                                                  std::to_string(number) + " of node " + to_text(origin) +
                                                  ": expected at most " + std::to_string(number_max));
    }
    if (origin.node == self_.node && origin.incarnation > self_.incarnation) {
        overtaken_by_ = std::max(overtaken_by_, origin.incarnation);
    }
    if (origin == self_ && number > joined_.at(self_)) {
        overtaken_by_ = std::max(overtaken_by_, origin.incarnation);
        throw_error(errc::overtaken, "node " + to_text(from) + " reported batch " + std::to_string(number) +
                                         " of this node, which has made only " +
                                         std::to_string(joined_.at(self_)) +
                                         ": another process runs with the same id and incarnation");
    }
}

void report_guard::check_node(const crdt::replica_id& from, const crdt::replica_id& replica) const {
    check_incarnation(from, replica);
    if (peers_.find(replica.node) == nullptr && peers_.all().size() >= options_.nodes_max) {
        throw_error(errc::limit_exceeded, "node " + to_text(from) + " reported node " +
                                              std::to_string(replica.node) + ": expected at most " +
                                              std::to_string(options_.nodes_max) +
                                              " other nodes (nodes_max)");
    }
}

void report_guard::check_time(const crdt::replica_id& from, std::uint64_t time_us) {
    if (time_us > number_max) {
        throw_error(errc::protocol_violation, "node " + to_text(from) + " reported the time " +
                                                  std::to_string(time_us) + " us: expected at most " +
                                                  std::to_string(number_max));
    }
}

void report_guard::check_incarnation(const crdt::replica_id& from, const crdt::replica_id& replica) {
    // An incarnation is usually the node's start time, but it is not compared with the clock. It can lie in the future,
    // because a new incarnation must exceed the previous one even if the node's clock was set back.
    if (replica.incarnation > number_max) {
        throw_error(errc::protocol_violation, "node " + to_text(from) + " reported node " + to_text(replica) +
                                                  ": expected an incarnation of at most " +
                                                  std::to_string(number_max));
    }
}

} // namespace phoenix::replication
