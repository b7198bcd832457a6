#include <phoenix/net/line_reader.hpp>

#include <phoenix/config.hpp>
#include <phoenix/net/error.hpp>

#include <fmt/format.h>

#include <cerrno>
#include <span>

namespace phoenix::net {

task<std::optional<std::string_view>> line_reader::next() {
    for (;;) {
        PHOENIX_ASSERT(begun_.size() <= bytes_max_, "the received part of a line stays within the limit",
                       begun_.size(), bytes_max_);
        const std::size_t end = rest_.find('\n');
        const std::string_view part = rest_.substr(0, end);
        if (part.size() > bytes_max_ - begun_.size()) {
            throw_error(make_error(EMSGSIZE), fmt::format("read a line of at most {} bytes", bytes_max_));
        }
        if (end != std::string_view::npos) {
            rest_.remove_prefix(end + 1);
            if (begun_.empty()) {
                co_return part;
            }
            begun_ += part;
            joined_.swap(begun_);
            begun_.clear();
            co_return joined_;
        }
        begun_ += part;
        rest_ = {};
        const std::span<const std::byte> data = co_await from_.read_some();
        if (data.empty() && begun_.empty()) {
            co_return std::nullopt;
        }
        if (data.empty()) {
            throw_error(errc::end_of_stream, "read a line: the stream ended before the end of the line");
        }
        rest_ = std::string_view(reinterpret_cast<const char*>(data.data()), data.size());
    }
}

} // namespace phoenix::net
