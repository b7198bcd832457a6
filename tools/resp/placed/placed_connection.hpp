// The requests of one connection on placed keys. Each names one key.
//
// A replica answers a request without waiting for the other replicas. The connection's causal token lets it read its
// own writes, whichever replica gets its next request.
//
// A command runs at once if this peer has a copy of its shard. The other requests of a pipeline are gathered, and then
// sent together. Those of one shard run in the order of their arrival, and all replies keep that order.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/unstable.hpp>

#include <resp/commands/executor.hpp>
#include <resp/placed/placed_keys.hpp>
#include <resp/placed/placed_request.hpp>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace resp {

class placed_connection {
public:
    using arguments = std::span<const std::string_view>;

    /// All arguments must outlive this object.
    placed_connection(const placed_keys& keys, executor& run, client_state& client) noexcept
        : keys_(keys), run_(run), client_(client) {}

    /// Takes a request whose outcome was outcome::kind::place. Either writes its reply, or owes it.
    void accept(arguments request, reply_writer& reply);

    /// True while reply_next() has something to write. The caller must then write other replies to deferred().
    [[nodiscard]] bool owes_replies() const noexcept { return !owed_.empty(); }

    /// Replies that are complete, but follow the last one that is owed. Precondition: owes_replies().
    [[nodiscard]] reply_writer& deferred() noexcept { return owed_.back().following; }

    /// True if the executor may get this request although replies are owed.
    [[nodiscard]] bool can_overlap(arguments request) const;

    /// Writes the oldest reply that is owed, and those that were deferred behind it. Carries out the gathered requests
    /// if necessary. No request may be accepted from now until nothing is owed. If cancelled, it loses replies.
    [[nodiscard]] net::task<> reply_next(reply_writer& reply);

    [[nodiscard]] bool has_written() const noexcept { return !written_shards_.empty(); }

    /// Waits until `wanted` replicas have each write of this connection, on disk if `needs_disk`. Sets `copies` to a
    /// lower bound for their number, and returns whether that is enough. Precondition: has_written().
    [[nodiscard]] net::task<bool> wait(std::size_t wanted, bool needs_disk, net::nanoseconds timeout,
                                       std::size_t& copies);

private:
    /// The numbers of replicas that have acknowledged this connection's writes to a shard.
    struct shard_copies {
        std::size_t in_memory = 0;
        std::size_t on_disk = 0;
        /// The value of `requests_` at the last write.
        std::uint64_t request = 0;
    };

    /// The use of this peer's copy of a shard: see raw_keyspace::visit().
    struct visit {
        std::uint64_t incarnation = 0;
        bool has_written = false;
    };

    struct response {
        /// The result of placed_keys::operation(), or an encoded error if no replica has answered.
        std::string bytes;
        bool is_from_replica = false;
    };

    struct owed_reply {
        std::uint32_t shard;
        const command* what;
        /// The value of `requests_` for this request.
        std::uint64_t number;
        std::vector<std::string> request;
        reply_writer following;
        std::optional<std::string> answer = {};
    };

    /// Runs a command on this peer's copy, and returns true; or does nothing.
    [[nodiscard]] bool try_here(std::uint32_t shard, const command& what, arguments request,
                                reply_writer& reply);
    /// Carries out requests in `owed_` concurrently, but those of one shard in order. Answers at least the first.
    [[nodiscard]] net::task<> send_gathered();
    [[nodiscard]] net::task<> send_in_order(std::uint32_t shard);
    /// True if the answers in `owed_` are large.
    [[nodiscard]] bool is_holding_much() const noexcept;
    /// Returns the first unanswered request of a shard, and the following ones that can travel with it.
    [[nodiscard]] std::vector<owed_reply*> next_series(std::uint32_t shard);
    /// Answers one or more of the first requests of a series.
    void distribute(response found, std::span<owed_reply* const> series);
    /// Brings `seen_` and `written_` up to date for one shard, or for all.
    void end_visit(std::uint32_t shard);
    void end_visits();
    void note_write(std::uint32_t shard, std::uint64_t request);
    [[nodiscard]] net::task<response> send(std::uint32_t shard, std::span<owed_reply* const> series);
    /// Asks the replicas of a shard, and sets `copies` to the number of those that have this connection's writes.
    [[nodiscard]] net::task<> count_copies(std::uint32_t shard, replication::consistency_level wanted,
                                           net::nanoseconds timeout, std::size_t& copies);

    const placed_keys& keys_;
    replication::keyspace& space_ = keys_.space();
    replication::raw_keyspace& raw_ = replication::unstable::raw(space_);
    executor& run_;
    client_state& client_;
    /// Names the data that the client has read or written. A part is dropped if no replica reaches it.
    replication::causal_token seen_;
    /// For each shard, the part of `seen_` after the last write.
    replication::causal_token written_;
    std::map<std::uint32_t, shard_copies> written_shards_;
    std::map<std::uint32_t, visit> visits_;
    /// In the order of arrival.
    std::deque<owed_reply> owed_;
    /// The size of the requests in `owed_`, and of the replies that are deferred before the last one.
    std::size_t owed_bytes_ = 0;
    /// The number of replies that may be owed. It grows only while they are small, since all of them are held at once.
    std::size_t window_ = 4;
    /// The number of calls of accept(), and its value at the last write.
    std::uint64_t requests_ = 0;
    std::uint64_t last_write_ = 0;
};

} // namespace resp
