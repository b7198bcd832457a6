#!/usr/bin/env bash
# The headers of Boost.Asio 1.91 and of standalone Asio 1.36 cannot be included in the same source file.
#
# Expected: the two libraries coexist, since one is in the namespace boost::asio and the other in asio. That holds for
# Boost 1.84. But both also define helpers in namespaces of their own at the top level. Boost used to prefix these with
# boost_asio_; Boost 1.91 prefixes them with asio_, as the standalone library does.
#
# Seen:   Boost 1.84.0 with Asio 1.36.0: compiles
#         Boost 1.91.0 with Asio 1.36.0: redefinition of 'struct asio_prefer_fn::impl'
#
# Needs micromamba and g++. Installs into a temporary folder, and removes it.
# Exits with 0 if the libraries still behave like this.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

printf '#include <%s/io_context.hpp>\n' asio boost/asio >both.cpp
for boost in 1.84.0 1.91.0; do
    micromamba create --yes --quiet --prefix "$folder/$boost" -c conda-forge asio=1.36.0 "libboost-headers=$boost" >/dev/null
    printf 'Boost %s with Asio 1.36.0: ' "$boost"
    if LC_ALL=C g++ -std=c++20 -fsyntax-only -isystem "$boost/include" both.cpp 2>errors; then
        echo compiles
    else
        grep -m 1 -o "redefinition of 'struct [a-z_]*::impl'" errors
    fi
done | tee seen
[ "$(cut -d ' ' -f 6- seen)" = $'compiles\nredefinition of \'struct asio_prefer_fn::impl\'' ]
