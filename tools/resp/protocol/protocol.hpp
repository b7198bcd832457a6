// RESP, the protocol of Redis: a parser for requests, and a writer for replies in version 2 or 3.
//
//   request_parser requests;
//   requests.feed(bytes);                                  // as read from the socket
//   while (requests.next() == request_parser::outcome::request) {
//       execute(requests.arguments());                     // views, valid until the next call
//   }
//
// Requests are arrays of strings, or inline commands with Redis's quoting. Arguments are views of the bytes that were
// fed. If a feed ends inside a request, or an inline command has quotes, the input is copied. Limits are checked before
// memory is allocated. After an error nothing more is parsed: send error(), which has Redis's wording, and close the
// connection.
#pragma once

#include <phoenix/replication/unstable.hpp>

#include <resp/protocol/large_arguments.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace resp {

struct request_limits {
    std::size_t arguments_max = 1024UL * 1024;
    std::size_t inline_bytes_max = 64UL * 1024;
    /// As in Redis, a longer string is a protocol error.
    std::size_t bulk_bytes_max = 512UL * 1024 * 1024;
    /// Maximum size of a whole request, including its framing.
    std::size_t request_bytes_max = 64UL * 1024 * 1024;
    /// A request with a longer string must be discarded and refused: see request_parser::oversized_bytes().
    std::size_t value_bytes_max = 16UL * 1024 * 1024;
};

/// Returns the size of the largest value that a client may send under this memory limit, which is 0 for none. A larger
/// share would leave no room for its copies. The upper bound is below that of Redis, since values travel to every peer.
[[nodiscard]] constexpr std::size_t largest_value(std::size_t memory_max) noexcept {
    constexpr std::size_t bytes_max = 64UL * 1024 * 1024;
    return memory_max == 0 ? bytes_max
                           : std::clamp(memory_max / 3, request_limits().value_bytes_max, bytes_max);
}

/// The limits for a client that has not authenticated. The first three are those of Redis.
inline constexpr request_limits anonymous_request_limits{10, 64UL * 1024, 16UL * 1024, 64UL * 1024};

/// Parses an integer as Redis does: leading zeros, a plus sign and spaces are errors.
[[nodiscard]] std::optional<std::int64_t> parse_integer(std::string_view text) noexcept;

class request_parser {
public:
    enum class outcome : std::uint8_t {
        request, ///< arguments() has the next request; an empty one needs no reply
        more,    ///< no complete request is left
        error,   ///< error() has the reason; nothing more is read
    };

    /// The memory of large arguments comes from `buffers`, if that is not null.
    explicit request_parser(const request_limits& limits = {}, crdt::buffer_allocator* buffers = nullptr)
        : limits_(limits), full_limits_(limits), large_(buffers) {}

    /// Applies `anonymous_request_limits` to further input, or ends that. While these limits apply, requests are parsed
    /// one by one, so a large request may directly follow an AUTH.
    void set_anonymous(bool is_anonymous) noexcept;

    [[nodiscard]] const request_limits& limits() const noexcept { return limits_; }

    /// Adds input. Keep `bytes` valid, and feed nothing else, until next() returns `outcome::more` or you call hold().
    void feed(std::string_view bytes);

    [[nodiscard]] outcome next();

    [[nodiscard]] std::span<const std::string_view> arguments() const noexcept {
        return requests_.empty() ? std::span<const std::string_view>() : requests_[current_];
    }

    /// If the current request is the first of a group that was parsed together, returns the whole group, so that its
    /// keys can be prefetched. Otherwise returns an empty span. Valid as long as arguments().
    [[nodiscard]] std::span<const std::span<const std::string_view>> fresh() const noexcept {
        return current_ == 0 ? std::span(requests_) : std::span<const std::span<const std::string_view>>();
    }

    /// Copies the input that next() has not returned yet. The bytes of the last feed can then be released,
    /// and more can be fed. Invalidates the arguments of the last request.
    void hold();

    /// The text of the error reply, without the "-ERR " at its beginning.
    [[nodiscard]] const std::string& error() const noexcept { return error_; }

    [[nodiscard]] std::size_t held_bytes() const noexcept { return held_.size() + large_.bytes(); }

    /// The number of bytes that the incomplete request has announced but not sent. Call this after `outcome::more`.
    [[nodiscard]] std::size_t missing_bytes() const noexcept;

    /// Returns the announced size of the incomplete string if it exceeds `value_bytes_max`, else 0. Call this after
    /// `outcome::more`.
    [[nodiscard]] std::size_t oversized_bytes() const noexcept {
        const std::size_t bytes = in_bulk_ ? bulk_size_ + large_.announced() : 0;
        return bytes > limits_.value_bytes_max ? bytes : 0;
    }

    /// Frees the incomplete request, after `outcome::more`. Returns the number of bytes that the caller must skip before
    /// it feeds more. next() still returns the request at its end, but with meaningless arguments.
    [[nodiscard]] std::size_t discard();

    /// The buffers of the large arguments that arrived in several pieces.
    [[nodiscard]] const large_arguments& large() const noexcept { return large_; }

private:
    struct piece {
        std::size_t at;
        std::size_t size;
    };

    /// Reads some of the requests that are complete in the input.
    void read_requests();
    /// Reads a request from begin_ on. Returns true if it was complete.
    [[nodiscard]] bool read_request();
    [[nodiscard]] bool read_array();
    [[nodiscard]] bool read_bulk();
    [[nodiscard]] bool read_inline();
    /// Reads the line from position_ on, without its end. Returns false if the line is incomplete or too long.
    [[nodiscard]] bool read_line(std::string_view& line, std::size_t bytes_max, const char* too_long);
    void split(std::string_view line);
    void finish();
    /// Puts back the requests that next() has not returned.
    void go_back();
    /// Moves the string that is being read from held_ to a buffer of its own.
    void begin_large();
    void fail(std::string text);

