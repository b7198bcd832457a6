#include <bench/program/resp_requests.hpp>

#include <boost/algorithm/string/replace.hpp>

#include <algorithm>
#include <iomanip>
#include <sstream>
#include <stdexcept>
#include <utility>

namespace phoenix::bench {

namespace {

/// Markers in a request. Each is overwritten by a number with as many digits as the marker has characters.
constexpr std::string_view any_number = "__rand_int__";
constexpr std::string_view key_number = "__rand_key__";
constexpr std::size_t digits = 12;
static_assert(any_number.size() == digits && key_number.size() == digits);

std::vector<std::string> split_words(const std::string& command) {
    std::vector<std::string> words;
    std::istringstream in(command);
    std::string word;
    while (in >> std::quoted(word)) {
        words.push_back(std::exchange(word, {}));
    }
    if (words.empty() || !word.empty()) {
        throw std::runtime_error("--command: expected a command such as \"GET __key__\", found '" + command +
                                 "'");
    }
    return words;
}

std::vector<std::size_t> find_all(std::string_view text, std::string_view wanted) {
    std::vector<std::size_t> found;
    for (std::size_t at = text.find(wanted); at != std::string_view::npos; at = text.find(wanted, at + 1)) {
        found.push_back(at);
    }
    return found;
}

} // namespace

request_text::request_text(const std::string& command, std::uint64_t data_bytes) : value_bytes(data_bytes) {
    std::vector<std::string> words = split_words(command);
    const std::string key = std::string(redis_key_prefix).append(key_number);
    // Null bytes mark the values, since a command line cannot contain any.
    const std::string data(data_bytes, '\0');
    for (std::string& each : words) {
        if (each == "__key__") {
            each = key;
        } else if (each.contains("__key__")) {
            throw std::runtime_error(
                "--command: expected __key__ as a whole argument, since only such keys are "
                "deleted after the test, found '" +
                each + "'");
        }
        boost::algorithm::replace_all(each, "__data__", data);
    }
    bytes = resp_client::encode_request(words);
    keys = find_all(bytes, key_number);
    numbers = find_all(bytes, any_number);
    for (std::size_t at = bytes.find(data); !data.empty() && at != std::string::npos;
         at = bytes.find(data, at + data.size())) {
        values.push_back(at);
    }
}

void request_text::renew_values(random_values& source) noexcept {
    for (const std::size_t position : values) {
        source.fill(std::as_writable_bytes(std::span(bytes)).subspan(position, value_bytes));
    }
}

void request_text::write(std::size_t position, std::uint64_t number) noexcept {
    constexpr std::uint64_t base = 10;
    for (std::size_t at = position + digits; at > position; number /= base) {
        bytes[--at] = static_cast<char>('0' + number % base);
    }
}

redis_requests::redis_requests(const plan& wanted, std::uint64_t seed)
    : random_(static_cast<std::mt19937::result_type>(seed)), values_(seed),
      any_number_(0, wanted.objects - 1) {
    std::size_t keys = 0;
    for (const std::string& each : wanted.commands) {
        commands_.emplace_back(each, wanted.bytes);
        keys = std::max(keys, commands_.back().keys.size());
    }
    keys_.resize(keys);
}

std::span<const std::byte> redis_requests::next() {
    if (turn_ == 0) {
        std::ranges::generate(keys_, [this] { return any_number_(random_); });
    }
    request_text& made = commands_[turn_];
    for (std::size_t each = 0; each < made.keys.size(); ++each) {
        made.write(made.keys[each], keys_[each]);
    }
    for (const std::size_t position : made.numbers) {
        made.write(position, any_number_(random_));
    }
    made.renew_values(values_);
    turn_ = (turn_ + 1) % commands_.size();
    replies_.expect(1);
    return std::as_bytes(std::span(made.bytes));
}

} // namespace phoenix::bench
