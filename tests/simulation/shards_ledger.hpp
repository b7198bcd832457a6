// The clients of the scenario `shards`, and the record of what they were promised.
//
// Each write adds an item of its own to an object: an element to a set, or 1 to a digit of a counter, in base 4. So an
// object shows which writes it contains, and how often. A removal notes the items that it finds on its replica.
//
// Every answer is judged when it arrives. No answer may have a rejected item, or an item twice. A majority read, a
// listing and a backup must also reflect each write that a majority had confirmed before they began. A promise ends only
// if as many disks are lost as have confirmed it, and none of the nodes that have confirmed it is left with the item.
#pragma once

#include <phoenix/net/sim/random.hpp>
#include <phoenix/replication/types.hpp>

#include "placed_machine.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <list>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::simulation {

class shards_ledger {
public:
    using element_set = replication::set<std::string>;
    /// The position of an event among all others.
    using moment = std::uint64_t;

    /// One process's access to the keyspace.
    struct client {
        placed_machine* machine;
        replication::keyspace_operation<element_set, std::string> add;
        replication::keyspace_operation<replication::counter, std::int64_t> increment;
        std::uint64_t remove;
    };

    /// The end of a node's disk. One that a removal has `checked` must not cost a write that a majority has confirmed.
    struct loss {
        node_id node;
        moment time;
        bool is_checked;
    };

    shards_ledger(std::uint64_t seed, std::uint32_t factor);

    [[nodiscard]] moment now() noexcept { return ++clock_; }

    /// Defines the operations on a node that does not run yet.
    [[nodiscard]] client connect(placed_machine& machine);

    /// Notes the content of a process that is about to end.
    void disconnect(const placed_machine& machine);

    // --- Requests.

    /// Makes a random request. Returns true if it is a write that has met the level, which must be durable.
    [[nodiscard]] net::task<bool> request(client from, replication::consistency_level level,
                                          net::nanoseconds timeout);

    /// Writes and reads an object of a shard at the level `majority`. Both must succeed.
    [[nodiscard]] net::task<> demand(client from, std::uint32_t shard);

    /// These two return false after an error, which is a permitted answer.
    [[nodiscard]] net::task<bool> list(client from);
    [[nodiscard]] net::task<bool> back_up(client from);

    // --- Lost disks.

    [[nodiscard]] std::list<loss>::iterator add_loss(node_id node, bool is_checked);

    /// For a removal that was rejected.
    void cancel_loss(std::list<loss>::iterator which) { losses_.erase(which); }

    // --- The judge.

    /// The first broken promise; empty if there is none.
    [[nodiscard]] const std::string& failure() const noexcept { return failure_; }

    void fail(std::string reason);

    /// Returns the first difference between the copies, or the first garbage in them; empty if there is none.
    [[nodiscard]] std::string find_unfinished(const std::vector<replication::keyspace*>& members) const;

    /// Judges the open copies of a node that has started empty at the moment `since`.
    void judge_copies(replication::keyspace& space, moment since);

    /// Judges the copies of a node after all work is done.
    void judge_end(replication::keyspace& space);

private:
    enum class object_kind : std::uint8_t { set, counter, lease };

    /// A request that has met its durable level.
    struct promise {
        moment began;
        moment made;
        bool is_majority;
        std::vector<node_id> disks;
    };

    struct item {
        bool is_rejected = false;
        bool may_be_gone = false;
        bool must_expire = false;
        std::optional<promise> added = {};
        std::optional<promise> removed = {};
    };

    /// A lease is a set with one item and a deadline.
    struct object {
        object_kind kind;
        std::string key;
        std::deque<item> items = {};

        [[nodiscard]] bool is_counter() const noexcept { return kind == object_kind::counter; }
    };

    struct removal {
        object* from;
        bool takes_all;
        std::vector<std::size_t> found = {};
    };

    /// The number of times that an object contains each item. Missing items are left out.
    using content = std::map<std::size_t, std::int64_t>;

    /// The promises that an answer must keep: none, those of majorities before `since`, or all.
    struct expectation {
        std::string source;
        moment since = 0;
        bool is_final = false;
    };

    [[nodiscard]] static content content_of(const element_set& set);
    [[nodiscard]] static content content_of(const replication::counter& counter);
    [[nodiscard]] static content read(const replication::object_store& objects, const object& wanted);
    /// Reads a node's copy, even if that is closed.
    [[nodiscard]] static content read_here(const replication::keyspace& space, const object& wanted);
    [[nodiscard]] static const replication::stored_object* find(const replication::object_store& objects,
                                                                const object& wanted);

    object& create(object_kind kind);
    [[nodiscard]] promise promise_of(moment began, replication::consistency_level level,
                                     const replication::acknowledgements& found);
    [[nodiscard]] net::task<bool> add(client from, object& to, replication::consistency_level level,
                                      net::nanoseconds timeout);
    [[nodiscard]] net::task<bool> lease(client from, replication::consistency_level level,
                                        net::nanoseconds timeout);
    [[nodiscard]] net::task<bool> remove(client from, object& target, replication::consistency_level level,
                                         net::nanoseconds timeout);
    void apply(removal& wanted, replication::object_store& objects);
    [[nodiscard]] net::task<bool> check_read(client from, const object& wanted, bool is_majority,
                                             net::nanoseconds timeout);
    [[nodiscard]] net::task<> check_backup(client from, moment began);

    /// True if lost disks may have taken a promised write with them.
    [[nodiscard]] bool may_be_lost(const promise& given) const;
    /// True if a node that has confirmed an item still has it, on the same disk.
    [[nodiscard]] bool is_kept(const object& in, std::size_t index) const;
    [[nodiscard]] bool must_have(const object& in, std::size_t index, const expectation& expected) const;
    void judge(const object& wanted, content found, const expectation& expected);

    net::sim::random_source random_;
    const std::size_t majority_;
    moment clock_ = 0;
    std::deque<object> objects_;
    /// The sets and counters that have room for further items.
    std::vector<object*> in_use_;
    std::deque<removal> removals_;
    /// In the order of their times.
    std::list<loss> losses_;
    std::map<node_id, const placed_machine*> machines_;
    /// The content of each node's last process, by key.
    std::map<node_id, std::map<std::string, content>> last_seen_;
    std::string failure_;
};

} // namespace phoenix::simulation
