// Metrics of a running loop: counters, gauges and log-linear histograms, cheap enough to be always on.
//
//   net::counter received_bytes;
//   net::histogram turn_ns;
//   received_bytes.add(n);                            // on the loop's thread
//   turn_ns.record(elapsed_ns);
//   const auto seen = turn_ns.snapshot();             // on any thread
//   std::cout << "p99 " << seen.percentile(99) << " ns\n";
//
// Only one thread may write a metric; any thread may read it. A write needs no locked instruction. Each number is read
// atomically, but a snapshot may combine numbers from slightly different moments.
#pragma once

#include <phoenix/config.hpp>

#include <algorithm>
#include <array>
#include <atomic>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <span>
#include <vector>

namespace phoenix::net {

namespace detail {

/// Adds without a locked instruction. Precondition: no other thread writes `value`.
template <typename Number>
inline void add_single_writer(std::atomic<Number>& value, Number n) noexcept {
    value.store(static_cast<Number>(value.load(std::memory_order_relaxed) + n), std::memory_order_relaxed);
}

} // namespace detail

class counter {
public:
    counter() noexcept = default;
    counter(const counter&) = delete;
    counter& operator=(const counter&) = delete;

    void add(std::uint64_t n = 1) noexcept { detail::add_single_writer(value_, n); }

    [[nodiscard]] std::uint64_t value() const noexcept { return value_.load(std::memory_order_relaxed); }

private:
    std::atomic<std::uint64_t> value_{0};
};

class gauge {
public:
    gauge() noexcept = default;
    gauge(const gauge&) = delete;
    gauge& operator=(const gauge&) = delete;

    void set(std::int64_t value) noexcept { value_.store(value, std::memory_order_relaxed); }

    void add(std::int64_t n) noexcept { detail::add_single_writer(value_, n); }

    void subtract(std::int64_t n) noexcept { detail::add_single_writer(value_, -n); }

    [[nodiscard]] std::int64_t value() const noexcept { return value_.load(std::memory_order_relaxed); }

private:
    std::atomic<std::int64_t> value_{0};
};

class histogram;

class histogram_snapshot {
public:
    histogram_snapshot() = default;

    [[nodiscard]] std::uint64_t count() const noexcept { return count_; }

    /// The sum of the recorded values, modulo 2^64.
    [[nodiscard]] std::uint64_t sum() const noexcept { return sum_; }

    /// 0 if empty.
    [[nodiscard]] std::uint64_t min() const noexcept { return count_ == 0 ? 0 : min_; }

    [[nodiscard]] std::uint64_t max() const noexcept { return max_; }

    /// 0 if empty.
    [[nodiscard]] double mean() const noexcept;

    /// Returns the value of rank `ceil(percent / 100 * count)`, or a value up to 1/32 higher. Values below 64 and the
    /// percentiles 0 and 100 are exact. Returns 0 if empty. Precondition: `percent` lies between 0 and 100.
    [[nodiscard]] std::uint64_t percentile(double percent) const noexcept;

    /// Returns the number of values in each bucket, from bucket 0 to the highest bucket in use. See
    /// histogram::bucket_max().
    [[nodiscard]] std::span<const std::uint64_t> counts() const noexcept { return buckets_; }

    void merge(const histogram_snapshot& other);

    friend bool operator==(const histogram_snapshot& a, const histogram_snapshot& b) noexcept;

private:
    friend class histogram;

    std::vector<std::uint64_t> buckets_; // without zeros at the end
    std::uint64_t count_ = 0;
    std::uint64_t sum_ = 0;
    std::uint64_t min_ = std::numeric_limits<std::uint64_t>::max();
    std::uint64_t max_ = 0;
};

/// The distribution of 64-bit values, with a relative error below 1/32. Each value below 64 has its own
/// bucket. From 64 on, there are 32 buckets of equal width between one power of two and the next, as in
/// HdrHistogram. A histogram needs 15 KiB. On an AMD EPYC at -O2, record() takes about 2 ns and snapshot() 3 us.
class histogram {
public:
    static constexpr unsigned sub_bucket_bits = 5;
    static constexpr std::size_t bucket_count = (std::size_t{64 - sub_bucket_bits} + 1) << sub_bucket_bits;

    histogram() noexcept = default;
    histogram(const histogram&) = delete;
    histogram& operator=(const histogram&) = delete;

    void record(std::uint64_t value) noexcept {
        detail::add_single_writer(buckets_[bucket_of(value)], std::uint64_t{1});
        detail::add_single_writer(sum_, value);
        if (value < min_.load(std::memory_order_relaxed)) [[unlikely]] {
            min_.store(value, std::memory_order_relaxed);
        }
        if (value > max_.load(std::memory_order_relaxed)) [[unlikely]] {
            max_.store(value, std::memory_order_relaxed);
        }
    }

    /// Thread-safe. A value recorded during the call may be included in count() and percentile(), but not in sum(), or
    /// the reverse.
    [[nodiscard]] histogram_snapshot snapshot() const;

    /// Must be called on the writer's thread.
    void merge(const histogram_snapshot& other) noexcept;

    /// Removes all values. Must be called on the writer's thread. A concurrent reader may still see some values.
    void reset() noexcept;

    /// The index of the bucket for `value`. Each value below `2^(sub_bucket_bits + 1)` has its own bucket. For larger
    /// values, the leading bit and the next `sub_bucket_bits` bits determine the bucket.
    [[nodiscard]] static constexpr std::size_t bucket_of(std::uint64_t value) noexcept {
        constexpr std::uint64_t linear = (std::uint64_t{2} << sub_bucket_bits) - 1;
        const auto shift = static_cast<unsigned>(std::bit_width(value | linear)) - (sub_bucket_bits + 1);
        return (std::size_t{shift} << sub_bucket_bits) + static_cast<std::size_t>(value >> shift);
    }

    [[nodiscard]] static constexpr std::uint64_t bucket_min(std::size_t bucket) noexcept {
        return bucket == 0 ? 0 : bucket_max(bucket - 1) + 1;
    }

    [[nodiscard]] static constexpr std::uint64_t bucket_max(std::size_t bucket) noexcept {
        const auto octave = static_cast<unsigned>(bucket >> sub_bucket_bits);
        const unsigned shift = octave <= 1 ? 0 : octave - 1;
        const std::uint64_t leading = bucket - (std::size_t{shift} << sub_bucket_bits);
        return (leading << shift) + ((std::uint64_t{1} << shift) - 1);
    }

private:
    std::array<std::atomic<std::uint64_t>, bucket_count> buckets_{};
    std::atomic<std::uint64_t> sum_{0};
    std::atomic<std::uint64_t> min_{std::numeric_limits<std::uint64_t>::max()};
    std::atomic<std::uint64_t> max_{0};
};

} // namespace phoenix::net
