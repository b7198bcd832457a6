// Reads the environment variables that control randomized tests: `PHOENIX_TEST_SEED` and `PHOENIX_TEST_CASES`.
#pragma once

#include <cstdint>
#include <cstdlib>

namespace phoenix::replication::testing {

/// Returns the number in an environment variable, or `otherwise` if the variable is not set.
[[nodiscard]] inline std::uint64_t from_environment(const char* name, std::uint64_t otherwise) {
    const char* const text = std::getenv(name);
    return text != nullptr ? std::strtoull(text, nullptr, 10) : otherwise;
}

} // namespace phoenix::replication::testing
