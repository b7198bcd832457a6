// A script of EVAL, and the limits within which scripts run.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace resp {

struct script_limits {
    /// Steps of one request or block. A step is an instruction of Lua, or a similar amount of work in a library function.
    std::uint64_t steps_max = 5'000'000;
    /// CPU time of one request or block. Steps alone cannot bound it, since one instruction may read a huge string.
    /// The default is below the election timeout of Raft.
    std::chrono::milliseconds time_max{100};
    /// Bytes that one run or compilation may allocate. Also the maximum size of a reply to or from a script.
    std::size_t memory_max = 64UL * 1024 * 1024;
    /// Bytes of all cached scripts, as source and in compiled form.
    std::size_t cache_bytes_max = 16UL * 1024 * 1024;
};

/// The work done so far by the runs and compilations that share the limits on steps and time.
struct script_budget {
    std::uint64_t steps = 0;
    /// The thread's CPU time, a few milliseconds at most after the first run began.
    std::optional<std::chrono::nanoseconds> started;
    /// True once the limit on time was exceeded.
    bool is_overdue = false;
    /// True if the last run was stopped by a limit, or by an exception of the peer.
    bool was_stopped = false;
};

struct script {
    /// Parses a first line such as "#!lua flags=no-writes". Throws command_error if it is invalid.
    explicit script(std::string_view text);

    /// The source without the text of its shebang. Line numbers stay the same.
    [[nodiscard]] std::string_view body() const {
        return std::string_view(source).substr(has_shebang ? source.find('\n') : 0);
    }

    std::string source;
    /// The result of sha1_hex() for the source.
    std::string sha;
    std::size_t compiled_bytes = 0;
    bool has_shebang;
    bool is_read_only = false;
    /// True if the script may add data above the peer's memory limit.
    bool allows_oom = false;
};

/// Returns 40 digits in lower case.
[[nodiscard]] std::string sha1_hex(std::string_view bytes);

} // namespace resp
