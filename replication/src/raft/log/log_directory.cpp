#include "raft/log/log_directory.hpp"

#include <phoenix/crdt/error.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/replication/error.hpp>

#include "raft/log/log_record.hpp"
#include "raft/log/record_file.hpp"
#include "raft/log/snapshot_stream.hpp"
#include "storage/length_file.hpp"
#include "storage/shortage.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <exception>
#include <set>
#include <tuple>
#include <utility>

namespace phoenix::replication::raft {

namespace {

/// Indexed by group_file::kind.
constexpr std::array<std::string_view, 5> file_prefixes{"snapshot-", "incoming-", "entries-", "discarded-",
                                                        "promise-"};

[[nodiscard]] std::string name_of(const group_file& file) {
    const std::string name =
        fmt::format("{}{:016x}", file_prefixes.at(static_cast<std::size_t>(file.what)), file.group);
    const bool has_index = file.what == group_file::kind::incoming || file.what == group_file::kind::segment;
    return has_index ? fmt::format("{}-{:016x}", name, file.index.value) : name;
}

} // namespace

std::string group_file::path_in(const std::string& folder) const {
    return folder + "/" + name_of(*this);
}

std::optional<group_file> group_file::parse(std::string_view name) {
    for (const kind each : {kind::snapshot, kind::incoming, kind::segment, kind::discarded, kind::promise}) {
        const std::string_view prefix = file_prefixes.at(static_cast<std::size_t>(each));
        if (!name.starts_with(prefix)) {
            continue;
        }
        group_file found{each, 0};
        const char* const end = name.data() + name.size();
        const char* const rest = std::from_chars(name.data() + prefix.size(), end, found.group, 16).ptr;
        if (rest != end) {
            std::from_chars(rest + 1, end, found.index.value, 16);
        }
        if (name_of(found) == name) {
            return found;
        }
    }
    return std::nullopt;
}

namespace {

constexpr std::string_view checkpoint_name = "checkpoint";

[[nodiscard]] std::string checkpoint_path(const std::string& folder) {
    return fmt::format("{}/{}", folder, checkpoint_name);
}

[[nodiscard]] net::task<std::uint64_t> read_checkpoint_file(std::string folder) {
    file_records from = co_await file_records::open(checkpoint_path(folder));
    const std::span<const std::byte> only = co_await from.next();
    co_return crdt::byte_reader(open_record(only, 0).payload).read_fixed64();
}

[[nodiscard]] net::task<configuration> read_promise(std::string path) {
    file_records from = co_await file_records::open(std::move(path));
    const std::span<const std::byte> only = co_await from.next();
    crdt::byte_reader in(open_record(only, 0).payload);
    co_return configuration::read(in);
}

[[nodiscard]] net::task<> write_single_record(std::string path, std::vector<std::byte> payload) {
    const std::vector<std::byte> only = make_record(log_record_kind, 0, payload);
    record_writer file = co_await record_writer::create(path + std::string(unfinished_ending));
    co_await file.add(only);
    co_await file.commit(path);
}

[[nodiscard]] net::task<> replay_segment(std::string path, log_replay* to) {
    file_records from = co_await file_records::open(std::move(path));
    for (std::uint64_t number = 0;; ++number) {
        const std::span<const std::byte> next = co_await from.next();
        if (next.empty()) {
            co_return;
        }
        to->take(open_record(next, number).payload);
    }
}

/// Removes the files of all discarded groups, except the marks. Returns the ids of these groups.
[[gnu::cold]] [[nodiscard]] net::task<std::set<std::uint64_t>>
remove_discarded(std::string folder, std::vector<group_file>* files) {
    std::set<std::uint64_t> discarded;
    for (const group_file& each : *files) {
        if (each.what == group_file::kind::discarded) {
            discarded.insert(each.group);
        }
    }
    const auto is_void = [&](const group_file& each) {
        return each.what != group_file::kind::discarded && discarded.contains(each.group);
    };
    for (const group_file& each : *files) {
        if (is_void(each)) {
            co_await patient::remove_file(each.path_in(folder));
        }
    }
    std::erase_if(*files, is_void);
    co_return discarded;
}

/// Sets `*reading` to the path of each file before it reads that file.
[[gnu::cold]] [[nodiscard]] net::task<directory_content> read_files(std::string folder,
                                                                    std::string* reading) {
    directory_content found;
    std::uint64_t first_record = 1;
    const std::vector<std::string> names = co_await patient::list_directory(folder);
    for (const std::string& name : names) {
        if (const std::optional<group_file> file = group_file::parse(name)) {
            found.files.push_back(*file);
        } else if (name == checkpoint_name) {
            *reading = checkpoint_path(folder);
            first_record = co_await read_checkpoint_file(folder);
            found.has_checkpoint = true;
        } else if (name.starts_with(damaged_prefix)) {
            found.has_damaged_files = true;
        } else if (name.ends_with(unfinished_ending)) {
            co_await patient::remove_file(folder + "/" + name);
        }
    }
    // The order matters: a snapshot says where its group's log begins, each segment continues the one before, and the
    // journal continues the last. Replay skips entries that follow a gap.
    std::ranges::sort(found.files, {},
                      [](const group_file& each) { return std::tuple(each.what, each.group, each.index); });
    std::set<std::uint64_t> discarded = co_await remove_discarded(folder, &found.files);
    log_replay replay(std::move(discarded));
    for (const group_file& each : found.files) {
        *reading = each.path_in(folder);
        if (each.what == group_file::kind::snapshot) {
            snapshot_point point = co_await verify_snapshot(each.path_in(folder));
            replay.add_snapshot(each.group, std::move(point));
        } else if (each.what == group_file::kind::segment && each.index > replay.snapshot_of(each.group)) {
            co_await replay_segment(each.path_in(folder), &replay);
        } else if (each.what == group_file::kind::discarded) {
            replay.add_snapshot(each.group, {}); // a checkpoint needs at least one group
        } else if (each.what == group_file::kind::promise) {
            configuration first = co_await read_promise(each.path_in(folder));
            found.promises.emplace(each.group, std::move(first));
        }
    }
    *reading = folder;
    // A record may contradict the replayed ones only because earlier records are missing, which is the better message.
    std::exception_ptr contradiction;
    const auto visit = [&](const record& each) {
        try {
            if (each.kind == log_record_kind && !contradiction) {
                replay.take(each.payload);
                found.journal_bytes += each.payload.size();
            }
        } catch (const std::system_error&) {
            contradiction = std::current_exception();
        }
    };
    // The first series is that of the node's objects.
    found.journal = co_await read_journal(folder, first_record, visit, journal_series::second);
    std::string lost = found.journal.damaged_files;
    if (!found.has_checkpoint && found.journal.length && found.journal.length->has_start_file) {
        lost = checkpoint_path(folder);
    } else if (lost.empty() && found.has_checkpoint && found.journal.next <= first_record) {
        // The checkpoint file refers to records of the journal, and is written only after they are durable.
        lost = folder + "/segment-*";
    }
    // The readable rest is of no use: any lost record may have held a vote, or entries that this member has
    // acknowledged. The node must join its groups as a new member instead.
    if (!lost.empty()) {
        throw_error(errc::unreadable_data, "all or a part of " + lost + " is missing or cannot be read");
    }
    if (contradiction) {
        std::rethrow_exception(contradiction);
    }
    found.groups = replay.finish();
    co_return found;
}

} // namespace

[[gnu::cold]] net::task<directory_content> read_directory(std::string folder) {
    std::string reading = folder;
    try {
        co_return co_await read_files(folder, &reading);
    } catch (const std::system_error& e) {
        if (!is_damage(e)) {
            throw;
        }
        throw_error(errc::unreadable_data, "in " + reading + ": " + e.what());
    }
}

bool is_damage(const std::system_error& error) noexcept {
    return error.code() == errc::unreadable_data ||
           dynamic_cast<const crdt::decode_error*>(&error) != nullptr;
}

net::task<> write_checkpoint_file(std::string folder, std::uint64_t first_record) {
    crdt::byte_writer number;
    number.write_fixed64(first_record);
    co_await write_single_record(checkpoint_path(folder), number.take());
}

net::task<> write_promise(std::string folder, std::uint64_t group, configuration first) {
    crdt::byte_writer payload;
    first.write(payload);
    const group_file file{group_file::kind::promise, group};
    co_await write_single_record(file.path_in(folder), payload.take());
}

[[gnu::cold]] net::task<> mark_discarded(std::string folder, std::uint64_t group) {
    const std::string path = group_file{group_file::kind::discarded, group}.path_in(folder);
    record_writer file = co_await record_writer::create(path + std::string(unfinished_ending));
    co_await file.commit(path);
}

[[gnu::cold]] net::task<> set_aside(std::string folder, std::string_view reason, std::uint64_t number) {
    const std::string prefix = fmt::format("{}/{}{}-", folder, reason, number);
    const std::vector<std::string> names = co_await patient::list_directory(folder);
    for (const std::string& name : names) {
        if (is_segment_name(name) || group_file::parse(name) || name == checkpoint_name ||
            name == length_name) {
            co_await patient::rename_file(folder + "/" + name, prefix + name);
        }
    }
    co_await patient::sync_directory(std::move(folder));
}

net::task<bool> has_contradicted_files(std::string folder) {
    const std::vector<std::string> names = co_await patient::list_directory(std::move(folder));
    co_return std::ranges::any_of(
        names, [](const std::string& name) { return name.starts_with(contradicted_prefix); });
}

} // namespace phoenix::replication::raft
