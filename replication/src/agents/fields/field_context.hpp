// The parts of a node that all of its fields share. field_service owns them.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/raft/kv.hpp>
#include <phoenix/replication/result.hpp>

#include "agents/exchange/schema_exchange.hpp"
#include "agents/fields/cell_messages.hpp"
#include "cluster/format_catalog.hpp"
#include "raft/kv/kv_machine.hpp"
#include "shard/store/change_feed.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <map>
#include <memory>
#include <string>

namespace phoenix::replication {
class keyspace;
}

namespace phoenix::replication::agents {
class cache_service;
}

namespace phoenix::replication::agents::detail {

/// The functions of a node that fields need.
class field_host {
public:
    virtual ~field_host() = default;

    [[nodiscard]] virtual bool is_loading() const noexcept = 0;
    [[nodiscard]] virtual net::task<> caught_up() = 0;
    /// Rejects a level that the node cannot count.
    [[nodiscard]] virtual result<> expect_members(const consistency_level& wanted) const = 0;
    [[nodiscard]] virtual causal_token token() = 0;
    [[nodiscard]] virtual net::task<result<>> reach(const causal_token& awaited,
                                                    net::nanoseconds timeout) = 0;
    [[nodiscard]] virtual net::task<result<acknowledgements>> read_barrier(const consistency_level& wanted,
                                                                           net::nanoseconds timeout) = 0;

    /// Waits until the writes made so far meet a level. `has_own_delta` is false if the last write may have changed
    /// nothing; the writes of other nodes must then meet the level, too.
    [[nodiscard]] virtual net::task<result<acknowledgements>>
    acknowledge_writes(const object_type& type, bool has_own_delta, const consistency_level& wanted,
                       net::nanoseconds timeout) = 0;

    /// See object::acquire().
    [[nodiscard]] virtual net::task<result<>> acquire(const object_type& type, std::string key,
                                                      std::int64_t amount, net::nanoseconds timeout) = 0;
};

struct field_context {
    static constexpr std::size_t tiers = 5;
    static constexpr std::size_t outcomes = 4;

    net::loop& loop;
    field_host& host;
    /// The node's ordinary objects. cell_home finds the store of a cell.
    object_store& store;
    const agents::schema& declared;
    /// The fields of the tier `consensus`, and this node's copy of them, which is valid while the group is readable.
    raft::kv agreed;
    const raft::kv_machine& agreed_copy;
    raft::group group;
    cache_service& cache;
    const schema_exchange& schema;
    /// The feed of `store`. Its rounds deliver the events of all fields.
    change_feed& changes;
    bool has_disk = false;
    /// The time for which the group keeps the marks of an empty log.
    net::nanoseconds mark_retention{};
    /// Null until the service is attached.
    const format_catalog* formats = nullptr;
    /// Owns the work that several calls share, or that no call awaits. Null unless the service is running.
    net::scope* tasks = nullptr;
    /// By field_definition::index: the keyspace of the field's cells; null if they are ordinary objects, or absent.
    std::vector<keyspace*> spaces = {};

    cell_operation_ids requests = {};

    /// Returns the slot for a key, and creates it if the field is not open; null if the schema has no such field.
    std::function<std::shared_ptr<field_slot>(std::string_view key)> open = {};

    /// The open fields, by key. A slot removes itself when it is closed. The keys refer to the slots.
    std::map<std::string_view, std::weak_ptr<field_slot>> slots = {};
    /// Reused for encoding values.
    crdt::byte_writer buffer = {};
    /// The numbers of updates, by tier and by outcome.
    std::array<std::array<std::uint64_t, outcomes>, tiers> updates = {};

    /// The state of the next two functions.
    std::uint64_t last_write_time = 0;
    std::uint64_t writers = 0;

    /// Returns a time for a write_time, which is later than all earlier results.
    [[nodiscard]] std::uint64_t next_write_time() {
        const std::uint64_t now = std::min(store.wall_time(), write_time::nanoseconds_max / 1000) * 1000;
        return last_write_time = std::max(now, last_write_time + 1);
    }

    /// Returns a new incarnation for writes outside the store. A subscriber that misses a removal thus cannot mistake
    /// later writes for those that it has. Two results are equal with a probability of 2^-61.
    [[nodiscard]] std::uint64_t next_writer() noexcept {
        const std::array<std::uint64_t, 3> unique{store.self().node, store.self().incarnation, ++writers};
        return (std::uint64_t{1} << 61) | (crdt::hash_bytes(std::as_bytes(std::span(unique))) >> 3);
    }

    /// Returns the number of nodes for which a replication factor stands.
    [[nodiscard]] std::size_t at_most_members(std::size_t factor) const {
        return schema.knows_members() ? std::min(factor, schema.members().size()) : factor;
    }

    [[nodiscard]] net::nanoseconds time_left(net::monotonic_time deadline) const noexcept {
        return std::max(deadline - loop.now(), net::nanoseconds(0));
    }

    /// Lets the feed log the exception of a subscriber.
    void report_failure(const std::exception_ptr& failure = std::current_exception()) const {
        changes.defer([failure] { std::rethrow_exception(failure); });
    }

    void count(tier where, outcome kind) noexcept {
        ++updates[static_cast<std::size_t>(where)][static_cast<std::size_t>(kind)];
    }
};

} // namespace phoenix::replication::agents::detail
