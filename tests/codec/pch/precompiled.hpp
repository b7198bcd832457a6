// Headers that nearly every test of this folder includes.
#include <phoenix/codec/detail/messages.hpp>

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>
