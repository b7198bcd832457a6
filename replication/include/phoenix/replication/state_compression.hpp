// Compresses the state of a CRDT, or any other serializable value (crdt/bytes.hpp), to store or send it.
//
//   const std::vector<std::byte> stored = compress_state(basket);
//   const auto again = decompress_state<crdt::or_set<std::string>>(stored, 64 * 1024 * 1024);
//
// The result does not name the type. codec/compression.hpp describes its format, the errors and the costs.
#pragma once

#include <phoenix/codec/compression.hpp>
#include <phoenix/crdt/bytes.hpp>

#include <cstddef>
#include <span>
#include <vector>

namespace phoenix::replication {

/// Encodes the state, and compresses it with the algorithm.
template <crdt::byte_value State>
[[nodiscard]] std::vector<std::byte> compress_state(const State& state, codec::compression algorithm) {
    return codec::compress_state(crdt::encode(state), algorithm);
}

/// Encodes the state, and compresses it with the result of codec::select_compression_algorithm().
template <crdt::byte_value State>
[[nodiscard]] std::vector<std::byte>
compress_state(const State& state, codec::compression_goal goal = codec::compression_goal::portability) {
    const std::vector<std::byte> encoded = crdt::encode(state);
    return codec::compress_state(encoded, codec::select_compression_algorithm(encoded, goal));
}

/// Restores a state whose encoding has at most `bytes_max` bytes. Throws like codec::decompress_state(), and
/// crdt::decode_error if the content is not a valid State.
template <crdt::byte_value State>
[[nodiscard]] State decompress_state(std::span<const std::byte> compressed, std::size_t bytes_max) {
    const std::vector<std::byte> encoded = codec::decompress_state(compressed, bytes_max);
    return crdt::decode<State>(encoded);
}

} // namespace phoenix::replication
