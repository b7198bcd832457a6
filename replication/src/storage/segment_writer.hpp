// Appends bytes to a segment file, whose space is allocated already.
//
//   segment_writer out = co_await segment_writer::open(path, bytes);
//   co_await out.append(first);
//   co_await out.synchronize();
//   co_await out.append_durably(second);
//
// Where the file system supports it, append_durably() bypasses the page cache. With io_uring, the write then needs no
// worker thread of the kernel, and takes about a third less time on a fast disk. Such a write covers whole blocks:
// it repeats the earlier bytes of the first block, and pads the last block with zeros.
//
// Errors are those of net::file. Await one call at a time. After a shortage, call rewind(). After any other error, do
// not use the writer again.
#pragma once

#include <phoenix/net/file.hpp>
#include <phoenix/net/task.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>

namespace phoenix::replication {

class segment_writer {
public:
    /// Opens a file of at least `capacity` bytes, which is then written from its beginning.
    [[nodiscard]] static net::task<segment_writer> open(std::string path, std::uint64_t capacity);

    /// Number of bytes that were appended.
    [[nodiscard]] std::uint64_t size() const noexcept { return size_; }

    [[nodiscard]] std::uint64_t capacity() const noexcept { return capacity_; }

    [[nodiscard]] const net::file& file() const noexcept { return file_; }

    /// `bytes` must fit into the capacity, and live until the await returns.
    [[nodiscard]] net::task<> append(std::span<const std::byte> bytes);

    /// Like append(), followed by synchronize(). Precondition: all earlier bytes are durable.
    [[nodiscard]] net::task<> append_durably(std::span<const std::byte> bytes);

    /// Makes all appended bytes durable.
    [[nodiscard]] net::task<> synchronize();

    /// Goes back to the end of the durable bytes, so that the later ones can be appended again. It may be called
    /// again if it fails.
    [[nodiscard]] net::task<> rewind();

private:
    static constexpr std::size_t block_bytes = 4096;

    /// Memory for a direct write. Larger writes use the page cache.
    struct alignas(block_bytes) blocks {
        std::array<std::byte, 128 * block_bytes> bytes;
    };

    segment_writer(net::file opened, std::uint64_t capacity) noexcept
        : file_(std::move(opened)), capacity_(capacity) {}

    void advance(std::span<const std::byte> written) noexcept;

    net::file file_;
    /// The same file, for direct writes; nothing if they are not supported.
    std::optional<net::file> direct_;
    /// Null unless direct_ is set. Begins with the bytes of the file's last, incomplete block.
    std::unique_ptr<blocks> buffer_;
    std::uint64_t capacity_;
    std::uint64_t size_ = 0;
    std::uint64_t durable_size_ = 0;
};

} // namespace phoenix::replication
