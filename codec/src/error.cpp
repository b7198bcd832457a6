#include <phoenix/codec/error.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <optional>

namespace phoenix::codec {

namespace {

struct codec_error_row {
    errc code;
    const char* message;
    std::optional<std::errc> condition = {};
};

constexpr codec_error_row codec_errors[] = {
    {errc::malformed_frame,
     "malformed frame: it was damaged in transit, or the peer uses another protocol or version",
     std::errc::bad_message},
    {errc::bad_checksum, "bad checksum: the frame was damaged in transit", std::errc::bad_message},
    {errc::unsupported_compression, "unsupported compression", std::errc::not_supported},
    {errc::malformed_message, "malformed message", std::errc::bad_message},
    {errc::limit_exceeded, "limit exceeded: raise it on the receiver, or send less at a time",
     std::errc::message_size},
    {errc::stream_lost, "the stream cannot be read after an earlier error: close the connection"},
    {errc::invalid_options, "invalid options", std::errc::invalid_argument},
    {errc::bad_compression,
     "the frame cannot be decompressed: check the sender's format and the size of its window",
     std::errc::bad_message},
    {errc::malformed_state, "malformed compressed state: use an intact copy", std::errc::bad_message},
};

class codec_category final : public std::error_category {
public:
    constexpr codec_category() noexcept = default;

    [[nodiscard]] const char* name() const noexcept override { return "phoenix.codec"; }

    [[nodiscard]] std::string message(int value) const override {
        const auto* const row = std::ranges::find(codec_errors, errc{value}, &codec_error_row::code);
        return row != std::end(codec_errors) ? row->message : fmt::format("unknown error {}", value);
    }

    [[nodiscard]] bool equivalent(int value, const std::error_condition& condition) const noexcept override {
        const auto* const row = std::ranges::find(codec_errors, errc{value}, &codec_error_row::code);
        return row != std::end(codec_errors) && row->condition && condition == *row->condition;
    }
};

constinit const codec_category the_category;

} // namespace

const std::error_category& category() noexcept {
    return the_category;
}

void throw_error(errc code, const std::string& what) {
    throw std::system_error(code, what);
}

} // namespace phoenix::codec
