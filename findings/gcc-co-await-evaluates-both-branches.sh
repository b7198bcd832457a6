#!/usr/bin/env bash
# g++ 12.2 (Debian 12) evaluates both branches of ?: in the operand of co_await, if they create temporary objects.
#
# Expected: a conditional evaluates one branch, and && stops at a false left side, wherever they appear. In fact, g++
# moves each temporary of the operand into the coroutine's frame, and constructs all of them before it looks at the
# condition. The same expression is correct without co_await. There is no warning with -Wall -Wextra.
#
# Seen:   ?: in a call: yes
#         ?: in co_await: yes no
#         && in a call:
#         && in co_await: no
#
# Needs Debian 12 with apt-get, dpkg-deb and g++-12. Installs into a temporary folder, and removes it.
# Exits with 0 if g++ still behaves like this.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

apt-get -qq -o APT::Sandbox::User=root download g++-12=12.2.0-14+deb12u1 >/dev/null
dpkg-deb --extract g++-12*.deb root

cat >branches.cpp <<'END_OF_PROGRAM'
#include <coroutine>
#include <cstdio>
#include <string>

struct job {
    struct promise_type {
        job get_return_object() { return {}; }
        std::suspend_never initial_suspend() { return {}; }
        std::suspend_never final_suspend() noexcept { return {}; }
        void return_void() {}
        void unhandled_exception() {}
    };
};

std::string say(const char* word) { std::printf(" %s", word); return word; }
std::suspend_never use(std::size_t) { std::puts(""); return {}; }

job run(bool is_true) {
    std::printf("?: in a call:");
    use(is_true ? say("yes").size() : say("no").size());
    std::printf("?: in co_await:");
    co_await use(is_true ? say("yes").size() : say("no").size());
    std::printf("&& in a call:");
    use(!is_true && say("no").empty());
    std::printf("&& in co_await:");
    co_await use(!is_true && say("no").empty());
}

int main() { run(true); }
END_OF_PROGRAM
g++-12 -B "root/usr/lib/gcc/$(g++-12 -dumpmachine)/12" -std=c++20 -O2 -Wall -Wextra -Werror branches.cpp -o branches
./branches | tee seen
[ "$(cat seen)" = $'?: in a call: yes\n?: in co_await: yes no\n&& in a call:\n&& in co_await: no' ]
