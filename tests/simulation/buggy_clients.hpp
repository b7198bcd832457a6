// A process of the scenario `buggy_member`: every service of a node, and the clients that use and check them.
//
// Each node writes only objects of its own. The ledger has the acknowledged writes of the sound nodes.
#pragma once

#include <phoenix/crdt/operation_log.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/causal.hpp>
#include <phoenix/replication/node.hpp>

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>

namespace phoenix::simulation {

struct buggy_ledger {
    using elements = std::map<std::string, std::set<std::string>>;

    /// The acknowledged writes of one node.
    struct writes {
        /// The exact content of each ordinary set.
        elements objects;
        std::uint64_t agreed = 0;
        /// These are only in memory.
        elements placed;
        std::int64_t published = 0;
        std::uint64_t presence = 0;
    };

    std::map<std::uint64_t, writes> sound;
    /// The processes that have really written ordinary sets.
    std::set<crdt::replica_id> writers;
    std::uint64_t last_value = 0;
    /// While this is set, all clients write. Otherwise, each writes until it has succeeded once in this `round`.
    bool is_busy = false;
    std::uint64_t round = 0;
};

class buggy_process {
public:
    [[nodiscard]] static replication::agents::schema schema();

    /// The node is the buggy one unless `ledger.sound` has its id.
    buggy_process(net::loop& loop, replication::node& node, buggy_ledger& ledger);

    /// Starts the node and its clients.
    void start(net::scope& children);

    /// Names a service that has not succeeded in this round, or an acknowledged write that is missing; else empty.
    [[nodiscard]] std::string find_fault();

private:
    using counter_store = replication::causal::pure_store<crdt::pure_counter>;
    using text_set = crdt::or_set<std::string>;
    /// Returns the reason for a failure; an empty text after a success.
    using step = net::task<std::string> (buggy_process::*)();

    struct client {
        /// The round in which the last successful step began.
        std::uint64_t round = 0;
        std::string failure = "no answer";
    };

    /// Counts the removed objects that have a dot of a made-up process. No watermark ever covers such a dot.
    [[nodiscard]] std::size_t count_forged_tombstones() const;

    [[nodiscard]] net::task<> repeat(std::string name, step next, net::nanoseconds pause);
    [[nodiscard]] net::task<std::string> use_objects();
    [[nodiscard]] net::task<std::string> use_consensus();
    [[nodiscard]] net::task<std::string> use_cache();
    [[nodiscard]] net::task<std::string> use_placement();
    [[nodiscard]] net::task<std::string> use_causal_delivery();
    [[nodiscard]] net::task<std::string> use_presence();
    [[nodiscard]] net::task<std::string> use_channel();
    /// Never pauses, since a message may be lost.
    [[nodiscard]] net::task<> keep_publishing();
    /// Gives the buggy node an object that only a repair can spread.
    [[nodiscard]] net::task<std::string> cause_repair();
    void change_object();
    [[nodiscard]] std::string find_missing(std::uint64_t writer, const buggy_ledger::writes& written);
    [[nodiscard]] std::string key_of(std::uint64_t writer, std::uint64_t number = 0) const;

    net::loop& loop_;
    const node_id id_;
    buggy_ledger& ledger_;
    buggy_ledger::writes unchecked_;
    buggy_ledger::writes& own_;
    replication::node& node_;
    counter_store& operations_;
    replication::keyspace& space_;
    replication::keyspace_operation<text_set, std::string> add_;
    std::uint64_t presence_entry_ = 0;
    /// The payloads that have arrived, each with a node and a round.
    std::set<std::string> heard_;
    std::string channel_;
    std::optional<replication::subscription> listening_;
    std::map<std::string, client> clients_;
};

} // namespace phoenix::simulation
