// Barriers let a node confirm that all members have its batches, and that it has theirs.
//
//   co_await all.pass(request);                     // or all.ask(), and later all.has_passed(request)
//
//   if (all.needs_seal()) {                         // in each tick: garbage_collector::answer()
//       ... put all local changes into batches ...
//       codec::barrier draft = all.seal();
//       ... wait until these batches are on disk ...
//       all.publish(std::move(draft));
//   }
//
// A request passes once two conditions hold. First, every member has joined everything that this node had at the time
// of the request. Second, this node has joined everything that each member had when that member answered. Any node that
// is linked to this node counts as a member, and so does every known node. Guests are the exception: they ask
// the members and answer them, but no request waits for a guest.
//
// Each node sends its linked peers a row: a message with its latest request and its answers to the requests of other
// nodes. So no request passes while a member has no link to this node. A node accepts a row only after joining all batches
// that the peer had. Rows are not retransmitted. Instead, a waiting node repeats its request at intervals.
// Not thread-safe.
#pragma once

#include <phoenix/codec/detail/delta_messages.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/protocol.hpp>

#include "base/batch_vector.hpp"
#include "base/change_signal.hpp"
#include "shard/progress/ack_exchange.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <utility>
#include <vector>

namespace phoenix::replication {

class barriers final : public protocol {
public:
    /// The arguments must outlive the protocol. `ticked` is notified at
    /// the end of each tick. Add the protocol to a node after the replicator.
    barriers(const crdt::replica_id& self, ack_exchange& acks, const codec::limits& frames,
             const ack_options& options, change_signal& ticked) noexcept
        : self_(self), acks_(acks), membership_(acks.others()), frames_(frames), options_(options),
          ticked_(ticked) {}

    [[nodiscard]] std::string_view name() const noexcept override { return "gc"; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;
    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;
    void tick(net::monotonic_time now, protocol_output& out) override;

    [[nodiscard]] net::monotonic_time next_tick() const noexcept override { return repeat_due_; }

    /// True if a row waits until this node or a peer has joined some batches.
    [[nodiscard]] bool awaits_batches() const noexcept { return !busy_.empty(); }

    /// Makes a request, and waits until it has passed. Stores its number in `request` before it waits, so that a status
    /// can name the blocker. Returns only in the phase `open`, since a loading node does not know whom to ask next.
    [[nodiscard]] net::task<> pass(std::uint64_t& request);

    /// Returns the number of a new request.
    [[nodiscard]] std::uint64_t ask() noexcept;

    /// Once true for a request, this stays true even if the members change.
    [[nodiscard]] bool has_passed(std::uint64_t request) const noexcept { return request <= passed_; }

    /// Returns the first node that has not answered the request. Returns this node if the request is not published yet.
    /// Returns 0 if the request has passed.
    [[nodiscard]] node_id find_blocker(std::uint64_t request) const;

    /// Returns the number of the latest local request that `node` has answered in its current incarnation; 0 if none.
    [[nodiscard]] std::uint64_t answer_of(node_id node) const noexcept;

    /// Returns the last accepted or published row of a node's current incarnation; null if there is none.
    [[nodiscard]] const codec::barrier* find_row(node_id node) const noexcept;

    /// Returns such a row of another node for which `matches` is true; null if there is none.
    [[nodiscard]] const codec::barrier*
    find_row_if(const std::function<bool(const codec::barrier&)>& matches) const;

    /// A counter that increases whenever a row or a link has changed, or a request has passed.
    [[nodiscard]] std::uint64_t changes() const noexcept { return changes_ + passed_; }

    /// Returns the hash for codec::barrier::view; 0 while this process is a former incarnation, or is linked with one.
    [[nodiscard]] std::uint64_t view() const;

    /// Returns the ids of the other nodes that must answer, in ascending order.
    [[nodiscard]] std::vector<node_id> participants() const;

    /// True if this node has a lower id than all participants. It then does the work that only one node needs to do.
    [[nodiscard]] bool is_first_member() const;

    /// Makes this node publish a new row, without a request.
    void request_seal() {
        if (!std::exchange(needs_seal_, true)) {
            request_tick();
        }
    }

    /// True if there are requests or answers that seal() has not yet returned .
    [[nodiscard]] bool needs_seal() const noexcept { return needs_seal_; }

    /// Returns the next row of this node. Precondition: the joined batches contain all changes of this node's objects.
    [[nodiscard]] codec::barrier seal();

    /// Sends a row from seal(). Precondition: on a node with a disk, all batches joined before seal() are durable.
    void publish(codec::barrier row);

private:
    struct accepted_row {
        codec::barrier row;
        net::monotonic_time arrived;
    };

    struct link_state {
        /// The row `claimed` is accepted once this node has joined the batches in `until`. The latest row after it is
        /// `waiting`. If each new row raised the vector `until` instead, no row would ever be accepted under constant load.
        std::optional<codec::barrier> claimed = {};
        batch_vector until = {};
        std::optional<codec::barrier> waiting = {};
        /// True if the peer has yet to get this node's row.
        bool is_unsent = true;
    };

    void accept_rows(net::monotonic_time now, const peer_link& from, link_state& link);
    void accept(net::monotonic_time now, codec::barrier row);
    void send_row(net::monotonic_time now, const peer_link& to, link_state& link, protocol_output& out);
    void update_passed(net::monotonic_time now);

    const crdt::replica_id& self_;
    ack_exchange& acks_;
    const shard_membership& membership_;
    const codec::limits& frames_;
    const ack_options& options_;
    change_signal& ticked_;
    std::map<link_id, link_state> links_;
    std::map<node_id, accepted_row> others_;
    /// The last published row of this node.
    codec::barrier own_;
    /// `passed_ <= own_.asks <= asked_`. Callers wait for requests up to `awaited_`; later requests are repetitions.
    std::uint64_t passed_ = 0;
    std::uint64_t asked_ = 0;
    std::uint64_t awaited_ = 0;
    bool needs_seal_ = false;
    /// The links on which rows wait to be accepted or sent.
    std::set<link_id> busy_;
    /// `changes_` counts changes to rows and links. `changes_seen_` is the sum of that count and the number of
    /// membership changes, as of the last update of `passed_`.
    std::uint64_t changes_ = 0;
    std::uint64_t changes_seen_ = 0;
    net::monotonic_time repeat_due_ = net::no_deadline;
};

} // namespace phoenix::replication
