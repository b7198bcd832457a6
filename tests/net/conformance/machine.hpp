// Properties of the machine and the process: descriptors, memory, random seeds.
#pragma once

#include <phoenix/config.hpp>

#include <cstddef>
#include <cstdint>
#include <random>
#include <string>

#if defined(__has_feature)
#if __has_feature(thread_sanitizer)
#define PHOENIX_UNDER_TSAN 1
#endif
#endif
#if defined(__SANITIZE_THREAD__)
#define PHOENIX_UNDER_TSAN 1
#endif
#ifndef PHOENIX_UNDER_TSAN
#define PHOENIX_UNDER_TSAN 0
#endif

namespace phoenix::net::conformance {

/// True in optimized builds that use neither ASan nor TSan. In other builds, the tests use less data.
#if defined(__OPTIMIZE__)
inline constexpr bool is_fast_build = !PHOENIX_UNDER_ASAN && !PHOENIX_UNDER_TSAN;
#else
inline constexpr bool is_fast_build = false;
#endif

[[nodiscard]] std::size_t open_descriptors();

/// Returns the number of descriptors whose link in /proc/self/fd contains `text`, for example "anon_inode:[io_uring]".
[[nodiscard]] std::size_t open_descriptors(const std::string& text);

[[nodiscard]] std::string describe_descriptors();

[[nodiscard]] std::size_t resident_bytes();

/// Raises the soft limit on descriptors to the hard limit, and returns the new limit.
std::size_t raise_descriptor_limit();

/// Returns the seed from the environment variable PHOENIX_TEST_SEED, or else a random seed, which is chosen once per
/// process. The seed is printed when a test fails.
[[nodiscard]] std::uint64_t test_seed();

/// Returns a random number generator whose state depends only on test_seed() and `salt`.
[[nodiscard]] std::mt19937_64 seeded(std::uint64_t salt);

} // namespace phoenix::net::conformance