    /// The limits in force, and those for an authenticated client.
    request_limits limits_;
    request_limits full_limits_;
    bool is_anonymous_ = false;
    /// The input being parsed: held_, or the bytes that were fed.
    std::string_view input_;
    std::size_t begin_ = 0;
    std::size_t position_ = 0;

    // --- The request in progress. piece::at is relative to begin_.
    bool in_array_ = false;
    std::size_t bulks_left_ = 0;
    bool in_bulk_ = false;
    std::size_t bulk_size_ = 0;
    std::vector<piece> pieces_;

    // --- The arguments of requests that were read together. `ends_` records where each request ends, both in
    // `arguments_` and in the input.
    std::vector<std::string_view> arguments_;

    struct read_end {
        std::size_t argument;
        std::size_t input;
    };

    std::vector<read_end> ends_;
    std::vector<std::span<const std::string_view>> requests_;
    std::size_t current_ = 0;
    /// The unquoted arguments of an inline command. They differ from the input, so they cannot be views of it.
    std::vector<std::string> unquoted_;
    std::string held_;
    std::string error_;
    /// In `held_`, each of these arguments looks like an empty string.
    large_arguments large_;
};

/// Appends replies to one buffer. Aggregates are arrays, sets and maps: after array(2), write two elements,
/// and after map(2), two keys, each followed by its value.
class reply_writer {
public:
    /// bulk() and append() throw std::length_error if the replies would exceed `bytes_max`, not counting the length and
    /// line ends that bulk() adds.
    explicit reply_writer(int protocol = 2,
                          std::size_t bytes_max = std::numeric_limits<std::size_t>::max()) noexcept
        : protocol_(protocol), bytes_max_(bytes_max) {}

    /// Selects version 2 or 3 of the protocol for the replies that follow.
    void set_protocol(int protocol) noexcept { protocol_ = protocol; }

    [[nodiscard]] int protocol() const noexcept { return protocol_; }

    /// Lets bulk() refer to shared bytes. The user of this writer must then send insertions(), too.
    void share_large_values() noexcept { shares_ = true; }

    /// Returns an empty writer with the same settings, for the elements of an aggregate.
    [[nodiscard]] reply_writer for_elements() const noexcept {
        reply_writer made(protocol_, bytes_max_);
        made.shares_ = shares_;
        return made;
    }

    /// Returns an empty writer with the same protocol and limit, whose content take_messages() can move.
    [[nodiscard]] reply_writer without_sharing() const noexcept {
        return reply_writer(protocol_, bytes_max_);
    }

    void simple(std::string_view text);
    /// `text` begins with an error code, as in "ERR syntax error". Line breaks in `text` become spaces.
    void error(std::string_view text);

    void integer(std::int64_t value) { head(':', value); }

    void bulk(std::string_view bytes);
    /// Like the overload above. After share_large_values(), refers to the bytes instead of copying them.
    void bulk(const crdt::shared_bytes& bytes);
    /// Writes human-readable text: a verbatim string in version 3.
    void text(std::string_view lines);
    void real(double value);
    void boolean(bool value);
    void null();

    void array(std::size_t elements) { head('*', static_cast<std::int64_t>(elements)); }

    /// Begins a message that the client has not asked for: an array in version 2.
    void push(std::size_t elements) { head(protocol_ < 3 ? '*' : '>', static_cast<std::int64_t>(elements)); }

    void set(std::size_t elements);
    void map(std::size_t pairs);

    /// Writes the key of an entry of a map. The value must follow, as in `reply.key("id").integer(7)`.
    reply_writer& key(std::string_view name) {
        bulk(name);
        return *this;
    }

    /// Writes each text with bulk(), as the elements of an aggregate.
    void bulks(const auto& texts) {
        for (const std::string_view each : texts) {
            bulk(each);
        }
    }

    void ok() { bytes_ += "+OK\r\n"; }

    /// Appends a reply that another peer has written for the same version of the protocol.
    void raw(std::string_view reply) {
        expect_room(reply.size());
        bytes_ += reply;
    }

    /// Appends the replies of another writer, as the elements of an aggregate.
    void append(const reply_writer& others);

    /// Moves the content of a writer without insertions to the end of this one, regardless of the limit.
    void take_messages(reply_writer& messages) {
        if (bytes_.empty()) {
            bytes_.swap(messages.bytes_);
        } else {
            bytes_ += messages.bytes_;
        }
        messages.clear();
    }

    /// The replies, without insertions().
    [[nodiscard]] const std::string& bytes() const noexcept { return bytes_; }

    /// The shared values, and their positions in bytes().
    [[nodiscard]] std::span<const crdt::byte_rope::insertion> insertions() const noexcept {
        return insertions_;
    }

    /// The size of the replies, including insertions().
    [[nodiscard]] std::size_t size() const noexcept { return bytes_.size() + inserted_bytes_; }

    /// Drops everything after the first `size` bytes, so that an error can replace a partial reply.
    void cut_back(std::size_t size);

    /// Drops all replies. Releases the memory if they were large.
    void clear();

    void shrink_to_fit() { bytes_.shrink_to_fit(); }

private:
    void head(char kind, std::int64_t value);

    void expect_room(std::size_t bytes) const {
        if (size() + bytes > bytes_max_) [[unlikely]] {
            refuse_bytes();
        }
    }

    [[noreturn]] void refuse_bytes() const;

    int protocol_;
    std::size_t bytes_max_;
    std::string bytes_;
    /// The total size of `insertions_`.
    std::size_t inserted_bytes_ = 0;
    std::vector<crdt::byte_rope::insertion> insertions_;
    bool shares_ = false;
};

} // namespace resp
