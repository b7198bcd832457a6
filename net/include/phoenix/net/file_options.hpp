// Options for opening a file.
#pragma once

#include <cstdint>

namespace phoenix::net {

enum class file_access : std::uint8_t { read_only, read_write };

enum class file_creation : std::uint8_t {
    never,       ///< the file must exist
    if_missing,  ///< creates the file if it does not exist
    must_be_new, ///< creates the file; fails with std::errc::file_exists if it exists
};

struct file_options {
    file_access access = file_access::read_only;
    /// All values except `never` require file_access::read_write.
    file_creation creation = file_creation::never;
    /// Discards the existing contents. Requires file_access::read_write.
    bool truncate = false;
    /// Permissions of a new file, reduced by the process's umask; 0 to 0777.
    std::uint32_t permissions = 0644;
    /// Bypasses the page cache (O_DIRECT). Offsets, sizes and addresses of data must then be multiples of
    /// file::direct_alignment(). Has no effect on simulated files.
    bool is_direct = false;

    /// Throws errc::invalid_options with the field, its value and the accepted values.
    void validate() const;
};

} // namespace phoenix::net
