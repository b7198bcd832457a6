#include "raft/log/partial_snapshot.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/error.hpp>

#include <system_error>
#include <utility>

namespace phoenix::replication::raft {

net::task<partial_snapshot> partial_snapshot::open(std::string path, codec::compression algorithm) {
    partial_snapshot made;
    if (!path.empty()) {
        const std::uint64_t kept_bytes = co_await made.read_back(path);
        made.file_ = co_await record_writer::create(std::move(path), algorithm, kept_bytes);
    }
    co_return made;
}

net::task<std::uint64_t> partial_snapshot::read_back(std::string path) {
    std::uint64_t stored_bytes = 0;
    try {
        file_records from = co_await file_records::open(std::move(path));
        while (!decoder_.is_complete()) {
            const std::span<const std::byte> next = co_await from.next();
            decoder_.take(next);
            size_ += next.size();
            stored_bytes = from.position();
        }
    } catch (const std::system_error& e) {
        // The file is missing, or its intact records end here.
        rethrow_if_canceled(e);
    }
    co_return stored_bytes;
}

net::task<> partial_snapshot::add(std::vector<std::byte> record) {
    decoder_.take(record);
    size_ += record.size();
    if (file_) {
        co_await file_->add(record);
    } else {
        records_.add(std::move(record));
    }
}

net::task<std::unique_ptr<record_source>> partial_snapshot::commit(std::string path) {
    PHOENIX_ASSERT(is_complete(), "only a snapshot whose hash was verified replaces the previous one", size_);
    if (!file_) {
        co_return std::make_unique<memory_records>(std::move(records_));
    }
    co_await file_->commit(path);
    file_records saved = co_await file_records::open(std::move(path));
    co_return std::make_unique<file_records>(std::move(saved));
}

} // namespace phoenix::replication::raft
