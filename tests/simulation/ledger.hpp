// Makes random writes, and records all of them so that the nodes' content can be checked.
//
// Each write adds a unique "unit": a member of a set, a string, or one bit of a counter. Each removal records the units
// that the removing node had. The final content of the nodes thus shows which units were lost, doubled or brought back.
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

    /// A version vector that covers the batches of all writes.
    [[nodiscard]] const crdt::version_vector& written() const noexcept { return written_; }

    /// Returns an error in the content of a node, or an empty string. A write counts as applied if `joined` covers its
    /// batch; other writes may be missing.
    [[nodiscard]] std::string judge(replication::node& on, const crdt::version_vector& joined) const;

    /// Finds the key that `error` names, and describes the state of that key on one node.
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

    /// Returns the numbers of the units in a node's copy of `key`.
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
