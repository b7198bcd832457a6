#include <phoenix/replication/storage/journal_options.hpp>

#include <phoenix/replication/core/options_check.hpp>

namespace phoenix::replication {

void journal_options::validate() const {
    constexpr options_check expect("journal_options");
    constexpr std::uint64_t page = 4096;
    expect(segment_bytes >= page, "segment_bytes", "at least 4096");
    expect(sync_interval > net::nanoseconds(0), "sync_interval", "above zero");
    expect(backlog_bytes_max >= page, "backlog_bytes_max", "at least 4096");
}

} // namespace phoenix::replication
