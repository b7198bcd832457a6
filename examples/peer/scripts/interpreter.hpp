// Compiles and runs scripts. It knows neither commands nor keys.
//
//   const std::unique_ptr<interpreter> lua = make_interpreter({});
//   const std::shared_ptr<const script> code = lua->compile("return redis.call('GET', KEYS[1])", budget);
//   lua->run(*code, keys, {}, context, reply, budget);
//
// A run leaves nothing behind that a later one could see. Not thread-safe, and not reentrant.
#pragma once

#include <peer/protocol/protocol.hpp>
#include <peer/scripts/script.hpp>

#include <memory>
#include <span>
#include <string_view>

namespace resp {

/// A script's access to the peer.
class script_context {
public:
    /// Writes a reply or an error into an empty writer. The request is not empty. An exception ends the script.
    virtual void execute(std::span<const std::string_view> request, reply_writer& reply) = 0;
    /// `level` is from 0 (debug) to 3 (warning). The text is one short line.
    virtual void log(int level, std::string_view text) = 0;

protected:
    ~script_context() = default;
};

class interpreter {
public:
    virtual ~interpreter() = default;

    /// Throws command_error. The result may outlive the interpreter.
    [[nodiscard]] virtual std::shared_ptr<const script> compile(std::string_view source,
                                                                script_budget& budget) = 0;

    /// Runs a result of compile(), and appends its value to `reply`. Throws command_error if the script fails or
    /// exceeds a limit, and the exceptions of `context` and `reply`. A partial reply may then remain.
    virtual void run(const script& code, std::span<const std::string_view> keys,
                     std::span<const std::string_view> arguments, script_context& context,
                     reply_writer& reply, script_budget& budget) = 0;
};

/// Returns null if the program was built without Lua.
[[nodiscard]] std::unique_ptr<interpreter> make_interpreter(const script_limits& limits);

} // namespace resp
