#include "kernel/file_calls.hpp"

#include "kernel/socket.hpp"

#include <cerrno>
#include <cstring>
#include <memory>
#include <new>
#include <stdexcept>

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

namespace phoenix::net::detail {

namespace {

template <class Call>
int result_of(Call&& call) noexcept {
    for (;;) {
        const auto result = call();
        if (result >= 0) {
            return static_cast<int>(result);
        }
        if (errno != EINTR) {
            return -errno;
        }
    }
}

int write_at(const write_at_op& writing) noexcept {
    const auto offset = static_cast<off_t>(writing.offset);
    // The kernel only reads from the buffer.
    const iovec data{const_cast<std::byte*>(writing.data.data()), writing.data.size()};
    if (writing.is_durable) {
        const int written =
            result_of([&] { return ::pwritev2(writing.descriptor, &data, 1, offset, RWF_DSYNC); });
        // qemu-user lacks this call (tests/findings/qemu-user-lacks-durable-writes.sh), and some sandboxes forbid it.
        // Nothing was written then.
        if (written != -EOPNOTSUPP && written != -ENOSYS && written != -EPERM) {
            return written;
        }
    }
    const int written = result_of([&] { return ::pwritev(writing.descriptor, &data, 1, offset); });
    if (written < 0 || !writing.is_durable) {
        return written;
    }
    const int synced = result_of([&] { return ::fdatasync(writing.descriptor); });
    return synced < 0 ? synced : written;
}

int find_size(file_size_op& measuring) noexcept {
    struct stat found{};
    const int result = result_of([&] { return ::fstat(measuring.descriptor, &found); });
    measuring.bytes = static_cast<std::uint64_t>(found.st_size);
    // The kernel gives a pipe the size 0, so callers would take it for an empty file.
    return S_ISFIFO(found.st_mode) ? -ESPIPE : result;
}

int sync_directory(const char* path) noexcept {
    const int opened = result_of([&] { return ::open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC); });
    if (opened < 0) {
        return opened;
    }
    const owned_fd directory(opened);
    return result_of([&] { return ::fsync(directory.get()); });
}

int list_directory(list_directory_op& listing) noexcept try {
    DIR* const directory = ::opendir(listing.path);
    if (directory == nullptr) {
        return -errno;
    }

    const std::unique_ptr<DIR, int (*)(DIR*)> closing(directory, &::closedir);

    for (;;) {
        errno = 0;
        const dirent* const entry = ::readdir(directory);
        if (entry == nullptr) {
            return -errno;
        }
        if (std::strcmp(entry->d_name, ".") != 0 && std::strcmp(entry->d_name, "..") != 0) {
            listing.names.emplace_back(entry->d_name);
        }
    }
} catch (const std::bad_alloc&) {

    return -ENOMEM;
} catch (const std::length_error&) {
    return -ENOMEM;
}

} // namespace

int native_flags(const file_options& options) noexcept {
    int flags = O_CLOEXEC | (options.access == file_access::read_only ? O_RDONLY : O_RDWR);
    if (options.creation != file_creation::never) {
        flags |= O_CREAT;
    }
    if (options.creation == file_creation::must_be_new) {
        flags |= O_EXCL;
    }
    if (options.is_direct) {
        flags |= O_DIRECT;
    }
    return options.truncate ? flags | O_TRUNC : flags;
}

int run_blocking(file_op& operation) noexcept {
    const int descriptor = operation.descriptor;
    switch (operation.kind) {
    case op_kind::open_file: {
        const auto& opening = static_cast<const open_file_op&>(operation);
        return result_of(
            [&] { return ::open(opening.path, native_flags(opening.options), opening.options.permissions); });
    }
    case op_kind::read_at: {
        const auto& reading = static_cast<const read_at_op&>(operation);
        return result_of([&] {
            return ::pread(descriptor, reading.buffer.data(), reading.buffer.size(),
                           static_cast<off_t>(reading.offset));
        });
    }
    case op_kind::write_at:
        return write_at(static_cast<const write_at_op&>(operation));
    case op_kind::sync_data:
        return result_of([&] { return ::fdatasync(descriptor); });
    case op_kind::file_size:
        return find_size(static_cast<file_size_op&>(operation));
    case op_kind::resize_file: {
        const auto& resizing = static_cast<const resize_file_op&>(operation);
        return result_of([&] { return ::ftruncate(descriptor, static_cast<off_t>(resizing.bytes)); });
    }
    case op_kind::preallocate: {
        const auto& taking = static_cast<const preallocate_op&>(operation);
        return result_of([&] {
            return ::fallocate(descriptor, 0, static_cast<off_t>(taking.offset),
                               static_cast<off_t>(taking.bytes));
        });
    }
    case op_kind::rename: {
        const auto& renaming = static_cast<const rename_op&>(operation);
        return result_of([&] { return ::rename(renaming.from, renaming.to); });
    }
    case op_kind::remove_file:
        return result_of([&] { return ::unlink(static_cast<const path_op&>(operation).path); });
    case op_kind::create_directory:
        return result_of(
            [&] { return ::mkdir(static_cast<const path_op&>(operation).path, directory_permissions); });
    case op_kind::sync_directory:
        return sync_directory(static_cast<const path_op&>(operation).path);
    case op_kind::list_directory:
        return list_directory(static_cast<list_directory_op&>(operation));
    default:
        return -EOPNOTSUPP;
    }
}

} // namespace phoenix::net::detail
