// Headers that nearly every test in this folder includes.
#include <phoenix/crdt/detail/causal.hpp>
#include <phoenix/crdt/detail/dot_map.hpp>
#include <phoenix/crdt/laws.hpp>

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>
