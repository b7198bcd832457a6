// Chooses how a session compresses its frames.
//
//   compression_choice choice(link_compression::automatic, methods, window_bytes);
//   if (choice.is_due(now, raw_bytes)) {
//       choice.observe(now, raw_bytes, connection.progress());
//       if (choice.wants_sample()) { choice.try_methods(waiting_frames, read_time); }
//   }
//   send(choice.method() == codec::compression::none ? plain : packed);
//
// Compression helps only while the network is the bottleneck, so the automatic mode starts uncompressed. It measures
// the network's speed, and compresses queued frames to find each method's speed and ratio. If a method looks faster
// than sending uncompressed, it is tried. It stays in use only if more data gets through than the network could carry
// uncompressed. A method that fails this test is retried only after a pause, which grows with each failure. So a wrong
// choice, for example because the peer is too busy to decompress, costs little. Snappy is never chosen, since lz4 is
// faster and compresses better.
//
// All times come from the caller, so a simulation makes the same choices each time. Not thread-safe.
#pragma once

#include <phoenix/codec/frame.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/options.hpp>

#include "transport/transport.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <vector>

namespace phoenix::replication {

/// Returns the codec's method for a choice other than `automatic`.
[[nodiscard]] codec::compression forced_method(link_compression chosen) noexcept;

class compression_choice {
public:
    /// `methods` are those that both sides support, as in codec::supported_compressions().
    compression_choice(link_compression method, std::uint32_t methods, std::uint32_t window_bytes);

    [[nodiscard]] codec::compression method() const noexcept { return method_; }

    /// Returns true if it is time to call observe(). `raw_bytes` counts all written frames, before compression.
    [[nodiscard]] bool is_due(net::monotonic_time now, std::uint64_t raw_bytes) const noexcept {
        return !methods_.empty() && now - begun_.at >= interval &&
               (method_ != codec::compression::none || raw_bytes - begun_.raw_bytes >= busy_bytes);
    }

    void observe(net::monotonic_time now, std::uint64_t raw_bytes, const transport_progress& progress);

    /// Returns true if the network is too slow, and try_methods() should be called.
    [[nodiscard]] bool wants_sample() const noexcept { return wants_sample_; }

    /// Compresses a sample of the queued frames with each method, and switches to the best one if it promises a gain.
    /// The time that `read_time()` returns must advance meanwhile. `sample` has 2 to codec::compressed_block_max bytes.
    void try_methods(std::span<const std::byte> sample,
                     const std::function<net::monotonic_time()>& read_time);

private:
    static constexpr net::nanoseconds interval = std::chrono::milliseconds(10);
    /// Without compression, is_due() returns false until this many bytes were written in the interval.
    static constexpr std::uint64_t busy_bytes = 64 * 1024;

    struct candidate {
        codec::compression method;
        /// The earliest time at which the method may be tried. A failed trial of any method postpones it.
        net::monotonic_time rests_until{};
        net::nanoseconds rest{0};
    };

    /// The beginning of an interval.
    struct mark {
        net::monotonic_time at{};
        std::uint64_t raw_bytes = 0;
        transport_progress progress;
    };

    enum class stage : std::uint8_t {
        plain,    ///< frames are not compressed
        draining, ///< compressed frames wait behind uncompressed ones, so their speed is not known yet
        trial,    ///< the gain is measured
        proven,   ///< the method brought a gain
    };

    /// Returns true if outgoing data was backed up in the interval that began at `before`.
    [[nodiscard]] bool had_to_wait_since(const mark& before) const noexcept;
    void update_network_speed(const mark& before);
    void judge_method(double raw_speed);
    void stop_compressing() noexcept;
    [[nodiscard]] candidate& current() noexcept;

    std::vector<candidate> methods_;
    std::uint32_t window_bytes_;
    codec::compression method_ = codec::compression::none;
    stage stage_ = stage::plain;
    bool wants_sample_ = false;
    mark begun_;
    /// The speed of the network in bytes per second, measured in the last interval in which the network was saturated.
    double network_speed_ = 0;
    /// The end of that interval.
    net::monotonic_time network_was_full_{};
    /// Number of successive intervals in which the network was saturated.
    int full_intervals_ = 0;
    /// The time and the byte counts at which the current method was chosen.
    mark chosen_;
};

} // namespace phoenix::replication
