// The requests of one connection on consensus keys.
//
// Writes enter a raft::pipeline, so those that arrive together share commits. A read behind an unanswered write enters
// it, too, since it must see that write and no later one. Other reads are local, and share one catch_up().
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/raft/group.hpp>

#include <peer/commands/executor.hpp>
#include <peer/consensus/raft_keys.hpp>
#include <peer/protocol/time_share.hpp>

#include <cstddef>
#include <deque>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace resp {

/// Returns the error for a request that the group has not applied.
[[nodiscard]] std::string cluster_down(const std::string& why);

/// Writes the reply of a proposed command, or the error for its outcome. Sends its messages unless `publisher` is null.
void reply_outcome(const replication::result<raft::receipt>& found, reply_writer& reply,
                   executor* publisher = nullptr);

class raft_connection {
public:
    using arguments = std::span<const std::string_view>;

    /// All arguments must outlive this object.
    raft_connection(const replication::node& node, raft::group group, raft_keys& keys, executor& run,
                    client_state& client)
        : node_(node), group_(group), keys_(keys), run_(run), client_(client), pipeline_(group.pipeline()) {}

    /// True while reply_next() has something to write. The caller must then write other replies to deferred().
    [[nodiscard]] bool owes_replies() const noexcept { return !proposed_.empty() || deferred_.size() > 0; }

    /// Replies such as QUEUED, which are complete but follow that of a proposal.
    [[nodiscard]] reply_writer& deferred() noexcept { return deferred_; }

    /// True if the executor may get this request although replies are owed.
    [[nodiscard]] bool can_overlap(arguments request) const;

    /// Answers or proposes a request for which the executor has returned `agree`. `request` must stay valid until the
    /// task ends. A slow read waits for `share`, unless that is null.
    [[nodiscard]] net::task<> execute(arguments request, reply_writer& reply,
                                      time_share::user* share = nullptr);

    /// Waits for the oldest reply that is owed, and writes it. A cancelled wait skips nothing.
    [[nodiscard]] net::task<> reply_next(reply_writer& reply);

    /// Makes the next local read catch up. Call this when input arrives, and after any other kind of request.
    void require_catch_up() noexcept { caught_up_to_.reset(); }

private:
    struct proposal {
        /// The size of `deferred_` when the request was proposed.
        std::size_t deferred_before;
        bool is_read;
    };

    [[nodiscard]] net::task<> read(arguments request, reply_writer& reply, time_share::user* share);
    [[nodiscard]] net::task<> watch(arguments request, reply_writer& reply);
    [[nodiscard]] net::task<> propose(const command& what, arguments request);
    /// Returns the request for a command, or for the block of an EXEC. Adds the estimated reply to `reply_bytes`.
    [[nodiscard]] raft_request build(const command& what, arguments request, std::size_t& reply_bytes);
    /// Commits all parts of a large request but the last, and returns that one.
    [[nodiscard]] net::task<std::vector<std::byte>> upload(std::vector<std::byte> encoded);
    /// Estimates the size of the stored values that the reply to a request can contain, in bytes.
    [[nodiscard]] std::size_t estimate_reply(const command& what, arguments request) const;

    const replication::node& node_;
    raft::group group_;
    raft_keys& keys_;
    executor& run_;
    client_state& client_;
    raft::pipeline pipeline_;
    /// One element for each command in `pipeline_`.
    std::deque<proposal> proposed_;
    /// The total size of the commands, and the estimated size of their replies, since no reply was owed.
    std::size_t command_bytes_ = 0;
    std::size_t reply_bytes_ = 0;
    /// True if an unanswered command, such as COPY, may give a key a value of any size.
    bool has_copied_ = false;
    reply_writer deferred_;
    std::size_t deferred_sent_ = 0;
    /// A state that includes this entry is recent enough for all requests that have arrived.
    std::optional<raft::log_index> caught_up_to_;
};

} // namespace resp
