// The numbers of INCRBYFLOAT and HINCRBYFLOAT: exact decimals with 17 digits after the point.
//
//   (decimal::parse("0.1").value() + decimal::parse("2e-1").value()).to_string();      // "0.3"
//
// Redis uses `long double`. Its precision differs between x86 and ARM, so the replicas of a key would diverge.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace resp {

class decimal {
public:
    /// Accepts an optional sign, followed by "inf", "infinity", or digits with an optional point and exponent. Rounds
    /// to 17 places. Returns nothing for other texts, and for a magnitude of 1e4932 or more.
    [[nodiscard]] static std::optional<decimal> parse(std::string_view text);

    /// False for an infinity, and for a sum that has overflowed or involves an infinity.
    [[nodiscard]] bool is_finite() const noexcept { return is_finite_; }

    /// Writes neither an exponent nor trailing zeros. Precondition: is_finite().
    [[nodiscard]] std::string to_string() const;

    friend decimal operator+(decimal a, decimal b);

private:
    /// The magnitude in units of 1e-17, without leading zeros; empty for 0.
    std::string digits_;
    bool is_negative_ = false;
    bool is_finite_ = true;
};

} // namespace resp
