#!/usr/bin/env bash
# With XXH_INLINE_ALL, xxHash 0.8.3 does not compile at -Og with g++ 16.2, although it does at -O0, -O1 and -O2.
#
# Expected: an optimization level does not decide whether a program compiles, least of all the one for debugging. In
# fact, xxHash passes always_inline functions as pointers. At -Og, g++ resolves these pointers, but too late to inline
# the calls, which is an error. Defining XXH_NO_INLINE_HINTS=1 avoids it.
#
# Seen:   -O0: compiles
#         -O1: compiles
#         -O2: compiles
#         -Og: inlining failed
#         -Og -DXXH_NO_INLINE_HINTS=1: compiles
#
# Needs micromamba. Installs into a temporary folder, and removes it.
# Exits with 0 if xxHash and g++ still behave like this.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

micromamba create --yes --quiet --prefix "$folder/root" --override-channels --channel conda-forge gxx=16.2.0 xxhash=0.8.3

cat >hash.cpp <<'END_OF_PROGRAM'
#define XXH_INLINE_ALL
#include <xxhash.h>
XXH64_hash_t hash(const void* bytes, size_t size, XXH64_hash_t seed) { return XXH3_64bits_withSeed(bytes, size, seed); }
END_OF_PROGRAM

# expect RESULT FLAG...: prints the result of compiling with the flags, and fails if it is another one.
expect() {
    local found=compiles
    root/bin/g++ -isystem root/include "${@:2}" -c hash.cpp 2>errors || found=$(grep -m 1 -o "inlining failed" errors)
    echo "${*:2}: $found"
    [ "$found" = "$1" ]
}

expect compiles -O0
expect compiles -O1
expect compiles -O2
expect "inlining failed" -Og
expect compiles -Og -DXXH_NO_INLINE_HINTS=1
