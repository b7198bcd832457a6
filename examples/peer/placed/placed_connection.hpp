// The requests of one connection on placed keys.
//
// A replica answers a request without waiting for the other replicas. The connection's causal token lets it read its
// own writes, whichever replica gets its next request.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/consistency.hpp>

#include <peer/commands/executor.hpp>
#include <peer/placed/placed_keys.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace resp {

class placed_connection {
public:
    using arguments = std::span<const std::string_view>;
    /// At most one request, or one encoded reply, for each shard.
    using shard_requests = std::map<std::uint32_t, raft_request>;
    using shard_replies = std::map<std::uint32_t, std::string>;

    /// All arguments must outlive this object.
    placed_connection(const placed_keys& keys, executor& run, client_state& client) noexcept
        : space_(keys.space()), operation_(keys.operation()), run_(run), client_(client) {}

    /// Answers a request whose outcome was outcome::kind::place. `request` must stay valid until the task ends.
    [[nodiscard]] net::task<> execute(arguments request, reply_writer& reply);

    [[nodiscard]] std::uint32_t shards() const noexcept { return space_.options().shards; }

    [[nodiscard]] std::uint32_t shard_of(std::string_view key) const noexcept { return space_.shard_of(key); }

    /// Runs the requests concurrently. A request that fails gets an error as its reply.
    [[nodiscard]] net::task<shard_replies> run_all(shard_requests requests);

    [[nodiscard]] replication::shard_list shards_with(std::string_view prefix) const {
        return space_.shards_with(prefix);
    }

    /// Makes the later requests of this connection see every write that a majority of these shards has confirmed.
    /// Throws a command_error that names the shards without a majority. Does nothing for a cache.
    [[nodiscard]] net::task<> catch_up(replication::shard_list shards);

    /// Waits until a majority of each shard has all that this connection has seen. Otherwise like catch_up().
    [[nodiscard]] net::task<> confirm();

    /// See replication::keyspace::list(). Needs a majority of each shard, except for a cache. Throws command_error.
    [[nodiscard]] net::task<replication::key_page> list(std::string prefix, std::uint64_t cursor,
                                                        std::size_t limit);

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

    /// Throws command_error if a read of several shards has failed.
    void check_read(const replication::result<>& status);
    /// Returns the encoded reply, which may be an error.
    [[nodiscard]] net::task<std::string> send(std::uint32_t shard, raft_request wanted);
    /// Asks the replicas of a shard, and sets `copies` to the number of those that have this connection's writes.
    [[nodiscard]] net::task<> count_copies(std::uint32_t shard, replication::consistency_level wanted,
                                           net::nanoseconds timeout, std::size_t& copies);

    replication::keyspace& space_;
    const std::uint64_t operation_;
    executor& run_;
    client_state& client_;
    /// Names the data that the client has read or written. A part is dropped if no replica reaches it.
    replication::causal_token seen_;
    /// For each shard, the part of `seen_` after the last write.
    replication::causal_token written_;
    std::map<std::uint32_t, shard_copies> written_shards_;
    /// The number of calls of execute() and run_all(), and its value at the last write.
    std::uint64_t requests_ = 0;
    std::uint64_t last_write_ = 0;
    /// The number of requests without a reply from a replica. Other errors count in the statistics of the replica.
    std::uint64_t failures_ = 0;
};

} // namespace resp
