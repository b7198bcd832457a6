// Runs code in the standard floating-point mode: subnormal numbers count, and results are rounded to the nearest.
//
// Each thread has its own mode. A program that is linked with -ffast-math, or loads a library that was, treats subnormal
// numbers as zero. Its replicas would then order keys and add numbers differently from those of other programs.
#pragma once

#include <cstdint>

namespace phoenix::crdt::detail {

#if defined(__x86_64__)
/// The bits of MXCSR for flushing results, for rounding, and for flushing inputs.
inline constexpr std::uint64_t float_mode_bits = 0xe040;

[[nodiscard]] inline std::uint64_t float_control() noexcept {
    std::uint32_t control = 0;
    asm volatile("stmxcsr %0" : "=m"(control));
    return control;
}

inline void set_float_control(std::uint64_t control) noexcept {
    const auto narrow = static_cast<std::uint32_t>(control);
    asm volatile("ldmxcsr %0" : : "m"(narrow) : "memory");
}
#elif defined(__aarch64__)
/// The bits of FPCR for flushing, for rounding, and for flushing inputs.
inline constexpr std::uint64_t float_mode_bits = 0x1c0'0003;

[[nodiscard]] inline std::uint64_t float_control() noexcept {
    std::uint64_t control = 0;
    asm volatile("mrs %0, fpcr" : "=r"(control));
    return control;
}

inline void set_float_control(std::uint64_t control) noexcept {
    asm volatile("msr fpcr, %0" : : "r"(control) : "memory");
}
#else
#error "phoenix: expected x86-64 or aarch64"
#endif

/// Sets the mode of this thread until the end of the scope. `mode` is a subset of float_mode_bits; 0 is the standard.
/// It governs only arithmetic that takes its operands from memory, and leaves its results there. Otherwise, use
/// in_standard_mode().
class float_mode_scope {
public:
    explicit float_mode_scope(std::uint64_t mode) noexcept {
        set_float_control((before_ & ~float_mode_bits) | mode);
    }

    float_mode_scope(const float_mode_scope&) = delete;
    float_mode_scope& operator=(const float_mode_scope&) = delete;

    ~float_mode_scope() { set_float_control(before_); }

private:
    std::uint64_t before_ = float_control();
};

/// Returns function(), computed in the standard mode.
template <class Function>
auto in_standard_mode(Function function) {
    if ((float_control() & float_mode_bits) == 0) [[likely]] {
        return function();
    }
    const float_mode_scope standard(0);
    // Compilers move arithmetic across a change of the mode, but not out of a function that they cannot identify.
    auto (*const volatile call)(Function&)->decltype(function()) = [](Function& hidden) {
        return hidden();
    };
    return call(function);
}

} // namespace phoenix::crdt::detail
