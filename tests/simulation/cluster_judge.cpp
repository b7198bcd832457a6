// Checks of the nodes' content, and of their knowledge of each other's batches.
#include <phoenix/replication/unstable.hpp>

#include "cluster.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <span>
#include <utility>

namespace phoenix::simulation {

using resp::redis_value;

namespace {

std::string text_of(std::span<const std::byte> bytes) {
    return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

std::string state_of(const replication::stored_object& object) {
    crdt::byte_writer out;
    object.write_state(out);
    return text_of(out.bytes());
}

std::span<const std::byte> bytes_of(const std::string& text) {
    return std::as_bytes(std::span<const char>(text.data(), text.size()));
}

} // namespace

std::string cluster::comparable(const std::string& state) const {
    if (!shape_.compares_only_content) {
        return state;
    }
    crdt::byte_writer out;
    crdt::write_content(out, crdt::decode<redis_value>(bytes_of(state)));
    return text_of(out.bytes());
}

cluster::contents cluster::contents_of(const replication::node& peer) {
    const std::string bottom = text_of(crdt::encode(redis_value()));
    contents found;
    const replication::object_store& objects = replication::unstable::objects(peer);
    for (std::size_t index = 0; index < objects.indices(); ++index) {
        const replication::stored_object& object = objects.at(index);
        if (std::string state = state_of(object); state != bottom) {
            found.emplace(object.key(), std::move(state));
        }
    }
    return found;
}

std::vector<const cluster::member*> cluster::remaining() const {
    std::vector<const member*> found;
    for (const member& each : cluster_) {
        if (!each.has_left) {
            found.push_back(&each);
        }
    }
    return found;
}

void cluster::expect_no_loss() {
    losses_expected_ = losses_possible();
    const std::uint64_t type = types_.at<redis_value>().id();
    if (shape_.is_orderly) {
        const redis_value bottom;
        for (const auto& [key, value] : all_written_) {
            if (!value.leq(bottom)) {
                must_stay_.join(type, key, crdt::encode(value));
            }
        }
    }
    for (const member& each : cluster_) {
        if (!each.is_running()) {
            continue;
        }
        for (const auto& [key, state] : contents_of(*each)) {
            must_stay_.join(type, key, bytes_of(state));
        }
    }
}

std::string cluster::judge() {
    const replication::object_type& type = types_.at<redis_value>();
    const std::vector<const member*> all = remaining();
    const std::string first_name = "node " + std::to_string(all.front()->index + 1);
    const std::string bottom = text_of(crdt::encode(redis_value()));
    contents first;
    for (const member* const each : all) {
        const std::string who = "node " + std::to_string(each->index + 1);
        if (!each->machine().failure().empty()) {
            return who + " ended: " + each->machine().failure();
        }
        if (!each->is_running()) {
            return who + " is not running";
        }
        const contents here = contents_of(**each);
        if (each == all.front()) {
            first = here;
        }
        for (const auto& [key, state] : first) {
            const auto found = here.find(key);
            if (comparable(found != here.end() ? found->second : bottom) != comparable(state)) {
                return who + (found == here.end() ? " lacks " : " differs from " + first_name + " in ") + key;
            }
        }
        for (const auto& [key, state] : here) {
            if (!first.contains(key) && comparable(state) != comparable(bottom)) {
                return who + " has " + key + ", which " + first_name + " lacks";
            }
        }
    }
    for (const auto& [key, state] : first) {
        if (!replication::unstable::objects(**all.front()).read<redis_value>(key).leq(all_written_[key])) {
            blame("all nodes hold something that was never written to " + key);
        }
        if (losses_possible() != losses_expected_) {
            // A restarted node may have lost writes that no other node had.
            continue;
        }
        // If nothing was lost, the common state contains all of `must_stay_`, so joining the two adds nothing.
        if (written_early_.contains(key)) {
            // Of two values with the same dot, a join keeps the one that it has.
            redis_value corrected = crdt::decode<redis_value>(bytes_of(state));
            corrected.join(must_stay_.read<redis_value>(key));
            must_stay_.restore(type.id(), key, crdt::encode(corrected));
        }
        must_stay_.join(type.id(), key, bytes_of(state));
        if (comparable(state_of(*must_stay_.find_object(type, key))) != comparable(state)) {
            return "all nodes have lost part of " + key;
        }
    }
    if (cluster_.has_failed()) {
        return blamed();
    }
    for (std::size_t index = 0; index < must_stay_.indices() && losses_possible() == losses_expected_;
         ++index) {
        const replication::stored_object& object = must_stay_.at(index);
        if (!first.contains(object.key()) && comparable(state_of(object)) != comparable(bottom)) {
            return "all nodes have lost " + std::string(object.key());
        }
    }
    if (std::string lost = judge_durable_writes(**all.front()); !lost.empty()) {
        return lost;
    }
    return judge_counters(**all.front());
}

void cluster::check_origin(const replication::node& peer) {
    const replication::object_store& objects = replication::unstable::objects(peer);
    for (std::size_t index = 0; index < objects.indices(); ++index) {
        const std::string key(objects.at(index).key());
        if (!objects.read<redis_value>(key).leq(all_written_[key])) {
            return blame("node " + std::to_string(peer.self().node) + " holds something that nobody wrote");
        }
    }
}

std::string cluster::judge_durable_writes(const replication::node& peer) const {
    const std::vector<std::string_view> members =
        replication::unstable::objects(peer).read<redis_value>("durable").members();
    const std::set<std::string_view> kept(members.begin(), members.end());
    for (const std::string& each : durable_writes_) {
        if (!kept.contains(each)) {
            return "all nodes have lost " + each + ", which was durable";
        }
    }
    return {};
}

std::string cluster::judge_counters(const replication::node& peer) const {
    const net::sim::statistics& came = world_.counted();
    if (came.kills + came.power_losses > 0 || shape_.durability) {
        // Counters may be wrong after a crash. With durability, a disk failure at startup counts as a crash, too.
        return {};
    }
    for (const auto& [key, sum] : counted_) {
        const auto found = replication::unstable::objects(peer).read<redis_value>(key).string().number();
        if (found.value_or(0) != sum) {
            return key + " is " + std::to_string(found.value_or(0)) + ", but " + std::to_string(sum) +
                   " was expected";
        }
    }
    return {};
}

std::string cluster::judge_knowledge(bool is_complete) const {
    std::map<std::uint64_t, replication::node_status> all;
    for (const member* const each : remaining()) {
        if (each->is_running()) {
            replication::node_status status = (*each)->status();
            const node_id id = status.self.node;
            all.emplace(id, std::move(status));
        }
    }
    for (const auto& [id, status] : all) {
        const std::string who = "node " + std::to_string(id);
        std::size_t known = 0;
        for (const auto& peer : status.peers) {
            const auto about = all.find(peer.replica.node);
            if (about == all.end() || about->second.self != peer.replica) {
                continue;
            }
            const std::string whom = " node " + std::to_string(about->first);
            if (!peer.has.leq(about->second.has)) {
                return who + " believes that" + whom + " has batches that" + whom + " lacks";
            }
            if (is_complete && peer.is_linked && !about->second.has.leq(peer.has)) {
                return who + " does not know of all batches that" + whom + " has";
            }
            ++known;
        }
        if (is_complete && known + 1 < all.size()) {
            return who + " knows " + std::to_string(known) + " other nodes, but there are " +
                   std::to_string(all.size() - 1);
        }
    }
    return {};
}

std::string cluster::describe_nodes() const {
    const auto name = [](const crdt::replica_id& replica) {
        return std::to_string(replica.node) + "/" + std::to_string(replica.incarnation % 100'000'000);
    };
    const auto vector = [&](const crdt::version_vector& has) {
        std::string text;
        for (const auto& [replica, number] : has) {
            text += " " + name(replica) + ":" + std::to_string(number);
        }
        return text;
    };
    std::string text;
    for (const member& each : cluster_) {
        if (!each.is_running()) {
            text += "node " + std::to_string(each.index + 1) + " is not running\n";
            continue;
        }
        const replication::node_status status = each->status();
        text += "node " + name(status.self) + (status.is_fenced ? " is fenced" : "") +
                (status.receives_transfer ? " receives a transfer" : "") + ", has" + vector(status.has) +
                "; " + std::to_string(status.buffered_batches) + " batches buffered\n";
        for (const auto& link : status.links) {
            text += "    link to node " + name(link.peer) + ": " + std::to_string(link.queued_bytes) +
                    " bytes queued, " + std::to_string(link.unacknowledged_bytes) + " unacknowledged" +
                    (link.sends_transfer ? ", sends a transfer" : "") + "\n";
        }
        for (const auto& peer : status.peers) {
            text += "    knows that node " + name(peer.replica) + " has" + vector(peer.has) + "\n";
        }
    }
    return text;
}

std::uint64_t cluster::sum(std::uint64_t replication::delta_counters::* of) const {
    std::uint64_t sum = 0;
    for (const member& each : cluster_) {
        if (each.is_running()) {
            sum += each->status().delta.*of;
        }
    }
    return sum;
}

std::uint64_t cluster::batches_sent() const {
    return sum(&replication::delta_counters::batches_sent) +
           sum(&replication::delta_counters::batches_redundant);
}

std::uint64_t cluster::transfers_joined() const {
    return sum(&replication::delta_counters::transfers_joined);
}

} // namespace phoenix::simulation
