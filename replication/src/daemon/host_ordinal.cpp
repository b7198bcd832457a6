#include "daemon/host_ordinal.hpp"

#include <array>
#include <charconv>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>

#include <unistd.h>

namespace phoenix::replication::detail {

std::uint64_t id_from_hostname() {
    std::array<char, 256> buffer{};
    (void)::gethostname(buffer.data(), buffer.size() - 1); // a failure leaves the name empty
    const std::string_view name(buffer.data());
    const std::string_view label = name.substr(0, name.find('.'));
    if (const std::size_t hyphen = label.rfind('-'); hyphen != std::string_view::npos) {
        const char* const last = label.data() + label.size();
        std::uint32_t ordinal = 0;
        const auto [end, error] = std::from_chars(label.data() + hyphen + 1, last, ordinal);
        if (error == std::errc() && end == last) {
            return std::uint64_t{ordinal} + 1;
        }
    }
    throw std::runtime_error("--id-from-hostname: expected a host name such as phoenix-0, found " +
                             std::string(name));
}

} // namespace phoenix::replication::detail
