// The period for which a field stays in one tier. Each promotion or demotion begins the next epoch.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/agents/policy.hpp>

#include <compare>
#include <cstdint>

namespace phoenix::replication::agents::detail {

struct tier_epoch {
    /// 0 until the field moves for the first time.
    std::uint64_t number = 0;
    tier where = tier::local;

    friend auto operator<=>(const tier_epoch&, const tier_epoch&) = default;

    void write(crdt::byte_writer& out) const {
        out.write_varint(number);
        out.write_varint(static_cast<std::uint64_t>(where));
    }

    [[nodiscard]] static tier_epoch read(crdt::byte_reader& in) {
        const std::uint64_t number = in.read_varint();
        return {number,
                static_cast<tier>(in.read_varint(static_cast<std::uint64_t>(tier::consensus), "a tier"))};
    }
};

} // namespace phoenix::replication::agents::detail
