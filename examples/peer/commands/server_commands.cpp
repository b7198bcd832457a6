#include <phoenix/config.hpp>

#include <peer/commands/command.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <bit>
#include <string>
#include <utility>
#include <vector>

#include <sys/resource.h>
#include <sys/utsname.h>

namespace resp {

namespace {

struct setting {
    std::string_view name;
    std::string_view value;
};

constexpr std::array settings{
    setting{"appendonly", "no"},
    setting{"databases", "1"},
    setting{"maxmemory", "0"},
    setting{"maxmemory-policy", "noeviction"},
    setting{"proto-max-bulk-len", "16777216"},
    setting{"save", ""},
};

constexpr std::array flag_names{
    std::pair{command_flag::write, "write"},      std::pair{command_flag::read_only, "readonly"},
    std::pair{command_flag::fast, "fast"},        std::pair{command_flag::admin, "admin"},
    std::pair{command_flag::deny_oom, "denyoom"}, std::pair{command_flag::no_auth, "no_auth"},
    std::pair{command_flag::loading, "loading"},
};

void write_categories(reply_writer& reply, acl_categories categories) {
    reply.set(static_cast<std::size_t>(std::popcount(categories)));
    for (const std::string_view each : acl_category_names) {
        if ((categories & acl_category_of(each).value_or(0)) != 0) {
            reply.simple("@" + std::string(each));
        }
    }
}

/// Returns the description of a subcommand, in the form of a command.
[[nodiscard]] command as_command(const acl_command& entry, command parent) {
    const int key = entry.need == acl_need::nothing || entry.need == acl_need::channel ? 0 : 2;
    const auto admin = static_cast<unsigned>(command_flag::admin);
    const bool is_admin = (entry.categories & acl_category_of("admin").value_or(0)) != 0;
    parent.name = entry.name;
    parent.arity = entry.arity;
    parent.flags = is_admin ? parent.flags | admin : parent.flags & ~admin;
    parent.first_key = parent.last_key = key;
    parent.key_step = key / 2;
    return parent;
}

/// `family` is the command's entry in the table of permissions, followed by those of its subcommands.
void describe(call& c, const command& of, std::span<const acl_command> family) {
    c.reply.array(10);
    c.reply.bulk(of.name);
    c.reply.integer(of.arity);
    c.reply.set(static_cast<std::size_t>(
        std::ranges::count_if(flag_names, [&](const auto& each) { return of.has(each.first); })));
    for (const auto& [flag, name] : flag_names) {
        if (of.has(flag)) {
            c.reply.simple(name);
        }
    }
    c.reply.integer(of.first_key);
    c.reply.integer(of.last_key);
    c.reply.integer(of.key_step);
    write_categories(c.reply, family.empty() ? 0 : family.front().categories);
    c.reply.array(0); // hints
    c.reply.array(0); // key specifications
    const std::span<const acl_command> subcommands = family.subspan(family.empty() ? 0 : 1);
    c.reply.array(subcommands.size());
    for (const acl_command& each : subcommands) {
        describe(c, as_command(each, of), std::span(&each, 1));
    }
}

void describe(call& c, const command& of) {
    describe(c, of, acl_family_of(of.name));
}

void document(call& c, const command& of) {
    c.reply.bulk(of.name);
    c.reply.map(2);
    c.reply.bulk("summary");
    c.reply.bulk(of.summary);
    c.reply.bulk("group");
    c.reply.bulk(of.group);
}

bool wants(const call& c, std::string_view section) {
    return c.count() == 1 || std::ranges::any_of(c.arguments.subspan(1), [&](std::string_view each) {
               return equals_nocase(each, section) || equals_nocase(each, "all") ||
                      equals_nocase(each, "everything") || equals_nocase(each, "default");
           });
}

std::string line(std::string_view name, std::string_view value) {
    return fmt::format("{}:{}\r\n", name, value);
}

std::string line(std::string_view name, std::uint64_t value) {
    return line(name, std::to_string(value));
}

std::string operating_system() {
    utsname system{};
    ::uname(&system);
    return fmt::format("{} {} {}", system.sysname, system.release, system.machine);
}

/// Formats a time as seconds with six decimals, as Redis does.
std::string seconds(const timeval& time) {
    const std::string microseconds = std::to_string(time.tv_usec);
    return fmt::format("{}.{}{}", time.tv_sec, std::string(6 - microseconds.size(), '0'), microseconds);
}

} // namespace

void run_command(call& c) {
    const auto all = all_commands();
    if (c.count() == 1) {
        c.reply.array(all.size());
        for (const command& each : all) {
            describe(c, each);
        }
    } else if (c.is(1, "COUNT")) {
        if (c.count() != 2) {
            refuse_count("command|count");
        }
        c.reply.integer(static_cast<std::int64_t>(all.size()));
    } else if (c.is(1, "INFO")) {
        c.reply.array(c.count() > 2 ? c.count() - 2 : all.size());
        for (const std::string_view name : c.arguments.subspan(2)) {
            if (const command* const found = find_command(name)) {
                describe(c, *found);
            } else {
                c.reply.null();
            }
        }
        for (const command& each : c.count() > 2 ? all.first(0) : all) {
            describe(c, each);
        }
    } else if (c.is(1, "DOCS")) {
        std::vector<const command*> wanted;
        for (const std::string_view name : c.arguments.subspan(2)) {
            if (const command* const found = find_command(name)) {
                wanted.push_back(found);
            }
        }
        for (const command& each : c.count() > 2 ? all.first(0) : all) {
            wanted.push_back(&each);
        }
        c.reply.map(wanted.size());
        for (const command* const each : wanted) {
            document(c, *each);
        }
    } else {
        refuse_subcommand("COMMAND", c[1]);
    }
}

void run_config(call& c) {
    if (!c.is(1, "GET")) {
        refuse_subcommand("CONFIG", c[1]);
    }
    if (c.count() < 3) {
        refuse_count("config|get");
    }
    const auto of_access = c.owner.access().settings();
    std::vector<setting> all(settings.begin(), settings.end());
    for (const auto& [name, value] : of_access) {
        all.push_back({name, value});
    }
    std::vector<const setting*> found;
    for (const setting& each : all) {
        const bool is_wanted = std::ranges::any_of(c.arguments.subspan(2), [&](std::string_view pattern) {
            return matches_glob(lower_case(pattern), each.name);
        });
        if (is_wanted) {
            found.push_back(&each);
        }
    }
    c.reply.map(found.size());
    const bool is_on_disk = c.owner.peers().status().durability.has_value();
    for (const setting* const each : found) {
        c.reply.bulk(each->name);
        if (each->name == "maxmemory") {
            c.reply.bulk(std::to_string(c.owner.options().memory_max));
        } else {
            c.reply.bulk(each->name == "appendonly" && is_on_disk ? "yes" : each->value);
        }
    }
}

void run_info(call& c) {
    const replication::node_status status = c.owner.peers().brief_status();
    const auto uptime = std::chrono::duration_cast<std::chrono::seconds>(c.owner.peers().uptime()).count();
    std::string text;
    const auto section = [&](std::string_view name) {
        if (!wants(c, name)) {
            return false;
        }
        text += fmt::format("{}{}\r\n", text.empty() ? "# " : "\r\n# ", name);
        return true;
    };
    if (section("Server")) {
        text += line("redis_version", "7.0.15");
        text += line("redis_mode", "standalone");
        text += line("os", operating_system());
        text += line("phoenix_version", PHOENIX_VERSION_STRING);
        text += line("phoenix_id", status.self.node);
        text += line("phoenix_cluster", field_value(status.cluster));
        text += line("phoenix_incarnation", status.self.incarnation);
        text += line("phoenix_overtaken", status.is_fenced ? 1U : 0U);
        text += line("phoenix_clients", status.clients.linked);
        text += line("phoenix_time_provisional", status.is_time_provisional ? 1U : 0U);
        text += line("phoenix_driver", status.driver);
        text += line("uptime_in_seconds", static_cast<std::uint64_t>(uptime));
    }
    if (section("Clients")) {
        text += line("connected_clients", c.owner.clients().size());
    }
    if (section("Memory")) {
        // Programs that use Redis as a cache read these lines to check whether keys can be evicted.
        text += line("used_memory", c.owner.peers().used_memory());
        text += line("maxmemory", c.owner.options().memory_max);
        text += line("maxmemory_policy", "noeviction");
        text += line("phoenix_deleted_keys", status.gc.removed_objects);
        text += line("phoenix_pinned_bytes", status.gc.pinned_bytes);
        text += line("phoenix_forgetting_blocked_by", status.gc.blocked_by);
    }
    if (section("Persistence")) {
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
    }
    if (section("Stats")) {
        text += line("total_connections_received", c.owner.connections());
        text += line("total_commands_processed", c.owner.executed());
        const access_control& access = c.owner.access();
        text += line("rejected_connections", access.rejected_connections());
        text += line("acl_access_denied_auth", access.denials(acl_denial::reason::auth));
        text += line("acl_access_denied_cmd", access.denials(acl_denial::reason::command));
        text += line("acl_access_denied_key", access.denials(acl_denial::reason::key));
        text += line("acl_access_denied_channel", access.denials(acl_denial::reason::channel));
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
    if (section("CPU")) {
        rusage used{};
        ::getrusage(RUSAGE_SELF, &used);
        text += line("used_cpu_sys", seconds(used.ru_stime));
        text += line("used_cpu_user", seconds(used.ru_utime));
    }
    if (section("Keyspace") && c.keys().size() > 0) {
        text +=
            line("db0", fmt::format("keys={},expires={},avg_ttl=0", c.keys().size(), c.keys().expiring()));
    }
    c.reply.text(text);
}

} // namespace resp
