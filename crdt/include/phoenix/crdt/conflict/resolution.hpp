// The result of a resolved conflict, as a value that can be written back, sent and explained.
//
//   const auto found = resolve(about, last_writer<std::string>());
//   if (found) {
//       to_string(explain(found.result()));   // the winner, the rule, and the writes that lost
//   }
//
// The apply() functions of versioned.hpp and in_register.hpp write a resolution back into a register.
#pragma once

#include <phoenix/crdt/conflict/sibling.hpp>
#include <phoenix/crdt/explain.hpp>

#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::crdt::conflict {

template <byte_value Value>
struct resolution {
    Value value;
    /// The dots that the resolution replaces, ascending.
    std::vector<dot> supersedes;
    /// Name of the strategy or person that decided.
    std::string decided_by;
    std::string why;
    /// The siblings (the writes in conflict) from which a strategy derived the value. Empty for a manual decision.
    sibling_set<Value> stands_for;
    /// The common ancestor of these siblings, if it is known.
    std::optional<Value> ancestor;

    friend bool operator==(const resolution& a, const resolution& b) { return encode(a) == encode(b); }

    void explain(explanation& facts) const {
        using verdict = explanation::verdict;
        facts.add(verdict::stands, shown(value), decided_by + ": " + why);
        for (const sibling<Value>& each : stands_for) {
            const bool won = encode(each.value) == encode(value);
            facts.add(won ? verdict::stands : verdict::loses, shown(each.value), "at " + to_string(each.time),
                      {each.by});
        }
        for (const dot& each : supersedes) {
            facts.add(verdict::gone, {}, "superseded", {each});
        }
    }

    void write(byte_writer& out) const {
        write_value(out, value);
        out.write_varint(supersedes.size());
        for (const dot& each : supersedes) {
            write_value(out, each);
        }
        write_value(out, decided_by);
        write_value(out, why);
        write_value(out, stands_for);
        write_value(out, ancestor);
    }

    [[nodiscard]] static resolution read(byte_reader& in) {
        Value value = read_value<Value>(in);
        std::vector<dot> supersedes;
        for (std::size_t left = in.read_count(3, "dots"); left > 0; --left) {
            const std::size_t at = in.position();
            const dot each = read_value<dot>(in);
            if (!supersedes.empty() && each <= supersedes.back()) {
                byte_reader::fail_at(at, "dots in ascending order, each once");
            }
            supersedes.push_back(each);
        }
        std::string decided_by = read_value<std::string>(in);
        std::string why = read_value<std::string>(in);
        auto stands_for = sibling_set<Value>::read(in);
        return {std::move(value), std::move(supersedes), std::move(decided_by),
                std::move(why),   std::move(stands_for), read_value<std::optional<Value>>(in)};
    }
};

} // namespace phoenix::crdt::conflict
