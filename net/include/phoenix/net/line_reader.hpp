// Reads a stream of any kind line by line, for text protocols.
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

#include <phoenix/net/byte_stream.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace phoenix::net {

class line_reader {
public:
    static constexpr std::size_t usual_bytes_max = std::size_t{64} * 1024;

    /// `from` must outlive the reader, and must not move. A line has at most `bytes_max` bytes.
    template <byte_stream Stream>
    explicit line_reader(Stream& from, std::size_t bytes_max = usual_bytes_max) noexcept
        : from_(&from), next_(&line_reader::next_line<Stream>), bytes_max_(bytes_max) {}

    line_reader(const line_reader&) = delete;
    line_reader& operator=(const line_reader&) = delete;

    /// Returns the next line without its '\n', or std::nullopt at the end of the stream. The line is valid until the
    /// next call. Throws std::errc::message_size if a line is too long, and errc::end_of_stream if the last line has no
    /// '\n'. Also throws the errors of the stream's read_some().
    [[nodiscard]] task<std::optional<std::string_view>> next() { return (this->*next_)(); }

private:
    template <class Stream>
    task<std::optional<std::string_view>> next_line();

    /// Returns a line if all of it has arrived. Otherwise, moves `rest_` to `begun_`, unless the line is too long.
    [[nodiscard]] std::optional<std::string_view> take_line();
    [[nodiscard]] detail::failure too_long() const;

    /// The stream, and next_line() for its type. So a function can take the reader of any stream.
    void* const from_;
    task<std::optional<std::string_view>> (line_reader::* const next_)();
    const std::size_t bytes_max_;
    /// The part of the stream's last buffer that next() has not returned yet.
    std::string_view rest_;
    /// The beginning of an incomplete line; at most `bytes_max_` bytes.
    std::string begun_;
    /// The line that next() returned last, if that line arrived in several parts.
    std::string joined_;
};

template <class Stream>
task<std::optional<std::string_view>> line_reader::next_line() {
    Stream& from = *static_cast<Stream*>(from_);
    loop& here = co_await this_loop();
    // One buffer can hold tens of thousands of lines, whose handlers must not block the loop.
    if (!rest_.empty() && !here.take_read_budget()) {
        const auto resumed = co_await as_result(yield());
        if (!resumed) {
            co_return detail::failure_of(resumed);
        }
    }
    for (;;) {
        if (const std::optional<std::string_view> line = take_line()) {
            co_return line;
        }
        if (!rest_.empty()) {
            co_return too_long();
        }
        const auto data = co_await as_result(from.read_some());
        if (!data) {
            co_return detail::failure_of(data);
        }
        if (data->empty() && begun_.empty()) {
            co_return std::nullopt;
        }
        if (data->empty()) {
            co_return detail::failure(errc::end_of_stream,
                                      "read a line: the stream ended before the end of the line");
        }
        rest_ = std::string_view(reinterpret_cast<const char*>(data->data()), data->size());
    }
}

} // namespace phoenix::net
