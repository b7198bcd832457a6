// The output of Raft scripts: messages and members as text.
#pragma once

#include "group_lab.hpp"

#include <cstdint>
#include <string>

namespace phoenix::replication::raft::testing {

[[nodiscard]] inline std::string number(std::uint64_t value) {
    return std::to_string(value);
}

/// Returns "index/term".
[[nodiscard]] std::string describe_entry(log_index index, term in);

/// Returns a text such as "1->2 t1 vote granted". Script commands select messages by words in this text.
[[nodiscard]] std::string message_text(const message& from);

/// Returns one line with the role, the term and the leader of a member.
[[nodiscard]] std::string role_text(const lab_member& of);

/// Returns one line about a member. For a leader, one line about each of its peers follows.
[[nodiscard]] std::string status_text(const lab_member& of);

/// Returns one line with the durable vote and the end of the durable log.
[[nodiscard]] std::string disk_text(const lab_member& of);

/// Returns the index, the term and the content of an entry.
[[nodiscard]] std::string entry_text(const entry_log& log, log_index at);

} // namespace phoenix::replication::raft::testing
