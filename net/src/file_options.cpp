#include <phoenix/net/file.hpp>

#include "kernel/require_option.hpp"

#include <fmt/format.h>

#include <cstdint>
#include <iterator>
#include <string>
#include <string_view>

namespace phoenix::net {

void file_options::validate() const {
    constexpr std::string_view owner = "file_options";
    if (access > file_access::read_write) {
        detail::refuse_option(owner, "access", std::to_string(static_cast<int>(access)),
                              "read_only or read_write");
    }
    if (creation > file_creation::must_be_new) {
        detail::refuse_option(owner, "creation", std::to_string(static_cast<int>(creation)),
                              "never, if_missing or must_be_new");
    }
    if (creation != file_creation::never && access != file_access::read_write) {
        detail::refuse_option(owner, "creation", "if_missing or must_be_new for a read_only file",
                              "creation never, or access read_write");
    }
    if (truncate && access != file_access::read_write) {
        detail::refuse_option(owner, "truncate", "true for a read_only file", "false, or access read_write");
    }
    constexpr std::uint32_t permissions_max = 0777;
    if (permissions > permissions_max) {
        detail::refuse_option(owner, "permissions", fmt::format("{:#o}", permissions), "0 to 0777");
    }
}

} // namespace phoenix::net
