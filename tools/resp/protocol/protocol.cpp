#include <resp/protocol/protocol.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <stdexcept>
#include <utility>

namespace resp {

namespace {

/// Maximum capacity that an empty buffer keeps, in bytes.
constexpr std::size_t kept_bytes = 64UL * 1024;

/// Releases the memory of a string or a vector. `x = {}` would keep it.
template <class Container>
void give_back(Container& unused) noexcept {
    Container().swap(unused);
}

bool is_space(char c) noexcept {
    return c == ' ' || (c >= '\t' && c <= '\r');
}

bool is_digit(char c) noexcept {
    return c >= '0' && c <= '9';
}

/// A fast path for lines with a number of one or two digits, such as "$12". Moves `position` past the line. Returns
/// nothing if read_line() must parse the line. Always inlined, since g++ returns an optional slowly, through memory.
[[gnu::always_inline]] inline std::optional<std::int64_t> take_short_count(std::string_view input,
                                                                           std::size_t& position) noexcept {
    constexpr std::size_t longest = 5;
    if (input.size() - position < longest) {
        return std::nullopt;
    }
    const char* const digits = input.data() + position + 1;
    const std::size_t size = digits[0] != '0' && is_digit(digits[1]) ? 2 : 1;
    if (!is_digit(digits[0]) || digits[size] != '\r') {
        return std::nullopt;
    }
    position += 1 + size + 2;
    return size == 1 ? digits[0] - '0' : (digits[0] - '0') * 10 + (digits[1] - '0');
}

int hex_digit(char c) noexcept {
    if (c >= '0' && c <= '9') {
        return c - '0';
    }
    const char lower = static_cast<char>(c | 0x20);
    return lower >= 'a' && lower <= 'f' ? lower - 'a' + 10 : -1;
}

/// Reads the text after an opening double quote, and moves `at` past the closing quote. Returns false if there is none.
bool read_double_quoted(std::string_view line, std::size_t& at, std::string& word) {
    for (; at < line.size(); ++at) {
        const char c = line[at];
        if (c == '"') {
            ++at;
            return true;
        }
        if (c != '\\' || at + 1 == line.size()) {
            word += c;
            continue;
        }
        if (line[at + 1] == 'x' && at + 3 < line.size() && hex_digit(line[at + 2]) >= 0 &&
            hex_digit(line[at + 3]) >= 0) {
            word += static_cast<char>(hex_digit(line[at + 2]) * 16 + hex_digit(line[at + 3]));
            at += 3;
            continue;
        }
        static constexpr std::string_view escapes = "nrtba";
        static constexpr std::string_view meanings = "\n\r\t\b\a";
        const std::size_t known = escapes.find(line[++at]);
        word += known != std::string_view::npos ? meanings[known] : line[at];
    }
    return false;
}

bool read_single_quoted(std::string_view line, std::size_t& at, std::string& word) {
    for (; at < line.size(); ++at) {
        if (line[at] == '\'') {
            ++at;
            return true;
        }
        if (line[at] == '\\' && at + 1 < line.size() && line[at + 1] == '\'') {
            ++at;
        }
        word += line[at];
    }
    return false;
}

[[nodiscard]] char* end_line(char* out) noexcept {
    *out++ = '\r';
    *out++ = '\n';
    return out;
}

} // namespace

std::optional<std::int64_t> parse_integer(std::string_view text) noexcept {
    const std::string_view digits = text.substr(text.starts_with('-') ? 1 : 0);
    std::int64_t value = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
    const bool is_canonical = digits.starts_with('0') ? text.size() == 1 : !digits.empty();
    if (!is_canonical || error != std::errc() || end != text.data() + text.size()) {
        return std::nullopt;
    }
    return value;
}

void request_parser::set_anonymous(bool is_anonymous) noexcept {
    is_anonymous_ = is_anonymous;
    limits_ = is_anonymous ? anonymous_request_limits : full_limits_;
}

void request_parser::feed(std::string_view bytes) {
    if (large_.is_receiving()) [[unlikely]] {
        bytes.remove_prefix(large_.take(bytes));
    }
    if (held_.empty()) {
        input_ = bytes;
        return;
    }
    held_ += bytes;
    input_ = held_;
}

request_parser::outcome request_parser::next() {
    if (current_ + 1 < requests_.size()) {
        ++current_;
        return outcome::request;
    }
    read_requests();
    if (!requests_.empty()) {
        return outcome::request;
    }
    if (!error_.empty()) {
        give_back(held_);
        large_ = large_arguments(nullptr);
        input_ = {};
        in_bulk_ = false;
        begin_ = position_ = 0;
        return outcome::error;
    }
    // The rest is empty, or an incomplete request.
    hold();
    return outcome::more;
}

void request_parser::read_requests() {
    const std::size_t read_at_once = is_anonymous_ ? 1 : 16;
    large_.release();
    arguments_.clear();
    ends_.clear();
    requests_.clear();
    current_ = 0;
    // Only the first request of a group may be an inline command, since `unquoted_` has room for only one command.
    while (error_.empty() && begin_ < input_.size() && ends_.size() < read_at_once &&
           (ends_.empty() || input_[begin_] == '*') && read_request()) {
        finish();
        ends_.push_back({arguments_.size(), begin_});
    }
    // `arguments_` no longer grows, so views of it stay valid.
    std::size_t from = 0;
    for (const read_end& each : ends_) {
        requests_.push_back(std::span(arguments_).subspan(from, each.argument - from));
        from = each.argument;
    }
}

void request_parser::go_back() {
    if (current_ + 1 < requests_.size()) {
        begin_ = position_ = ends_[current_].input;
        in_array_ = in_bulk_ = false;
        pieces_.clear();
        // The rest of the input will be parsed again, so any error in it will be found again.
        error_.clear();
    }
    arguments_.clear();
    ends_.clear();
    requests_.clear();
    current_ = 0;
}

void request_parser::hold() {
    go_back();
    if (input_.data() == held_.data()) {
        held_.erase(0, begin_);
    } else {
        held_.assign(input_.substr(begin_));
    }
    if (held_.empty() && held_.capacity() > kept_bytes) {
        give_back(held_);
        give_back(unquoted_);
        give_back(pieces_);
        give_back(arguments_);
    }
    position_ -= begin_;
    begin_ = 0;
    if (in_bulk_ && bulk_size_ >= crdt::large_value_bytes && held_.size() - position_ >= kept_bytes) {
        begin_large();
    } else if (in_bulk_) {
        // Each reallocation copies `held_`, so the capacity grows by a large factor. Reserving the full announced size
        // at once could waste memory on bytes that never arrive.
        constexpr std::size_t growth = 8;
        if (bulk_size_ < crdt::large_value_bytes) { // a larger string soon moves to a buffer of its own
            held_.reserve(std::min(position_ + bulk_size_ + 2, kept_bytes + growth * held_.size()));
        }
    }
    input_ = held_;
}

std::size_t request_parser::missing_bytes() const noexcept {
    return in_bulk_ ? large_.missing() + bulk_size_ - std::min(bulk_size_, held_.size() - position_) : 0;
}

std::size_t request_parser::discard() {
    if (!in_array_) {
        return 0;
    }
    const std::size_t missing = missing_bytes();
    // The rest of a string then looks like an empty string.
    const std::size_t arrived = in_bulk_ ? std::min(bulk_size_, held_.size() - position_) : 0;
    held_.erase(0, position_ + arrived);
    held_.shrink_to_fit();
    input_ = held_;
    position_ = bulk_size_ = 0;
    give_back(pieces_);
    large_ = large_arguments(large_.buffers());
    return missing;
}

void request_parser::begin_large() {
    large_.begin(pieces_.size(), bulk_size_);
    held_.erase(position_, large_.take(std::string_view(held_).substr(position_)));
    if (held_.size() < kept_bytes) {
        held_.shrink_to_fit();
    }
    bulk_size_ = 0;
}

bool request_parser::read_request() {
    const bool is_whole = in_array_ || input_[begin_] == '*' ? read_array() : read_inline();
    if (!is_whole && error_.empty() && input_.size() - begin_ + large_.bytes() > limits_.request_bytes_max) {
        fail("too big request");
    }
    return is_whole && error_.empty();
}

bool request_parser::read_array() {
    if (!in_array_) {
        auto count = take_short_count(input_, position_);
        if (!count) {
            std::string_view line;
            if (!read_line(line, limits_.inline_bytes_max, "too big mbulk count string")) {
                return false;
            }
            count = parse_integer(line.substr(1));
        }
        if (!count || *count > static_cast<std::int64_t>(limits_.arguments_max)) {
            fail(count && is_anonymous_ ? "unauthenticated multibulk length" : "invalid multibulk length");
            return false;
        }
        in_array_ = true;
        bulks_left_ = *count > 0 ? static_cast<std::size_t>(*count) : 0;
    }
    for (; bulks_left_ > 0; --bulks_left_) {
        if (!read_bulk()) {
            return false;
        }
    }
    for (const piece& each : pieces_) {
        arguments_.push_back(input_.substr(begin_ + each.at, each.size));
    }
    if (large_.bytes() > 0) [[unlikely]] {
        large_.complete(std::span(arguments_).last(pieces_.size()));
    }
    return true;
}

bool request_parser::read_bulk() {
    if (!in_bulk_) {
        if (position_ == input_.size()) {
            return false;
        }
        if (input_[position_] != '$') {
            fail(fmt::format("expected '$', got '{}'", input_[position_]));
            return false;
        }
        auto size = take_short_count(input_, position_);
        if (!size) {
            std::string_view line;
            if (!read_line(line, limits_.inline_bytes_max, "too big bulk count string")) {
                return false;
            }
            size = parse_integer(line.substr(1));
        }
        if (!size || *size < 0 || *size > static_cast<std::int64_t>(limits_.bulk_bytes_max)) {
            fail(size > 0 && is_anonymous_ ? "unauthenticated bulk length" : "invalid bulk length");
            return false;
        }
        in_bulk_ = true;
        bulk_size_ = static_cast<std::size_t>(*size);
        // The caller discards an oversized value, which keeps the connection usable.
        if (position_ - begin_ + large_.bytes() + bulk_size_ > limits_.request_bytes_max &&
            bulk_size_ <= limits_.value_bytes_max) {
            fail("too big request");
            return false;
        }
    }
    // Like Redis, this does not check the two bytes after the string, which should be "\r\n".
    if (input_.size() - position_ < bulk_size_ + 2) {
        return false;
    }
    pieces_.push_back({position_ - begin_, bulk_size_});
    position_ += bulk_size_ + 2;
    in_bulk_ = false;
    return true;
}

bool request_parser::read_line(std::string_view& line, std::size_t bytes_max, const char* too_long) {
    const std::string_view rest = input_.substr(position_);
    // Lines end with "\r\n", but like Redis, this looks only for the "\r".
    const std::size_t end = rest.find('\r');
    // A line that is too long is refused even if it is complete, so the limit does not depend on how the bytes arrive.
    if (std::min(end, rest.size()) > bytes_max) {
        fail(too_long);
        return false;
    }
    if (end == std::string_view::npos || end + 1 == rest.size()) {
        return false;
    }
    line = rest.substr(0, end);
    position_ += end + 2;
    return true;
}

bool request_parser::read_inline() {
    const std::string_view rest = input_.substr(begin_);
    const std::size_t end = rest.find('\n', position_ - begin_);
    if (std::min(end, rest.size()) > limits_.inline_bytes_max) {
        fail("too big inline request");
        return false;
    }
    if (end == std::string_view::npos) {
        position_ = input_.size();
        return false;
    }
    position_ = begin_ + end + 1;
    split(rest.substr(0, end > 0 && rest[end - 1] == '\r' ? end - 1 : end));
    return true;
}

void request_parser::split(std::string_view line) {
    if (line.find_first_of("\"'") == std::string_view::npos) {
        for (std::size_t at = 0; at < line.size();) {
            if (is_space(line[at])) {
                ++at;
                continue;
            }
            std::size_t end = at;
            while (end < line.size() && !is_space(line[end])) {
                ++end;
            }
            arguments_.push_back(line.substr(at, end - at));
            at = end;
        }
        return;
    }
    unquoted_.clear();
    for (std::size_t at = 0; at < line.size();) {
        if (is_space(line[at])) {
            ++at;
            continue;
        }
        std::string& word = unquoted_.emplace_back();
        while (at < line.size() && !is_space(line[at])) {
            const char c = line[at++];
            if (c != '"' && c != '\'') {
                word += c;
                continue;
            }
            const bool is_closed =
                c == '"' ? read_double_quoted(line, at, word) : read_single_quoted(line, at, word);
            // A space or the end of the line must follow the closing quote.
            if (!is_closed || (at < line.size() && !is_space(line[at]))) {
                fail("unbalanced quotes in request");
                return;
            }
        }
    }
    arguments_.assign(unquoted_.begin(), unquoted_.end());
}

void request_parser::finish() {
    begin_ = position_;
    in_array_ = false;
    pieces_.clear();
}

void request_parser::fail(std::string text) {
    error_ = "Protocol error: " + std::move(text);
}

void reply_writer::head(char kind, std::int64_t value) {
    std::array<char, 24> line;
    line[0] = kind;
    const char* const end =
        end_line(std::to_chars(line.data() + 1, line.data() + line.size() - 2, value).ptr);
    bytes_.append(line.data(), static_cast<std::size_t>(end - line.data()));
}

void reply_writer::simple(std::string_view text) {
    bytes_ += '+';
    bytes_ += text;
    bytes_ += "\r\n";
}

void reply_writer::error(std::string_view text) {
    bytes_ += '-';
    const std::size_t from = bytes_.size();
    bytes_ += text;
    std::replace_if(
        bytes_.begin() + static_cast<std::ptrdiff_t>(from), bytes_.end(),
        [](char c) { return c == '\r' || c == '\n'; }, ' ');
    bytes_ += "\r\n";
}

void reply_writer::refuse_bytes() const {
    throw std::length_error(fmt::format("the reply is larger than {} bytes", bytes_max_));
}

void reply_writer::bulk(std::string_view bytes) {
    expect_room(bytes.size());
    if (std::array<char, 128> whole; bytes.size() < 100) {
        // For a short string, a second copy costs less than appending three pieces.
        char* end = whole.data();
        *end++ = '$';
        if (bytes.size() >= 10) {
            *end++ = static_cast<char>('0' + bytes.size() / 10);
        }
        *end++ = static_cast<char>('0' + bytes.size() % 10);
        end = end_line(end);
        end = end_line(end + bytes.copy(end, bytes.size()));
        bytes_.append(whole.data(), static_cast<std::size_t>(end - whole.data()));
        return;
    }
    head('$', static_cast<std::int64_t>(bytes.size()));
    // Otherwise, the line end would double the capacity that the string has just filled.
    bytes_.reserve(bytes_.size() + bytes.size() + 2);
    bytes_ += bytes;
    bytes_ += "\r\n";
}

void reply_writer::bulk(const crdt::shared_bytes& bytes) {
    if (!shares_) {
        return bulk(bytes.text());
    }
    expect_room(bytes.size());
    head('$', static_cast<std::int64_t>(bytes.size()));
    insertions_.push_back({bytes_.size(), bytes});
    inserted_bytes_ += bytes.size();
    bytes_ += "\r\n";
}

void reply_writer::append(const reply_writer& others) {
    expect_room(others.size());
    for (const auto& [at, value] : others.insertions_) {
        insertions_.push_back({bytes_.size() + at, value});
        inserted_bytes_ += value.size();
    }
    bytes_ += others.bytes_;
}

void reply_writer::cut_back(std::size_t size) {
    while (!insertions_.empty() && insertions_.back().at + inserted_bytes_ > size) {
        inserted_bytes_ -= insertions_.back().bytes.size();
        insertions_.pop_back();
    }
    bytes_.resize(size - inserted_bytes_);
}

void reply_writer::text(std::string_view lines) {
    if (protocol_ < 3) {
        bulk(lines);
        return;
    }
    head('=', static_cast<std::int64_t>(lines.size() + 4));
    bytes_ += "txt:";
    bytes_ += lines;
    bytes_ += "\r\n";
}

void reply_writer::real(double value) {
    std::array<char, 32> digits;
    const char* const end = std::to_chars(digits.data(), digits.data() + digits.size(), value).ptr;
    const std::string_view shown = std::isnan(value) ? "nan" : std::string_view(digits.data(), end);
    if (protocol_ < 3) {
        bulk(shown);
        return;
    }
    bytes_ += ',';
    bytes_ += shown;
    bytes_ += "\r\n";
}

void reply_writer::boolean(bool value) {
    if (protocol_ < 3) {
        integer(value ? 1 : 0);
        return;
    }
    bytes_ += value ? "#t\r\n" : "#f\r\n";
}

void reply_writer::null() {
    bytes_ += protocol_ < 3 ? "$-1\r\n" : "_\r\n";
}

void reply_writer::set(std::size_t elements) {
    head(protocol_ < 3 ? '*' : '~', static_cast<std::int64_t>(elements));
}

void reply_writer::map(std::size_t pairs) {
    if (protocol_ < 3) {
        array(2 * pairs);
    } else {
        head('%', static_cast<std::int64_t>(pairs));
    }
}

void reply_writer::clear() {
    insertions_.clear();
    inserted_bytes_ = 0;
    if (bytes_.capacity() > kept_bytes) {
        give_back(bytes_);
    } else {
        bytes_.clear();
    }
}

} // namespace resp
