// Counts commands and their errors for INFO and the metrics, and logs the first error of each kind.
//
//   stats.count_call(what);
//   stats.count_failure(what, "WRONGTYPE Operation against a key holding the wrong kind of value");
//
// Requests and error texts can contain secrets, and clients can vary them without end. So all names that are stored or
// logged come from fixed lists, except for a few short prefixes of the keys that scripts were refused.
#pragma once

#include <peer/acl/acl_table.hpp>
#include <peer/protocol/command_info.hpp>

#include <array>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace resp {

class cluster;

/// The last entry stands for the codes that scripts invent.
inline constexpr auto error_codes = std::to_array<std::string_view>(
    {"CLUSTERDOWN", "CROSSSLOT", "ERR", "EXECABORT", "LOADING", "MISCONF", "NOAUTH", "NOPERM", "NOPROTO",
     "NOSCRIPT", "NOTBUSY", "OOM", "TIMEOUT", "TRYAGAIN", "UNCONFIRMED", "UNKNOWN", "WRONGPASS", "WRONGTYPE",
     "OTHER"});

/// Figures that the server maintains for INFO.
struct connection_stats {
    std::uint64_t received_bytes = 0;
    std::uint64_t sent_bytes = 0;
    /// The clients that wait in WAIT, WAITAOF or PHOENIX.REACH.
    std::size_t blocked_clients = 0;
    std::size_t clients_max = 0;
};

/// The flags that would let a refused script use a key.
enum class script_remedy : std::uint8_t { consensus_or_overwrite, consensus };

class command_stats {
public:
    struct refused_prefix {
        std::uint64_t count = 0;
        /// Covers all refusals so far.
        script_remedy remedy = script_remedy::consensus_or_overwrite;
    };

    using refused_prefixes = std::map<std::string, refused_prefix, std::less<>>;

    /// The number of errors by command and reason.
    using refusal_counts = std::map<std::pair<std::string, std::string>, std::uint64_t>;

    /// `peers` receives the log messages, and must outlive this object.
    explicit command_stats(cluster& peers);

    void count_call(const command& what) noexcept { ++row_of(what).calls; }

    /// Calls the handler of a command. Reading the clock costs as much as a short command, so only a sample of the calls
    /// is timed. The more calls a command has had, the smaller is its share of samples.
    void run_timed(const command& what, call& request) {
        if (--row_of(what).calls_until_sample == 0) [[unlikely]] {
            return run_sample(what, request);
        }
        what.handler(request);
    }

    void add_time(const command& what, std::chrono::nanoseconds time) noexcept { row_of(what).time += time; }

    /// Counts a key that GET or MGET has looked up.
    void count_lookup(bool is_hit) noexcept { ++(is_hit ? hits_ : misses_); }

    /// Counts a request that was refused before it ran. `request` is empty for an error of the whole connection.
    void count_rejection(std::span<const std::string_view> request, std::string_view error);

    /// Counts a script that cannot use a key without a flag, and logs the first one for each prefix. Many programs drop
    /// the error, so the operator has no other way to learn the prefix.
    void count_refused_script(std::string_view key, script_remedy remedy);

    /// Counts the error of a command that has run.
    void count_failure(const command& what, std::string_view error);

    /// Counts the error or the lookups in an encoded reply, which may be empty or malformed. For EXEC, `block` lists
    /// the queued commands, whose calls and replies are then counted, too.
    void count_reply(const command& what, std::string_view reply, std::span<const command* const> block = {});

    [[nodiscard]] std::uint64_t calls() const noexcept;

    [[nodiscard]] std::uint64_t hits() const noexcept { return hits_; }

    [[nodiscard]] std::uint64_t misses() const noexcept { return misses_; }

    /// In the order of `error_codes`.
    [[nodiscard]] std::span<const std::uint64_t> errors() const noexcept { return errors_; }

    [[nodiscard]] const refusal_counts& refusals() const noexcept { return refusals_; }

    [[nodiscard]] const refused_prefixes& refused_scripts() const noexcept { return refused_scripts_; }

    /// These return the lines of INFO's sections Commandstats, Errorstats and Refusals.
    [[nodiscard]] std::string describe_commands() const;
    [[nodiscard]] std::string describe_errors() const;
    [[nodiscard]] std::string describe_refusals() const;

private:
    struct row {
        std::uint64_t calls = 0;
        std::uint64_t rejected = 0;
        std::uint64_t failed = 0;
        std::chrono::nanoseconds time{0};
        std::uint32_t calls_until_sample = 1;
        /// The number of calls for which the next sample stands.
        std::uint32_t sample_weight = 1;
    };

    [[nodiscard]] row& row_of(const command& what) noexcept {
        return rows_[static_cast<std::size_t>(&what - table_.data())];
    }

    void run_sample(const command& what, call& request);
    void count_error(std::string_view name, std::string_view error);

    cluster& peers_;
    std::span<const command> table_ = all_commands();
    std::array<row, acl_commands_max> rows_;
    std::array<std::uint64_t, error_codes.size()> errors_{};
    refusal_counts refusals_;
    refused_prefixes refused_scripts_;
    std::uint64_t hits_ = 0;
    std::uint64_t misses_ = 0;
};

} // namespace resp
