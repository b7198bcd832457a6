// Headers that most tests of this folder include.
#include <boost/test/unit_test.hpp>

#include <chrono>
#include <string>
#include <string_view>
#include <vector>

#include <peer/commands/command.hpp>
#include <peer/commands/executor.hpp>
