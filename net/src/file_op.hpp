// The file operations that file.hpp and file.hpp submit to drivers.
//
// Unlike operations on sockets (driver.hpp), file operations cannot be cancelled once they have begun. Operations on paths,
// such as a rename, do not use the member `target`. Paths must outlive the operation.
#pragma once

#include <phoenix/net/driver.hpp>
#include <phoenix/net/file.hpp>

#include "worker_job.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

namespace phoenix::net {

class file_op : public op, public detail::worker_job {
public:
    file_op(op_kind kind, function completed) noexcept : op(kind, completed) {}

    /// The kernel's descriptor of the target. Set by drivers.
    int descriptor = -1;
};

class open_file_op : public file_op {
public:
    open_file_op(function completed, const char* path, const file_options& options) noexcept
        : file_op(op_kind::open_file, completed), path(path), options(options) {}

    const char* const path;
    const file_options options;
    /// The open file if `result` is not negative. The submitter must release it.
    handle* opened = nullptr;
};

/// Reads once. `result` is the number of bytes, which may be less than the buffer's size; 0 means the end of
/// the file. The buffer has at most `file_bytes_at_once` bytes.
class read_at_op : public file_op {
public:
    read_at_op(function completed, std::uint64_t offset, std::span<std::byte> buffer) noexcept
        : file_op(op_kind::read_at, completed), offset(offset), buffer(buffer) {}

    const std::uint64_t offset;
    const std::span<std::byte> buffer;
};

/// Writes once, possibly only a part of the data. `result` is the number of bytes written. If `is_durable` is set,
/// these bytes are durable when the operation completes; drivers without native descriptors do not support this.
class write_at_op : public file_op {
public:
    write_at_op(function completed, std::uint64_t offset, std::span<const std::byte> data,
                bool is_durable = false) noexcept
        : file_op(op_kind::write_at, completed), offset(offset), data(data), is_durable(is_durable) {}

    const std::uint64_t offset;
    const std::span<const std::byte> data;
    const bool is_durable;
};

/// Maximum size of one read or write. `result` is an int, so it cannot count more than 2 GiB.
inline constexpr std::size_t file_bytes_at_once = std::size_t{1} << 30;

/// Makes earlier writes durable, together with the metadata that is needed to read them.
class sync_data_op : public file_op {
public:
    explicit sync_data_op(function completed) noexcept : file_op(op_kind::sync_data, completed) {}
};

class file_size_op : public file_op {
public:
    explicit file_size_op(function completed) noexcept : file_op(op_kind::file_size, completed) {}

    std::uint64_t bytes = 0;
};

class resize_file_op : public file_op {
public:
    resize_file_op(function completed, std::uint64_t bytes) noexcept
        : file_op(op_kind::resize_file, completed), bytes(bytes) {}

    const std::uint64_t bytes;
};

class preallocate_op : public file_op {
public:
    preallocate_op(function completed, std::uint64_t offset, std::uint64_t bytes) noexcept
        : file_op(op_kind::preallocate, completed), offset(offset), bytes(bytes) {}

    const std::uint64_t offset;
    const std::uint64_t bytes;
};

class rename_op : public file_op {
public:
    rename_op(function completed, const char* from, const char* to) noexcept
        : file_op(op_kind::rename, completed), from(from), to(to) {}

    const char* const from;
    const char* const to;
};

/// An operation of kind `remove_file`, `create_directory` or `sync_directory`.
class path_op : public file_op {
public:
    path_op(function completed, op_kind kind, const char* path) noexcept
        : file_op(kind, completed), path(path) {}

    const char* const path;
};

class list_directory_op : public file_op {
public:
    list_directory_op(function completed, const char* path) noexcept
        : file_op(op_kind::list_directory, completed), path(path) {}

    const char* const path;
    std::vector<std::string> names;
};

} // namespace phoenix::net
