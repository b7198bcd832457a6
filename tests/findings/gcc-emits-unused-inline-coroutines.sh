#!/usr/bin/env bash
# Without optimization, g++ 16.2 emits the body of an inline coroutine that nothing calls.
#
# Expected: an unused inline function leaves no code, so a header may define one that calls into a library which the
# program does not link. That holds for an ordinary function. But g++ splits a coroutine into a ramp and a body, and
# emits the body as a local function of each source that sees it. So the program links with -O2, and not with -O0.
#
# Seen:   function -O0: links
#         function -O2: links
#         coroutine -O0: undefined reference to `in_another_library()'
#         coroutine -O2: links
#
# Needs g++ 16. Exits with 0 if g++ still behaves like this.
set -euo pipefail
export LC_ALL=C

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

cat >function.cpp <<'END_OF_PROGRAM'
void in_another_library();
inline void unused() { in_another_library(); }
int main() {}
END_OF_PROGRAM
cat >coroutine.cpp <<'END_OF_PROGRAM'
#include <coroutine>

struct job {
    struct promise_type {
        job get_return_object() { return {}; }
        std::suspend_never initial_suspend() { return {}; }
        std::suspend_never final_suspend() noexcept { return {}; }
        void return_void() {}
        void unhandled_exception() {}
    };
};

void in_another_library();
inline job unused() { in_another_library(); co_return; }
int main() {}
END_OF_PROGRAM
for kind in function coroutine; do
    for level in -O0 -O2; do
        if g++ -std=c++23 $level $kind.cpp 2>errors; then
            echo "$kind $level: links"
        else
            echo "$kind $level: $(grep -o 'undefined reference.*' errors)"
        fi
    done
done | tee seen
diff seen - <<'END_OF_OUTPUT'
function -O0: links
function -O2: links
coroutine -O0: undefined reference to `in_another_library()'
coroutine -O2: links
END_OF_OUTPUT
