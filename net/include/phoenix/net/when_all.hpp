// Runs tasks concurrently and waits for all of them.
//
//   const auto [left, right] = co_await when_all(read(a), read(b));
//   const std::vector<reply> replies = co_await when_all(std::move(asks));
//
// If a task throws, the others are cancelled, and the first exception is thrown after all have ended. A `task<void>`
// yields std::monostate, and a `task<T&>` yields a pointer. An argument that is not a task, such as peer.read_some(),
// must be created in the expression that awaits when_all.
#pragma once

#include <phoenix/net/detail/as_task.hpp>
#include <phoenix/net/detail/gathering.hpp>
#include <phoenix/net/loop.hpp>

#include <memory>
#include <tuple>
#include <type_traits>
#include <variant>
#include <vector>

namespace phoenix::net {

namespace detail {

template <class T>
stored<T> take_stored(outcome<T>& result) {
    if constexpr (std::is_void_v<T>) {
        result.take();
        return std::monostate();
    } else if constexpr (std::is_reference_v<T>) {
        return std::addressof(result.take());
    } else {
        return result.take();
    }
}

/// A movable owner of a gathered_task, needed because a gathered_task cannot be moved.
template <class T>
class gathered_slot {
public:
    gathered_slot(task<T> work, loop& owner)
        : member_(std::make_unique<gathered_task<T>>(std::move(work), owner)) {}

    [[nodiscard]] gathered_task<T>& member() noexcept { return *member_; }

private:
    std::unique_ptr<gathered_task<T>> member_;
};

} // namespace detail

/// Returns the results in the order of the tasks.
template <class... Values>
    requires(sizeof...(Values) > 0)
task<std::tuple<detail::stored<Values>...>> when_all(task<Values>... works) {
    loop& here = co_await this_loop();
    std::tuple<detail::gathered_slot<Values>...> members(
        detail::gathered_slot<Values>(std::move(works), here)...);
    detail::gathering all(detail::gathering::goal::all);
    std::apply([&all](auto&... each) { (all.add(each.member()), ...); }, members);
    co_await all;
    if (all.has_failed()) [[unlikely]] {
        co_return all.take_failure();
    }
    co_return std::apply(
        [](auto&... each) {
            return std::tuple<detail::stored<Values>...>(detail::take_stored(each.member().result())...);
        },
        members);
}

/// For awaitables that are not tasks: `co_await when_all(peer.read_some(), gate.wait())`.
template <detail::fresh_work... Works>
    requires(detail::fresh_awaitable<Works> || ...)
auto when_all(Works&&... works) {
    return detail::borrowing(when_all(detail::as_task(works)...));
}

template <class T>
task<std::vector<detail::stored<T>>> when_all(std::vector<task<T>> works) {
    loop& here = co_await this_loop();
    std::vector<detail::gathered_slot<T>> members;
    members.reserve(works.size());
    detail::gathering all(detail::gathering::goal::all);
    for (task<T>& work : works) {
        all.add(members.emplace_back(std::move(work), here).member());
    }
    co_await all;
    if (all.has_failed()) [[unlikely]] {
        co_return all.take_failure();
    }
    std::vector<detail::stored<T>> results;
    results.reserve(members.size());
    for (auto& each : members) {
        results.push_back(detail::take_stored(each.member().result()));
    }
    co_return results;
}

} // namespace phoenix::net
