#!/usr/bin/env bash
# With libstdc++ 16.2 and its thread sanitizer, reading the exception of a std::future is reported as a data
# race if the promise is destroyed afterwards.
#
# Expected: no report. The program is correct, and the same program with a value instead of an exception has none. But
# the references to an exception are counted inside libstdc++.so, which is not instrumented. The sanitizer sees one
# thread read the exception and another one free it, and misses the count that orders the two. In a real program, the
# promise is usually destroyed first, so the report is rare.
#
# Seen:   value: clean
#         exception: data race
#         exception, with race:std::__exception_ptr::exception_ptr::_M_release suppressed: clean
#
# Needs g++ 16. Exits with 0 if the two libraries still behave like this.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

cat >future.cpp <<'END_OF_PROGRAM'
#include <atomic>
#include <future>
#include <thread>

int main(int, char** arguments) {
    std::promise<int> promise;
    std::future<int> future = promise.get_future();
    // Relaxed, so that it fixes the schedule without synchronizing the threads.
    std::atomic<bool> is_read = false;
    std::jthread worker([&, promise = std::move(promise)]() mutable {
        if (arguments[1][0] == 'v') {
            promise.set_value(0);
        } else {
            promise.set_exception(std::make_exception_ptr(0));
        }
        while (!is_read.load(std::memory_order_relaxed)) {
            std::this_thread::yield();
        }
    });
    int answer = 1;
    try {
        answer = future.get();
    } catch (const int& thrown) {
        answer = thrown;
    }
    is_read.store(true, std::memory_order_relaxed);
    return answer;
}
END_OF_PROGRAM
g++ -std=c++23 -fsanitize=thread future.cpp -o future
rule=race:std::__exception_ptr::exception_ptr::_M_release
echo "$rule" >rules

# verdict KIND [OPTIONS]: prints what the sanitizer says of the program.
verdict() {
    if TSAN_OPTIONS=${2:-} setarch -R ./future "$1" 2>report; then
        echo clean
    else
        grep -o -m 1 "data race" report
    fi
}

with_value=$(verdict value)
with_exception=$(verdict exception)
suppressed=$(verdict exception suppressions=rules)
echo "value: $with_value"
echo "exception: $with_exception"
echo "exception, with $rule suppressed: $suppressed"
[ "$with_value" = clean ] && [ "$with_exception" = "data race" ] && [ "$suppressed" = clean ]
