// The clients of the scenario `shards`, and the record of what they were promised.
//
// Each write adds an item of its own to an object: an element to a set, or 1 to a digit of a counter, in base 4. So an
// object shows which writes it contains, and how often. A removal notes the items that it finds on its replica.
#pragma once

#include <phoenix/net/sim/random.hpp>
#include <phoenix/replication/types.hpp>

#include "placed_machine.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::simulation {

class shards_ledger {
public:
    using element_set = replication::set<std::string>;

    /// One process's access to the keyspace.
    struct client {
        placed_machine* machine;
        placement::operation<element_set, std::string> add;
        placement::operation<replication::counter, std::int64_t> increment;
        std::uint64_t remove;
    };

    explicit shards_ledger(std::uint64_t seed);

    /// Defines the operations on a node that does not run yet.
    [[nodiscard]] client connect(placed_machine& machine);

    /// Makes a random request. Returns true if it has met the level, which must be durable.
    [[nodiscard]] net::task<bool> request(client from, replication::consistency_level level,
                                          net::nanoseconds timeout);

    /// Returns the first difference between the copies, or the first garbage in them; empty if there is none.
    [[nodiscard]] std::string find_unfinished(const std::vector<placement::keyspace*>& members) const;

    /// Returns the first broken promise in the copies of a node; empty if there is none.
    [[nodiscard]] std::string judge(placement::keyspace& space) const;

private:
    enum class object_kind : std::uint8_t { set, counter, lease };

    struct item {
        bool is_rejected = false;
        bool is_durable = false;
        bool may_be_gone = false;
        bool must_be_gone = false;
    };

    /// A lease is a set with one item and a deadline.
    struct object {
        object_kind kind;
        std::string key;
        std::deque<item> items = {};
    };

    struct removal {
        object* from;
        bool takes_all;
        std::vector<std::size_t> found = {};
    };

    /// The number of times that an object contains each item. Missing items are left out.
    using content = std::map<std::size_t, std::int64_t>;

    [[nodiscard]] static content read(const replication::object_store& objects, const object& wanted);
    [[nodiscard]] static const replication::stored_object* find(const replication::object_store& objects,
                                                                const object& wanted);

    object& create(object_kind kind);
    [[nodiscard]] net::task<bool> add(client from, object& to, replication::consistency_level level,
                                      net::nanoseconds timeout);
    [[nodiscard]] net::task<bool> lease(client from, replication::consistency_level level,
                                        net::nanoseconds timeout);
    [[nodiscard]] net::task<bool> remove(client from, object& target, replication::consistency_level level,
                                         net::nanoseconds timeout);
    void apply(removal& wanted, replication::object_store& objects);

    net::sim::random_source random_;
    std::deque<object> objects_;
    /// The sets and counters that have room for further items.
    std::vector<object*> in_use_;
    std::deque<removal> removals_;
};

} // namespace phoenix::simulation
