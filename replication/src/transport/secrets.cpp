#include "transport/secrets.hpp"

#include <phoenix/replication/error.hpp>
#include <phoenix/replication/options.hpp>

#include "transport/mac.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <stdexcept>

namespace phoenix::replication {

namespace {

constexpr std::string_view client_key_prefix = "phoenix-client-";
/// Some editors begin a file with it.
constexpr std::string_view byte_order_mark = "\xef\xbb\xbf";
constexpr std::size_t secret_bytes_max = 4096;
constexpr std::size_t secrets_max = secret_fallbacks_max + 1;

[[nodiscard]] std::string_view trimmed(std::string_view line) {
    constexpr std::string_view white = " \t\r\n\v\f";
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
    text.remove_prefix(text.starts_with(byte_order_mark) ? byte_order_mark.size() : 0);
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

std::string client_key_of(std::string_view secret) {
    std::string key(client_key_prefix);
    for (const std::byte each : hmac_sha256(secret, "client key", {})) {
        key += fmt::format("{:02x}", std::to_integer<unsigned>(each));
    }
    return key;
}

bool is_client_key(std::string_view secret) noexcept {
    return secret.starts_with(client_key_prefix);
}

std::string clean_client_key(std::string_view text) {
    const std::string_view key =
        trimmed(text.substr(text.starts_with(byte_order_mark) ? byte_order_mark.size() : 0));
    if (!is_client_key(key)) {
        return std::string(text);
    }
    if (const std::size_t expected = client_key_prefix.size() + 2 * sizeof(digest256);
        key.size() != expected) {
        throw_error(errc::invalid_options,
                    fmt::format("client_options: expected a client key of {} characters, found {}", expected,
                                key.size()));
    }
    return std::string(key);
}

digest256 repair_key_of(std::string_view cluster, std::string_view secret) {
    return hmac_sha256(secret, "state index", std::as_bytes(std::span(cluster)));
}

} // namespace phoenix::replication
