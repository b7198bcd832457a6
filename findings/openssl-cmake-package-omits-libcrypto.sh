#!/usr/bin/env bash
# With the CMake package that OpenSSL 3.5 installs, the shared OpenSSL::SSL does not link libcrypto.
#
# Expected: the target OpenSSL::SSL means the same, whether CMake's module FindOpenSSL or OpenSSL's own package defines
# it. In fact, only the module's target brings OpenSSL::Crypto along. So a project that names only OpenSSL::SSL, and
# calls ERR_get_error(), stops linking when its user sets CMAKE_FIND_PACKAGE_PREFER_CONFIG.
#
# Seen:   PREFER_CONFIG=OFF: links
#         PREFER_CONFIG=ON: undefined reference
#
# Needs micromamba and gcc. Installs into a temporary folder, and removes it.
# Exits with 0 if OpenSSL still behaves like this.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

micromamba create --yes --quiet --prefix "$folder/root" -c conda-forge openssl=3.5.4 cmake=4.1.2 ninja=1.13.1 >/dev/null
export PATH="$folder/root/bin:$PATH" LC_ALL=C
cat >user.c <<'END'
#include <openssl/err.h>
#include <openssl/ssl.h>

int main(void) { return SSL_CTX_new(TLS_method()) == NULL || ERR_get_error() != 0; }
END
cat >CMakeLists.txt <<'END'
cmake_minimum_required(VERSION 3.25)
project(user C)
find_package(OpenSSL 3.5 REQUIRED)
add_executable(user user.c)
target_link_libraries(user PRIVATE OpenSSL::SSL)
END
for prefer in OFF ON; do
    cmake -B $prefer -G Ninja -DCMAKE_PREFIX_PATH="$folder/root" -DCMAKE_FIND_PACKAGE_PREFER_CONFIG=$prefer >/dev/null
    printf 'PREFER_CONFIG=%s: ' $prefer
    if cmake --build $prefer >log 2>&1; then echo links; else grep -m 1 -o 'undefined reference' log; fi
done | tee seen
[ "$(cat seen)" = $'PREFER_CONFIG=OFF: links\nPREFER_CONFIG=ON: undefined reference' ]
