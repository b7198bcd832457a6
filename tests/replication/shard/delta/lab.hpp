// Nodes for tests. Their delta machines synchronize objects without a network: each link is a pair of queues. The test
// can hold back frames in these queues, and controls the time.
//
//   lab bench(3);
//   bench.connect(0, 1);
//   bench.set(0, "basket", [](auto&& set) { set.add("tea"); });
//   bench.settle();
#pragma once

#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/crdt/register.hpp>
#include <phoenix/crdt/resettable_counter.hpp>

#include "../progress/holders.hpp"
#include "driven_replicator.hpp"
#include "shard/replicator/replicator.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::replication::testing {

using text_set = crdt::or_set<std::string>;
using latest_text = crdt::lww_register<std::string>;
using text_register = crdt::causal_register<std::string>;
using counter_map = crdt::or_map<std::string, crdt::resettable_counter_store>;

[[nodiscard]] const type_registry& lab_types();

class lab {
public:
    using way = std::pair<std::size_t, std::size_t>;

    /// `types` must outlive the lab.
    explicit lab(std::size_t nodes, const delta_options& options = {},
                 const type_registry& types = lab_types());

    [[nodiscard]] object_store& objects(std::size_t node) { return *nodes_.at(node).objects; }

    [[nodiscard]] replicator& machine(std::size_t node) { return **nodes_.at(node).machine; }

    /// Returns how many other nodes have confirmed the node's own batches up to `number`.
    [[nodiscard]] std::size_t holders(std::size_t node, std::uint64_t number) {
        crdt::version_vector batches;
        batches.advance(replica(node), number);
        return count_holders(machine(node).others(), batches);
    }

    [[nodiscard]] crdt::replica_id replica(std::size_t node) { return objects(node).self(); }

    [[nodiscard]] net::monotonic_time now() const noexcept { return now_; }

    void connect(std::size_t a, std::size_t b);

    void connect_all();

    /// Ends the link. Frames that are in flight on it are lost.
    void disconnect(std::size_t a, std::size_t b);

    /// Ends the node's process, and starts a new process that has a later incarnation and no state.
    void restart(std::size_t node);

    /// Starts or stops holding back the frames that node `from` sends to node `to`.
    void hold(std::size_t from, std::size_t to, bool held = true);

    /// Delivers up to `count` of the held frames, control frames first. Returns the number of delivered frames.
    std::size_t let_through(std::size_t from, std::size_t to, std::size_t count);

    void lose(std::size_t from, std::size_t to);

    [[nodiscard]] std::size_t held(std::size_t from, std::size_t to) const;

    /// Calls tick() on one machine, and queues its frames.
    void tick(std::size_t node);

    /// Advances the time by `length`. Meanwhile, calls tick() on all machines and delivers their frames.
    void pass(net::nanoseconds length);

    /// Lets two seconds pass: enough for all timers to expire, except the timeouts of stalled links.
    void settle() { pass(std::chrono::seconds(2)); }

    /// All frames that node `from` has sent to node `to`, including lost ones.
    [[nodiscard]] const std::vector<codec::frame>& sent(std::size_t from, std::size_t to) {
        return sent_[{from, to}];
    }

    [[nodiscard]] std::vector<codec::frame> sent(std::size_t from, std::size_t to, codec::frame_kind kind);

    /// Delivers a frame to node `to` as if node `from` had sent it. Exceptions from the machine reach the caller.
    void receive(std::size_t from, std::size_t to, const codec::frame& frame);

    /// Delivers the frame. Returns the error code with which the machine refuses it, or an empty code.
    [[nodiscard]] std::error_code refusal(std::size_t from, std::size_t to, const codec::frame& frame);

    /// The warnings and errors of all machines.
    [[nodiscard]] const std::vector<std::string>& logged() const noexcept { return logged_; }

    /// The reasons that machines gave for closing links. The lab has disconnected these links.
    [[nodiscard]] const std::vector<std::string>& failures() const noexcept { return failures_; }

    template <class Edit>
    void set(std::size_t node, const std::string& key, Edit&& edit) {
        objects(node).edit<text_set>(key, std::forward<Edit>(edit));
    }

    [[nodiscard]] const text_set& set(std::size_t node, const std::string& key) {
        return objects(node).read<text_set>(key);
    }

    void count(std::size_t node, const std::string& key, std::int64_t amount) {
        objects(node).change<crdt::pn_counter>(
            key, [&](auto& counter, const auto& self) { return counter.increment(self, amount); });
    }

    [[nodiscard]] std::int64_t count(std::size_t node, const std::string& key) {
        return objects(node).read<crdt::pn_counter>(key).value();
    }

private:
    struct node {
        std::unique_ptr<object_store> objects;
        std::unique_ptr<member_list> members;
        std::unique_ptr<driven_replicator> machine;
    };

    struct line {
        link_id at_source{};
        link_id at_target{};
        std::deque<codec::frame> control;
        std::deque<codec::frame> bulk;
        bool is_held = false;
    };

    [[nodiscard]] node make(std::size_t index);
    bool deliver(const way& between, line& on);

    delta_options options_;
    const type_registry& types_;
    std::vector<node> nodes_;
    std::map<way, line> lines_;
    std::map<way, std::vector<codec::frame>> sent_;
    std::vector<std::string> failures_;
    std::vector<std::string> logged_;
    net::monotonic_time now_{std::chrono::seconds(1)};
    std::uint64_t incarnations_ = 0;
    std::uint64_t links_ = 0;
};

/// Returns options with frames and buffers so small that a few writes fill them.
[[nodiscard]] delta_options small_buffers();

void add(lab& bench, std::size_t node, const std::string& key, const std::string& element);

/// Adds an element to each of `count` sets named "basket <i>". Each addition goes into a separate batch.
void fill(lab& bench, std::size_t node, int count);

/// Makes enough batches to evict all earlier ones from the node's small buffer.
void flush_buffer(lab& bench, std::size_t node);

} // namespace phoenix::replication::testing
