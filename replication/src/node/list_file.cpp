#include "node/list_file.hpp"

#include <phoenix/net/file.hpp>
#include <phoenix/replication/error.hpp>

#include "cluster/list_rules.hpp"
#include "raft/log/record_file.hpp"
#include "storage/shortage.hpp"

#include <system_error>
#include <vector>

namespace phoenix::replication::detail {

net::task<std::optional<codec::raft_member_list>> list_file::read() {
    try {
        raft::file_records from = co_await raft::file_records::open(path());
        const std::span<const std::byte> only = co_await from.next();
        const std::span<const std::byte> payload = raft::open_record(only, 0).payload;
        has_mark_ = payload.empty();
        co_return has_mark_ ? codec::raft_member_list() : read_list(payload);
    } catch (const std::system_error& e) {
        if (e.code() != std::errc::no_such_file_or_directory) {
            throw;
        }
    }
    co_return std::nullopt;
}

net::task<> list_file::write(codec::raft_member_list list) {
    constexpr record_kind kind{1};
    const net::semaphore::permit permit = co_await changing_.acquire();
    co_await expect_same_directory();
    const std::vector<std::byte> only =
        raft::make_record(kind, 0, list.number != 0 ? write_list(list) : std::vector<std::byte>());
    raft::record_writer file = co_await raft::record_writer::create(path() + ".next");
    co_await file.add(only);
    has_mark_ = list.number == 0;
    co_await file.commit(path());
}

net::task<> list_file::remove_mark() {
    const net::semaphore::permit permit = co_await changing_.acquire();
    if (std::exchange(has_mark_, false)) {
        co_await patient::remove_file(path());
        co_await patient::sync_directory(directory_);
    }
}

net::task<> list_file::expect_same_directory() {
    const net::file opened = co_await patient::open(directory_);
    if (const std::uint64_t found = opened.origin(); origin_ == 0) {
        origin_ = found;
    } else if (found != 0 && found != origin_) {
        throw_error(errc::not_durable, directory_ + " was replaced or unmounted: restart this node");
    }
}

} // namespace phoenix::replication::detail
