// A reference model for nested stores: rules that derive a store's content from the calls that a replica has seen
// (causal_history.hpp). A place is the path of keys and fields that leads to a store. A leaf is a store that contains
// no other stores. For each reset or removal, the model records which leaves it cleared.
#pragma once

#include "causal_history.hpp"

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

namespace phoenix::crdt::testing {

using position = std::vector<std::uint64_t>;

/// The content of each non-empty leaf, as text.
using reading = std::map<position, std::string>;

struct placed_call {
    /// `say` and `unsay` stand for the two operations of a leaf, such as add and remove, or write and clear. `reset`
    /// applies to leaves, maps and records. `remove` removes the map key at the end of `where`.
    enum class kind : std::uint8_t { say, unsay, reset, remove };

    kind what;
    position where;
    std::uint64_t value;
    /// The leaves that a reset or a removal cleared.
    std::set<position> taken;
};

using placed_calls = causal_history<placed_call>;

/// All calls on one leaf. Each call is represented by a `word`.
struct words {
    struct word {
        placed_call::kind what;
        std::uint64_t value;
        replica_id by;
        std::vector<std::size_t> answers; ///< indexes in `all` of the earlier calls that the writer had seen
    };

    std::vector<word> all;
    std::vector<std::size_t> events;

    /// Returns the calls of the given kind that are still in effect. A call `b` replaces an earlier call `a` if the
    /// writer of `b` had seen `a`, and `answers(b, a)` is true.
    template <class Answers>
    [[nodiscard]] std::vector<const word*> standing(placed_call::kind what, Answers&& answers) const {
        std::vector<const word*> found;
        for (std::size_t i = 0; i < all.size(); ++i) {
            bool stands = all[i].what == what;
            for (const word& later : all) {
                for (const std::size_t earlier : later.answers) {
                    stands = stands && !(earlier == i && answers(later, all[i]));
                }
            }
            if (stands) {
                found.push_back(&all[i]);
            }
        }
        return found;
    }
};

/// A function that derives a leaf's content from the calls on that leaf. Returns "" if the leaf has no content.
using rule = std::string (*)(const words&);

[[nodiscard]] std::string add_wins(const words& said);
[[nodiscard]] std::string remove_wins(const words& said);
[[nodiscard]] std::string enable_wins(const words& said);
[[nodiscard]] std::string disable_wins(const words& said);
[[nodiscard]] std::string all_writes_stand(const words& said);
[[nodiscard]] std::string last_write_is_seen(const words& said);
[[nodiscard]] std::string counts_what_no_reset_saw(const words& said);

/// Returns the timestamp with which the tests write `value` to a last-writer-wins register.
[[nodiscard]] constexpr std::uint64_t time_of(std::uint64_t value) {
    return value % 3;
}

/// The structure of a store. Only a leaf has a rule (`leaf`), and only a map has a number of possible keys (`keys`).
/// For a map, `below` holds the one shape that all values share. For a record, it holds one shape per field.
struct shape {
    rule leaf = nullptr;
    std::uint64_t keys = 0;
    std::vector<shape> below;

    [[nodiscard]] const shape& at(const position& where, std::size_t depth) const;
};

/// A type-erased state. Callers identify its nested stores by their `index`.
class any_state {
public:
    virtual ~any_state() = default;

    [[nodiscard]] virtual std::unique_ptr<any_state> clone() const = 0;
    virtual void join(const any_state& theirs) = 0;
    [[nodiscard]] virtual std::unique_ptr<any_state> change(const replica_id& here,
                                                            const placed_call& call) = 0;
    [[nodiscard]] virtual reading read() const = 0;
};

/// Makes random calls on several replicas, and checks each replica against the rules. All replicas start as `bottom`.
void agrees_with_the_rules(const shape& root, const any_state& bottom);

} // namespace phoenix::crdt::testing
