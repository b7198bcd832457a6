// The outgoing messages of one member. If a message relies on a vote or on entries, it waits until they are durable.
#pragma once

#include <phoenix/config.hpp>
#include <phoenix/replication/raft/state_machine.hpp>

#include "raft/consensus/message.hpp"
#include "raft/consensus/output.hpp"

#include <cstdint>
#include <deque>
#include <utility>

namespace phoenix::replication::raft {

class outbox {
public:
    outbox(const member_id& self, const vote_record& durable) noexcept
        : self_(self), vote_(durable), written_(durable), durable_(durable) {}

    [[nodiscard]] const member_id& self() const noexcept { return self_; }

    [[nodiscard]] const vote_record& vote() const noexcept { return vote_; }

    /// Sets the term and the vote. Later messages wait until the change is durable.
    void set_vote(const vote_record& now) noexcept {
        PHOENIX_ASSERT(now.term > vote_.term || now == vote_ || (now.term == vote_.term && !vote_.voted_for),
                       "terms never decrease, and a member votes once in each", vote_.term.value,
                       vote_.voted_for.node, now.term.value, now.voted_for.node);
        vote_ = now;
    }

    [[nodiscard]] bool is_durable() const noexcept { return vote_ == durable_; }

    [[nodiscard]] bool has_unwritten() const noexcept { return vote_ != written_; }

    /// Records that the current vote is part of the write with this number.
    void note_written(std::uint64_t write) {
        written_ = vote_;
        writes_.emplace_back(write, vote_);
    }

    /// Records that this write and all earlier ones are durable.
    void note_durable(std::uint64_t write) noexcept {
        for (; !writes_.empty() && writes_.front().first <= write; writes_.pop_front()) {
            durable_ = writes_.front().second;
        }
    }

    /// Sends a message in the current term. `waits` is true if it depends on entries that are not durable yet.
    template <class Body>
    void send(const member_id& to, Body body, bool waits = false) {
        send_in(vote_.term, to, std::move(body), waits);
    }

    template <class Body>
    void send_in(term named, const member_id& to, Body body, bool waits = false) {
        // Every message names the term, so every message waits for it. A member that answered first and then crashed
        // would return with its old term and vote, and could help to elect two leaders (Ongaro, section 3.8).
        auto& queue = waits || !is_durable() ? out.messages_after : out.messages;
        queue.push_back({self_, to, named, std::move(body)});
    }

    /// The output since the last consensus::tick().
    output out;

private:
    const member_id self_;
    vote_record vote_;
    vote_record written_;
    vote_record durable_;
    std::deque<std::pair<std::uint64_t, vote_record>> writes_;
};

} // namespace phoenix::replication::raft
