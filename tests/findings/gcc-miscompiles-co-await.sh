#!/usr/bin/env bash
# g++ 16.2 miscompiles three kinds of statements with co_await. There is no warning with -Wall -Wextra.
#
# Expected: a conditional evaluates one branch, && stops at a false left side, `continue` goes to the condition of its
# loop, and << evaluates its left side first. In fact, g++ moves each temporary and each await of a statement into the
# coroutine's frame, and evaluates them before the rest. Its rewriting of `do` also ignores `continue`.
#
# Seen:   ?: in a call: yes
#         ?: in co_await: yes no
#         && in a call:
#         && in co_await: no
#         continue in do: body body
#         <<: right left
#
# Needs g++ 16. Exits with 0 if it still behaves like this.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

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
struct zero {
    const char* word;
    bool await_ready() { say(word); return true; }
    void await_suspend(std::coroutine_handle<>) {}
    int await_resume() { return 0; }
};

struct output {
    output& operator<<(int) { return *this; }
};

job run(bool is_true) {
    std::printf("?: in a call:");
    use(is_true ? say("yes").size() : say("no").size());
    std::printf("?: in co_await:");
    co_await use(is_true ? say("yes").size() : say("no").size());
    std::printf("&& in a call:");
    use(!is_true && say("no").empty());
    std::printf("&& in co_await:");
    co_await use(!is_true && say("no").empty());

    std::printf("continue in do:");
    int turns = 0;
    do {
        say("body");
        if (++turns == 2) { break; }
        continue;
    } while (co_await zero{"condition"});
    output out;
    std::printf("\n<<:");
    out << std::printf(" left") << co_await zero{"right"};
    std::puts("");
}

int main() { run(true); }
END_OF_PROGRAM
g++ -std=c++23 -O2 -Wall -Wextra -Werror branches.cpp -o branches
./branches | tee seen
diff seen - <<'END_OF_OUTPUT'
?: in a call: yes
?: in co_await: yes no
&& in a call:
&& in co_await: no
continue in do: body body
<<: right left
END_OF_OUTPUT
