#include <resp/protocol/glob.hpp>

#include <algorithm>

namespace resp {

bool equals_nocase(std::string_view a, std::string_view b) noexcept {
    return std::ranges::equal(a, b, {}, to_lower, to_lower);
}

std::string lower_case(std::string_view text) {
    std::string lower(text);
    std::ranges::transform(lower, lower.begin(), to_lower);
    return lower;
}

} // namespace resp
