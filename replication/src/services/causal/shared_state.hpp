// The data that all parts of a causal_service share: options, links, counters and the time of the next tick.
#pragma once

#include <phoenix/codec/detail/causal_messages.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/causal.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/protocol.hpp>

#include "base/number_max.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::causal::detail {

/// Shortest time between two progress reports on a link.
inline constexpr net::nanoseconds report_interval = std::chrono::milliseconds(20);
/// Time after which another peer is asked if a fetch has no answer.
inline constexpr net::nanoseconds fetch_timeout = std::chrono::seconds(1);
/// Time after which a state transfer without progress is abandoned, and a failed one is repeated.
inline constexpr net::nanoseconds state_timeout = std::chrono::seconds(10);

/// A codec::causal_report in memory.
struct progress {
    crdt::replica_id replica;
    std::uint64_t serial = 0;
    std::uint64_t view = 0;
    bool is_open = false;
    crdt::version_vector delivered;
    std::vector<node_id> neighbours;
    bool is_relayed = false;
};

struct causal_link {
    crdt::replica_id peer;
    std::size_t frame_bytes_max = 0;
    /// See link_peer::backlog.
    std::function<std::size_t()> backlog;
    /// The peer's latest report. Without one, the peer does not take part in causal delivery.
    std::optional<progress> report = {};
    /// The operations that the peer had in its first report after loading.
    std::optional<crdt::version_vector> load_target = {};
    /// The number of reports that the peer has sent about itself.
    std::uint64_t reports = 0;
};

struct shared_state {
    shared_state(handler& receiver, const causal_options& options) : receiver(receiver), options(options) {}

    void wake_at(net::monotonic_time time) noexcept { next_tick = std::min(next_tick, time); }

    /// Keeps a record for the next tick. Of several records with the same key, only the first is kept.
    void log(net::log_level level, std::string_view key, std::string text) {
        records.try_emplace(key, protocol_output::log_record{level, key, std::move(text)});
    }

    /// Calls a function of the handler whose failure must not stop delivery.
    template <class Call>
    void call_handler(const char* function, Call&& call) {
        try {
            std::forward<Call>(call)();
        } catch (const std::exception& e) {
            ++counters.handler_failures;
            log(net::log_level::error, "causal_handler_failed",
                std::string("the handler's ") + function + " failed: " + e.what());
        }
    }

    handler& receiver;
    const causal_options options;
    crdt::replica_id self;
    std::map<link_id, causal_link> links;
    /// The peers of `links`.
    std::multiset<crdt::replica_id> linked;
    causal_counters counters;
    std::map<std::string_view, protocol_output::log_record> records;
    net::monotonic_time next_tick = net::no_deadline;
};

/// Returns the size that an operation adds to a message.
[[nodiscard]] inline std::size_t wire_bytes(const operation& of) noexcept {
    return codec::causal_operation::bytes(of.past.size(), of.payload.size());
}

/// Estimates the memory that an operation takes in a buffer.
[[nodiscard]] inline std::size_t memory_bytes(const crdt::version_vector& dependencies,
                                              std::size_t payload_bytes) noexcept {
    constexpr std::size_t bookkeeping_bytes = 256;
    return bookkeeping_bytes + dependencies.size() * sizeof(codec::vector_entry) + payload_bytes;
}

[[nodiscard]] inline std::size_t memory_bytes(const operation& of) noexcept {
    return memory_bytes(of.past, of.payload.size());
}

[[nodiscard]] inline bool contains(const crdt::version_vector& operations, const crdt::dot& id) noexcept {
    return id.counter <= operations.at(id.replica);
}

/// Throws errc::protocol_violation if the vectors of one message have too many entries after their expansion.
inline void check_entries(std::size_t entries) {
    if (constexpr std::size_t entries_max = codec::limits{}.vector_entries_max; entries > entries_max) {
        throw_error(errc::protocol_violation, "expected at most " + std::to_string(entries_max) +
                                                  " vector entries in a message, found " +
                                                  std::to_string(entries));
    }
}

/// Converts a received vector. Throws errc::protocol_violation for a number that could overflow.
[[nodiscard]] inline crdt::version_vector checked_vector(const std::vector<codec::vector_entry>& entries) {
    for (const codec::vector_entry& each : entries) {
        if (each.number > number_max) {
            throw_error(errc::protocol_violation,
                        "expected operation numbers up to 2^62, found " + std::to_string(each.number));
        }
    }
    return from_wire(entries);
}

} // namespace phoenix::replication::causal::detail
