// Headers that most tests of this folder include.
#include <resp/commands/command.hpp>
#include <resp/commands/executor.hpp>

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <string>
#include <string_view>
#include <vector>
