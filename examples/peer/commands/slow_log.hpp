// The entries of SLOWLOG: the latest requests that took long.
//
//   if (log.is_slow(duration)) {
//       log.add({.time = now, .duration = duration, .arguments = slow_log::abridge(request)});
//   }
//
// The limits, the defaults and the form of an entry are those of Redis. server/request_timer.hpp measures the times.
#pragma once

#include <peer/protocol/protocol.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace resp {

class transaction;

class slow_log {
public:
    /// The upper limit on length_max(). An entry takes up to 6 KiB.
    static constexpr std::int64_t length_limit = 10'000;

    struct entry {
        /// The end of the request, since 1970.
        std::chrono::seconds time;
        std::chrono::microseconds duration;
        std::vector<std::string> arguments;
        std::string client_address;
        std::string client_name;
    };

    /// Returns the first arguments of a request, shortened and without passwords. Precondition: `request` is not empty.
    [[nodiscard]] static std::vector<std::string> abridge(std::span<const std::string_view> request);
    /// Returns EXEC, followed by the names and first keys of the block's first commands.
    [[nodiscard]] static std::vector<std::string> abridge(const transaction& block);

    [[nodiscard]] bool is_slow(std::chrono::microseconds duration) const noexcept {
        return threshold_.count() >= 0 && duration >= threshold_;
    }

    /// True if the threshold is so low that quick commands reach it, too.
    [[nodiscard]] bool wants_all_timed() const noexcept { return is_slow(std::chrono::microseconds(999)); }

    void add(entry added);

    void clear() noexcept { entries_.clear(); }

    [[nodiscard]] std::size_t size() const noexcept { return entries_.size(); }

    /// The number of calls of add(), which is also the id of the next entry.
    [[nodiscard]] std::uint64_t total() const noexcept { return total_; }

    /// Writes the reply to SLOWLOG GET: up to `count` entries, newest first.
    void write(reply_writer& reply, std::size_t count) const;

    /// Negative if the log is switched off.
    [[nodiscard]] std::chrono::microseconds threshold() const noexcept { return threshold_; }

    void set_threshold(std::chrono::microseconds threshold) noexcept { threshold_ = threshold; }

    [[nodiscard]] std::size_t length_max() const noexcept { return length_max_; }

    void set_length_max(std::size_t length) noexcept;

private:
    /// Newest first. Their ids count down from `total_ - 1`.
    std::deque<entry> entries_;
    std::uint64_t total_ = 0;
    std::chrono::microseconds threshold_{10'000};
    std::size_t length_max_ = 128;
};

} // namespace resp
