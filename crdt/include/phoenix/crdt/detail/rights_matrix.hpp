// The rights of a bounded counter: how much each replica may still spend.
//
// The matrix stores how many rights each replica has created (minted) and spent, and how many it has transferred to
// each other replica. These totals only grow. A replica's rights are `minted + received - given - spent`. Each replica
// changes only its own totals, and never spends or gives away more than it holds. So the replicas together never spend
// more than was minted. Source: V. Balegas et al., Extending Eventually Consistent Cloud Databases for Enforcing
// Numeric Invariants (2015). The paper calls the totals `R[i][i]` (minted), `R[i][j]` (transferred) and `U[i]` (spent).
//
// A replica that takes over from its node's former incarnations becomes their *heir*: from then on, their totals count
// as its own. Unlike a transfer, this covers rights that arrive for them later, and takes one number for each node.
#pragma once

#include <phoenix/crdt/detail/replica_totals.hpp>
#include <phoenix/crdt/explain.hpp>
#include <phoenix/crdt/gc.hpp>

#include <cstdint>
#include <utility>
#include <vector>

namespace phoenix::crdt::detail {

class rights_matrix {
public:
    /// Mutators change the matrix and return the change. They throw errc::counter_overflow if a total would exceed 64
    /// bits; spend() and give() throw errc::insufficient_rights if `here` holds too few rights. `call` names the
    /// operation in error messages.
    rights_matrix mint(const char* call, const replica_id& here, std::uint64_t amount);
    rights_matrix spend(const char* call, const replica_id& here, std::uint64_t amount);
    rights_matrix give(const char* call, const replica_id& here, const replica_id& to, std::uint64_t amount);

    /// See keeps_rights (gc.hpp) for these two.
    rights_matrix take_over(const replica_id& here, const replica_id& ended);
    void find_rights(std::vector<held_rights>& found) const;

    /// The rights of `replica`, as far as this state knows. If the state contains everything that `replica` wrote, the
    /// result is never too high, because only transfers to `replica` can be missing.
    [[nodiscard]] std::uint64_t rights(const replica_id& replica) const noexcept;

    /// Rights that were minted and not spent. Negative if a spend() arrived before the mint() that it depends on.
    [[nodiscard]] wide_sum unspent() const noexcept { return totals_.sum(minted) - totals_.sum(spent); }

    void join(const rights_matrix& theirs);
    [[nodiscard]] rights_matrix delta_and_merge(const rights_matrix& theirs);
    [[nodiscard]] bool leq(const rights_matrix& theirs) const noexcept;

    [[nodiscard]] bool is_bottom() const noexcept {
        return totals_.empty() && given_.empty() && heirs_.empty();
    }

    [[nodiscard]] rights_matrix newer_than(const rights_matrix& theirs) const;
    [[nodiscard]] std::vector<rights_matrix> decompose() const;

    friend bool operator==(const rights_matrix& a, const rights_matrix& b) noexcept {
        return a.totals_ == b.totals_ && a.given_ == b.given_ && a.heirs_ == b.heirs_;
    }

    void write(byte_writer& out) const;
    [[nodiscard]] static rights_matrix read(byte_reader& in);
    void explain(explanation& facts) const;

private:
    static constexpr std::size_t minted = 0;
    static constexpr std::size_t spent = 1;

    /// A transfer's sender and receiver.
    using way = std::pair<replica_id, replica_id>;

    struct flow {
        wide_sum received = 0;
        wide_sum given = 0;
    };

    [[nodiscard]] flow flow_of(const replica_id& replica) const noexcept;
    /// Returns the replica that holds the rights of this one: its heir, or else itself.
    [[nodiscard]] replica_id holder_of(const replica_id& replica) const noexcept;
    /// Returns the delta of a step in which `here` has used rights: `change`, or the whole state if others made them.
    [[nodiscard]] rights_matrix with_sources(const replica_id& here, rights_matrix change) const;
    [[nodiscard]] std::vector<replica_id> replicas() const;
    void require(const char* call, const replica_id& here, std::uint64_t amount) const;

    replica_totals<2> totals_;
    max_map<way, 1> given_;
    /// The incarnation of the latest heir, by node id.
    max_map<std::uint64_t, 1> heirs_;
};

} // namespace phoenix::crdt::detail
