// Keeps two restores from writing the same counter or log, whose writes would add up.
//
// A node first sets its own flag, and then asks all members for theirs. Of two nodes that do so, at least one sees the
// flag of the other. A flag ends with its restore or its process, so nothing is ever taken over after a timeout.
//
// The requests of a restore may outlive it, in the network or in a replica's queue. So the next holder gives each member
// a new ticket, and a member refuses the writes that were made under another one. A later read from all members
// therefore finds every write of earlier restores. Use it only on the loop's thread.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/events.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/result.hpp>

#include <cstdint>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

namespace phoenix::replication::detail {

class restore_lock final : public service {
public:
    /// `has_leaving_copies` returns true if this node has a copy of a shard of which it is no longer a replica.
    explicit restore_lock(std::function<bool()> has_leaving_copies) noexcept
        : has_leaving_copies_(std::move(has_leaving_copies)) {}

    void attach(const node_context& node) override;

    /// Waits while another node holds the lock, and returns the new ticket. Throws errc::unavailable if a member does
    /// not take part. Call release() afterwards, however this ends.
    [[nodiscard]] net::task<std::uint64_t> acquire();

    /// Throws errc::unavailable if the members have changed or a shard has moved since acquire().
    [[nodiscard]] net::task<> verify();

    void release() noexcept { is_wanted_ = false; }

    /// The ticket of the last holder that has reached this process; 0 if there is none.
    [[nodiscard]] const std::uint64_t& ticket() const noexcept { return ticket_; }

private:
    /// Asks all members, and gives them `ticket` unless it is 0. The error is errc::conflict if they all take part, but
    /// another one wants the lock.
    [[nodiscard]] net::task<result<>> ask_all(std::uint64_t ticket);
    [[nodiscard]] net::task<result<>> ask(node_id member, std::uint64_t ticket);
    [[nodiscard]] result<> answer(node_id caller, const std::vector<node_id>& members, std::uint64_t ticket);

    const std::function<bool()> has_leaving_copies_;
    std::optional<node_context> node_;
    subscription serving_;
    /// The flag: true while this node holds the lock, or is asking for it.
    bool is_wanted_ = false;
    /// The members at the last attempt of acquire(), ascending.
    std::vector<node_id> members_;
    std::uint64_t ticket_ = 0;
};

} // namespace phoenix::replication::detail
