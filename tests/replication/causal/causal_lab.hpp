// Causal services on links in memory, in virtual time.
//
//   causal_lab here({1, 2});
//   lab_process& ann = here.start(1);
//   lab_process& bob = here.start(2);
//   here.link(ann, bob);
//   ann.say("tea?");
//   here.run_for(1s);
//   BOOST_TEST(bob.heard == "tea? ");
#pragma once

#include <phoenix/replication/causal.hpp>

#include "cluster/membership.hpp"

#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::testing {

/// One incarnation of a node. Its operations are words, and its state is the set of these words.
class lab_process final : private causal::handler, private membership {
public:
    lab_process(const crdt::replica_id& self, const std::vector<node_id>& configured,
                const causal::causal_options& options, std::size_t frame_bytes_max,
                causal::causal_service* other_service);

    std::error_code say(std::string_view word, const crdt::version_vector& after = {});

    [[nodiscard]] causal::causal_counters counted() const { return service.status().counters; }

    /// True if the handler was told that all of its operations are stable.
    [[nodiscard]] bool is_all_stable() const { return stable_ == service.delivered(); }

    const crdt::replica_id self;
    member_list listed;
    codec::node_phase node_phase = codec::node_phase::open;
    /// The delivered words, each followed by a space. Words that came with a state are in brackets.
    std::string heard;
    /// The dropped words with their errors.
    std::map<std::string, std::error_code> lost;
    /// The texts of all log records.
    std::string said;
    /// Called after each delivery, if set.
    std::function<void(const std::string& word)> on_word;
    bool refuses_states = false;

private:
    friend class causal_lab;

    void deliver(const causal::operation& delivered) override;

    void stabilize(const crdt::version_vector& stable) override { stable_ = stable; }

    [[nodiscard]] std::vector<std::byte> save_state() const override;
    void merge_state(std::span<const std::byte> state, const crdt::version_vector& covered) override;
    void dropped(std::span<const std::byte> payload, const std::system_error& why) override;

    [[nodiscard]] codec::node_phase phase() const noexcept override { return node_phase; }

    [[nodiscard]] const member_list& members() const noexcept override { return listed; }

    // Causal delivery uses none of the following.
    [[nodiscard]] const batch_vector& joined() const noexcept override { return no_batches_; }

    [[nodiscard]] std::size_t known_nodes() const noexcept override { return 0; }

    [[nodiscard]] bool knows_members() const override { return true; }

    [[nodiscard]] bool has_opened() const noexcept override { return true; }

    [[nodiscard]] std::vector<node_id> other_members() const override { return {}; }

    [[nodiscard]] std::uint64_t incarnation_of(node_id) const noexcept override { return 0; }

    [[nodiscard]] bool has_joined(node_id, const batch_vector&) const noexcept override { return false; }

    [[nodiscard]] bool are_linked(const crdt::replica_id&, node_id) const noexcept override { return false; }

    const batch_vector no_batches_;
    std::vector<std::string> words_;
    crdt::version_vector stable_;
    /// True if a node would call tick() at the end of this turn.
    bool wants_tick_ = true;
    causal::causal_service own_service_;

public:
    causal::causal_service& service;
};

class causal_lab {
public:
    /// One direction of a link.
    struct wire {
        lab_process* from;
        lab_process* to;
        link_id link;
        std::deque<codec::frame> frames = {};
        /// While this is set, frames are delayed.
        bool is_held = false;
        /// While this is set, frames of the bulk lane are delayed.
        bool holds_bulk = false;
        /// While this is set, changes of the member list are delayed.
        bool holds_members = false;
        std::size_t frames_sent = 0;
    };

    /// `configured` is the list of members; if it is empty, every known node is one.
    explicit causal_lab(std::vector<node_id> configured = {}, const causal::causal_options& settings = {},
                        std::uint32_t frame_bytes = codec::limits().frame_bytes_max)
        : options(settings), frame_bytes_max(frame_bytes), configured_(std::move(configured)) {}

    /// Starts a new incarnation of a node, with `options`. If `service` is given, it replaces the process's own.
    lab_process& start(node_id node, causal::causal_service* service = nullptr);

    void connect(lab_process& one, lab_process& other);

    /// Connects two processes, and lets a second pass.
    void link(lab_process& one, lab_process& other);

    /// Ends all links of a process. Their frames are lost.
    void isolate(lab_process& gone);

    [[nodiscard]] wire& between(const lab_process& from, const lab_process& to);

    /// Delivers frames without delay, and calls tick() only when a node would.
    void run_for(net::nanoseconds time);

    /// Passes a frame to `to` as if `from` had sent it. Returns the text of the exception, or "accepted".
    [[nodiscard]] std::string inject(const lab_process& from, lab_process& to, const codec::frame& frame);

    causal::causal_options options;
    const std::uint32_t frame_bytes_max;

private:
    /// Returns true if anything happened.
    bool step();

    const std::vector<node_id> configured_;
    std::list<lab_process> processes_;
    std::list<wire> wires_;
    std::uint64_t links_ = 0;
    net::monotonic_time now_ = {};
};

} // namespace phoenix::replication::testing
