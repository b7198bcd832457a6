// The effective options of the parts of a node. Each struct joins the user's decisions (options.hpp) with the tuning of
// the part (detail/tuning.hpp), so a part need not know which of the two a value is.
//
// Each validate() throws errc::invalid_options, and names the invalid field by its path in node_options.
#pragma once

#include <phoenix/codec/compression.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/options.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::replication {

struct session_options : link_options, serving_options, session_tuning {
    /// If this is not zero, it is the time within which a link recovers from a short outage, that is, one of less than
    /// three fifths of this time. TCP alone cannot guarantee that: it doubles the time between retransmissions, and so
    /// may stall for twice the length of an outage. Instead, a session ends after a silence of two fifths of this time.
    /// The peer is then redialled at short intervals, for as long as `recovery_time`. A node sets this to
    /// presence_options::timeout once the cluster uses presence.
    net::nanoseconds recovery_time{0};

    /// `owner` is the name of the user's struct.
    void validate(const char* owner = "node_options") const;
};

struct delta_options : slow_peer_options, delta_tuning {
    /// Returns `frames`, with `frame_bytes_max` lowered to at most `filled_frame_bytes`.
    [[nodiscard]] codec::limits filled() const noexcept;

    /// Returns the size of the batches and transfer frames that can be in flight on one link (protocol::bulk_window).
    [[nodiscard]] std::uint64_t bulk_window() const noexcept;

    void validate() const;
};

struct life_cycle_options : start_stop_options {
    loading_options loading = {};

    void validate() const;
};

struct repair_options : anti_entropy_options, repair_tuning {
    void validate() const;
};

struct gc_options : retention_options, gc_tuning {
    void validate() const;
};

struct durability_options : durability_tuning {
    codec::compression snapshot_compression = codec::compression::zlib;

    void validate() const;
};

namespace raft {

struct raft_options : election_options, group_tuning {
    [[nodiscard]] constexpr net::nanoseconds heartbeat_interval() const noexcept {
        return std::min<net::nanoseconds>(std::chrono::milliseconds(50), election_timeout / 4);
    }

    void validate() const;
};

struct service_options : hosting_options, service_tuning {
    raft_options group = {};
    codec::compression snapshot_compression = codec::compression::zlib;

    void validate() const;
};

} // namespace raft

[[nodiscard]] inline session_options session_options_of(const node_options& options) {
    return {options.links, options.clients, options.tuning.session};
}

[[nodiscard]] inline delta_options delta_options_of(const node_options& options) {
    return {options.slow_peers, options.tuning.delta};
}

[[nodiscard]] inline life_cycle_options life_cycle_options_of(const node_options& options) {
    return {options.life, options.tuning.loading};
}

[[nodiscard]] inline repair_options repair_options_of(const node_options& options) {
    return {options.repair, options.tuning.repair};
}

[[nodiscard]] inline gc_options gc_options_of(const node_options& options) {
    return {options.gc, options.tuning.gc};
}

[[nodiscard]] inline durability_options durability_options_of(const node_options& options) {
    return {options.tuning.durability, options.snapshot_compression};
}

[[nodiscard]] inline raft::service_options service_options_of(const node_options& options) {
    return {options.raft,
            options.tuning.raft,
            {options.elections, options.tuning.raft_group},
            options.snapshot_compression};
}

} // namespace phoenix::replication
