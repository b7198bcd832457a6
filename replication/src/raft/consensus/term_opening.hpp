// The data of the no-op entry with which a leader begins its term.
#pragma once

#include <phoenix/crdt/byte_stream.hpp>
#include <phoenix/replication/raft/group.hpp>

#include "base/number_max.hpp"

#include <cstdint>
#include <span>

namespace phoenix::replication::raft {

struct term_opening {
    election_cause cause = election_cause::no_leader_known;
    node_id leader = 0;
    /// The leader's node::cluster_time(), but at most `usual_incarnation_max`.
    std::uint64_t cluster_time_us = 0;

    [[nodiscard]] bool follows_recovery() const noexcept {
        return cause == election_cause::recovery || cause == election_cause::entry_skipped;
    }

    [[nodiscard]] shared_bytes encode() const {
        crdt::byte_writer out;
        out.write_byte(static_cast<std::uint8_t>(cause));
        out.write_varint(leader);
        out.write_varint(cluster_time_us);
        return shared_bytes::copy_of(out.bytes());
    }

    /// Throws crdt::decode_error.
    [[nodiscard]] static term_opening decode(std::span<const std::byte> data) {
        crdt::byte_reader in(data);
        const auto cause = static_cast<election_cause>(in.read_byte());
        const node_id leader = node_id(in.read_varint());
        if (in.remaining() == 0) {
            in.fail("a term that begins with the cluster time, as in the logs of this release");
        }
        const std::uint64_t time_us = in.read_varint(usual_incarnation_max, "a cluster time");
        in.expect_end();
        return {cause, leader, time_us};
    }
};

} // namespace phoenix::replication::raft
