#include <peer/backup/backup_command.hpp>

#include <phoenix/net/file.hpp>
#include <phoenix/replication/backup.hpp>
#include <phoenix/replication/unstable.hpp>

#include <peer/commands/command.hpp>

#include <fmt/format.h>

#include <algorithm>

namespace resp {

namespace {

[[nodiscard]] std::string backup_path(const std::string& directory, std::string_view name) {
    constexpr std::string_view allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-";
    if (directory.empty()) {
        refuse("ERR expected a peer with --data or --backup-directory");
    }
    if (name.empty() || name.find_first_not_of(allowed) != std::string_view::npos) {
        refuse("ERR expected a name of letters, digits, _ and -, found " + std::string(name));
    }
    return fmt::format("{}/backup-{}", directory, name);
}

[[nodiscard]] replication::restore_options restore_options_in(std::span<const std::string_view> words) {
    replication::restore_options options;
    for (std::size_t at = 0; at < words.size(); ++at) {
        if (equals_nocase(words[at], "overwrite")) {
            options.overwrite = true;
        } else if (equals_nocase(words[at], "prefix") && at + 1 < words.size()) {
            options.prefix = words[++at];
        } else {
            refuse("ERR expected PREFIX text or OVERWRITE, found " + std::string(words[at]));
        }
    }
    return options;
}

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

void reply_restored(const replication::restore_result& done, reply_writer& reply) {
    reply.map(4);
    reply.key("restored").integer(static_cast<std::int64_t>(done.restored));
    reply.key("present").integer(static_cast<std::int64_t>(done.present));
    reply.key("expired").integer(static_cast<std::int64_t>(done.expired));
    reply.key("skipped").array(done.skipped.size());
    for (const auto& [reason, keys] : done.skipped) {
        reply.bulk(fmt::format("{} of {}", keys, reason));
    }
}

} // namespace

void run_phoenix_backup(call& c) {
    if (c.client.runs_block) {
        refuse("ERR PHOENIX.BACKUP is not allowed inside MULTI");
    }
    c.then.what = outcome::kind::agree;
}

phoenix::net::task<> answer_backup(replication::node& node, std::string directory,
                                   std::span<const std::string_view> request, reply_writer& reply) {
    const bool saves = equals_nocase(request[1], "save");
    const auto count_words = [request](std::string_view word) {
        return std::ranges::count_if(request.subspan(3),
                                     [word](std::string_view each) { return equals_nocase(each, word); });
    };
    const bool overwrites = count_words("overwrite") > 0;
    if (saves ? count_words("overwrite") + count_words("partial") + 3 != std::ssize(request)
              : !equals_nocase(request[1], "restore")) {
        refuse("ERR expected PHOENIX.BACKUP SAVE name [OVERWRITE] [PARTIAL], or RESTORE name [PREFIX text] "
               "[OVERWRITE]");
    }
    const std::string path = backup_path(directory, request[2]);
    const std::vector<std::string> present = co_await phoenix::net::list_directory(directory);
    const bool is_there = std::ranges::count(present, path.substr(directory.size() + 1)) > 0;
    if (saves && is_there && !overwrites) {
        refuse(fmt::format("ERR {} exists already: choose another name, or ask to overwrite it", path));
    }
    if (!saves && !is_there) {
        refuse(fmt::format("ERR expected the file {} at this peer: give the name without \"backup-\"", path));
    }
    if (saves) {
        const replication::backup_options options{.allows_partial = count_words("partial") > 0};
        const replication::backup_summary saved = co_await replication::write_backup(node, path, options);
        reply_summary(saved, reply);
    } else {
        const replication::restore_options options = restore_options_in(request.subspan(3));
        const replication::restore_result done = co_await replication::restore_backup(node, path, options);
        reply_restored(done, reply);
    }
}

} // namespace resp
