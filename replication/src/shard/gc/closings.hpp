// Closings: the only step of garbage collection that needs all holders of a shard.
//
//   node.add(closer);                               // before all protocols that carry data or votes
//   closer.seal(draft);                             // with each barrier row: garbage_collector::answer()
//   co_await closer.pass();
//   if (closer.completed().ended.is_closed(origin)) { ... }
//
// The first holder, the *closer*, runs a closing after an incarnation has ended, and when a holder asks for one
// (closing_runner.hpp). This class is the part of each holder. A closing
// consists of two barriers (shard/progress/barriers.hpp), which the same processes answer from their disks:
//
// 1. A holder answers the first one only if it has the closer's *view*: the same holders in the same incarnations, and
//    no link to any other process. The closer then has all batches of the ended incarnations that can still reach any
//    holder. Its vector is the *horizon*.
// 2. A holder answers the second one with a *promise* once it has the horizon, unless its view has changed meanwhile.
//
// With all promises, the closing is complete. The lost batches of the ended incarnations then count as joined, and a
// copy that has missed the closing is refused (cluster/closing_ledger.hpp). For that, this protocol sends the state of
// the ledger ahead of all data on each link.
//
// Guests are no holders, since one of them is nearly always absent. A guest that has a batch which a closing has
// excluded is removed (ack_guard.hpp). Instead, the closer begins a closing only once all guests have the horizon of the
// previous one, or are banned. So each closing *settles* its predecessor, and only a settled closing allows the steps that
// need all copies, such as a fold. tests/models/guests.py is a model of these rules. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/delta_messages.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include "base/builtin_protocol.hpp"
#include "base/change_signal.hpp"
#include "cluster/closing_ledger.hpp"
#include "shard/progress/barriers.hpp"
#include "shard/replicator/replicator.hpp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication {

/// Returns the reason for which a node with outdated data is refused, and the ways to go on.
[[nodiscard]] std::string describe_outdated(node_id node);

class closings final : public builtin_protocol {
public:
    /// The arguments must outlive the protocol. `ticked` is notified at the end of each tick.
    closings(replicator& delta, barriers& rounds, const gc_options& options, change_signal& ticked) noexcept
        : delta_(delta), acks_(delta.acks()), members_(delta.others().members()),
          ledger_(members_.closings()), barriers_(rounds), options_(options), ticked_(ticked) {}

