#!/usr/bin/env bash
# Boost.JSON 1.81 (Debian 12) does not always read back exactly the double that it has written.
#
# Expected: a library writes a double as the shortest number that identifies it, and reads this number back as the same
# double. strtod and the JSON libraries of most languages do so. In fact, Boost.JSON's parser is fast but not exact. One
# in ten doubles comes back as one of its neighbours. So parsing and rewriting a document changes it, and tests for
# equality fail. Later versions have an exact mode (parse_options::numbers), but it is not the default.
#
# Seen:   written 5.0470696181502804E4, read and written again 5.04706961815028E4
#         of 100,000 random doubles, 10176 are read back as another number; with strtod, 0
#
# Needs Debian 12 with apt-get, dpkg-deb and g++. Installs into a temporary folder, and removes it.
# Exits with 0 if Boost.JSON still behaves like this.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

apt-get -qq -o APT::Sandbox::User=root download libboost1.81-dev=1.81.0-5+deb12u1 >/dev/null
dpkg-deb --extract libboost1.81-dev*.deb root

cat >round_trip.cpp <<'END_OF_PROGRAM'
#include <boost/json/src.hpp>
#include <cstdlib>
#include <iostream>
#include <random>

int main() {
    namespace json = boost::json;
    const auto again = [](double value) { return json::parse(json::serialize(json::value(value))).as_double(); };
    const double value = 50470.696181502804;
    std::cout << "written " << json::serialize(json::value(value)) << ", read and written again "
              << json::serialize(json::value(again(value))) << '\n';
    std::mt19937_64 random(1);
    std::uniform_real_distribution<double> any(0, 1e6);
    int changed = 0;
    int changed_by_strtod = 0;
    for (int i = 0; i < 100'000; ++i) {
        const double each = any(random);
        changed += again(each) != each;
        changed_by_strtod += std::strtod(json::serialize(json::value(each)).c_str(), nullptr) != each;
    }
    std::cout << "of 100,000 random doubles, " << changed << " are read back as another number; with strtod, "
              << changed_by_strtod << '\n';
    return changed > 0 && changed_by_strtod == 0 ? 0 : 1;
}
END_OF_PROGRAM
g++ -std=c++20 -O1 -w -isystem root/usr/include round_trip.cpp -o round_trip
./round_trip
