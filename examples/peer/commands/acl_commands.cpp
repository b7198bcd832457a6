// The subcommands of ACL, with the replies of Redis 7.0.
#include <peer/commands/command.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <string>
#include <vector>

namespace resp {

namespace {

constexpr auto acl_help_lines = std::to_array<std::string_view>({
    "ACL <subcommand> [<argument> ...]. Users are not replicated: each peer has its own. Subcommands are:",
    "CAT [<category>]",
    "    Lists the categories, or the commands in one of them.",
    "DELUSER <username> [<username> ...]",
    "    Deletes users, and closes their connections.",
    "DRYRUN <username> <command> [<argument> ...]",
    "    Checks whether a user may run a command.",
    "GENPASS [<bits>]",
    "    Returns a random password of 256 bits, or of the given size.",
    "GETUSER <username>",
    "    Returns the rules of a user.",
    "LIST",
    "    Returns all users as lines of an ACL file.",
    "LOAD",
    "    Replaces all users by those in the ACL file.",
    "LOG [<count> | RESET]",
    "    Returns or clears the latest refusals.",
    "SAVE",
    "    Writes all users to the ACL file.",
    "SETUSER <username> [<rule> ...]",
    "    Creates or changes a user.",
    "USERS",
    "    Returns the names of all users.",
    "WHOAMI",
    "    Returns the name of this connection's user.",
    "HELP",
    "    Returns this text.",
});

void expect_one_argument_at_most(const call& c) {
    if (c.count() > 3) {
        refuse(
            fmt::format("ERR unknown subcommand or wrong number of arguments for '{}'. Try ACL HELP.", c[1]));
    }
}

/// Quotes a rule only if it is a command or a pattern. Any other one may be a password, perhaps without its ">".
[[nodiscard]] std::string name_of_rule(std::string_view rule, std::size_t index) {
    constexpr std::size_t quoted_max = 128;
    const bool is_public =
        rule.find_first_of("+-~%&") == 0 && rule.find_first_of("><#!") == std::string_view::npos;
    return is_public ? fmt::format("'{}'", std::string(rule.substr(0, quoted_max)))
                     : fmt::format("number {}", index + 1);
}

void acl_setuser(call& c) {
    const std::span<const std::string_view> rules = c.arguments.subspan(3);
    try {
        c.owner.access().set_user(c[2], rules);
    } catch (const acl_rule_error& e) {
        refuse(fmt::format("ERR Error in ACL SETUSER modifier {}: {}", name_of_rule(rules[e.index], e.index),
                           e.what()));
    }
    c.owner.disconnect_revoked(c.client);
    c.reply.ok();
}

void acl_getuser(call& c) {
    const acl_user* const user = c.owner.access().find(c[2]);
    if (user == nullptr) {
        c.reply.null();
        return;
    }
    c.reply.map(6);

    const std::vector<std::string_view> flags = user->flags();
    c.reply.key("flags").set(flags.size());
    c.reply.bulks(flags);
    c.reply.key("passwords").array(user->password_hashes().size());
    c.reply.bulks(user->password_hashes());
    c.reply.key("commands").bulk(user->describe_commands());
    c.reply.key("keys").bulk(user->describe_keys());
    c.reply.key("channels").bulk(user->describe_channels());
    c.reply.key("selectors").array(0);
}

void acl_deluser(call& c) {
    const std::span<const std::string_view> names = c.arguments.subspan(2);
    if (std::ranges::find(names, default_user_name) != names.end()) {
        refuse("ERR The 'default' user cannot be removed");
    }
    std::int64_t deleted = 0;
    for (const std::string_view each : names) {
        deleted += c.owner.access().delete_user(each) ? 1 : 0;
    }
    c.owner.disconnect_revoked(c.client);
    c.reply.integer(deleted);
}

void acl_list(call& c) {
    const bool wants_rules = c.is(1, "LIST");
    c.reply.array(c.owner.access().users().size());
    for (const auto& [name, user] : c.owner.access().users()) {
        c.reply.bulk(wants_rules ? user->describe() : name);
    }
}

void acl_cat(call& c) {
    expect_one_argument_at_most(c);
    if (c.count() == 2) {
        c.reply.array(acl_category_names.size());
        c.reply.bulks(acl_category_names);
        return;
    }
    const std::optional<acl_categories> wanted = acl_category_of(c[2]);
    if (!wanted) {
        refuse(fmt::format("ERR Unknown category '{}'", std::string(c[2].substr(0, 128))));
    }
    std::vector<std::string_view> names;
    for (const acl_command& each : all_acl_commands()) {
        if ((each.categories & *wanted) != 0) {
            names.push_back(each.name);
        }
    }
    c.reply.array(names.size());
    c.reply.bulks(names);
}

void acl_genpass(call& c) {
    expect_one_argument_at_most(c);
    const std::int64_t bits = c.count() == 3 ? integer_argument(c[2]) : 256;
    if (bits < 1 || bits > 4096) {
        refuse(
            "ERR ACL GENPASS argument must be the number of bits for the output password, a positive number "
            "up to 4096");
    }
    c.reply.bulk(random_hex_digits(static_cast<std::size_t>(bits + 3) / 4));
}

void acl_dryrun(call& c) {
    const acl_user* const user = c.owner.access().find(c[2]);
    if (user == nullptr) {
        refuse(fmt::format("ERR User '{}' not found", c[2]));
    }
    const std::span<const std::string_view> request = c.arguments.subspan(3);
    const command* const what = find_command(request[0]);
    if (what != nullptr && !what->accepts(request.size())) {
        refuse_count(what->name);
    }
    if (what == nullptr || find_acl_command(*what, request) == nullptr) {
        refuse(fmt::format("ERR Command '{}' not found", request[0]));
    }
    const std::optional<acl_denial> denial = user->check(*what, request);
    if (!denial) {
        c.reply.ok();
        return;
    }
    const std::string verb = denial->why == acl_denial::reason::command ? "run" : "access";
    c.reply.bulk(fmt::format("This user has no permissions to {} the '{}' {}", verb, denial->object,
                             acl_reason_names[static_cast<std::size_t>(denial->why)]));
}

void acl_log(call& c) {
    expect_one_argument_at_most(c);
    if (c.count() == 3 && c.is(2, "RESET")) {
        c.owner.access().clear_log();
        c.reply.ok();
        return;
    }
    const std::deque<acl_log_entry>& all = c.owner.access().log();
    const std::int64_t wanted = c.count() == 3 ? integer_argument(c[2]) : 10;
    const auto count = static_cast<std::size_t>(std::clamp<std::int64_t>(wanted, 0, std::ssize(all)));
    c.reply.array(count);
    for (std::size_t at = 0; at < count; ++at) {
        const acl_log_entry& entry = all[at];
        const auto age = std::chrono::floor<std::chrono::milliseconds>(c.owner.peers().uptime() - entry.time);
        c.reply.map(7);
        c.reply.key("count").integer(static_cast<std::int64_t>(entry.count));
        c.reply.key("reason").bulk(acl_reason_names[static_cast<std::size_t>(entry.why)]);
        c.reply.key("context").bulk(entry.context);
        c.reply.key("object").bulk(entry.object);
        c.reply.key("username").bulk(entry.user);
        c.reply.key("age-seconds").real(std::chrono::duration<double>(age).count());
        c.reply.key("client-info").bulk(entry.client);
    }
}

void acl_load_or_save(call& c) {
    if (c.owner.access().acl_file().empty()) {
        refuse("ERR This Redis instance is not configured to use an ACL file. Start phoenix-peer with "
               "--aclfile.");
    }
    if (c.client.runs_block) {
        refuse("ERR ACL LOAD and ACL SAVE are not allowed inside MULTI");
    }
    c.then.what = outcome::kind::acl_file;
}

void acl_whoami(call& c) {
    c.reply.bulk(c.client.login.user->name());
}

void acl_help(call& c) {
    reply_lines(c.reply, acl_help_lines);
}

struct acl_handler {
    std::string_view name;
    void (*run)(call&);
};

constexpr std::array acl_handlers{
    acl_handler{"acl|cat", acl_cat},         acl_handler{"acl|deluser", acl_deluser},
    acl_handler{"acl|dryrun", acl_dryrun},   acl_handler{"acl|genpass", acl_genpass},
    acl_handler{"acl|getuser", acl_getuser}, acl_handler{"acl|help", acl_help},
    acl_handler{"acl|list", acl_list},       acl_handler{"acl|load", acl_load_or_save},
    acl_handler{"acl|log", acl_log},         acl_handler{"acl|save", acl_load_or_save},
    acl_handler{"acl|setuser", acl_setuser}, acl_handler{"acl|users", acl_list},
    acl_handler{"acl|whoami", acl_whoami},
};

} // namespace

std::string_view check_subcommand(const call& c) {
    return acl_command_of(*find_command(c[0]), c.arguments).name;
}

void run_acl(call& c) {
    const auto found = std::ranges::find(acl_handlers, check_subcommand(c), &acl_handler::name);
    if (found == acl_handlers.end()) {
        refuse_subcommand("ACL", c[1]);
    }
    found->run(c);
}

} // namespace resp
