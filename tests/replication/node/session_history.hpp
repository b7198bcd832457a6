// Checks a history of client sessions for the four session guarantees.
//
//   const std::string wrong = check_sessions(history);       // empty if all guarantees hold
//
// A key's state is the set of writes that it contains, and the one among them that has won. Every operation records the
// state that it found. The writes that precede a write are the earlier writes of its session, and the writes that this
// session has read. A write must be made on a state that has all of them, and none of them may win against it on any
// node. Source: D. B. Terry et al., Session Guarantees for Weakly Consistent Replicated Data (1994).
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <span>
#include <string>
#include <utility>

namespace phoenix::replication::testing {

struct session_operation {
    std::size_t session = 0;
    std::size_t key = 0;
    /// The unique number of this write; 0 for a read.
    std::uint64_t write = 0;
    /// The writes that the key contained before this operation.
    std::set<std::uint64_t> found = {};
    /// The write whose value the key had; 0 if there was none.
    std::uint64_t winner = 0;
};

/// Returns the first violation, beginning with the name of the guarantee. The operations must be in the order of time.
[[nodiscard]] inline std::string check_sessions(std::span<const session_operation> history) {
    struct past {
        std::set<std::uint64_t> written;
        std::set<std::uint64_t> read;
    };

    std::map<std::pair<std::size_t, std::size_t>, past> of_session_and_key;
    std::map<std::uint64_t, past> before_write;
    for (const session_operation& each : history) {
        const auto violation = [&](const char* guarantee, const std::string& what) {
            return std::string(guarantee) + ": session " + std::to_string(each.session) + " finds key " +
                   std::to_string(each.key) + " " + what;
        };
        const bool is_write = each.write != 0;
        past& own = of_session_and_key[{each.session, each.key}];
        for (const std::uint64_t write : own.written) {
            if (!each.found.contains(write)) {
                return violation(is_write ? "monotonic writes" : "read your writes",
                                 "without its write " + std::to_string(write));
            }
        }
        for (const std::uint64_t write : own.read) {
            if (!each.found.contains(write)) {
                return violation(is_write ? "writes follow reads" : "monotonic reads",
                                 "without write " + std::to_string(write) + ", which it has read");
            }
        }
        for (const std::uint64_t write : each.found) {
            const past& before = before_write[write];
            if (before.written.contains(each.winner) || before.read.contains(each.winner)) {
                return violation(before.written.contains(each.winner) ? "monotonic writes"
                                                                      : "writes follow reads",
                                 "with write " + std::to_string(each.winner) + " ordered after write " +
                                     std::to_string(write));
            }
        }
        if (is_write) {
            before_write[each.write] = own;
            own.written.insert(each.write);
        } else {
            own.read = each.found;
        }
    }
    return {};
}

} // namespace phoenix::replication::testing
