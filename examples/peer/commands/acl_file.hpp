// The file of --aclfile, in Redis's format: one line such as "user ann on >secret ~* +@read" for each user.
//
//   options.users = parse_acl_file(text);
//   co_await answer_acl_file(run, client, request, reply);       // ACL LOAD or ACL SAVE
#pragma once

#include <phoenix/net/task.hpp>

#include <peer/acl/acl_user.hpp>
#include <peer/commands/executor.hpp>

#include <cstddef>
#include <span>
#include <string_view>
#include <vector>

namespace resp {

inline constexpr std::size_t acl_file_bytes_max = 16UL * 1024 * 1024;

/// Skips empty lines, and lines that begin with "#". Throws std::runtime_error with the number of the first invalid
/// line. The message quotes nothing from the file.
[[nodiscard]] std::vector<acl_user> parse_acl_file(std::string_view text);

/// Answers ACL LOAD or ACL SAVE; errors become the reply. All arguments must outlive the task. Run only one such task
/// at a time, so that an older list of users never replaces a newer one.
[[nodiscard]] net::task<> answer_acl_file(executor& run, client_state& client,
                                          std::span<const std::string_view> request, reply_writer& reply);

} // namespace resp
