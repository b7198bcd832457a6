// Runs tasks concurrently until one has ended, and cancels the others.
//
//   const auto first = co_await when_any(read(a), sleep_for(1s));
//   if (first.index() == 0) { use(std::get<0>(first)); }
//
// The tasks start in order. If one ends immediately, the later ones never start. `co_await` waits until all started
// tasks have ended. It then returns the result of the task that ended first, or throws that task's exception. The other
// tasks' results are dropped, along with any data that they consumed. But a cancelled read_some(), receive() or
// accept() has consumed nothing, even if it was ready to complete (see docs/guides/networking.md). Such a loser costs no
// exception. A task of your own costs one, since its co_await throws errc::canceled.
//
// Results have the same types as with when_all. An argument that is not a task, such as peer.read_some(),
// must be created in the expression that awaits when_any.
#pragma once

#include <phoenix/net/detail/as_task.hpp>
#include <phoenix/net/detail/gathering.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/when_all.hpp>

#include <cstddef>
#include <tuple>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::net {

namespace detail {

template <class Result, std::size_t Index = 0, class Members>
Result take_winner(Members& members, std::size_t winner) {
    if constexpr (Index + 1 < std::tuple_size_v<Members>) {
        if (winner != Index) {
            return take_winner<Result, Index + 1>(members, winner);
        }
    }
    return Result(std::in_place_index<Index>, take_stored(std::get<Index>(members).member().result()));
}

} // namespace detail

/// Returns a variant whose index is that of the first task that ended.
template <class... Values>
    requires(sizeof...(Values) > 0)
task<std::variant<detail::stored<Values>...>> when_any(task<Values>... works) {
    using result_type = std::variant<detail::stored<Values>...>;
    loop& here = co_await this_loop();
    std::tuple<detail::gathered_slot<Values>...> members(
        detail::gathered_slot<Values>(std::move(works), here)...);
    detail::gathering any(detail::gathering::goal::any);
    std::apply([&any](auto&... each) { (any.add(each.member()), ...); }, members);
    co_await any;
    if (any.has_failed()) [[unlikely]] {
        co_return any.take_failure();
    }
    co_return detail::take_winner<result_type>(members, any.winner());
}

/// For awaitables that are not tasks: `co_await when_any(peer.read_some(), sleep_for(1s))`.
template <detail::fresh_work... Works>
    requires(detail::fresh_awaitable<Works> || ...)
auto when_any(Works&&... works) {
    return detail::borrowing(when_any(detail::as_task(works)...));
}

/// Returns the index of the first task that ended, and its result. Precondition: `works` is not empty.
template <class T>
task<std::pair<std::size_t, detail::stored<T>>> when_any(std::vector<task<T>> works) {
    PHOENIX_ASSERT(!works.empty(), "when_any needs at least one task");
    loop& here = co_await this_loop();
    std::vector<detail::gathered_slot<T>> members;
    members.reserve(works.size());
    detail::gathering any(detail::gathering::goal::any);
    for (task<T>& work : works) {
        any.add(members.emplace_back(std::move(work), here).member());
    }
    co_await any;
    if (any.has_failed()) [[unlikely]] {
        co_return any.take_failure();
    }
    const std::size_t winner = any.winner();
    co_return std::pair<std::size_t, detail::stored<T>>(
        winner, detail::take_stored(members[winner].member().result()));
}

} // namespace phoenix::net
