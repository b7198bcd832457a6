// A sequence of byte strings ("items") in a file, compressed in small blocks. Snapshots and backups consist of these.
//
//   block_writer out(file, begin, id, codec::compression::zlib);
//   co_await out.add(frame.bytes());
//   co_await out.flush();
//
//   block_reader in(file, begin, out.end(), id, on_damage::skip);
//   const std::span<const std::byte> first = co_await in.next();
//
// A block holds up to 32 KiB of one item, and is compressed alone (codec/compression.hpp). So damage costs only
// the items that it touches. Writers and readers pass up to 1 MiB of blocks at a time to a worker thread.
//
// Each block is a record (storage/record.hpp). Its kind tells whether it begins or ends its item. Its number is its
// offset in the file, and its generation is the `id`, so that a block from an earlier use of the file counts as damage.
#pragma once

#include <phoenix/codec/compression.hpp>
#include <phoenix/net/background.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/task.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace phoenix::replication {

/// A reader's reaction to damaged data.
enum class on_damage : std::uint8_t { stop, skip };

/// A part of an item, without compression.
struct file_block {
    std::vector<std::byte> bytes;
    bool is_first = false;
    bool is_last = false;
};

/// Decompresses a state from the file `path`. Returns nothing if it is damaged, or exceeds `bytes_max`. Throws
/// errc::unsupported_format if this build lacks the algorithm: such data is intact, and must not be repaired.
[[nodiscard]] std::optional<std::vector<std::byte>>
decompress_block(std::span<const std::byte> compressed, std::size_t bytes_max, const std::string& path);

/// Calls `work`, which compresses or decompresses `bytes` bytes, through net::offload(), and rethrows its exception.
/// Calls it on the loop instead if the bytes are few, or if no thread can be started.
[[nodiscard]] net::task<> offload_compression(std::size_t bytes, std::function<void()> work);

/// The file must outlive the writer. Tasks throw the errors of net::file and of codec::compress_state().
class block_writer {
public:
    /// Takes whole blocks, which stay valid until its task ends. Each call continues at the end of the previous one.
    using sink = std::function<net::task<>(std::uint64_t offset, std::span<const std::byte> blocks)>;

    /// `begin` is the offset of the first block, and a multiple of 8.
    block_writer(sink out, std::uint64_t begin, std::uint64_t id, codec::compression algorithm) noexcept
        : out_(std::move(out)), flushed_(begin), generation_(static_cast<std::uint32_t>(id)),
          algorithm_(algorithm) {}

    block_writer(net::file& file, std::uint64_t begin, std::uint64_t id, codec::compression algorithm)
        : block_writer(sink_of(file), begin, id, algorithm) {}

    [[nodiscard]] static sink sink_of(net::file& file);

    /// Appends an item, unless it is empty. The bytes must live until the task ends. The task often does not suspend,
    /// so the caller must count its work in a net::background_slice.
    [[nodiscard]] net::task<> add(std::span<const std::byte> item);

    /// Writes the buffered blocks to the file, without a sync.
    [[nodiscard]] net::task<> flush();

    /// Returns the offset after the last block that was flushed.
    [[nodiscard]] std::uint64_t end() const noexcept { return flushed_; }

    /// Returns the size that the blocks would have without compression.
    [[nodiscard]] std::uint64_t raw_bytes() const noexcept { return raw_bytes_; }

private:
    /// Turns `waiting_` into the records in `buffer_`. Runs on a worker thread.
    void compress_waiting();

    sink out_;
    std::uint64_t flushed_;
    std::uint32_t generation_;
    codec::compression algorithm_;
    std::vector<file_block> waiting_;
    std::size_t waiting_bytes_ = 0;
    std::vector<std::byte> buffer_;
    std::uint64_t raw_bytes_ = 0;
};

/// The file must outlive the reader.
class block_reader {
public:
    /// Reads the blocks between the offsets `begin` and `end`.
    block_reader(const net::file& file, std::uint64_t begin, std::uint64_t end, std::uint64_t id,
                 on_damage reaction) noexcept
        : file_(file), position_(begin), scanned_(begin), end_(end),
          generation_(static_cast<std::uint32_t>(id)), reaction_(reaction) {}

    /// Returns the next intact item, or an empty span at the end. The bytes are aligned to 8, and valid until the next
    /// call. The time between calls counts as background work, and the task pauses when that has used up its slice.
    /// Throws like decompress_block(), and the errors of net::file.
    [[nodiscard]] net::task<std::span<const std::byte>> next();

    /// Returns the offset after the last item.
    [[nodiscard]] std::uint64_t position() const noexcept { return position_; }

    /// Returns false if next() has met damage, or an early end of the file.
    [[nodiscard]] bool is_intact() const noexcept { return is_intact_; }

private:
    struct scanned_block {
        /// Nothing for a stretch of damage.
        std::optional<file_block> block;
        std::uint64_t end;
    };

    /// Adds at least one element to `ahead_`.
    [[nodiscard]] net::task<> read_ahead();
    /// Moves blocks from `unread_` to `ahead_`, until at most `rest` bytes are left. Runs on a worker thread.
    void scan(std::size_t rest);
    /// Returns the block at `scanned_`, and moves past it. Returns nothing if there is no intact block.
    [[nodiscard]] std::optional<file_block> take_block();
    void advance(std::size_t bytes) noexcept;

    const net::file& file_;
    std::uint64_t position_;
    /// The offset after the last element of `ahead_`.
    std::uint64_t scanned_;
    std::uint64_t end_;
    std::uint32_t generation_;
    on_damage reaction_;
    std::vector<std::byte> buffer_;
    /// The part of `buffer_` that begins at `scanned_`.
    std::span<const std::byte> unread_;
    std::list<scanned_block> ahead_;
    std::optional<net::background_slice> slice_;
    std::vector<std::byte> item_;
    bool is_intact_ = true;
};

} // namespace phoenix::replication
