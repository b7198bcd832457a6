// The error category `phoenix.crdt`.
//
// Reading invalid bytes throws decode_error, which gives their position. If a type refuses a call, such as an increment
// by a negative amount, the call changes nothing and throws std::system_error with a code of this category.
#pragma once

#include <phoenix/config.hpp>

#include <cstddef>
#include <string>
#include <system_error>
#include <type_traits>

namespace phoenix::crdt {

enum class errc : int {
    malformed_bytes = 1, ///< bytes that are not the encoding of any value of the type
    limit_exceeded,      ///< a documented maximum would be exceeded
    negative_amount,     ///< an amount passed to a counter is negative
    counter_overflow,    ///< a total or value would leave the range of its type
    insufficient_rights, ///< a replica of a bounded counter has too few rights
    clock_too_far_ahead, ///< a timestamp is further in the future than the clock allows
    invalid_operation,   ///< the arguments or the state do not allow this operation
    unknown_members,     ///< members of a struct that only a later release knows would be lost or misplaced
};

[[nodiscard]] const std::error_category& category() noexcept;

[[nodiscard]] inline std::error_code make_error_code(errc e) noexcept {
    return {static_cast<int>(e), category()};
}

/// Throws std::system_error. `what` names the failed operation and what was expected.
[[noreturn]] void throw_error(errc code, const std::string& what);

/// Thrown for invalid bytes. what() gives the position and what was expected there.
class decode_error : public std::system_error {
public:
    decode_error(errc code, std::size_t offset, const std::string& expected);

    /// The position of the error, in bytes from the start of the input.
    [[nodiscard]] std::size_t offset() const noexcept { return offset_; }

private:
    std::size_t offset_;
};

} // namespace phoenix::crdt

template <>
struct std::is_error_code_enum<phoenix::crdt::errc> : std::true_type {};
