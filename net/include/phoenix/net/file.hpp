// Files and directories: reads and writes at any offset, renames and listings, all without blocking the loop.
//
//   file_options options;
//   options.access = file_access::read_write;
//   options.creation = file_creation::if_missing;
//   file log = co_await file::open("/var/lib/tea/log", options);
//   co_await sync_directory("/var/lib/tea");              // makes the name durable
//   co_await log.write_at(0, record);
//   co_await log.sync_data();                             // makes the data durable
//
// Any number of coroutines can use a file at the same time. The order of overlapping operations is unspecified. If the
// loop uses io_uring, so do most file operations. Other operations that could block run on up to two extra threads. If
// a task is cancelled, it still waits for an operation that has begun. A cancelled write may have written any part of
// its data.
//
// A file belongs to its loop, must not outlive it, and may be used only on the loop's thread. If a loop on io_uring is
// destroyed on another thread, no file operation may be in progress. Errors are std::system_error: errc::canceled,
// errc::closed, errc::no_thread, and kernel errors (ENOENT, EACCES, EISDIR, ENOSPC, EIO, EFBIG), whose messages name
// the path. If a write would exceed RLIMIT_FSIZE, the kernel also raises SIGXFSZ, which the program should ignore.
#pragma once

#include <phoenix/net/task.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::net {

// --- Directories.
//
//   co_await rename_file("snapshot.tmp", "snapshot");     // readers see the old file or the new one
//   co_await sync_directory(".");                         // makes the new name durable
//
// A change in a directory is durable only after a call of sync_directory() for this directory. All functions throw
// std::system_error: an error of the kernel, errc::canceled, errc::no_thread, or EINVAL if a path is empty or contains
// a zero byte. If a task is cancelled after its operation has begun, it waits until the operation completes or is
// interrupted.

/// Renames a file. If `to` exists, it is replaced atomically. Throws EXDEV if the paths are on different file systems.
[[nodiscard]] task<> rename_file(std::string from, std::string to);

/// Removes a name of a file. The data is deleted when the file has no name left and no process has it open.
[[nodiscard]] task<> remove_file(std::string path);

/// Makes earlier creations, renames and removals in a directory durable.
[[nodiscard]] task<> sync_directory(std::string path);

/// Creates a directory. Its parent must exist.
[[nodiscard]] task<> create_directory(std::string path);

/// Returns the names in a directory, without "." and "..", sorted by their bytes.
[[nodiscard]] task<std::vector<std::string>> list_directory(std::string path);

// --- Files.

enum class file_access : std::uint8_t { read_only, read_write };

enum class file_creation : std::uint8_t {
    never,       ///< the file must exist
    if_missing,  ///< creates the file if it does not exist
    must_be_new, ///< creates the file; fails with std::errc::file_exists if it exists
};

/// Options for opening a file.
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

namespace detail {
struct file_core;
}

class file {
public:
    /// Throws errc::invalid_options for bad options, and EINVAL if `path` is empty or contains a zero byte. Do not open
    /// a FIFO: the call would wait for the other end, and could not be cancelled.
    [[nodiscard]] static task<file> open(std::string path, file_options options = {});

    file(file&&) noexcept;
    file& operator=(file&&) noexcept;

    ~file();

    [[nodiscard]] bool is_open() const noexcept { return core_ != nullptr; }

    /// Closes the file after the operations in progress have ended. Does not synchronize it.
    void close() noexcept;

    /// Reads from `offset` until `out` is full or the file ends. Returns the number of bytes. `out` must outlive the
    /// await.
    [[nodiscard]] task<std::size_t> read_at(std::uint64_t offset, std::span<std::byte> out) const;

    /// Writes all of `data`. If this throws, any part of `data` may have been written. Writing beyond the end extends
    /// the file, and a gap reads as zeros. The data is durable only after sync_data. `data` must live until the await
    /// returns.
    [[nodiscard]] task<> write_at(std::uint64_t offset, std::span<const std::byte> data);
    [[nodiscard]] task<> write_at(std::uint64_t offset, std::string_view text);

    /// Writes all of `data` and makes it durable, in a single system call if possible. This does not make earlier
    /// writes durable. If the call fails, the file can no longer be changed, as after a failed sync_data().
    [[nodiscard]] task<> write_durably_at(std::uint64_t offset, std::span<const std::byte> data);

    /// Ensures that all writes that ended before this call are durable (fdatasync). Calls made during a synchronization
    /// share the next one (group commit), so many writers can call sync_data() at little cost.
    ///
    /// After a failure, the kernel may have dropped data and marked it as clean: a second attempt would succeed without
    /// making anything durable. Every later call that would change or synchronize this file therefore throws the same
    /// error. Opening the file again does not help, since reads may return data that is not on disk. To continue, write
    /// the data to a new file, synchronize it, rename it over the old one, and synchronize the directory. Take these
    /// steps on every start, because a program cannot know about earlier failures (see
    /// examples/net/durable-log.cpp).
    [[nodiscard]] task<> sync_data();

    /// Returns the length in bytes. Throws ESPIPE for a pipe, which has none.
    [[nodiscard]] task<std::uint64_t> size() const;

    /// Truncates the file to `bytes`, or extends it with zeros that take no disk space yet.
    [[nodiscard]] task<> resize(std::uint64_t bytes);

    /// Allocates `bytes` bytes of disk space, starting at `offset`, so that writes there cannot fail with ENOSPC,
    /// unless the file system copies on write. Extends the file to the end of this range. Throws EOPNOTSUPP if the file
    /// system cannot do this.
    ///
    /// After ENOSPC, the file may be longer than before and may keep part of the space (as on ext4). Use resize() to
    /// free that space.
    [[nodiscard]] task<> preallocate(std::uint64_t offset, std::uint64_t bytes);

    /// Locks the file until it is closed or the process ends (flock). Returns false if the file is already locked, by
    /// another process or through another file object. For a simulated file, does nothing and returns true.
    [[nodiscard]] bool try_lock();

    /// Returns a number that distinguishes this file from its copies. The result is derived from the inode number and
    /// the creation time. Returns 0 for simulated files, and if statx fails.
    [[nodiscard]] std::uint64_t origin() const;

    /// True if origin() has returned `recorded` for this file, even under an earlier kernel that had no creation times.
    [[nodiscard]] bool has_origin(std::uint64_t recorded) const;

    /// Returns the alignment that file_options::is_direct requires for this file, in bytes. Returns 0 if the file is
    /// simulated, direct access is not supported, or the kernel does not report the alignment (before Linux 6.1).
    [[nodiscard]] std::size_t direct_alignment() const;

    /// The path with which the file was opened. Precondition: is_open().
    [[nodiscard]] const std::string& path() const noexcept;

    /// The kernel's descriptor, or -1 if there is none.
    [[nodiscard]] int native_descriptor() const noexcept;

private:
    explicit file(std::shared_ptr<detail::file_core> opened) noexcept;

    // Shared with the operations in progress, which may outlive this object.
    std::shared_ptr<detail::file_core> core_;
};

} // namespace phoenix::net
