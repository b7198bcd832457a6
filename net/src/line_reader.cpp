#include <phoenix/net/line_reader.hpp>

#include <phoenix/config.hpp>
#include <phoenix/net/error.hpp>

#include <fmt/format.h>

#include <cerrno>

namespace phoenix::net {

std::optional<std::string_view> line_reader::take_line() {
    PHOENIX_ASSERT(begun_.size() <= bytes_max_, "the received part of a line stays within the limit",
                   begun_.size(), bytes_max_);
    const std::size_t end = rest_.find('\n');
    const std::string_view part = rest_.substr(0, end);
    if (part.size() > bytes_max_ - begun_.size()) {
        return std::nullopt;
    }
    if (end == std::string_view::npos) {
        begun_ += part;
        rest_ = {};
        return std::nullopt;
    }
    rest_.remove_prefix(end + 1);
    if (begun_.empty()) {
        return part;
    }
    begun_ += part;
    joined_.swap(begun_);
    begun_.clear();
    return joined_;
}

detail::failure line_reader::too_long() const {
    return {make_error(EMSGSIZE), fmt::format("read a line of at most {} bytes", bytes_max_)};
}

} // namespace phoenix::net