    [[nodiscard]] std::string_view name() const noexcept override { return "gc"; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;
    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;
    void tick(net::monotonic_time now, protocol_output& out) override;
    [[nodiscard]] net::monotonic_time next_tick() const noexcept override;

    /// True if the host must drop all further frames of a link. The link stays for a moment, so that the peer can find
    /// out why.
    [[nodiscard]] bool is_refused(link_id link) const noexcept { return refused_.contains(link); }

    /// Adds this node's part in closings to a row of barriers::seal(). The ledger must be saved before it is published.
    void seal(codec::barrier& row);

    /// Must be called when the node has a new incarnation.
    void restart() noexcept;

    /// Waits until a closing is settled whose first barrier this node has answered after the call. On a guest, waits
    /// until one is settled whose horizon has the present batches, and until the guest has the horizon of its successor.
    [[nodiscard]] net::task<> pass();

    /// Makes the next closing close a process that this node has found in an object, and knows to have ended.
    void note_ended(const crdt::replica_id& process);

    [[nodiscard]] const closing& completed() const noexcept { return ledger_.completed(); }

    [[nodiscard]] const closing& settled() const noexcept { return ledger_.settled(); }

    /// True if this process has run the completed closing, and has answered no other closer since. No other process can
    /// become the latest closer before it has the batches that this one has made until then.
    [[nodiscard]] bool is_latest_closer() const noexcept { return is_latest_closer_; }

    /// Returns the node for which a wanted closing waits; 0 if there is none.
    [[nodiscard]] node_id find_blocker() const;

    // --- For the closing_runner.

    /// Notified when the result of one of the functions below may have changed.
    [[nodiscard]] change_signal& changed() noexcept { return changed_; }

    /// True if this holder, or any holder, has asked for a closing.
    [[nodiscard]] bool is_wanted_here() const noexcept { return wants() != 0; }

    [[nodiscard]] bool is_wanted() const;

    /// The time from which ended incarnations call for a closing; no_deadline if all are closed.
    [[nodiscard]] net::monotonic_time due() const noexcept { return closing_due_; }

    /// Returns a participant without a link; 0 if there is none.
    [[nodiscard]] node_id find_absent() const;

    /// Sets the result of find_blocker() while the runner waits for a guest; 0 afterwards.
    void set_awaited_guest(node_id guest) noexcept { awaited_guest_ = guest; }

    [[nodiscard]] bool may_open() const { return view() != 0; }

    /// Begins a closing, and returns the request of its first barrier. The next seal() makes this process the closer,
    /// unless the view has changed until then.
    [[nodiscard]] std::uint64_t open() noexcept;

    [[nodiscard]] bool is_opening() const noexcept { return is_opening_; }

    [[nodiscard]] bool is_closer() const noexcept {
        return view_ != 0 && answered_.origin == to_wire(delta_.self());
    }

    /// Returns a holder that has not answered the present barrier of the closing; 0 if all have.
    [[nodiscard]] node_id find_silent() const;

    /// Fixes the horizon, and returns the request of the second barrier. Precondition: all have answered the first.
    [[nodiscard]] std::uint64_t offer();

    /// Precondition: all holders have answered the second barrier.
    void complete(net::monotonic_time now);

    /// Gives up if the view is no longer that of the present closing.
    void check_view();
    void give_up() noexcept;

private:
    struct link_state {
        crdt::replica_id peer;
        /// The ids and the closing_ledger::news() of which the peer was told. `news` is empty on a new link.
        codec::closing_id completed = {};
        codec::closing_id promised = {};
        std::optional<std::uint64_t> news = {};
        /// The peer's last report, and the bytes of one that is still arriving.
        std::optional<closing_standing> standing = {};
        std::vector<std::byte> partial = {};
    };

    struct refusal {
        std::string reason;
        net::monotonic_time due;
    };

    // --- Links.

    [[nodiscard]] copy_contents contents() const;
    void receive_state(net::monotonic_time now, link_id link, const closing_state& theirs);
    /// True if the promised closing can never complete: its closer has ended, and no holder has heard of a completion.
    [[nodiscard]] bool is_promise_abandoned() const;
    /// Tells the peers once that the closer of the promise has ended, so that their reports show the same.
    void watch_closer();
    void refuse(net::monotonic_time now, link_id link, std::string reason);
    void send_reports(protocol_output& out);
    /// Acts on a closing that has completed since the last call.
    void apply_completed(net::monotonic_time now);
    /// Settles the completed closing if it has ended all guests. Lets the calls of pass() return that a settled one serves.
    void apply_settled();
    [[nodiscard]] net::task<> pass_as_guest();

    // --- The view.

    /// Notes the incarnations that the member list has replaced.
    void watch_members();
    /// Returns the participants of barriers and this node, ascending.
    [[nodiscard]] std::vector<crdt::replica_id> find_holders() const;
    /// Returns the incarnations that a closing would close now.
    [[nodiscard]] crdt::dot_vector find_ended() const;
    /// Returns barriers::view(); 0 while this node may not know all holders.
    [[nodiscard]] std::uint64_t view() const;

    // --- A holder's part in a closing.

    /// Reacts to a change of the members, the links, the ledger or the barriers.
    void review();

    void answer(const codec::vector_entry& opening);
    /// Returns the row of a closer whose first barrier this node can answer; null if there is none.
    [[nodiscard]] const codec::barrier* find_opening() const;
    [[nodiscard]] bool may_promise() const;
    /// True if this node, or a linked guest, has a batch that the offer excludes.
    [[nodiscard]] bool has_excluded_batches() const;
    [[nodiscard]] bool is_answered(const closing& other) const noexcept;

    /// Returns the value for codec::barrier::wants.
    [[nodiscard]] std::uint64_t wants() const noexcept {
        return wanted_ > passed_ ? completed().id.number + 1 : 0;
    }

    replicator& delta_;
    ack_exchange& acks_;
    member_list& members_;
    closing_ledger& ledger_;
    barriers& barriers_;
    const gc_options& options_;
    change_signal& ticked_;
    const bool is_guest_ = codec::is_guest(members_.self());
    std::map<link_id, link_state> links_;
    std::map<link_id, refusal> refused_;
    /// The nodes that a promise has kept out, with its id; and the last promise of which watch_closer() has told.
    std::map<node_id, codec::closing_id> kept_out_;
    codec::closing_id orphaned_;
    /// For each row of the member list, its incarnation as of `arrivals_`.
    std::map<node_id, std::uint64_t> incarnations_;
    std::uint64_t arrivals_ = 0;
    /// For each closer, the last first barrier that this process has answered.
    std::map<node_id, codec::vector_entry> openings_;

    /// The closer and the request of the last first barrier that this process has answered.
    codec::vector_entry answered_;
    /// The view of that closing, and its holders; 0 once it has completed, or this process has given up on it.
    std::uint64_t view_ = 0;
    std::vector<crdt::replica_id> holders_;
    /// That closing, once its closer has fixed the horizon.
    std::optional<closing> offer_;
    /// True from open() until the next seal().
    bool is_opening_ = false;
    bool is_latest_closer_ = false;

    /// The calls of pass(): all, those before `answered_`, and those that may return. `passed_ <= noted_ <= wanted_`.
    std::uint64_t wanted_ = 0;
    std::uint64_t noted_ = 0;
    std::uint64_t passed_ = 0;
    /// The last completed closing that this process has answered, and the calls that may return once it is settled.
    std::pair<codec::closing_id, std::uint64_t> unsettled_;
    node_id awaited_guest_ = 0;
    /// The result of wants() in the last row.
    std::uint64_t sealed_wants_ = 0;

    /// The last closing that apply_completed() has seen, and whether its origins wait for the horizon.
    codec::closing_id applied_;
    bool awaits_horizon_ = false;
    /// The value of closing_ledger::revision() at the last send_reports(); empty if there is a new link.
    std::optional<std::uint64_t> reported_;
    /// The counters of all that review() depends on, at its last call; empty if another call is due.
    std::optional<std::array<std::uint64_t, 7>> reviewed_;
    change_signal changed_;
    /// The time of the last tick.
    net::monotonic_time now_{};
    /// See due().
    net::monotonic_time closing_due_ = net::no_deadline;
};

} // namespace phoenix::replication
