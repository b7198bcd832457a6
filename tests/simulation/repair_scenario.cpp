// Some copies of objects are damaged, and anti-entropy must repair them.
//
// In a third of the runs, nodes fail in all ways, and some are restored from a backup. In another third, bits flip in
// memory, but in fewer than half of each object's copies. In the remaining runs, nodes fail, but no object is damaged,
// so anti-entropy must not repair anything.
#include <phoenix/crdt/lattice.hpp>
#include <phoenix/replication/unstable.hpp>

#include "cluster_run.hpp"
#include "scenarios.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <vector>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;
using resp::redis_value;

constexpr net::nanoseconds repair_faulty_time = 10s;

enum class damage : std::uint8_t { lost_changes, flipped_bits, none };

class saboteur {
public:
    saboteur(std::uint64_t seed, damage kind) : random_(seed, "saboteur"), kind_(kind) {}

    void operator()(cluster& nodes) {
        nodes.world().run_for(std::chrono::milliseconds(random_.between(20, 300)));
        const std::size_t index = random_.below(nodes.size());
        nodes.run_inside(index, [this, &nodes](replication::node& self) {
            const replication::object_store& objects = replication::unstable::objects(self);
            // If the node is suspended, this function runs later, perhaps after the end of the faults.
            const bool is_over = nodes.world().elapsed() >= repair_faulty_time;
            if (kind_ == damage::none || is_over || objects.indices() == 0) {
                return;
            }
            if (kind_ == damage::flipped_bits) {
                flip_bit(nodes, self, objects.at(random_.below(objects.indices())));
            } else if (random_.below(2) == 0) {
                back_up(nodes, self);
            } else {
                restore(nodes, self);
            }
        });
    }

private:
    struct copy {
        std::uint64_t type = 0;
        std::string key;
        std::vector<std::byte> state;
        /// Number of writes that the node had made to the object.
        std::uint64_t writes = 0;
    };

    void back_up(const cluster& nodes, const replication::node& self) {
        std::vector<copy>& all = backups_[self.self()];
        all.clear();
        const replication::object_store& objects = replication::unstable::objects(self);
        for (std::size_t index = 0; index < objects.indices(); ++index) {
            const replication::stored_object& object = objects.at(index);
            crdt::byte_writer state;
            object.write_state(state);
            const std::string key(object.key());
            all.push_back({object.type().id(), key, state.take(), nodes.writes_to(key, self.self())});
        }
    }

    /// Replaces one object, or all objects, by their states in the last backup.
    void restore(cluster& nodes, replication::node& self) {
        const std::vector<copy>& all = backups_[self.self()];
        if (all.empty()) {
            return;
        }
        const bool is_whole = random_.below(4) == 0;
        const std::size_t chosen = random_.below(all.size());
        for (std::size_t at = is_whole ? 0 : chosen; at < (is_whole ? all.size() : chosen + 1); ++at) {
            const copy& earlier = all[at];
            // Skip objects that the node has written since the backup. Restoring them would make it reuse dots.
            if (earlier.writes == nodes.writes_to(earlier.key, self.self())) {
                replication::unstable::objects(self).restore(earlier.type, earlier.key, earlier.state);
            }
        }
        nodes.world().note("node " + std::to_string(self.self().node) + " goes back to its backup of " +
                           (is_whole ? "all objects" : all[chosen].key));
    }

    /// Changes one letter of a value directly in memory, so that the store does not notice.
    void flip_bit(cluster& nodes, replication::node& self, const replication::stored_object& object) {
        const std::string key(object.key());
        const auto last = flipped_.find(key);
        if (last != flipped_.end() && nodes.world().elapsed() - last->second < 20s) {
            return;
        }
        crdt::byte_writer state;
        object.write_state(state);
        std::vector<std::byte> bytes = state.take();
        // Each value that clients write repeats a single letter, so four equal letters in a row must belong to a value.
        // A shorter run could also be part of an encoded number.
        constexpr std::size_t run = 4;
        const auto starts_run = [&](std::size_t at) {
            const auto letters = std::span(bytes).subspan(at, run);
            return letters.front() >= std::byte{'a'} && letters.front() <= std::byte{'z'} &&
                   std::ranges::count(letters, letters.front()) == std::ssize(letters);
        };
        std::size_t at = 0;
        while (at + run <= bytes.size() && !starts_run(at)) {
            ++at;
        }
        if (at + run > bytes.size()) {
            return;
        }
        bytes[at + 1] ^= std::byte{1} << random_.below(5);
        const_cast<redis_value&>(replication::unstable::objects(self).read<redis_value>(key)) =
            crdt::decode<redis_value>(bytes);
        flipped_[key] = nodes.world().elapsed();
        nodes.world().note("a bit flips in " + key + " of node " + std::to_string(self.self().node));
    }

    net::sim::random_source random_;
    damage kind_;
    std::map<crdt::replica_id, std::vector<copy>> backups_;
    std::map<std::string, net::nanoseconds> flipped_;
};

/// Returns an error unless all nodes have determined that their states are equal.
std::string judge_agreement(const cluster& nodes, damage kind) {
    for (std::size_t index = 0; index < nodes.size(); ++index) {
        const replication::convergence_status seen = nodes.peer(index)->status().convergence;
        const std::string who = "node " + std::to_string(index + 1);
        if (kind == damage::none && seen.repaired > 0) {
            return who + " has repaired " + std::to_string(seen.repaired) +
                   " objects, although none was damaged";
        }
        for (const replication::peer_convergence& each : seen.peers) {
            if (each.state != replication::agreement::equal) {
                return who + " has not found out that it agrees with node " + std::to_string(each.peer.node);
            }
        }
    }
    return {};
}

net::sim::outcome run_repair_by(replication::repair_method method, const net::sim::run_options& options) {
    constexpr std::array kinds{damage::lost_changes, damage::flipped_bits, damage::none};
    const damage kind = kinds[options.seed % kinds.size()];
    const bool is_orderly = kind == damage::flipped_bits;
    net::sim::random_source random(options.seed, "cluster");
    cluster_shape shape =
        is_orderly ? cluster_shape::orderly_from(random) : cluster_shape::drawn_from(random);
    while (is_orderly && shape.nodes < 3) {
        shape = cluster_shape::orderly_from(random);
    }
    if (kind == damage::lost_changes) {
        // With more keys, nodes can differ in more objects than one sketch can identify.
        shape.keys *= random.between(1, 5);
    }
    if (kind == damage::flipped_bits) {
        // flip_bit() damages the unpacked form. Putting the packed form back would undo the damage.
        shape.adjust = [](replication::node_options& node) {
            node.tuning.store.unpacked_objects_min = node.tuning.store.unpacked_objects_max = SIZE_MAX;
        };
    }
    shape.compares_only_content = true;
    shape.repair.method = method;
    shape.repair.interval = 2s;
    shape.repair.scrub_interval = 3s;
    const net::sim::plan plan = is_orderly ? draw_orderly_plan(options.seed)
                                           : net::sim::plan::drawn_from(options.seed, repair_faulty_time);
    return run_cluster(options, options.adjusted(plan), shape,
                       {.faulty = repair_faulty_time,
                        .disturb = saboteur(options.seed, kind),
                        .judge = [kind](const cluster& nodes) { return judge_agreement(nodes, kind); }});
}

} // namespace

net::sim::outcome run_repair(const net::sim::run_options& options) {
    return run_repair_by(replication::repair_options().method, options);
}

net::sim::outcome run_repair_tree(const net::sim::run_options& options) {
    return run_repair_by(replication::repair_method::tree, options);
}

} // namespace phoenix::simulation
