#include "node/directory_stamp.hpp"

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/replication/detail/storage/data_directory.hpp>
#include <phoenix/replication/detail/storage/record.hpp>
#include <phoenix/replication/error.hpp>

#include "node/list_keeper.hpp"
#include "raft/log/disk_id.hpp"
#include "raft/log/log_directory.hpp"
#include "storage/file_io.hpp"
#include "storage/shortage.hpp"
#include "transport/protocol_host.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <vector>

namespace phoenix::replication::detail {

namespace {

constexpr auto stamp_kind = record_kind{0x5354414D};
constexpr std::uint64_t stamp_format = 8;

} // namespace

directory_stamp::directory_stamp(net::loop& owner, const node_options& options)
    : loop_(owner), directory_(options.directory),
      raft_directory_(options.raft.directory.empty() ? directory_ + "/raft" : options.raft.directory),
      list_directory_(options.raft_members && !options.raft_members->directory.empty()
                          ? options.raft_members->directory
                          : directory_),
      cluster_(options.cluster), on_copy_(options.on_copy),
      is_needed_(!directory_.empty() && owner.driver_name() != "sim") {}

[[gnu::cold]] net::task<> directory_stamp::check() {
    if (!is_needed_) {
        co_return;
    }
    co_await read();
    expect_permission();
    if (separates()) {
        separated_.emplace();
        const std::string list = list_directory_ + "/members";
        const bool has_list = co_await exists(list);
        if (has_list) {
            co_await patient::remove_file(list);
            co_await patient::sync_directory(list_directory_);
        }
    }
}

void directory_stamp::expect_permission() const {
    const auto refuse = [this](const std::string& why) {
        throw_error(errc::invalid_options, fmt::format("opening {}: {}", directory_, why));
    };
    if (is_copy_ && on_copy_ == copied_data::refuse) {
        refuse("it is a copy of another data directory. Set the option for copied data "
               "(node_options::on_copy) to "
               "`moved` if it replaces the original, which has not run since and never runs again. Set it to "
               "`separate`, with another cluster name, to start a cluster of its own with this data");
    }
    if (separates()) {
        if (stamped_cluster_ == cluster_) {
            refuse(fmt::format(
                "expected a new name for a separate cluster, found '{}', the name of the original",
                cluster_));
        }
    } else if ((is_copy_ || separated_) && stamped_cluster_ != cluster_) {
        // In other directories, the journal and the snapshots name the cluster.
        refuse(fmt::format("it contains the data of another cluster: expected '{}', found '{}'", cluster_,
                           stamped_cluster_));
    }
}

[[gnu::cold]] net::task<> directory_stamp::renew(const member_list* members) {
    if (!is_needed_ || (!is_copy_ && stamped_cluster_ == cluster_)) {
        co_return;
    }
    if (!is_copy_) {
        // The stamp is older than all data, and each process saves a row with this field.
        const auto has_run = [](const auto& each) {
            return each.second.first_incarnation != 0;
        };
        if (stamped_cluster_.empty() && std::ranges::any_of(members->rows(), has_run)) {
            loop_.log(net::log_level::warning, node_component, "stamp_missing",
                      directory_ +
                          "/stamp is missing or cannot be read, so this directory counts as an original. "
                          "If it is a copy, its original must never run again",
                      {{"directory", directory_}});
        }
        co_await patient::retry([this] { return write(); });
        co_return;
    }
    for (const auto& [node, row] : members->rows()) {
        if (separates() && node != members->self()) {
            separated_->former_members[node] = row.listing | 1;
        }
    }
    // The stamp comes last. After a crash, the directory is still a copy, and all steps are repeated.
    co_await renew_raft_directory();
    co_await patient::retry([this] { return write(); });
    loop_.log(net::log_level::warning, node_component, "copy_accepted",
              fmt::format("{} is a copy, and now {}", directory_,
                          separates() ? "belongs to the separate cluster " + cluster_
                                      : "replaces its original, which must never run again"),
              {{"directory", directory_}});
}

[[gnu::cold]] net::task<> directory_stamp::renew_raft_directory() {
    const std::optional<std::uint64_t> disk = co_await raft::read_copied_disk_id(raft_directory_);
    if (!disk) {
        co_return;
    }
    if (on_copy_ == copied_data::moved) {
        co_await patient::retry([&] { return raft::write_disk_id(raft_directory_, *disk); });
        co_return;
    }
    separated_->former_disk = *disk;
    // The log of this group holds the addresses of the former members. The node creates a new list instead.
    const std::uint64_t list_group = crdt::bytes_hash(std::string(list_keeper::group_name));
    co_await patient::retry([&] { return raft::mark_discarded(raft_directory_, list_group); });
}

[[gnu::cold]] net::task<> directory_stamp::read() {
    const std::string path = directory_ + "/stamp";
    const bool has_file = co_await exists(path);
    if (!has_file) {
        co_return;
    }
    const net::file file = co_await patient::open(path);
    const std::uint64_t size = co_await file.size();
    std::vector<std::byte> content(size);
    co_await read_with_retry(file, 0, content);
    const auto stored = read_record(content, 0);
    if (!stored || stored->kind != stamp_kind) {
        co_return;
    }
    crdt::byte_reader in(stored->payload);
    if (const std::uint64_t format = in.read_varint(); format != stamp_format) {
        throw_error(
            errc::unsupported_format,
            fmt::format("reading {}: expected format {}, found {}. Use the release of Phoenix that wrote it",
                        path, stamp_format, format));
    }
    is_copy_ = !file.has_origin(in.read_fixed64());
    stamped_cluster_ = in.read_string();
    if (in.remaining() > 0) {
        separated_.emplace();
        separated_->former_disk = in.read_fixed64();
    }
    while (in.remaining() > 0) {
        const std::uint64_t node = in.read_varint();
        separated_->former_members[node] = in.read_varint();
    }
}

[[gnu::cold]] net::task<> directory_stamp::write() const {
    const std::string path = directory_ + "/stamp";
    const std::string unfinished = path + ".new";
    net::file file = co_await net::file::open(unfinished, write_truncated);
    crdt::byte_writer out;
    out.write_varint(stamp_format);
    out.write_fixed64(file.origin());
    out.write_string(cluster_);
    if (separated_) {
        out.write_fixed64(separated_->former_disk);
        for (const auto& [node, listing] : separated_->former_members) {
            out.write_varint(node);
            out.write_varint(listing);
        }
    }
    const record_head head{stamp_kind, 0, 0};
    std::vector<std::byte> content;
    append_record(content, head, out.bytes());
    co_await file.write_at(0, content);
    co_await file.sync_data();
    co_await net::rename_file(unfinished, path);
    co_await net::sync_directory(directory_);
}

} // namespace phoenix::replication::detail
