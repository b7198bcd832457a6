#include <phoenix/replication/shard/persistence/durability_options.hpp>

#include <phoenix/codec/state_compression.hpp>
#include <phoenix/replication/core/options_check.hpp>

namespace phoenix::replication {

void durability_options::validate() const {
    constexpr options_check expect("durability_options");
    expect(snapshot_after_bytes > 0, "snapshot_after_bytes", "at least 1");
    expect(codec::is_available(snapshot_compression), "snapshot_compression",
           "an algorithm that this build has, such as zlib");
    journal.validate();
}

} // namespace phoenix::replication
