#include "daemon/log_sink.hpp"

#include <phoenix/replication/telemetry.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <string>

#include <sys/stat.h>
#include <unistd.h>

namespace phoenix::replication::detail {

namespace {

/// The variable alone proves nothing: a process inherits it even if its output is redirected. See systemd.exec(5).
[[nodiscard]] bool logs_to_systemd() {
    // NOLINTNEXTLINE(concurrency-mt-unsafe): the program never changes its environment
    const char* const stream = std::getenv("JOURNAL_STREAM");
    struct stat status{};
    return stream != nullptr && ::fstat(STDERR_FILENO, &status) == 0 &&
           fmt::format("{}:{}", status.st_dev, status.st_ino) == stream;
}

[[nodiscard]] std::string_view systemd_priority(net::log_level level) noexcept {
    if (level >= net::log_level::error) {
        return "<3>";
    }
    if (level == net::log_level::warning) {
        return "<4>";
    }
    return level == net::log_level::info ? "<6>" : "<7>";
}

/// Omits the time and the program's name, which the journal adds.
[[nodiscard]] std::string systemd_log_text(const net::log_record& record) {
    std::string line =
        fmt::format("{} {}: {}", net::to_string(record.level), record.component, record.message);
    line.resize(std::min(line.size(), net::log_line_bytes_max - 1));
    // With a line feed in a message, a client could forge an entry.
    std::ranges::replace_if(line, [](unsigned char c) { return c < 0x20 || c == 0x7f; }, '?');
    return line + '\n';
}

} // namespace

std::string_view log_priority(net::log_level level) {
    return logs_to_systemd() ? systemd_priority(level) : "";
}

net::log_sink make_log_sink(bool is_json, std::uint64_t node) {
    const net::log_field common{"node", node};
    if (!logs_to_systemd()) {
        return is_json ? net::log_sink(json_log_sink({common})) : net::log_to_stderr;
    }
    return [is_json, fields = std::array{common},
            dropped = std::uint64_t{0}](const net::log_record& record) mutable {
        // One write, since a prefix whose line was dropped would give the next line a wrong priority. The prefix may
        // exceed log_line_bytes_max, which is the limit of a pipe: the journal is a socket.
        std::string line(systemd_priority(record.level));
        line += is_json ? to_json_line(record, fields, dropped) : systemd_log_text(record);
        dropped = net::write_log_line(line) ? 0 : dropped + 1;
    };
}

} // namespace phoenix::replication::detail
