#include <phoenix/config.hpp>

#include <resp/commands/command.hpp>
#include <resp/commands/heap.hpp>
#include <resp/commands/pubsub_commands.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <string>
#include <utility>
#include <vector>

#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

namespace resp {

namespace {

constexpr std::array flag_names{
    std::pair{command_flag::write, "write"},      std::pair{command_flag::read_only, "readonly"},
    std::pair{command_flag::fast, "fast"},        std::pair{command_flag::admin, "admin"},
    std::pair{command_flag::deny_oom, "denyoom"}, std::pair{command_flag::no_auth, "no_auth"},
    std::pair{command_flag::loading, "loading"},
};

constexpr auto command_help_lines = std::to_array<std::string_view>({
    "COMMAND <subcommand> [<argument> ...]. Subcommands are:",
    "(no subcommand) | INFO [<name> ...]",
    "    Returns the arity, flags and key positions of commands.",
    "COUNT",
    "    Returns the number of commands.",
    "DOCS [<name> ...]",
    "    Returns the summaries of commands.",
    "HELP",
    "    Returns this text.",
});

constexpr auto config_help_lines = std::to_array<std::string_view>({
    "CONFIG <subcommand> [<argument> ...]. Subcommands are:",
    "GET <pattern> [<pattern> ...]",
    "    Returns the settings that match.",
    "SET maxmemory <size>",
    "    Changes the memory limit of this peer, until its next start.",
    "HELP",
    "    Returns this text.",
});

void describe(call& c, const command& of) {
    c.reply.array(10);
    c.reply.bulk(of.name);
    c.reply.integer(of.arity);
    const bool counts_keys = of.last_key == counted_keys;
    const auto flags =
        std::ranges::count_if(flag_names, [&](const auto& each) { return of.has(each.first); });
    c.reply.set(static_cast<std::size_t>(flags + (counts_keys ? 1 : 0)));
    for (const auto& [flag, name] : flag_names) {
        if (of.has(flag)) {
            c.reply.simple(name);
        }
    }
    if (counts_keys) {
        c.reply.simple("movablekeys");
    }
    for (const int position : {of.first_key, of.last_key, of.key_step}) {
        c.reply.integer(counts_keys ? 0 : position);
    }
    c.reply.set(0);   // categories
    c.reply.array(0); // hints
    c.reply.array(0); // key specifications
    c.reply.array(0); // subcommands
}

void document(call& c, const command& of) {
    c.reply.bulk(of.name);
    c.reply.map(2);
    c.reply.key("summary").bulk(of.summary);
    c.reply.key("group").bulk(of.group);
}

bool wants(const call& c, std::string_view section) {
    return c.count() == 1 || std::ranges::any_of(c.arguments.subspan(1), [&](std::string_view each) {
               return equals_nocase(each, section) || equals_nocase(each, "all") ||
                      equals_nocase(each, "everything") || equals_nocase(each, "default");
           });
}

std::string line(std::string_view name, const auto& value) {
    return fmt::format("{}:{}\r\n", name, value);
}

std::string operating_system() {
    utsname system{};
    ::uname(&system);
    return fmt::format("{} {} {}", system.sysname, system.release, system.machine);
}

std::string describe_keyspace(const call& c) {
    std::size_t keys = c.keys().size();
    const std::size_t expiring = c.keys().expiring();
    // As in Redis Cluster, a peer counts only the placed keys that it holds.
    for (const replication::keyspace_status& space : c.owner.peers().brief_status().keyspaces) {
        keys += space.objects - space.removed_objects;
    }
    return keys > 0 ? line("db0", fmt::format("keys={},expires={},avg_ttl=0", keys, expiring)) : "";
}

std::string describe_persistence(const call& c, const replication::node_status& status) {
    std::string text;
    text += line("loading", c.owner.is_loading() ? 1U : 0U);
    if (c.owner.is_loading()) {
        // A client that is waiting for loading to finish sends INFO again after this many seconds.
        text += line("loading_eta_seconds", 1U);
    }
    text += line("aof_enabled", status.durability ? 1U : 0U);
    if (status.durability) {
        text += line("aof_last_write_status", status.durability->accepts_changes ? "ok" : "err");
        text += line("phoenix_journal_bytes", status.durability->journal_bytes);
        text += line("phoenix_snapshot_bytes", status.durability->snapshot_bytes);
        text += line("phoenix_journal_interruptions", status.durability->interruptions);
        text += line("phoenix_data_damaged", status.durability->is_damaged ? 1U : 0U);
    }
    // A peer never forks. redis-cli --stat reads these lines.
    text += line("rdb_bgsave_in_progress", 0U);
    text += line("aof_rewrite_in_progress", 0U);
    return text;
}

std::string describe_stats(const call& c) {
    std::string text;
    text += line("total_connections_received", c.owner.connections());
    text += line("total_commands_processed", c.owner.executed_commands());
    const access_control& access = c.owner.access();
    text += line("rejected_connections", access.rejected_connections());
    text += line("phoenix_failed_logins", access.failed_logins());
    text += line("total_net_input_bytes", c.owner.traffic().received_bytes);
    text += line("total_net_output_bytes", c.owner.traffic().sent_bytes);
    text += line("expired_keys", c.keys().expirations());
    return text;
}

std::string client_port(const call& c) {
    for (const auto& [name, value] : c.owner.access().settings()) {
        if (name == "port") {
            return value;
        }
    }
    return "0";
}

std::string describe_server(const call& c, const replication::node_status& status) {
    const auto uptime = std::chrono::duration_cast<std::chrono::seconds>(c.owner.peers().uptime()).count();
    std::string text;
    text += line("redis_version", "7.0.15");
    text += line("redis_mode", "standalone");
    text += line("os", operating_system());
    text += line("process_id", ::getpid());
    text += line("tcp_port", client_port(c));
    text += line("phoenix_version", PHOENIX_VERSION_STRING);
    text += line("phoenix_id", status.self.node);
    text += line("phoenix_cluster", field_value(status.cluster));
    text += line("phoenix_incarnation", status.self.incarnation);
    text += line("phoenix_fenced", status.is_fenced ? 1U : 0U);
    text += line("phoenix_clients", status.clients.linked);
    text += line("phoenix_time_provisional", status.is_time_provisional ? 1U : 0U);
    text += line("phoenix_driver", status.driver);
    text += line("uptime_in_seconds", static_cast<std::uint64_t>(uptime));
    return text;
}

/// The lines that begin with `mem_` add up to the resident memory, unless the estimates among them are too high.
std::string describe_memory_use(const call& c, const replication::memory_status& node) {
    const std::size_t used = c.owner.peers().used_memory();
    const resident_memory resident = measure_resident();
    const client_buffers* const clients = c.owner.buffers();
    std::string text = line("used_memory", used) + line("used_memory_rss", resident.all) +
                       line("used_memory_dataset", node.objects_used);
    std::size_t counted = 0;
    const auto add = [&](std::string_view name, std::size_t bytes) {
        text += line(name, bytes);
        counted += bytes;
    };
    add("mem_keys", node.objects_used);
    add("mem_batch_logs", node.batches.used + node.auxiliary.shard_logs);
    add("mem_transfers", node.auxiliary.transfers);
    add("mem_raft_logs", node.auxiliary.raft_logs);
    add("mem_disk_queue", node.journal.used);
    add("mem_requests", clients != nullptr ? clients->request_bytes() : 0);
    add("mem_other", used - std::min(used, counted));
    add("mem_replies", clients != nullptr ? clients->reply_bytes() : 0);
    add("mem_code", resident.of_files);
    add("mem_free", resident.all - std::min(resident.all, counted));
    return text;
}

/// Reads a size as Redis does, such as 512mb or 1g, or as the flags do, such as 512MiB.
[[nodiscard]] std::optional<std::size_t> parse_memory_size(std::string_view text) {
    constexpr auto units = std::to_array<std::pair<std::string_view, std::int64_t>>({{"", 1},
                                                                                     {"b", 1},
                                                                                     {"k", 1000},
                                                                                     {"m", 1'000'000},
                                                                                     {"g", 1'000'000'000},
                                                                                     {"kb", 1 << 10},
                                                                                     {"mb", 1 << 20},
                                                                                     {"gb", 1 << 30},
                                                                                     {"kib", 1 << 10},
                                                                                     {"mib", 1 << 20},
                                                                                     {"gib", 1 << 30}});
    const std::size_t digits = std::min(text.find_first_not_of("0123456789"), text.size());
    const std::optional<std::int64_t> count = parse_integer(text.substr(0, digits));
    for (const auto& [name, bytes] : units) {
        if (count && equals_nocase(text.substr(digits), name) &&
            *count <= std::int64_t{memory_max_max} / bytes) {
            return static_cast<std::size_t>(*count * bytes);
        }
    }
    return std::nullopt;
}

void run_config_set(call& c) {
    if (c.count() != 4 || !c.is(2, "maxmemory")) {
        refuse("ERR expected CONFIG SET maxmemory <size>: other settings change only at a restart");
    }
    const std::optional<std::size_t> bytes = parse_memory_size(c[3]);
    if (!bytes || (*bytes != 0 && *bytes < memory_max_min)) {
        refuse("ERR expected 0, or a size of at least 16mb, such as 512mb or 2gb");
    }
    c.owner.set_memory_max(*bytes);
    c.reply.ok();
}

/// Formats a time as seconds with six decimals, as Redis does.
std::string seconds(const timeval& time) {
    return fmt::format("{}.{:06}", time.tv_sec, time.tv_usec);
}

} // namespace

void run_command(call& c) {
    const std::string_view name = c.count() > 1 ? check_subcommand(c) : "command|info";
    if (name == "command|help") {
        return reply_lines(c.reply, command_help_lines);
    }
    if (name == "command|count") {
        return c.reply.integer(std::ssize(all_commands()));
    }
    // Null stands for an unknown name.
    std::vector<const command*> wanted;
    if (c.count() > 2) {
        std::ranges::transform(c.arguments.subspan(2), std::back_inserter(wanted), find_command);
    } else {
        for (const command& each : all_commands()) {
            wanted.push_back(&each);
        }
    }
    if (name == "command|docs") {
        std::erase(wanted, nullptr);
        c.reply.map(wanted.size());
        for (const command* const each : wanted) {
            document(c, *each);
        }
        return;
    }
    c.reply.array(wanted.size());
    for (const command* const each : wanted) {
        each != nullptr ? describe(c, *each) : c.reply.null();
    }
}

void run_config(call& c) {
    const std::string_view subcommand = check_subcommand(c);
    if (subcommand == "config|help") {
        return reply_lines(c.reply, config_help_lines);
    }
    if (subcommand == "config|set") {
        return run_config_set(c);
    }
    std::vector<std::pair<std::string, std::string>> settings{
        {"appendonly", c.owner.peers().status().durability ? "yes" : "no"},
        {"databases", "1"},
        {"maxclients", std::to_string(c.owner.traffic().clients_max)},
        {"maxmemory", std::to_string(c.owner.options().memory_max)},
        {"maxmemory-policy", "noeviction"},
        {"proto-max-bulk-len", std::to_string(largest_value(c.owner.options().memory_max))},
        {"save", ""},
    };
    std::ranges::move(c.owner.access().settings(), std::back_inserter(settings));
    std::erase_if(settings, [&](const auto& each) {
        return std::ranges::none_of(c.arguments.subspan(2), [&](std::string_view pattern) {
            return matches_glob(lower_case(pattern), each.first);
        });
    });
    c.reply.map(settings.size());
    for (const auto& [name, value] : settings) {
        c.reply.key(name).bulk(value);
    }
}

void run_info(call& c) {
    const replication::node_status status = c.owner.peers().brief_status();
    std::string text;
    const auto section = [&](std::string_view name) {
        if (!wants(c, name)) {
            return false;
        }
        text += fmt::format("{}{}\r\n", text.empty() ? "# " : "\r\n# ", name);
        return true;
    };
    if (section("Server")) {
        text += describe_server(c, status);
    }
    if (section("Clients")) {
        text += line("connected_clients", c.owner.clients().size());
        text += line("blocked_clients", c.owner.traffic().blocked_clients);
        text += line("maxclients", c.owner.traffic().clients_max);
    }
    if (section("Memory")) {
        text += describe_memory_use(c, status.memory);
        // Job queues read these lines to check that no key is dropped when the memory is full.
        text += line("maxmemory", c.owner.options().memory_max);
        text += line("maxmemory_policy", "noeviction");
        text += line("phoenix_deleted_keys", status.gc.removed_objects);
        text += line("phoenix_pinned_bytes", status.gc.pinned_bytes);
        text += line("phoenix_gc_blocked_by", status.gc.blocked_by);
        text += line("phoenix_early_expirations", c.owner.keys().early_expirations());
        text += line("phoenix_late_renewals", status.gc.late_renewals);
    }
    if (section("Persistence")) {
        text += describe_persistence(c, status);
    }
    if (section("Stats")) {
        text += describe_stats(c) + describe_subscriptions(c.owner);
    }
    if (section("Replication")) {
        text += line("role", "master");
        text += line("connected_slaves", 0U);
        text += line("phoenix_links", status.links.size());
        text += line("phoenix_peers",
                     status.peer_counts.linked + status.peer_counts.unlinked + status.peer_counts.former);
        text += describe_peers(status);
        text += describe_targets(status);
    }
    if (section("Raft")) {
        text += c.owner.peers().describe_group();
    }
    if (!c.owner.options().placed_prefixes.empty() && section("Placement")) {
        text += c.owner.peers().describe_placement();
    }
    if (section("CPU")) {
        rusage used{};
        ::getrusage(RUSAGE_SELF, &used);
        text += line("used_cpu_sys", seconds(used.ru_stime));
        text += line("used_cpu_user", seconds(used.ru_utime));
    }
    if (section("Cluster")) {
        text += line("cluster_enabled", 0U);
    }
    if (section("Keyspace")) {
        text += describe_keyspace(c);
    }
    c.reply.text(text);
}

} // namespace resp
