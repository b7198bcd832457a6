#include <peer/config/flag_file.hpp>

#include <fmt/format.h>

#include <array>
#include <fstream>
#include <stdexcept>

namespace resp {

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
        throw std::runtime_error(flag + ": expected a file that can be read, found none at " + path);
    }
    return text;
}

} // namespace resp
