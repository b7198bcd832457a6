// The part of a member in the lives of guests: lends them their identities, and bans those that have gone.
//
//   children.spawn(guests.run());
//   guests.changed();                               // after a change of the links, of the rows, or of the phase
//
// A loan is a row in the member list, and ends with a ban in that row. An id's next process is its next incarnation, so
// all tables grow with the peak number of guests. The lowest member that can be reached makes all loans. If two members
// lend the same id all the same, the later incarnation ends the earlier one. Use the class only on the loop's thread.
#pragma once

#include <phoenix/net/event.hpp>

#include "cluster/member_exchange.hpp"
#include "shard/shard.hpp"
#include "transport/mesh.hpp"
#include "transport/rpc_service.hpp"

#include <map>
#include <string_view>
#include <vector>

namespace phoenix::replication::detail {

class guest_registry {
public:
    /// The parts of the node. They must outlive this object.
    struct context {
        net::loop& loop;
        shard& ordinary;
        member_exchange& members;
        const mesh& sessions;
        rpc_service& calls;
    };

    /// See node_options::guest_absence_max.
    guest_registry(const context& node, net::nanoseconds absence_max);

    /// Bans the guests that stay away. Ends only by cancellation.
    [[nodiscard]] net::task<> run();

    void changed() noexcept { changed_.set(); }

    /// Bans a guest, and logs the reason. Does nothing unless the guest is known, and this node is none itself.
    void expel(const crdt::replica_id& guest, std::string_view reason);

private:
    using processes = std::vector<crdt::replica_id>;

    /// The state of a guest without a link to this node.
    struct absence {
        /// The end of its last link; monotonic_time::min() if it has had none.
        net::monotonic_time seen;
        /// The time at which this node asks the other members about it.
        net::monotonic_time due;
    };

    // --- Loans.

    [[nodiscard]] net::task<> answer_applicant(rpc_call call);
    /// Returns the lowest member that is open, and answers; 0 if there is none.
    [[nodiscard]] node_id find_lender() const;
    [[nodiscard]] net::task<result<crdt::replica_id>> lend();
    /// Returns the id that was free for longest, or else a new one; 0 if all are in use. Each member prefers its own
    /// share of the ids, since two may lend at once while a third comes or goes.
    [[nodiscard]] node_id find_free_id() const;
    [[nodiscard]] std::uint64_t next_incarnation(node_id guest) const;

    void ban(const crdt::replica_id& guest) {
        members_.merge({.node = guest.node, .ban = guest.incarnation});
    }

    // --- Absences.

    /// Updates `linked_` and `absent_`.
    void observe();
    [[nodiscard]] bool has_majority() const;
    [[nodiscard]] bool has_seen_lately(const crdt::replica_id& guest) const;
    /// Bans those of the guests that no member has seen lately, if a majority answers.
    [[nodiscard]] net::task<> expel_unseen(processes overdue);
    /// Takes the guests that a member has seen out of `unseen`. Adds the member to `silent` if it does not answer.
    [[nodiscard]] net::task<> ask_member(node_id member, processes* unseen, std::vector<node_id>* silent);

    net::loop& loop_;
    shard& shard_;
    member_exchange& members_;
    const member_list& list_;
    const mesh& mesh_;
    rpc_service& calls_;
    const net::nanoseconds absence_max_;
    /// The known guests at the last observe().
    processes linked_;
    std::map<crdt::replica_id, absence> absent_;
    bool had_majority_ = false;
    net::event changed_;
    std::vector<subscription> serving_;
};

} // namespace phoenix::replication::detail
