#include <resp/keyspace/key_prefixes.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace resp {

key_prefixes::key_prefixes(std::vector<std::string> prefixes) {
    std::ranges::sort(prefixes);
    for (std::string& each : prefixes) {
        if (search(each)) {
            continue;
        }
        if (each.empty()) {
            first_bytes_.fill(true);
        } else {
            first_bytes_[static_cast<unsigned char>(each.front())] = true;
        }
        prefixes_.push_back(std::move(each));
    }
}

bool key_prefixes::search(std::string_view key) const noexcept {
    return std::ranges::any_of(prefixes_, [key](const std::string& each) { return key.starts_with(each); });
}

bool key_prefixes::may_match(std::string_view pattern) const noexcept {
    const std::string_view literal = pattern.substr(0, pattern.find_first_of("*?[\\"));
    return search(literal) || std::ranges::any_of(prefixes_, [literal](const std::string& each) {
               return each.starts_with(literal);
           });
}

std::string key_prefixes::to_string() const {
    std::string text;
    for (const std::string& each : prefixes_) {
        text += text.empty() ? "" : ", ";
        text += quote_key(each);
    }
    return fmt::format("[{}]", text);
}

std::string quote_key(std::string_view key) {
    std::string text(1, '"');
    for (const char each : key) {
        if (each < ' ' || each > '~' || each == '"' || each == '\\') {
            text += fmt::format("\\x{:02x}", static_cast<unsigned char>(each));
        } else {
            text += each;
        }
    }
    return text + '"';
}

} // namespace resp
