// Reads a stream line by line, for text protocols.
//
//   line_reader lines(peer);
//   for (;;) {
//       const auto line = co_await lines.next();
//       if (!line) { co_return; }                          // the end of the stream
//       co_await peer.write(answer_to(*line));
//   }
//
// A line_reader reads ahead, so the stream must have no other readers. Use it only on the loop's thread. A cancelled
// next() loses no data.
#pragma once

#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace phoenix::net {

class line_reader {
public:
    static constexpr std::size_t usual_bytes_max = std::size_t{64} * 1024;

    /// `from` must outlive the reader, and must not move. A line has at most `bytes_max` bytes.
    explicit line_reader(stream& from, std::size_t bytes_max = usual_bytes_max) noexcept
        : from_(from), bytes_max_(bytes_max) {}

    line_reader(const line_reader&) = delete;
    line_reader& operator=(const line_reader&) = delete;

    /// Returns the next line without its '\n', or std::nullopt at the end of the stream. The line is valid until the
    /// next call. Throws std::errc::message_size if a line is too long, and errc::end_of_stream if the last line has no
    /// '\n'. Also throws the errors of stream::read_some.
    [[nodiscard]] task<std::optional<std::string_view>> next();

private:
    stream& from_;
    const std::size_t bytes_max_;
    /// The part of the stream's last buffer that next() has not returned yet.
    std::string_view rest_;
    /// The beginning of an incomplete line; at most `bytes_max_` bytes.
    std::string begun_;
    /// The line that next() returned last, if that line arrived in several parts.
    std::string joined_;
};

} // namespace phoenix::net
