// EVAL and its variants: the parts that are the same for ordinary keys and consensus keys.
//
//   const std::shared_ptr<const script> code = find_script(run, request, budget);
//   run_script(run, client, *code, request, host, reply, budget);
//
// `request` is a whole EVAL, EVALSHA, EVAL_RO or EVALSHA_RO.
#pragma once

#include <peer/commands/command.hpp>
#include <peer/scripts/script.hpp>

#include <memory>
#include <span>
#include <string_view>

namespace resp {

/// The keys on which a script runs.
class script_host {
public:
    /// Executes one command of the script, which has the right number of arguments, is allowed in scripts, and is
    /// permitted to the user. `keys` is the kind of its keys. An error is written to `reply`, or thrown as
    /// command_error; the script can catch it. Any other exception ends the script, and leaves run_script().
    virtual void execute(const command& what, key_kind keys, std::span<const std::string_view> request,
                         reply_writer& reply) = 0;

protected:
    ~script_host() = default;
};

/// Checks the number of keys, and compiles or looks up the script. It stays usable even if it leaves the cache. Throws
/// command_error.
[[nodiscard]] std::shared_ptr<const script>
find_script(executor& run, std::span<const std::string_view> request, script_budget& budget);

/// Like find_script(), for a request in which another peer has replaced the script by its position in `scripts`.
[[nodiscard]] std::shared_ptr<const script> find_sent_script(executor& run, const raft_scripts& scripts,
                                                             std::span<const std::string_view> request,
                                                             script_budget& budget);

/// Parses raft_scripts::user. Throws command_error.
[[nodiscard]] std::shared_ptr<const acl_user> parse_script_user(std::string_view text);

/// Runs a script to its end, and appends its result or its error to `reply`.
void run_script(executor& run, client_state& client, const script& code,
                std::span<const std::string_view> request, script_host& host, reply_writer& reply,
                script_budget& budget);

} // namespace resp
