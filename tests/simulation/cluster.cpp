#include "cluster.hpp"

#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../replication/node/set_options.hpp"
#include "packing.hpp"

#include <algorithm>
#include <system_error>
#include <utility>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;
using resp::redis_value;

constexpr std::uint64_t judge_id = 1'000'000;

replication::type_registry make_types() {
    replication::type_registry types;
    resp::add_redis_value(types);
    return types;
}

/// The key of the set that holds the elements in cluster::durable_writes_.
constexpr std::string_view durable_key = "durable";

/// Keys with this prefix are only incremented and decremented, never set or deleted, so that their totals are known.
constexpr std::string_view counter_prefix = "count:";

} // namespace

cluster_shape cluster_shape::drawn_from(net::sim::random_source& random) {
    cluster_shape drawn;
    drawn.nodes = random.between(3, 7);
    drawn.dials.resize(drawn.nodes);
    const auto dial = [&](std::size_t from, std::size_t to) {
        auto& dials = drawn.dials[from];
        if (from != to && !std::ranges::contains(dials, to)) {
            dials.push_back(to);
        }
    };
    // Each node is linked to a node with a lower index, so all nodes are connected. Either side of a link may dial.
    enum class topology : std::uint8_t { line, ring, star, mesh, tree };
    const auto kind = static_cast<topology>(random.below(5));
    for (std::size_t at = 1; at < drawn.nodes; ++at) {
        const std::size_t from = kind == topology::star   ? 0
                                 : kind == topology::tree ? random.below(at)
                                                          : at - 1;
        if (random.below(2) == 0) {
            dial(at, from);
        } else {
            dial(from, at);
        }
        for (std::size_t other = 0; kind == topology::mesh && other < at; ++other) {
            dial(at, other);
        }
    }
    if (kind == topology::ring) {
        dial(drawn.nodes - 1, 0);
    }
    if (kind == topology::tree) {
        const std::size_t from = random.below(drawn.nodes);
        dial(from, random.below(drawn.nodes));
    }

    drawn.write_every = std::chrono::milliseconds(random.between(2, 50));
    drawn.keys = random.between(1, 40);
    drawn.value_bytes = random.between(1, 4) == 1 ? random.between(1'000, 20'000) : random.between(1, 100);
    if (random.below(2) == 0) {
        // With small frames, large objects are sent in parts.
        const auto frame = static_cast<std::uint32_t>(random.between(1'024, 16'384) / 8 * 8);
        drawn.delta.frames.frame_bytes_max = frame;
        drawn.delta.step_bytes = 2 * std::size_t{frame};
        drawn.delta.frames.key_bytes_max = 64;
        drawn.delta.frames.entries_max = static_cast<std::uint32_t>(random.between(1, 64));
        drawn.delta.buffer_bytes_max = frame * random.between(1, 20);
        drawn.delta.buffer_batches_max = random.between(2, 200);
        drawn.delta.window_bytes = frame * random.between(1, 20);
        drawn.delta.transfer_window_bytes = frame * random.between(1, 20);
    }
    if (random.below(3) == 0) {
        // These few nodes then report in turns, as those of a large cluster do.
        drawn.delta.acks.links_per_turn = random.between(1, 2);
    }
    if (random.below(4) == 0) {
        drawn.delta.batch_interval_max = 0ns;
    }
    if (random.below(3) == 0) {
        drawn.delta.buffer_bytes_kept = random.below(2'000);
    }
    return drawn;
}

cluster_shape cluster_shape::orderly_from(net::sim::random_source& random) {
    cluster_shape drawn = drawn_from(random);
    drawn.is_orderly = true;
    drawn.nodes = random.between(2, 5);
    drawn.dials.assign(drawn.nodes, {});
    for (std::size_t from = 0; from < drawn.nodes; ++from) {
        for (std::size_t to = 0; to < drawn.nodes; ++to) {
            if (from != to) {
                drawn.dials[from].push_back(to);
            }
        }
    }
    drawn.write_every = std::chrono::milliseconds(random.between(10, 100));
    // A stopping node must be able to send everything within life_cycle_options::handover_max.
    constexpr std::size_t window_bytes_min = 64UL * 1024;
    drawn.value_bytes = std::min<std::size_t>(drawn.value_bytes, 1'000);
    drawn.delta.window_bytes = std::max(drawn.delta.window_bytes, window_bytes_min);
    drawn.delta.transfer_window_bytes = std::max(drawn.delta.transfer_window_bytes, window_bytes_min);
    return drawn;
}

std::string cluster_shape::describe_links() const {
    std::string text = std::to_string(nodes) + " nodes, links dialled:";
    for (std::size_t from = 0; from < dials.size(); ++from) {
        for (const std::size_t to : dials[from]) {
            text += " " + std::to_string(from + 1) + "->" + std::to_string(to + 1);
        }
    }
    return text;
}

std::string cluster_shape::describe() const {
    return describe_links() + "; a write to each node every " + std::to_string(write_every / 1us) + " us, " +
           std::to_string(keys) + " keys, values of " + std::to_string(value_bytes) + " bytes, buffer of " +
           std::to_string(delta.buffer_bytes_max) + " bytes and " + std::to_string(delta.buffer_batches_max) +
           " batches, frames of " + std::to_string(delta.frames.frame_bytes_max) + " bytes";
}

replication::node_options cluster_shape::options_of(node_id id,
                                                    const std::vector<std::size_t>& dialled) const {
    replication::node_options options = scenario_options("simulated", id);
    vary_packing(options);
    for (const std::size_t other : dialled) {
        options.peers.push_back(test_cluster::address_of(other + 1));
    }
    // Otherwise, neighbours that crash together while they are cut off would found a second cluster.
    for (node_id member = 1; !is_orderly && id <= nodes && member <= nodes; ++member) {
        options.members.push_back(member);
    }
    replication::testing::set_options(options, session);
    replication::testing::set_options(options, delta);
    replication::testing::set_options(options, repair);
    if (durability) {
        options.directory = "/";
        replication::testing::set_options(options, *durability);
    }
    options.tuning.store.key_bytes_max = delta.frames.key_bytes_max;
    // The checks compare whole states, which would differ while nodes are discarding the metadata of removals.
    options.tuning.gc.is_enabled = false;
    if (adjust) {
        adjust(options);
    }
    return options;
}

cluster::cluster(std::uint64_t seed, const net::sim::plan& options, cluster_shape shape)
    : shape_(std::move(shape)), types_(make_types()), must_stay_(types_, {node_id(judge_id + 1), 1}),
      cluster_(seed, options, shape_.journal) {
    for (std::size_t index = 0; index < shape_.nodes; ++index) {
        add(node_id(index + 1), shape_.dials[index]);
    }
}

std::size_t cluster::add(node_id id, const std::vector<std::size_t>& dials) {
    member& own = cluster_.add(*this, cluster_.size());
    own.options = options_of(id, dials);
    own.types = types_;
    own.serve = [this, &own](replication::node&) {
        own.stop_wanted = &own.keep<net::event>();
        own.is_told_to_stop = false;
        return net::with_scope(&cluster::serve_until_stopped, this, std::ref(own));
    };
    return own.index;
}

net::task<> cluster::serve_until_stopped(net::scope& children, cluster* all, member& own) {
    children.spawn(own->run());
    if (all->shape_.is_orderly) {
        children.spawn(all->watch_opening(own));
    }
    if (all->shape_.durability) {
        children.spawn(all->write_durably(own));
    }
    co_await own.stop_wanted->wait();
}

net::task<> cluster::watch_opening(member& own) {
    if (std::ranges::any_of(cluster_, &member::is_isolated)) {
        // An isolated machine may have writes that this node cannot receive, so nothing is checked.
        co_return;
    }
    const written before = all_written_;
    co_await own->caught_up();
    const std::vector<replication::link_status> links = own->status().links;
    const auto is_apart = [&](const member& other) {
        return other.is_running() && other.options.id != own.options.id &&
               std::ranges::none_of(links,
                                    [&](const auto& each) { return each.peer.node == other.options.id; });
    };
    if (std::ranges::any_of(cluster_, is_apart)) {
        // The node began to serve clients (with a warning) before it was linked to every running node. It may
        // therefore lack writes, so nothing is checked.
        co_return;
    }
    for (const auto& [key, value] : before) {
        if (!value.leq(replication::unstable::objects(*own).read<redis_value>(key))) {
            blame("node " + std::to_string(own.index + 1) + " opened without part of " + key +
                  ", which was written before it started");
        }
    }
}

net::task<> cluster::write_durably(member& own) {
    for (std::uint64_t count = 0;; ++count) {
        co_await net::sleep_for(std::chrono::milliseconds(own.machine().here().random() % 100));
        if (!is_writing_ || !takes_writes(own)) {
            continue;
        }
        const std::string element = std::to_string(own.options.id) + "/" +
                                    std::to_string(own->self().incarnation) + "/" + std::to_string(count);
        replication::unstable::objects(*own).edit<redis_value>(
            durable_key, [&](auto& value) { value.add_member(element); });
        remember(*own, std::string(durable_key));
        try {
            co_await replication::or_throw(own->until_durable());
            ++commits_;
            if (own.index > 0 || !shape_.has_damaged_disk) {
                durable_writes_.push_back(element);
            }
            if (world_.keeps_journal()) {
                own.note("durable: " + element);
            }
        } catch (const std::system_error& e) {
            if (e.code() != replication::errc::not_durable) {
                throw;
            }
        }
    }
}

bool cluster::takes_writes(const member& own) const {
    return own.is_running() &&
           replication::unstable::objects(*own).can_change(types_.at<redis_value>(), {}) &&
           !(shape_.is_orderly && (own->is_loading() || own.stop_wanted->is_set()));
}

net::task<> cluster::write(member& own) {
    net::sim::node& self = own.machine();
    for (;;) {
        const auto most = static_cast<std::uint64_t>(2 * shape_.write_every.count());
        const net::nanoseconds pause(self.here().random() % (most + 1));
        co_await net::sleep_for(pause);
        if (!own.is_running()) {
            continue;
        }
        if (own->admin().is_fenced() && !shape_.is_orderly) {
            // This process refuses writes, since an earlier one had a higher incarnation. Restart it like a supervisor.
            ++forced_ends_;
            cluster_.restart_later(own, 1s);
            co_return;
        }
        if (is_writing_ && takes_writes(own)) {
            write_once(self, *own);
        }
    }
}

void cluster::write_once(net::sim::node& self, replication::node& peer) {
    if (shape_.may_be_forged) {
        check_origin(peer);
    }
    const auto below = [&here = self.here()](std::uint64_t bound) {
        return here.random() % bound;
    };
    replication::object_store& objects = replication::unstable::objects(peer);
    const std::string name = std::to_string(below(shape_.keys));
    const std::string element = std::to_string(below(10));
    const auto text = [&] {
        // Draw each random number in its own statement: the evaluation order of arguments depends on the compiler.
        const auto letter = static_cast<char>('a' + below(26));
        return std::string(1 + below(shape_.value_bytes), letter);
    };
    const crdt::timestamp now = peer.stamp();
    std::string key = "key:" + name;
    ++writes_;
    switch (below(10)) {
    case 0:
    case 1: {
        key = std::string(counter_prefix) + name;
        const auto amount = static_cast<std::int64_t>(below(20)) - 5;
        objects.edit<redis_value>(key, [&](auto& value) {
            if (value.count(amount)) {
                counted_[key] += amount;
            }
        });
        break;
    }
    case 2:
        objects.edit<redis_value>(key, [&](auto& value) { value.set_string(text(), now); });
        break;
    case 3:
    case 4:
        objects.edit<redis_value>(key, [&](auto& value) { value.add_member(element); });
        break;
    case 5:
        objects.edit<redis_value>(key, [&](auto& value) { value.remove_member(element); });
        break;
    case 6:
        objects.edit<redis_value>(key, [&](auto& value) { value.set_field(element, text(), now); });
        break;
    case 7:
        objects.edit<redis_value>(key,
                                  [&](auto& value) { static_cast<void>(value.count_field(element, 1)); });
        break;
    case 8:
        objects.edit<redis_value>(key, [&](auto& value) { value.remove_field(element); });
        break;
    default:
        objects.edit<redis_value>(key, [&](auto& value) { value.remove(); });
        break;
    }
    if (world_.keeps_journal()) {
        self.note("writes " + key);
    }
    ++writes_to_[{key, peer.self()}];
    remember(peer, key);
}

std::uint64_t cluster::writes_to(const std::string& key, const crdt::replica_id& on) const {
    const auto found = writes_to_.find({key, on});
    return found != writes_to_.end() ? found->second : 0;
}

void cluster::run_inside(std::size_t index, std::function<void(replication::node&)> what) {
    const member& own = cluster_.at(index + 1);
    own.post([&own, what = std::move(what)] { what(*own); });
}

void cluster::remember(const replication::node& peer, const std::string& key) {
    all_written_[key].join(replication::unstable::objects(peer).read<redis_value>(key));
    if (peer.is_loading() && peer.status(replication::status_scope::brief).links.empty()) {
        written_early_.insert(key);
    }
}

void cluster::stop(std::size_t index) {
    member& own = cluster_.at(index + 1);
    if (own.is_running()) {
        own.is_told_to_stop = true;
        own.post([&own] { own.stop_wanted->set(); });
    }
}

void cluster::start_all() {
    for (const member& each : cluster_) {
        const auto is_down = [&] {
            return !each.machine().is_up();
        };
        if (!each.has_left && (!each.is_running() || each.is_told_to_stop) &&
            world_.run_until(is_down, 1min)) {
            world_.start(each.machine());
        }
    }
}

void cluster::isolate(std::size_t index) {
    world_.isolate(at(index));
    cluster_[index + 1].is_isolated = true;
}

void cluster::rejoin(std::size_t index) {
    world_.rejoin(at(index));
    cluster_[index + 1].is_isolated = false;
}

void cluster::dismiss(std::size_t index) noexcept {
    cluster_[index + 1].has_left = true;
}

void cluster::abandon(std::size_t index) {
    dismiss(index);
    shape_.is_orderly = false;
    ++forced_ends_;
    world_.kill(cluster_[index + 1].machine());
}

void cluster::write_burst(std::size_t index, std::uint64_t writes) {
    member& own = cluster_.at(index + 1);
    own.post([this, &own, writes] {
        for (std::uint64_t count = 0; count < writes && takes_writes(own); ++count) {
            write_once(own.machine(), *own);
        }
    });
}

bool cluster::is_open(std::size_t index) const {
    const member& own = cluster_.at(index + 1);
    return takes_writes(own) && !own.is_told_to_stop;
}

bool cluster::are_all_open() const {
    return std::ranges::all_of(cluster_,
                               [&](const member& each) { return each.has_left || is_open(each.index); });
}

const replication::node* cluster::peer(std::size_t index) const {
    return cluster_.at(index + 1).get();
}

net::sim::node& cluster::at(std::size_t index) {
    return cluster_.at(index + 1).machine();
}

std::size_t cluster::up() const noexcept {
    return static_cast<std::size_t>(std::ranges::count_if(cluster_, &member::is_running));
}

bool cluster::receives_transfer(std::size_t index) const {
    const member& own = cluster_.at(index + 1);
    return own.is_running() && own->status().receives_transfer;
}

} // namespace phoenix::simulation
