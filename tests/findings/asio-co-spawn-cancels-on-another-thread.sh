#!/usr/bin/env bash
# In Asio 1.36, the thread on which a coroutine is cancelled depends on the executor of co_spawn's completion handler.
#
# Expected: a coroutine that was spawned on a strand is cancelled on that strand, or else always on the thread that emits
# the signal. In fact, with a plain handler, the cancellation runs at once on the emitting thread, outside the strand.
# If the handler is bound to an executor, even to that same strand, the cancellation is dispatched to the strand.
#
# Seen:   plain handler: cancelled outside the strand
#         bound handler: cancelled on the strand
#
# Needs micromamba and g++. Installs into a temporary folder, and removes it.
# Exits with 0 if Asio still behaves like this.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

micromamba create --yes --quiet --prefix "$folder/root" -c conda-forge asio=1.36.0 >/dev/null
cat >cancel.cpp <<'END_OF_PROGRAM'
#include <asio.hpp>
#include <cstdio>

using strand = asio::strand<asio::io_context::executor_type>;

asio::awaitable<void> wait(strand own, asio::steady_timer& timer) {
    const auto state = co_await asio::this_coro::cancellation_state;
    state.slot().assign([&](asio::cancellation_type) {
        std::printf("cancelled %s the strand\n", own.running_in_this_thread() ? "on" : "outside");
        timer.cancel();
    });
    const auto token = asio::bind_cancellation_slot(asio::cancellation_slot(), asio::use_awaitable);
    co_await timer.async_wait(token);
}

void cancel(const char* name, auto make_handler) {
    asio::io_context context;
    const strand own = asio::make_strand(context);
    asio::steady_timer timer(own, std::chrono::seconds(5));
    asio::cancellation_signal signal;
    asio::co_spawn(own, wait(own, timer), asio::bind_cancellation_slot(signal.slot(), make_handler(own)));
    context.poll();
    std::printf("%s handler: ", name);
    signal.emit(asio::cancellation_type::terminal);
    context.run();
}

int main() {
    const auto handler = [](std::exception_ptr) {};
    cancel("plain", [&](strand) { return handler; });
    cancel("bound", [&](strand own) { return asio::bind_executor(own, handler); });
}
END_OF_PROGRAM
g++ -std=c++20 -isystem root/include cancel.cpp -o cancel
./cancel | tee seen
[ "$(cat seen)" = $'plain handler: cancelled outside the strand\nbound handler: cancelled on the strand' ]
