// A causal token names everything that a client has read or written, so the client can move to another node.
//
//   hits.update([](auto counter) { counter.increment(); });
//   const std::string cookie = self.token().to_string();             // after each request of the client
//
//   co_await or_throw(other.reach(causal_token::parse(cookie), 50ms));       // before its next request, on any node
//
// A token is a version vector. Each start of a node adds an entry to that vector. To keep tokens short, one hash
// replaces the entries of a node's former incarnations, once all members agree on these entries
// (docs/guides/consistency.md). A token has a further vector for each shard of a keyspace that its client has used.
//
// The text has a checksum against accidents, but no signature. A client that forges a token can only weaken its own
// guarantees, or make its request wait until the timeout. Tokens are values, and belong to no thread.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/crdt/version_vector.hpp>

#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication {

namespace detail {
class token_tracker;
}

class causal_token {
public:
    /// The longest text that parse() accepts, in bytes.
    static constexpr std::size_t text_bytes_max = 1024UL * 1024;

    /// The token of a new client. Every node of every cluster has reached it.
    causal_token() noexcept;

    /// Reads a result of to_string(). Throws errc::invalid_token for any other text.
    [[nodiscard]] static causal_token parse(std::string_view text);

    /// Returns a text of letters, digits, `-` and `_`, which is safe in URLs and cookies.
    [[nodiscard]] std::string to_string() const;

    /// Adds everything that `other` names. Throws errc::invalid_token if the tokens are from different clusters.
    void merge(const causal_token& other);

    /// Returns the part that concerns one shard of a keyspace, or the token of a new client if there is none.
    [[nodiscard]] causal_token part(std::uint64_t shard) const;

    /// Replaces that part by a token that a replica of the shard has issued.
    void set_part(std::uint64_t shard, const causal_token& issued);

    friend bool operator==(const causal_token&, const causal_token&) = default;

private:
    friend class detail::token_tracker;

    /// The hash of a vector's entries for the incarnations of `node` below `below`.
    struct former_entries {
        node_id node = 0;
        std::uint64_t below = 0;
        std::uint64_t hash = 0;

        friend std::strong_ordering operator<=>(const former_entries&, const former_entries&) = default;
    };

    /// These two leave out the parts of shards. read() throws crdt::decode_error.
    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static causal_token read(crdt::byte_reader& in);

    /// A hash of the cluster's name; 0 in the token of a new client.
    std::uint64_t cluster_ = 0;
    crdt::version_vector batches_;
    /// Ascending, without duplicates. `batches_` has an entry for each pair of `node` and `below`.
    std::vector<former_entries> former_;
    /// The encoded parts, by a hash of the keyspace and the shard.
    std::map<std::uint64_t, std::vector<std::byte>> parts_;
};

} // namespace phoenix::replication
