// The result of an update of a field, in any tier.
//
//   const update_result done = co_await state.settings.set(next);
//   if (!done) { std::cerr << to_string(done) << '\n'; }
#pragma once

#include <cstdint>
#include <string>
#include <utility>

namespace phoenix::replication::agents {

enum class update_outcome : std::uint8_t {
    done,        ///< applied once, with every guarantee that the policy and the call ask for
    unconfirmed, ///< applied once, but a guarantee was not met in time. The update stays: do not repeat it
    rejected,    ///< not applied, and never will be. It is safe to try again
    unknown,     ///< applied at most once, perhaps later. Repeat it only if that does no harm
};

struct [[nodiscard("an update can fail: check its result")]] update_result {
    update_outcome outcome = update_outcome::done;
    /// The reason, unless the update is done.
    std::string reason = {};

    static update_result unconfirmed(std::string why) {
        return {update_outcome::unconfirmed, std::move(why)};
    }

    static update_result rejected(std::string why) { return {update_outcome::rejected, std::move(why)}; }

    static update_result unknown(std::string why) { return {update_outcome::unknown, std::move(why)}; }

    explicit operator bool() const noexcept { return outcome == update_outcome::done; }
};

/// Returns a line for a log, such as "done" or "rejected: worker.settings: no leader is known".
[[nodiscard]] inline std::string to_string(const update_result& result) {
    switch (result.outcome) {
    case update_outcome::done:
        return "done";
    case update_outcome::unconfirmed:
        return "unconfirmed: " + result.reason;
    case update_outcome::rejected:
        return "rejected: " + result.reason;
    case update_outcome::unknown:
        break;
    }
    return "unknown: " + result.reason;
}

} // namespace phoenix::replication::agents
