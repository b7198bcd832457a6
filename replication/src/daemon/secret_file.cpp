#include <phoenix/replication/detail/secret_file.hpp>

#include <phoenix/replication/flags.hpp>
#include <phoenix/replication/options.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <filesystem>
#include <fstream>
#include <stdexcept>
#include <system_error>

namespace phoenix::replication::detail {

namespace {

constexpr std::size_t secret_bytes_min = 16;
constexpr std::size_t secret_bytes_max = 4096;
constexpr std::size_t secrets_max = secret_fallbacks_max + 1;

[[nodiscard]] std::string_view trimmed(std::string_view line) {
    constexpr std::string_view white = " \t\r\v\f";
    const std::size_t first = line.find_first_not_of(white);
    return first == std::string_view::npos ? std::string_view()
                                           : line.substr(first, line.find_last_not_of(white) - first + 1);
}

/// Anybody could guess such a line. A random secret in Base64 can begin with slashes, but has no spaces.
[[nodiscard]] bool is_comment_or_armour(std::string_view line) {
    return line.starts_with('#') || line.starts_with("-----") ||
           ((line.starts_with("//") || line.starts_with(';') || line.starts_with("--")) &&
            line.contains(' '));
}

} // namespace

std::vector<std::string> parse_secrets(std::string_view text) {
    // Some editors begin a file with a byte order mark.
    constexpr std::string_view mark = "\xef\xbb\xbf";
    text.remove_prefix(text.starts_with(mark) ? mark.size() : 0);
    if (text.starts_with("\xff\xfe") || text.starts_with("\xfe\xff")) {
        throw std::runtime_error("expected UTF-8, found UTF-16: save the file as UTF-8");
    }
    std::vector<std::string> found;
    for (std::size_t number = 1; !text.empty(); ++number) {
        const std::size_t end = std::min(text.find('\n'), text.size());
        const std::string_view line = trimmed(text.substr(0, end));
        text.remove_prefix(std::min(end + 1, text.size()));
        if (line.empty()) {
            continue;
        }
        if (is_comment_or_armour(line)) {
            throw std::runtime_error(fmt::format("expected a secret on each line, found a comment or the "
                                                 "armour of a key on line {}: remove it",
                                                 number));
        }
        if (line.size() < secret_bytes_min || line.size() > secret_bytes_max) {
            throw std::runtime_error(
                fmt::format("expected a secret of 16 to 4096 bytes on each line, found {} bytes on line {}",
                            line.size(), number));
        }
        if (!std::ranges::contains(found, line)) {
            found.emplace_back(line);
        }
    }
    if (found.empty() || found.size() > secrets_max) {
        throw std::runtime_error(
            fmt::format("expected 1 to {} secrets, one on each line, found {}", secrets_max, found.size()));
    }
    return found;
}

bool is_open_to_all(const std::string& path) {
    using std::filesystem::perms;
    std::error_code ignored;
    const std::filesystem::file_status found = std::filesystem::status(path, ignored);
    return !ignored && found.type() == std::filesystem::file_type::regular &&
           (found.permissions() & (perms::others_read | perms::others_write)) != perms::none;
}

std::string read_flag_file(const std::string& flag, const std::string& path, std::size_t bytes_max) {
    std::ifstream file(path, std::ios::binary);
    std::string text;
    std::array<char, 4096> part{};
    while (file && text.size() <= bytes_max) {
        file.read(part.data(), part.size());
        text.append(part.data(), static_cast<std::size_t>(file.gcount()));
    }
    if (text.size() > bytes_max) {
        throw std::runtime_error(fmt::format("{}: expected at most {} bytes in {}", flag, bytes_max, path));
    }
    if (!file.eof() || file.bad()) {
        std::error_code ignored;
        throw std::runtime_error(
            flag + ": expected a file that can be read, found none at " + path +
            (std::filesystem::is_regular_file(path, ignored) ? ": check its owner and its mode" : ""));
    }
    return text;
}

} // namespace phoenix::replication::detail

namespace phoenix::replication {

std::vector<std::string> read_secrets(const std::string& flag, const std::string& path) {
    // The file may be an endless pipe, so the size is limited.
    constexpr std::size_t bytes_max = 2 * detail::secrets_max * detail::secret_bytes_max;
    const std::string text = detail::read_flag_file(flag, path, bytes_max);
    try {
        return detail::parse_secrets(text);
    } catch (const std::runtime_error& e) {
        throw std::runtime_error(fmt::format("{}: {}: {}", flag, path, e.what()));
    }
}

} // namespace phoenix::replication
