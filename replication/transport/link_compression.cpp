#include <phoenix/replication/transport/link_compression.hpp>

#include <array>
#include <cstddef>

namespace phoenix::replication {

std::optional<link_compression> link_compression_of(std::string_view name) noexcept {
    constexpr std::array<std::string_view, 6> names{"auto", "none", "zlib", "lz4", "snappy", "zstd"};
    for (std::size_t number = 0; number < names.size(); ++number) {
        if (names[number] == name) {
            return static_cast<link_compression>(number);
        }
    }
    return std::nullopt;
}

} // namespace phoenix::replication
