#include <phoenix/replication/detail/secret_file.hpp>

#include <phoenix/replication/flags.hpp>

#include "transport/secrets.hpp"

#include <fmt/format.h>

#include <array>
#include <cstddef>
#include <filesystem>
#include <fstream>
#include <stdexcept>
#include <system_error>

namespace phoenix::replication::detail {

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
    const std::string text = detail::read_flag_file(flag, path, secret_file_bytes_max);
    try {
        return parse_secrets(text);
    } catch (const std::runtime_error& e) {
        throw std::runtime_error(fmt::format("{}: {}: {}", flag, path, e.what()));
    }
}

} // namespace phoenix::replication
