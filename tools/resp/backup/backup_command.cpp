#include <resp/backup/backup_command.hpp>

#include <phoenix/net/file.hpp>
#include <phoenix/replication/backup.hpp>

#include <resp/commands/command.hpp>

#include <fmt/format.h>

#include <string>
#include <utility>

namespace resp {

namespace {

constexpr std::size_t backup_chunk_bytes = 128UL * 1024;

void reply_summary(const replication::backup_summary& saved, reply_writer& reply) {
    std::uint64_t placed = 0;
    for (const auto& each : saved.keyspaces) {
        placed += each.second;
    }
    reply.map(5);
    reply.key("bytes").integer(static_cast<std::int64_t>(saved.bytes));
    reply.key("ordinary").integer(static_cast<std::int64_t>(saved.objects));
    reply.key("placed").integer(static_cast<std::int64_t>(placed));
    reply.key("groups").integer(static_cast<std::int64_t>(saved.groups.size()));
    reply.key("omitted").array(saved.omitted.size());
    for (const std::string& each : saved.omitted) {
        reply.bulk(each);
    }
}

[[nodiscard]] net::task<> begin_download(replication::node& node, staged_backup& staged, bool allows_partial,
                                         reply_writer& reply) {
    const replication::backup_options options{.allows_partial = allows_partial};
    const replication::backup_summary saved = co_await replication::write_backup(node, staged.path, options);
    staged.file = co_await net::file::open(staged.path);
    staged.saved = saved;
    reply_summary(saved, reply);
}

[[nodiscard]] net::task<> continue_download(staged_backup& staged, reply_writer& reply) {
    std::string chunk(backup_chunk_bytes, '\0');
    const std::span<std::byte> room = std::as_writable_bytes(std::span(chunk));
    const std::size_t bytes = co_await staged.file->read_at(staged.position, room);
    staged.position += bytes;
    reply.bulk(std::string_view(chunk).substr(0, bytes));
}

[[nodiscard]] net::task<> end_download(staged_backup& staged, reply_writer& reply) {
    if (staged.position != staged.saved.bytes) {
        refuse(fmt::format("ERR expected all {} bytes of the backup to be read, found {}", staged.saved.bytes,
                           staged.position));
    }
    if (staged.saved.omitted.empty()) {
        co_await staged.owner.record_delivery(staged.saved.time);
    }
    reply.ok();
}

} // namespace

void run_phoenix_backup(call& c) {
    if (c.client.runs_block) {
        refuse("ERR PHOENIX.BACKUP is not allowed inside MULTI");
    }
    c.then.what = outcome::kind::agree;
}

net::task<> answer_backup(replication::node& node, backup_directory& directory,
                          std::unique_ptr<staged_backup>& transfer, std::span<const std::string_view> request,
                          reply_writer& reply) {
    // Only a step that succeeds gives the transfer back, so no later one can continue behind a gap.
    std::unique_ptr<staged_backup> staged = std::move(transfer);
    const bool is_plain = request.size() == 2;
    const bool allows_partial = request.size() == 3 && equals_nocase(request[2], "partial");
    if (equals_nocase(request[1], "begin") && (is_plain || allows_partial)) {
        staged = std::make_unique<staged_backup>(directory);
        co_await begin_download(node, *staged, allows_partial, reply);
    } else if (equals_nocase(request[1], "read") && is_plain && staged != nullptr) {
        co_await continue_download(*staged, reply);
    } else if (equals_nocase(request[1], "end") && is_plain && staged != nullptr) {
        co_await end_download(*staged, reply);
        co_return;
    } else {
        refuse("ERR expected PHOENIX.BACKUP BEGIN [PARTIAL], READ and END, in this order on one connection: "
               "use phoenix-admin");
    }
    transfer = std::move(staged);
}

} // namespace resp
