// The shard in which a cell is kept: a shard of the keyspace for its field's factor, or the node's ordinary objects.
//
// This node may be a replica of the shard or not, and that can change whenever the caller is suspended. A home must
// outlive its tasks.
#pragma once

#include <phoenix/replication/consistency.hpp>

#include "agents/fields/cell_requests.hpp"
#include "agents/fields/field_context.hpp"

#include <functional>
#include <optional>
#include <span>
#include <vector>

namespace phoenix::replication::agents::detail {

/// Names the writes that a copy of a shard had made at some moment.
struct write_receipt {
    node_id replica = 0;
    /// Empty if the copy had a change that it cannot send. Ordinary objects have the token of a new client.
    std::optional<causal_token> token = {};
};

class cell_home {
public:
    /// `space` is null for the ordinary objects.
    cell_home(field_context& context, keyspace* space, std::uint32_t shard) noexcept
        : context_(&context), space_(space), shard_(shard) {}

    [[nodiscard]] static cell_home of(field_context& context, const field_definition& field,
                                      std::string_view key);
    /// Returns each shard that may have cells of these fields.
    [[nodiscard]] static std::vector<cell_home> all_of(field_context& context,
                                                       std::span<const field_definition* const> fields);

    [[nodiscard]] keyspace* space() const noexcept { return space_; }

    [[nodiscard]] std::uint32_t shard() const noexcept { return shard_; }

    /// These two return null unless this node serves the shard. The results are valid until the caller is suspended.
    [[nodiscard]] object_store* store() const {
        return space_ != nullptr ? placed_store() : &context_->store;
    }

    [[nodiscard]] change_feed* changes() const;

    /// True if this node has a copy that it does not serve, because it is loading or handing it over.
    [[nodiscard]] bool is_in_transit() const;

    /// See keyspace::passes_writes_on().
    [[nodiscard]] bool passes_writes_on() const {
        return space_ != nullptr && raw().passes_writes_on(shard_);
    }

    [[nodiscard]] std::vector<node_id> replicas() const;

    // --- This node's copy. The tasks also succeed if this node stops serving the shard.

    /// Throws like node::token(). Returns the token of a new client if there is no such copy.
    [[nodiscard]] causal_token token() const;
    [[nodiscard]] write_receipt receipt() const;
    /// Names all that this node's copy has had since it had this incarnation, even if the copy is gone.
    [[nodiscard]] causal_token token_since(std::uint64_t incarnation) const;
    [[nodiscard]] net::task<result<>> reach(causal_token awaited, net::monotonic_time deadline) const;
    [[nodiscard]] net::task<result<>> read_barrier(consistency_level wanted,
                                                   net::monotonic_time deadline) const;

    // --- Any copy.

    /// Like field_host::acknowledge_writes(). The outcome is `ok` or `unconfirmed`.
    [[nodiscard]] net::task<result<>> acknowledge(const object_type& type, write_receipt written,
                                                  bool has_own_delta, consistency_level wanted,
                                                  net::monotonic_time deadline) const;

    [[nodiscard]] net::task<result<cell_page>> scan(const cell_scan& cells, consistency_level wanted,
                                                    net::monotonic_time deadline) const;

    /// Like keyspace::call_raw(), but `majority` and `all` count the replicas that exist. Precondition: space() is set.
    [[nodiscard]] net::task<result<operation_reply>>
    call(std::uint64_t operation, operation_kind kind, std::string key, encoded_state argument,
         consistency_level wanted, net::monotonic_time deadline, raw_options extras) const;

private:
    /// Precondition: space() is set.
    [[nodiscard]] raw_keyspace& raw() const noexcept { return raw_keyspace::of(*space_); }

    [[nodiscard]] object_store* placed_store() const;

    field_context* context_;
    keyspace* space_;
    std::uint32_t shard_;
};

/// A search of all shards for the cells of some fields. It skips the fields that have no cells.
struct cell_search {
    std::vector<const field_definition*> fields;
    /// run() sets the names of the fields. The visitor may lower `before`.
    cell_scan filter;
    consistency_level wanted;
    /// For each request.
    net::nanoseconds timeout;
    /// Gets the keys in any order, and perhaps twice. Several calls run at the same time.
    std::function<net::task<>(std::string key)> visit;

    /// Throws std::system_error if a shard does not meet the level. For `majority`, the error names all such shards.
    [[nodiscard]] net::task<> run(field_context& context);
};

} // namespace phoenix::replication::agents::detail
