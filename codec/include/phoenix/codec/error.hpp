// Errors in frames and messages: the error category `phoenix.codec`.
//
//   try {
//       reader.feed(data, on_frame);
//   } catch (const std::system_error& e) {
//       if (e.code().category() == codec::category())
//           close(peer, e.what());
//   }
//
// Input that violates docs/reference/wire.md throws std::system_error, whose message names the place, expected value
// and actual value.
#pragma once

#include <phoenix/config.hpp>

#include <string>
#include <system_error>
#include <type_traits>

namespace phoenix::codec {

enum class errc : int {
    malformed_frame = 1,     ///< invalid header or padding
    bad_checksum,            ///< the frame was damaged
    unsupported_compression, ///< a compression that this build does not support
    malformed_message,       ///< a payload that is not a valid message of its kind
    limit_exceeded,          ///< a size or count above its limit
    stream_lost,             ///< a frame_reader was called again after an error
    invalid_options,         ///< an options struct failed validate(); equals std::errc::invalid_argument
    bad_compression,         ///< an intact frame whose payload cannot be decompressed
    malformed_state,         ///< bytes that are not an intact result of compress_state()
};

[[nodiscard]] const std::error_category& category() noexcept;

[[nodiscard]] inline std::error_code make_error_code(errc e) noexcept {
    return {static_cast<int>(e), category()};
}

[[noreturn]] void throw_error(errc code, const std::string& what);

} // namespace phoenix::codec

template <>
struct std::is_error_code_enum<phoenix::codec::errc> : std::true_type {};
