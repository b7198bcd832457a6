#!/usr/bin/env bash
# In libstdc++ 12.2 (Debian 12), std::ranges::copy copies constant bytes one by one, while std::copy calls memmove.
#
# Expected: the two algorithms do the same work, especially for the usual source, a pointer to const. In fact,
# ranges::copy swaps source and destination when it checks whether it may use memmove. A constant source then looks like
# a destination that cannot be written, so ranges::copy falls back to a loop. At -O2, g++ 12 neither vectorizes this
# loop nor replaces it with a call. Without the const, the same line calls memmove.
#
# Seen:   std::copy from const bytes: memmove
#         ranges::copy from mutable bytes: memmove
#         ranges::copy from const bytes: a loop
#
# Needs Debian 12 with apt-get, dpkg-deb and g++-12. Installs into a temporary folder, and removes it.
# Exits with 0 if libstdc++ still behaves like this.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

apt-get -qq -o APT::Sandbox::User=root download libstdc++-12-dev=12.2.0-14+deb12u1 >/dev/null
dpkg-deb --extract libstdc++-12-dev*.deb root

# copied_by TYPE STATEMENT: prints how STATEMENT copies the elements of type TYPE from `first` to `last`.
copied_by() {
    cat >copy.cpp <<END_OF_PROGRAM
#include <algorithm>
#include <cstddef>
void copy($1* first, $1* last, std::byte* to) { $2; }
END_OF_PROGRAM
    g++-12 -std=c++20 -O2 -S -nostdinc++ -isystem root/usr/include/c++/12 \
        -isystem "root/usr/include/$(g++-12 -print-multiarch)/c++/12" copy.cpp -o copy.s || return
    if grep -qE 'memmove|memcpy' copy.s; then echo memmove; else echo "a loop"; fi
}

classic=$(copied_by "const std::byte" "std::copy(first, last, to)")
from_mutable=$(copied_by "std::byte" "std::ranges::copy(first, last, to)")
from_const=$(copied_by "const std::byte" "std::ranges::copy(first, last, to)")
echo "std::copy from const bytes: $classic"
echo "ranges::copy from mutable bytes: $from_mutable"
echo "ranges::copy from const bytes: $from_const"
[ "$classic" = memmove ] && [ "$from_mutable" = memmove ] && [ "$from_const" = "a loop" ]
