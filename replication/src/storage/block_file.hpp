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
// the items that it touches. Writers and readers yield to other tasks after each block.
//
// Each block is a record (storage/record.hpp). Its kind tells whether it begins or ends its item. Its number is its
// offset in the file, and its generation is the `id`, so that a block from an earlier use of the file counts as damage.
#pragma once

#include <phoenix/codec/compression.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/task.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace phoenix::replication {

/// A reader's reaction to damaged data.
enum class on_damage : std::uint8_t { stop, skip };

/// Decompresses a state from the file `path`. Returns nothing if it is damaged, or exceeds `bytes_max`. Throws
/// errc::unsupported_format if this build lacks the algorithm: such data is intact, and must not be repaired.
[[nodiscard]] std::optional<std::vector<std::byte>>
decompress_block(std::span<const std::byte> compressed, std::size_t bytes_max, const std::string& path);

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

    /// Appends an item, unless it is empty. The bytes must live until the task ends.
    [[nodiscard]] net::task<> add(std::span<const std::byte> item);

    /// Writes the buffered blocks to the file, without a sync.
    [[nodiscard]] net::task<> flush();

    /// Returns the offset after the last block.
    [[nodiscard]] std::uint64_t end() const noexcept { return flushed_ + buffer_.size(); }

    /// Returns the size that the blocks would have without compression.
    [[nodiscard]] std::uint64_t raw_bytes() const noexcept { return raw_bytes_; }

private:
    sink out_;
    std::uint64_t flushed_;
    std::uint32_t generation_;
    codec::compression algorithm_;
    std::vector<std::byte> buffer_;
    std::uint64_t raw_bytes_ = 0;
};

/// The file must outlive the reader.
class block_reader {
public:
    /// Reads the blocks between the offsets `begin` and `end`.
    block_reader(const net::file& file, std::uint64_t begin, std::uint64_t end, std::uint64_t id,
                 on_damage reaction) noexcept
        : file_(file), position_(begin), end_(end), generation_(static_cast<std::uint32_t>(id)),
          reaction_(reaction) {}

    /// Returns the next intact item, or an empty span at the end. The bytes are aligned to 8, and valid until the next
    /// call. Throws like decompress_block(), and the errors of net::file.
    [[nodiscard]] net::task<std::span<const std::byte>> next();

    /// Returns the offset after the last item.
    [[nodiscard]] std::uint64_t position() const noexcept { return position_; }

    /// Returns false if next() has met damage, or an early end of the file.
    [[nodiscard]] bool is_intact() const noexcept { return is_intact_; }

private:
    struct block {
        std::vector<std::byte> bytes;
        bool is_first;
        bool is_last;
    };

    [[nodiscard]] net::task<> fill_buffer();
    /// Returns the block at `position_`, and moves past it. Returns nothing if there is no intact block.
    [[nodiscard]] std::optional<block> take_block();
    void advance(std::size_t bytes) noexcept;

    const net::file& file_;
    std::uint64_t position_;
    std::uint64_t end_;
    std::uint32_t generation_;
    on_damage reaction_;
    std::vector<std::byte> buffer_;
    /// The part of `buffer_` that begins at `position_`.
    std::span<const std::byte> unread_;
    std::vector<std::byte> item_;
    bool is_intact_ = true;
};

} // namespace phoenix::replication
