#include <resp/backup/backup_directory.hpp>

#include <phoenix/net/error.hpp>
#include <phoenix/net/parse_number.hpp>

#include <resp/commands/command.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <span>
#include <string_view>
#include <system_error>

namespace resp {

namespace {

constexpr std::string_view delivery_suffix = "time";

/// write_backup() names its unfinished file with the same stem, and the suffix "new".
[[nodiscard]] std::string backup_stem_of(replication::node& node) {
    std::string name = node.admin().options().cluster;
    std::ranges::replace(name, '/', '-');
    return fmt::format(".backup-{:.200}-{}.", name, node.self().node);
}

[[nodiscard]] net::task<> remove_staged_file(std::string path) {
    try {
        co_await net::remove_file(path);
    } catch (const std::system_error& e) {
        // A backup that has failed leaves no file. The loop logs all other errors.
        if (e.code() != std::errc::no_such_file_or_directory) {
            throw;
        }
    }
}

} // namespace

backup_directory::backup_directory(net::loop& here, replication::node& node, const std::string& staging,
                                   const std::string& data)
    : loop_(here), staging_(staging.empty() ? data : staging), records_(data.empty() ? staging : data),
      stem_(backup_stem_of(node)),
      metric_(node.admin().metrics().add_collector([this](replication::telemetry::metric_writer& out) {
          out.gauge(
                 "phoenix_last_backup_timestamp_seconds",
                 "The start of the last complete backup that this peer has delivered, since 1970; 0 if none.")
              .add(std::chrono::microseconds(static_cast<std::int64_t>(last_delivered_)));
      })) {
    if (staging_.empty()) {
        return;
    }
    remove_leftovers();
    std::ifstream record(fmt::format("{}/{}{}", records_, stem_, delivery_suffix));
    if (std::uint64_t time = 0; record >> time) {
        last_delivered_ = time;
    }
}

backup_directory::~backup_directory() {
    // A loop that stops may cancel the removals in the background.
    if (staged_files_ > 0) {
        remove_leftovers();
    }
}

void backup_directory::remove_leftovers() const {
    std::error_code failure;
    for (std::filesystem::directory_iterator each(staging_, failure), end; !failure && each != end;) {
        if (const std::string name = each->path().filename().string(); name.starts_with(stem_)) {
            const std::string_view suffix = std::string_view(name).substr(stem_.size());
            if (suffix == "new" || net::try_parse_number<std::uint64_t>(suffix)) {
                std::filesystem::remove(each->path(), failure);
            }
        }
        if (!failure) {
            each.increment(failure);
        }
    }
    if (failure) {
        loop_.log(net::log_level::warning, "resp.server", "backup_leftovers",
                  fmt::format("cannot remove the files {}/{}*: {}", staging_, stem_, failure.message()));
    }
}

std::string backup_directory::next_path() {
    if (staging_.empty()) {
        refuse("ERR expected a peer with --data or --backup-directory, since a backup passes through a file "
               "there");
    }
    return fmt::format("{}/{}{}", staging_, stem_, ++staged_files_);
}

net::task<> backup_directory::record_delivery(std::uint64_t time) {
    last_delivered_ = time;
    const std::string path = fmt::format("{}/{}{}", records_, stem_, delivery_suffix);
    // The line has a fixed length and lies in one sector, so it can be overwritten in place.
    const std::string line = fmt::format("{:020}\n", time);
    const std::span<const std::byte> bytes = std::as_bytes(std::span(line));
    const net::file_options writing{.access = net::file_access::read_write,
                                    .creation = net::file_creation::if_missing};
    try {
        net::file record = co_await net::file::open(path, writing);
        co_await record.write_durably_at(0, bytes);
        co_await net::sync_directory(records_);
    } catch (const std::system_error& e) {
        if (net::is_canceled(e.code())) {
            throw;
        }
        loop_.log(net::log_level::warning, "resp.server", "backup_time_not_stored",
                  fmt::format("a restart will lose the time of the last backup: {}", e.what()));
    }
}

staged_backup::~staged_backup() {
    // Freeing the blocks of a large file takes long. That work must fall to the removal, which does not block the loop.
    file.reset();
    owner.loop_.spawn(remove_staged_file(path));
}

} // namespace resp
