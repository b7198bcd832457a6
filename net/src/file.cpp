#include <phoenix/net/file.hpp>

#include <phoenix/config.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/semaphore.hpp>

#include "file_op.hpp"
#include "kernel/op_awaiter.hpp"
#include "kernel/path_argument.hpp"
#include "kernel/uninterrupted.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <limits>
#include <utility>

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

namespace phoenix::net {

/// An open file. Its last operation may end after the file object was destroyed.
struct detail::file_core {
    file_core(loop& owner, std::string path, handle& opened) noexcept
        : owner(owner), path(std::move(path)), opened(opened) {
        owner.owned_begins();
    }

    file_core(const file_core&) = delete;
    file_core& operator=(const file_core&) = delete;

    ~file_core() {
        owner.assert_here();
        owner.backend().release(opened, false);
        owner.owned_ended();
    }

    loop& owner;
    const std::string path;
    handle& opened;
    std::error_code sync_failure;
    /// Serializes fdatasync calls: the kernel reports a failure only once, so a concurrent call could wrongly succeed.
    semaphore synchronizing{1};
    std::uint64_t syncs_begun = 0;
    std::uint64_t last_synced = 0;
};

namespace {

using shared_core = std::shared_ptr<detail::file_core>;

constexpr auto offset_max = static_cast<std::uint64_t>(std::numeric_limits<std::int64_t>::max());

void expect_open(const shared_core& file) {
    if (file == nullptr) {
        throw_error(errc::closed, "the file was closed or moved from");
    }
    file->owner.assert_here();
}

void expect_writable(const shared_core& file, const char* what) {
    expect_open(file);
    if (file->sync_failure) {
        throw_error(file->sync_failure,
                    fmt::format("{} {}: an earlier synchronization failed, so earlier data may be lost "
                                "although it can still be read: write the data to a new file",
                                what, file->path));
    }
}

[[nodiscard]] detail::failure failure_in(const shared_core& file, int result, const char* what) {
    return {detail::result_error(result), fmt::format("{} {}", what, file->path)};
}

[[nodiscard]] detail::failure failure_in(const shared_core& file, int result, const char* what,
                                         std::uint64_t offset, std::uint64_t bytes) {
    return {detail::result_error(result),
            fmt::format("{} {} bytes at {} of {}", what, bytes, offset, file->path)};
}

/// Rejects ranges beyond `offset_max`. The kernel's offsets are signed, so it would misinterpret such a range.
void expect_range(const shared_core& file, const char* what, std::uint64_t offset, std::uint64_t bytes) {
    if (offset > offset_max || bytes > offset_max - offset) {
        failure_in(file, -EFBIG, what, offset, bytes).raise();
    }
}

task<std::size_t> read(shared_core file, std::uint64_t offset, std::span<std::byte> out) {
    constexpr const char* what = "read";
    expect_open(file);
    expect_range(file, what, offset, out.size());
    std::size_t taken = 0;
    while (taken < out.size()) {
        const std::span<std::byte> rest = out.subspan(taken);
        detail::op_awaiter<read_at_op> reading(offset + taken,
                                               rest.first(std::min(rest.size(), file_bytes_at_once)));
        reading.target = &file->opened;
        const int result = co_await reading;
        if (result < 0 && result != -EINTR) {
            co_return failure_in(file, result, what, offset, out.size());
        }
        PHOENIX_ASSERT(std::cmp_less_equal(result, reading.buffer.size()),
                       "a read returns at most the bytes that it was asked for", result,
                       reading.buffer.size());
        if (result == 0) {
            break;
        }
        taken += static_cast<std::size_t>(std::max(result, 0));
    }
    co_return taken;
}

task<> write(shared_core file, std::uint64_t offset, std::span<const std::byte> data,
             bool is_durable = false) {
    constexpr const char* what = "write";
    expect_writable(file, what);
    expect_range(file, what, offset, data.size());
    const std::size_t all = data.size();
    for (std::uint64_t at = offset; !data.empty();) {
        detail::op_awaiter<write_at_op> writing(at, data.first(std::min(data.size(), file_bytes_at_once)),
                                                is_durable);
        writing.target = &file->opened;
        const int result = co_await writing;
        if (result < 0 && result != -EINTR) {
            if (is_durable && result != -ECANCELED) {
                file->sync_failure = detail::result_error(result);
            }
            co_return co_await detail::fail_with(failure_in(file, result, what, offset, all));
        }
        if (result == 0) {
            // The device accepts no data and reports no error.
            co_return co_await detail::fail_with(failure_in(file, -EIO, what, offset, all));
        }
        PHOENIX_ASSERT(std::cmp_less_equal(result, data.size()),
                       "a write takes at most the bytes that it was given", result, data.size());
        const auto written = static_cast<std::size_t>(std::max(result, 0));
        at += written;
        data = data.subspan(written);
    }
}

task<> synchronize(shared_core file) {
    constexpr const char* what = "synchronize";
    expect_writable(file, what);
    const std::uint64_t next = file->syncs_begun + 1;
    const auto turn = co_await as_result(file->synchronizing.acquire());
    if (!turn) {
        co_return co_await detail::fail_with(detail::failure_of(turn));
    }
    expect_writable(file, what);
    if (file->last_synced >= next) {
        // Another synchronization began after this call and has succeeded, so the writes are already durable.
        co_return;
    }
    const std::uint64_t own = ++file->syncs_begun;
    detail::op_awaiter<sync_data_op> syncing;
    syncing.target = &file->opened;
    const int result = co_await detail::uninterrupted(syncing);
    if (result < 0) {
        if (result != -ECANCELED) {
            file->sync_failure = detail::result_error(result);
        }
        co_return co_await detail::fail_with(failure_in(file, result, what));
    }
    PHOENIX_ASSERT(file->last_synced < own && own <= file->syncs_begun,
                   "one synchronization of a file runs at a time", file->last_synced, own, file->syncs_begun);
    file->last_synced = own;
}

task<> write_durably(shared_core file, std::uint64_t offset, std::span<const std::byte> data) {
    expect_open(file);
    if (file->owner.backend().native_descriptor(file->opened) < 0) {
        const auto written = co_await as_result(write(file, offset, data));
        if (!written) {
            co_return co_await detail::fail_with(detail::failure_of(written));
        }
        co_return co_await detail::pass_on(synchronize(file));
    }
    const auto turn = co_await as_result(file->synchronizing.acquire());
    if (!turn) {
        co_return co_await detail::fail_with(detail::failure_of(turn));
    }
    co_return co_await detail::pass_on(write(file, offset, data, true));
}

task<std::uint64_t> measure(shared_core file) {
    expect_open(file);
    detail::op_awaiter<file_size_op> measuring;
    measuring.target = &file->opened;
    const int result = co_await measuring;
    if (result < 0) {
        co_return failure_in(file, result, "find the size of");
    }
    co_return measuring.bytes;
}

task<> change_size(shared_core file, std::uint64_t bytes) {
    constexpr const char* what = "resize";
    expect_writable(file, what);
    expect_range(file, what, 0, bytes);
    detail::op_awaiter<resize_file_op> resizing(bytes);
    resizing.target = &file->opened;
    const int result = co_await detail::uninterrupted(resizing);
    if (result < 0) {
        co_return co_await detail::fail_with(failure_in(file, result, what));
    }
}

task<> take_room(shared_core file, std::uint64_t offset, std::uint64_t bytes) {
    constexpr const char* what = "preallocate";
    expect_writable(file, what);
    expect_range(file, what, offset, bytes);
    if (bytes == 0) {
        co_return;
    }
    detail::op_awaiter<preallocate_op> taking(offset, bytes);
    taking.target = &file->opened;
    const int result = co_await detail::uninterrupted(taking);
    if (result < 0) {
        co_return co_await detail::fail_with(failure_in(file, result, what, offset, bytes));
    }
}

/// Returns the origin of a file with its creation time, and without.
[[nodiscard]] std::array<std::uint64_t, 2> origins_of(int descriptor) noexcept {
    struct statx found = {};
    if (descriptor < 0 || ::statx(descriptor, "", AT_EMPTY_PATH, STATX_INO | STATX_BTIME, &found) != 0) {
        return {};
    }
    const auto created =
        static_cast<std::uint64_t>(found.stx_btime.tv_sec) * 1'000'000'000U + found.stx_btime.tv_nsec;
    const std::uint64_t inode = found.stx_ino * 0x9e3779b97f4a7c15U;
    return {inode ^ created, inode};
}

} // namespace

task<file> file::open(std::string path, file_options options) {
    options.validate();
    loop& owner = co_await this_loop();
    const char* const argument = detail::path_argument("open", path);
    detail::op_awaiter<open_file_op> opening(argument, options);
    const int result = co_await detail::uninterrupted(opening);
    if (result < 0) {
        co_return detail::failure(detail::result_error(result), "open " + path);
    }
    handle& opened = *opening.opened;
    shared_core made;
    try {
        made = std::make_shared<detail::file_core>(owner, std::move(path), opened);
    } catch (...) {
        owner.backend().release(opened, false);
        throw;
    }
    co_return file(std::move(made));
}

file::file(shared_core opened) noexcept : core_(std::move(opened)) {}

file::file(file&&) noexcept = default;
file& file::operator=(file&&) noexcept = default;
file::~file() = default;

void file::close() noexcept {
    core_.reset();
}

task<std::size_t> file::read_at(std::uint64_t offset, std::span<std::byte> out) const {
    return read(core_, offset, out);
}

task<> file::write_at(std::uint64_t offset, std::span<const std::byte> data) {
    return write(core_, offset, data);
}

task<> file::write_at(std::uint64_t offset, std::string_view text) {
    return write(core_, offset, std::as_bytes(std::span(text)));
}

task<> file::write_durably_at(std::uint64_t offset, std::span<const std::byte> data) {
    return write_durably(core_, offset, data);
}

task<> file::sync_data() {
    return synchronize(core_);
}

task<std::uint64_t> file::size() const {
    return measure(core_);
}

task<> file::resize(std::uint64_t bytes) {
    return change_size(core_, bytes);
}

task<> file::preallocate(std::uint64_t offset, std::uint64_t bytes) {
    return take_room(core_, offset, bytes);
}

const std::string& file::path() const noexcept {
    PHOENIX_ASSERT(core_ != nullptr, "a file that was closed or moved from has no path: copy the path first");
    return core_->path;
}

bool file::try_lock() {
    expect_open(core_);
    const int descriptor = native_descriptor();
    if (descriptor < 0 || ::flock(descriptor, LOCK_EX | LOCK_NB) == 0) {
        return true;
    }
    if (errno != EWOULDBLOCK) {
        failure_in(core_, -errno, "lock").raise();
    }
    return false;
}

std::uint64_t file::origin() const {
    expect_open(core_);
    return origins_of(native_descriptor()).front();
}

bool file::has_origin(std::uint64_t recorded) const {
    expect_open(core_);
    return std::ranges::contains(origins_of(native_descriptor()), recorded);
}

std::size_t file::direct_alignment() const {
    expect_open(core_);
#ifdef STATX_DIOALIGN
    struct statx found = {};
    const int descriptor = native_descriptor();
    if (descriptor >= 0 && ::statx(descriptor, "", AT_EMPTY_PATH, STATX_DIOALIGN, &found) == 0) {
        return std::max(found.stx_dio_mem_align, found.stx_dio_offset_align);
    }
#endif
    return 0;
}

int file::native_descriptor() const noexcept {
    return core_ != nullptr ? core_->owner.backend().native_descriptor(core_->opened) : -1;
}

} // namespace phoenix::net
