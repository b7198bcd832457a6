// The secret seed for hashes of strings.
//
//   std::uint64_t seed = 0;    // at the start of the program, if keys come from untrusted clients
//   loop.random_bytes(std::as_writable_bytes(std::span(&seed, 1)));
//   phoenix::crdt::seed_hashes(seed);
//
// Sets, maps and object stores look up strings by hash. A client that can predict the hashes can send thousands of
// colliding strings, which must then all be compared with each other. In one measurement, 20,000 such keys kept a node
// busy for half a minute. Without a seed, as in the simulator, hashes are the same in every run.
#pragma once

#include <cstdint>

namespace phoenix::crdt {

/// Sets the process-wide seed. Call it before other threads hash strings, and before any container holds a string.
void seed_hashes(std::uint64_t seed) noexcept;

} // namespace phoenix::crdt
