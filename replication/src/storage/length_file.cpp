#include "storage/length_file.hpp"

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/detail/storage/data_directory.hpp>

#include "storage/file_io.hpp"
#include "storage/shortage.hpp"

#include <utility>
#include <vector>

namespace phoenix::replication {

namespace {

constexpr auto length_kind = record_kind{0x4C454E47};
constexpr std::size_t length_copy_bytes = 4096;

[[gnu::cold]] void append_length(std::vector<std::byte>& to, const journal_length& length) {
    crdt::byte_writer out;
    out.write_varint(length.durable);
    out.write_byte(length.has_start_file ? 1 : 0);
    // The list serves only to name damaged files, so the oldest ones are left out if it does not fit.
    constexpr std::size_t entry_bytes_max = 512;
    for (auto each = length.segments.rbegin();
         each != length.segments.rend() && out.size() + entry_bytes_max < length_copy_bytes; ++each) {
        out.write_varint(each->first);
        out.write_string(std::string_view(each->path).substr(each->path.rfind('/') + 1));
    }
    append_record(to, {length_kind, length.sequence, 0, length.generation}, out.bytes());
}

[[gnu::cold]] [[nodiscard]] std::optional<journal_length> decode_length(std::span<const std::byte> content,
                                                                        const std::string& folder) {
    std::optional<record> latest;
    journal_length found;
    for (const unsigned copy : {0U, 1U}) {
        const std::optional<record> stored = read_record(content, copy * length_copy_bytes);
        if (!stored || stored->kind != length_kind) {
            found.doubtful_copy = copy;
        } else if (!latest) {
            latest = stored;
        } else if (stored->number > latest->number) {
            latest = stored;
            found.doubtful_copy = copy;
        }
    }
    if (!latest) {
        return std::nullopt;
    }
    found.sequence = latest->number;
    found.generation = latest->generation;
    crdt::byte_reader in(latest->payload);
    found.durable = in.read_varint();
    found.has_start_file = in.read_byte() != 0;
    while (in.remaining() > 0) {
        journal_file& listed = *found.segments.emplace(found.segments.begin());
        listed.first = in.read_varint();
        listed.path = folder + "/";
        listed.path += in.read_string();
    }
    return found;
}

} // namespace

std::string length_path(const std::string& folder) {
    return (folder + "/").append(length_name);
}

[[gnu::cold]] net::task<std::optional<journal_length>> read_length(std::string folder) {
    const std::string path = length_path(folder);
    std::vector<std::byte> content(2 * length_copy_bytes);
    const bool has_file = co_await exists(path);
    if (has_file) {
        const net::file file = co_await patient::open(path);
        co_await read_with_retry(file, 0, content);
    }
    co_return decode_length(content, folder);
}

[[gnu::cold]] net::task<> replace_length(std::string folder, journal_length length) {
    std::vector<std::byte> content;
    for (const std::size_t copies : {1U, 2U}) {
        append_length(content, length);
        content.resize(copies * length_copy_bytes);
    }
    const std::string path = length_path(folder);
    const std::string unfinished = path + ".new";
    net::file file = co_await net::file::open(unfinished, write_truncated);
    co_await file.write_at(0, content);
    co_await file.sync_data();
    co_await net::rename_file(unfinished, path);
    co_await net::sync_directory(folder);
}

length_file::length_file(std::string folder, const std::optional<journal_length>& found)
    : folder_(std::move(folder)), exists_(found.has_value()) {
    if (found) {
        next_copy_ = found->doubtful_copy;
        sequence_ = found->sequence;
    }
}

[[gnu::cold]] net::task<> length_file::create() {
    const auto turn = co_await turns_.acquire();
    if (!exists_) {
        journal_length empty;
        co_await replace_length(folder_, std::move(empty));
        exists_ = true;
    }
}

[[gnu::cold]] net::task<> length_file::write(journal_length length, unsigned copies) {
    co_await create();
    const auto turn = co_await turns_.acquire();
    // The file is opened anew each time, since a descriptor is of no use after a failed sync.
    net::file file = co_await open();
    for (; copies > 0; --copies) {
        std::vector<std::byte> content;
        length.sequence = ++sequence_;
        append_length(content, length);
        co_await file.write_durably_at(next_copy_ * length_copy_bytes, content);
        next_copy_ ^= 1U;
    }
}

[[gnu::cold]] net::task<net::file> length_file::open() {
    const std::string path = length_path(folder_);
    net::file file = co_await open_same_file(path, origin_);
    origin_ = origin_ != 0 ? origin_ : file.origin();
    co_return file;
}

} // namespace phoenix::replication
