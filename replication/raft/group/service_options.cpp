#include <phoenix/replication/raft/group/service_options.hpp>

#include <phoenix/codec/state_compression.hpp>
#include <phoenix/replication/core/options_check.hpp>

namespace phoenix::replication::raft {

void service_options::validate() const {
    group.validate();
    log.journal.validate();
    constexpr options_check expect("service_options");
    // A message with a full batch of entries and the largest command must fit into a frame.
    expect(group.append_bytes_max <= 256UL * 1024, "group.append_bytes_max", "at most 256 KiB");
    expect(log.checkpoint_after_bytes > 0, "log.checkpoint_after_bytes", "at least 1");
    expect(snapshot_after_entries > 0, "snapshot_after_entries", "at least 1");
    expect(snapshot_after_bytes > 0, "snapshot_after_bytes", "at least 1");
    expect(codec::is_available(snapshot_compression), "snapshot_compression",
           "an algorithm that this build has, such as zlib");
    expect(snapshot_bytes_per_second > 0, "snapshot_bytes_per_second", "at least 1");
    expect(voters_max >= 3 && voters_max <= 7, "voters_max", "from 3 to 7");
}

} // namespace phoenix::replication::raft
