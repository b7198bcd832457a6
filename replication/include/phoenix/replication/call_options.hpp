// The options of every call that waits for other nodes or for a disk, whatever kind of state it uses.
//
//   const auto written = co_await hits.update(increment, {consistency_level::majority, 50ms});
//   const auto found = co_await carts.read<cart>("cart:17", consistency_level::majority);
//   const auto region = co_await worker.region.read(1s);
//   const auto color = co_await settings.read("color");
#pragma once

#include <phoenix/net/time.hpp>
#include <phoenix/replication/consistency.hpp>

#include <chrono>
#include <optional>
#include <string_view>

namespace phoenix::replication {

inline constexpr net::nanoseconds default_timeout = std::chrono::seconds(5);

/// A level or a duration converts to call_options, which therefore is no aggregate. A call fails with
/// errc::invalid_options for an option that it cannot honour; docs/reference/README.md lists the options that each
/// kind of state takes.
struct call_options {
    constexpr call_options() noexcept = default;

    constexpr call_options(const consistency_level& wanted, net::nanoseconds limit = default_timeout,
                           causal_token* session = nullptr) noexcept
        : level(wanted), timeout(limit), token(session) {}

    template <class Count, class Period>
    constexpr call_options(std::chrono::duration<Count, Period> limit) noexcept : timeout(limit) {}

    /// The nodes that must acknowledge the call. Without a level, the call keeps the promise of its kind of state and
    /// no more: one copy takes part for a CRDT, and state in a Raft group is linearizable. A read at the level `local`
    /// always uses one copy, which may be stale.
    std::optional<consistency_level> level = {};
    /// The time after which the call gives up.
    net::nanoseconds timeout = default_timeout;
    /// The token of a client, which must outlive the task. The call first waits until its copy has everything that the
    /// token names. Afterwards, the token also names what the call has written or read.
    causal_token* token = nullptr;
};

namespace detail {

// These functions throw errc::invalid_options with the name of the `call`.

/// Returns the timeout of a call that takes neither a level nor a token.
[[nodiscard]] net::nanoseconds only_timeout(const call_options& options, std::string_view call);

/// Returns the level of a barrier, which would do nothing without one.
[[nodiscard]] consistency_level required_level(const call_options& options, std::string_view call);

void expect_no_token(const call_options& options, std::string_view call);

/// Returns the level of a call on a CRDT.
[[nodiscard]] constexpr consistency_level level_or_local(const call_options& options) noexcept {
    return options.level.value_or(consistency_level::local);
}

} // namespace detail

} // namespace phoenix::replication
