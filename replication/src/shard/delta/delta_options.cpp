#include <phoenix/codec/detail/object_part.hpp>

#include "base/number_max.hpp"
#include "base/options_check.hpp"
#include "base/part_options.hpp"
#include "shard/delta/part_assembly.hpp"

#include <algorithm>

namespace phoenix::replication {

codec::limits delta_options::filled() const noexcept {
    codec::limits all = frames;
    all.frame_bytes_max = std::min(frames.frame_bytes_max, filled_frame_bytes);
    return all;
}

std::uint64_t delta_options::bulk_window() const noexcept {
    // A single batch may exceed the window, but not the log. Each of the two windows may be exceeded by a frame.
    return capped(std::max(window_bytes, buffer_bytes_max)) + capped(transfer_window_bytes) +
           2 * std::uint64_t{frames.frame_bytes_max};
}

void delta_options::validate() const {
    constexpr options_check expect("node_options");
    naming_option("node_options::tuning.delta.frames", [this] { frames.validate(); });
    acks.validate();
    expect(
        codec::part_bytes_max(frames.key_bytes_max, filled()) >= part_bytes_min,
        "tuning.delta.frames.key_bytes_max",
        "small enough that a key and a part of its object fit into the lower of frames.frame_bytes_max and "
        "filled_frame_bytes");
    expect(frames.types_max >= codec::limits().types_max, "tuning.delta.frames.types_max",
           "at least its default, since peers may send a list of that many types");
    expect(buffer_bytes_max >= frames.frame_bytes_max, "tuning.delta.buffer_bytes_max",
           "at least frames.frame_bytes_max");
    expect(buffer_batches_max > 0, "tuning.delta.buffer_batches_max", "at least 1");
    expect(window_bytes >= frames.frame_bytes_max, "tuning.delta.window_bytes",
           "at least frames.frame_bytes_max");
    expect(transfer_window_bytes > 0, "tuning.delta.transfer_window_bytes", "at least 1");
    expect(step_bytes > 0, "tuning.delta.step_bytes", "at least 1");
    expect(batch_interval_min >= net::nanoseconds(0), "tuning.delta.batch_interval_min", "no less than zero");
    expect(batch_interval_max >= net::nanoseconds(0), "tuning.delta.batch_interval_max", "no less than zero");
    expect(batch_changes_max > 0, "tuning.delta.batch_changes_max", "at least 1");
    expect(batch_objects_max > 0, "tuning.delta.batch_objects_max", "at least 1");
    expect(switch_delay > net::nanoseconds(0), "tuning.delta.switch_delay", "more than zero");
    expect(transfer_after >= net::nanoseconds(0), "slow_peers.transfer_after", "no less than zero");
    expect(lag_max >= net::nanoseconds(0), "slow_peers.lag_max", "no less than zero");
    expect(stall_max > acks.interval, "tuning.delta.stall_max", "more than acks.interval");
}

} // namespace phoenix::replication
