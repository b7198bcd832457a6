// Makes random writes, and keeps a complete record of them to check the nodes against.
//
// Each write adds a unique "unit": a member of a set, a string, or one bit of a counter. Each removal records the units
// that its node had. The final content of the nodes thus shows which units were lost, doubled or brought back.
#pragma once

#include <phoenix/crdt/version_vector.hpp>
#include <phoenix/net/sim/random.hpp>
#include <phoenix/replication/node.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

namespace phoenix::simulation {

class ledger {
public:
    /// `keys` is the number of keys of each kind.
    ledger(std::uint64_t seed, std::size_t keys) : random_(seed, "ledger"), keys_(keys) {}

    [[nodiscard]] static replication::type_registry types();

    /// Makes a random change on a node. Returns a description of it.
    std::string write(replication::node& on);

    [[nodiscard]] std::uint64_t writes() const noexcept { return writes_; }

    /// The batches of all writes.
    [[nodiscard]] const crdt::version_vector& written() const noexcept { return written_; }

    /// Returns an error in the content of a node, or an empty string. Writes count as applied if `joined` contains their
    /// batches; others may or may not have arrived. Unless `is_exact`, only lost members of sets are errors.
    [[nodiscard]] std::string judge(replication::node& on, const crdt::version_vector& joined,
                                    bool is_exact) const;

    /// Describes a node's state of the key that an error names.
    [[nodiscard]] std::string describe(replication::node& on, const std::string& error) const;

private:
    enum class kind : std::uint8_t { set, string, counter, field, tally, timed_set };

    struct unit {
        replication::write_mark added;
        std::vector<replication::write_mark> removals = {};
    };

    struct key_record {
        kind what = kind::set;
        /// Units are numbered from 0 on.
        std::vector<unit> units = {};
    };

    /// Returns the numbers of the units that a node shows.
    [[nodiscard]] static std::set<std::size_t> read(replication::node& on, const std::string& key, kind what);
    static void add(replication::node& on, const std::string& key, kind what, std::size_t number);
    void remove(replication::node& on, const std::string& key, kind what);
    void set_deadline(replication::node& on, const std::string& key, kind what);

    net::sim::random_source random_;
    std::size_t keys_;
    std::map<std::string, key_record> records_;
    /// For each counter, the suffix of its current key. A counter moves to a new key when its bits are used up.
    std::map<std::string, std::size_t> generations_;
    crdt::version_vector written_;
    std::uint64_t writes_ = 0;
};

} // namespace phoenix::simulation
