// Tests users, their rules and their enforcement, without sockets. tests/peers/access.py compares the replies with
// Redis's.
#include "command_bench.hpp"
#include <peer/commands/acl_file.hpp>
#include <peer/commands/command.hpp>

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <random>
#include <stdexcept>
#include <string>
#include <vector>

namespace resp {

BOOST_AUTO_TEST_SUITE(acl)

namespace {

constexpr const char* ok = "+OK\r\n";
constexpr const char* no_key =
    "-NOPERM this user has no permissions to access one of the keys used as arguments\r\n";
constexpr const char* no_login = "-NOAUTH Authentication required.\r\n";

std::vector<std::string_view> split(std::string_view line) {
    std::vector<std::string_view> words;
    for (std::size_t at = 0; at < line.size(); at += words.back().size() + 1) {
        words.push_back(line.substr(at, line.find(' ', at) - at));
    }
    return words;
}

bool contains(std::string_view text, std::string_view part) {
    return text.find(part) != std::string_view::npos;
}

/// A peer with two clients: an administrator, and one that has logged in as "ann".
struct office {
    explicit office(const std::string& rules) {
        peer.run.add(other);
        BOOST_TEST_REQUIRE(admin("ACL SETUSER ann on >sesame " + rules) == ok);
        BOOST_TEST_REQUIRE(ann("AUTH ann sesame") == ok);
    }

    std::string admin(std::string_view line) { return peer(split(line)); }

    std::string ann(std::string_view line) {
        reply_writer reply;
        last = peer.run.execute(other, split(line), reply);
        return reply.bytes();
    }

    bench peer;
    client_state other;
    outcome last;
};

bool is_container(const acl_command& entry) {
    constexpr auto all = std::to_array<std::string_view>(
        {"acl", "client", "config", "latency", "memory", "pubsub", "script", "sentinel", "slowlog"});
    return std::ranges::count(all, entry.name) == 1;
}

/// Returns a request with enough arguments for a command or subcommand. Each argument is `filler`.
std::string request_for(const acl_command& entry, const std::string& filler) {
    std::string line(entry.name);
    std::ranges::replace(line, '|', ' ');
    const int count = std::max(std::abs(find_command(entry.parent())->arity),
                               entry.name == entry.parent() ? 0 : std::abs(entry.arity));
    if (const command& what = *find_command(entry.parent()); what.last_key == counted_keys) {
        return line + (what.first_key == 3 ? " script 1 " : " 1 ") + filler;
    }
    while (std::ssize(split(line)) < count) {
        line += " " + filler;
    }
    return line;
}

} // namespace

BOOST_AUTO_TEST_CASE(every_command_has_categories_that_agree_with_its_flags_and_keys) {
    for (const command& each : all_commands()) {
        BOOST_TEST_INFO_SCOPE(each.name);
        const std::span<const acl_command> family = acl_family_of(each.name);
        BOOST_TEST_REQUIRE((!family.empty() && family.front().name == each.name));
        // MEMORY has the flags and the key of its subcommand USAGE.
        const acl_command& entry = each.name == "memory" ? family.back() : family.front();
        const auto is_in = [&](std::string_view name) {
            return (entry.categories & acl_category_of(name).value()) != 0;
        };
        BOOST_TEST(is_in("write") == each.has(command_flag::write));
        BOOST_TEST(is_in("read") == each.has(command_flag::read_only));
        BOOST_TEST(is_in("admin") == each.has(command_flag::admin));
        BOOST_TEST(is_in("fast") != is_in("slow"));
        BOOST_TEST((is_in("dangerous") || !is_in("admin")));
        const bool has_keys = entry.need != acl_need::nothing && !is_in("pubsub");
        BOOST_TEST(has_keys == (each.first_key != 0));
        BOOST_TEST((entry.need == acl_need::write || entry.later_need == acl_need::write ||
                    entry.need == acl_need::read_write) ==
                   (has_keys && (is_in("write") || each.name == "eval" || each.name == "evalsha")));
        // Only these commands use data without naming its keys.
        const std::vector<std::string_view> keyless{"dbsize", "flushall",  "flushdb",
                                                    "keys",   "randomkey", "scan"};
        BOOST_TEST(((is_in("read") || is_in("write")) && !has_keys) ==
                   (std::ranges::count(keyless, each.name) == 1));
    }
    for (const acl_command& each : all_acl_commands()) {
        BOOST_TEST(find_command(each.parent()) != nullptr, each.name);
    }
}

BOOST_AUTO_TEST_CASE(each_command_and_subcommand_can_be_denied_on_its_own) {
    office at("");
    for (const acl_command& each : all_acl_commands()) {
        if (is_container(each) || find_command(each.parent())->has(command_flag::no_auth)) {
            continue;
        }
        const std::string name(each.name);
        BOOST_TEST(at.admin("ACL SETUSER ann ~* &* +@all -" + name) == ok);
        BOOST_TEST(
            at.ann(request_for(each, "1")).ends_with("no permissions to run the '" + name + "' command\r\n"),
            name);
    }
}

BOOST_AUTO_TEST_CASE(every_key_and_room_of_a_request_is_checked) {
    office at("+@all ~own* ~raft:own* &lobby");
    for (const acl_command& each : all_acl_commands()) {
        for (const char* const key : {"other", "raft:other"}) {
            BOOST_TEST((each.need == acl_need::nothing || is_container(each) ||
                        at.ann(request_for(each, key)).starts_with("-NOPERM")),
                       each.name);
        }
    }
    BOOST_TEST(at.ann("MSET own1 other own2 other") == ok);
    BOOST_TEST(at.ann("MSET own1 v own2 v other v") == no_key);
    BOOST_TEST(at.ann("DEL own1 other") == no_key);
    BOOST_TEST(at.admin("MGET own1 other") == "*2\r\n$5\r\nother\r\n$-1\r\n");
    BOOST_TEST(at.ann("PHOENIX.RAFT revision raft:other") == no_key);
    BOOST_TEST(at.ann("PHOENIX.RAFT REVISION raft:own").empty());
    BOOST_TEST((at.last.what == outcome::kind::agree));
    BOOST_TEST(contains(at.ann("PHOENIX.PRESENCE COUNT own"), "one of the channels"));
    BOOST_TEST(at.ann("PHOENIX.PRESENCE COUNT lobby") == "-ERR this server has no presence\r\n");
}

BOOST_AUTO_TEST_CASE(a_user_who_may_only_write_learns_no_value) {
    office at("+@all %W~w* %R~r*");
    BOOST_TEST(at.ann("SET w 1") == ok);
    BOOST_TEST(at.ann("SET w get") == ok);
    for (const char* const each :
         {"GET w",           "SET w 2 GET", "SET w 2 XX gEt", "GETSET w 2",         "GETDEL w",
          "GETEX w",         "INCR w",      "DECRBY w 0",     "HINCRBY w f 0",      "SET r 1",
          "DEL r",           "EXPIRE r 1",  "GETEX r",        "COPY w w2",          "COPY r r2",
          "RENAME w w2",     "RENAME r w",  "SMOVE w w2 a",   "SUNIONSTORE w r w2", "SUNIONSTORE r r2",
          "SINTERCARD 2 r w"}) {
        BOOST_TEST(at.ann(each) == no_key, each);
    }
    BOOST_TEST(at.ann("COPY r w2") == ":0\r\n");
    BOOST_TEST(at.ann("SUNIONSTORE w2 r") == ":0\r\n");
    BOOST_TEST(at.ann("EXISTS w r") == ":1\r\n");
    BOOST_TEST(at.ann("GET r") == "$-1\r\n");
}

BOOST_AUTO_TEST_CASE(before_a_login_only_four_commands_work) {
    office at("");
    BOOST_TEST(at.admin("ACL SETUSER default >pw") == ok);
    BOOST_TEST(at.ann("RESET") == "+RESET\r\n");
    std::string served;
    for (const acl_command& each : all_acl_commands()) {
        if (!is_container(each) && !at.ann(request_for(each, "1")).ends_with(no_login + 1)) {
            served += std::string(each.name) + " ";
        }
    }
    BOOST_TEST(served == "auth hello quit reset ");
    BOOST_TEST(at.ann("HELLO 3 SETNAME eve").starts_with("-NOAUTH HELLO must be called"));
    BOOST_TEST(at.ann("HELLO 3 AUTH default wrong").starts_with("-WRONGPASS"));
    BOOST_TEST(at.ann("HELLO 3 AUTH default pw NOSUCH").starts_with("-ERR Syntax error"));
    BOOST_TEST((at.other.name.empty() && at.other.protocol == 2));
    BOOST_TEST(at.ann("PING") == no_login);
    BOOST_TEST(at.ann("AUTH pw") == ok);
    BOOST_TEST(at.ann("AUTH wrong").starts_with("-WRONGPASS"));
    BOOST_TEST(at.ann("PING") == "+PONG\r\n");
}

BOOST_AUTO_TEST_CASE(a_login_needs_an_enabled_user_and_one_of_its_passwords) {
    office at(">second");
    BOOST_TEST(at.ann("AUTH ann second") == ok);
    BOOST_TEST(at.ann("AUTH ann " + at.peer.run.access().find("ann")->password_hashes()[0])
                   .starts_with("-WRONGPASS"));
    BOOST_TEST(at.admin("ACL SETUSER ann <second") == ok);
    BOOST_TEST(at.ann("AUTH ann second").starts_with("-WRONGPASS"));
    BOOST_TEST(at.admin("ACL SETUSER ann off") == ok);
    BOOST_TEST(at.ann("AUTH ann sesame").starts_with("-WRONGPASS"));
    BOOST_TEST(at.admin("ACL SETUSER ann on nopass resetpass") == ok);
    BOOST_TEST(at.peer({"AUTH", "ann", ""}).starts_with("-WRONGPASS"));
    BOOST_TEST(at.peer({"AUTH", "", ""}).starts_with("-WRONGPASS"));
}

BOOST_AUTO_TEST_CASE(a_block_is_checked_when_it_is_queued_and_when_it_runs) {
    office at("+@all ~a ~b");
    BOOST_TEST(at.ann("MULTI") == ok);
    BOOST_TEST(at.ann("SET c 1") == no_key);
    BOOST_TEST(at.ann("EXEC").starts_with("-EXECABORT"));
    for (const char* const each : {"MULTI", "SET a 1", "SET b 1"}) {
        at.ann(each);
    }
    BOOST_TEST(at.admin("ACL SETUSER ann resetkeys ~a") == ok);
    BOOST_TEST(at.ann("EXEC").starts_with("*2\r\n+OK\r\n-NOPERM ACLs rules changed"));
    BOOST_TEST(at.admin("EXISTS b") == ":0\r\n");
}

BOOST_AUTO_TEST_CASE(a_block_of_consensus_keys_is_not_proposed_after_a_permission_was_lost) {
    office at("+@all ~*");
    BOOST_TEST(at.ann("MULTI") == ok);
    BOOST_TEST(at.ann("SET raft:a 1") == "+QUEUED\r\n");
    BOOST_TEST(at.admin("ACL SETUSER ann -set") == ok);
    BOOST_TEST(at.ann("EXEC").starts_with("-EXECABORT Transaction discarded because of: NOPERM"));
    BOOST_TEST((at.last.what == outcome::kind::done && at.other.raft_block == nullptr));
}

BOOST_AUTO_TEST_CASE(a_deleted_user_can_do_nothing_even_if_its_name_is_used_again) {
    office at("+@all ~*");
    for (const char* const each : {"MULTI", "ACL DELUSER ann", "SET a 1"}) {
        at.ann(each);
    }
    BOOST_TEST(at.ann("EXEC").starts_with("*2\r\n:1\r\n-NOPERM"));
    BOOST_TEST((at.other.login.is_revoked && !at.peer.client.login.is_revoked));
    BOOST_TEST(at.admin("ACL SETUSER ann on nopass +@all ~*") == ok);
    BOOST_TEST(at.ann("GET a").starts_with("-NOPERM"));
}

BOOST_AUTO_TEST_CASE(a_remote_client_cannot_wait_for_the_default_user_to_lose_its_password) {
    office at("");
    at.other.login.is_remote = true;
    BOOST_TEST(at.ann("RESET") == "+RESET\r\n");
    BOOST_TEST(at.ann("PING") == no_login);
    BOOST_TEST(at.ann("AUTH default x").starts_with("-DENIED"));
    at.other.login.is_remote = false;
    BOOST_TEST(at.ann("PING") == "+PONG\r\n");
}

BOOST_AUTO_TEST_CASE(an_invalid_or_unsupported_rule_changes_nothing_and_shows_no_password) {
    office at("+get ~a");
    const std::string before = at.admin("ACL LIST");
    for (const std::string rule :
         {"(+get", "+select|0", "+lpush", "%R", "%~a", "hunter2", "<hunter2", "#hunter2", "+get>hunter2"}) {
        for (const std::string name : {"ann", "bob"}) {
            const std::string reply = at.admin("ACL SETUSER " + name + " +set >hunter1 " + rule);
            BOOST_TEST(reply.starts_with("-ERR Error in ACL SETUSER modifier"), rule);
            BOOST_TEST(!contains(reply, "hunter"), reply);
        }
    }
    BOOST_TEST(contains(at.admin("ACL SETUSER ann (+get)"), "Selectors are not supported"));
    // These would add lines or words to the ACL file.
    BOOST_TEST(at.peer({"ACL", "SETUSER", "ann", "~a\nuser"}).starts_with("-ERR"));
    BOOST_TEST(at.peer({"ACL", "SETUSER", "ann", "&a +@all"}).starts_with("-ERR"));
    BOOST_TEST(at.peer({"ACL", "SETUSER", "a\nb"}).starts_with("-ERR"));
    BOOST_TEST(at.peer({"ACL", "SETUSER", ""}).starts_with("-ERR"));
    BOOST_TEST(at.admin("ACL LIST") == before);
}

BOOST_AUTO_TEST_CASE(no_diagnostic_shows_a_password) {
    office at("");
    BOOST_TEST(at.admin("ACL SETUSER default >sesame") == ok);
    for (const char* const each :
         {"AUTH ann sesame2", "HELLO 3 AUTH ann open sesame", "ACL SETUSER ann >sesame3"}) {
        const std::string reply = at.ann(each);
        BOOST_TEST((reply.starts_with('-') && !contains(reply, "sesame")), reply);
    }
    for (const char* const each :
         {"ACL LOG", "ACL LIST", "ACL GETUSER ann", "CONFIG GET *", "CLIENT LIST", "INFO"}) {
        BOOST_TEST(!contains(at.admin(each), "sesame"), each);
    }
}

BOOST_AUTO_TEST_CASE(the_log_merges_similar_refusals_and_is_bounded) {
    office at("+get");
    const access_control& access = at.peer.run.access();
    at.ann("SET a 1");
    at.ann("SET b 1");
    BOOST_TEST((access.log().size() == 1 && access.log().front().count == 2));
    for (int number = 0; number < 200; ++number) {
        at.ann("GET " + std::to_string(number) + std::string(5000, 'k'));
    }
    BOOST_TEST(access.log().size() == access_control::log_entries_max);
    BOOST_TEST(access.log().front().object.size() == 1024U);
    BOOST_TEST(contains(at.admin("INFO stats"), "acl_access_denied_cmd:2\r\nacl_access_denied_key:200\r\n"));
}

BOOST_AUTO_TEST_CASE(any_user_has_the_same_permissions_after_it_was_saved_and_loaded) {
    const std::vector<std::string_view> rules =
        split("on off nopass resetpass >a >b reset +@all -@all +@read -@read +@admin -@slow +@slow +get -get "
              "+set +acl -acl "
              "+acl|log -acl|log -acl|list +phoenix.raft|revision -phoenix.raft +phoenix.presence ~* %R~* "
              "%W~* ~k %R~k "
              "%W~k ~x resetkeys &k &* resetchannels");
    const std::uint32_t seed = 27;
    std::mt19937 random(seed);
    acl_user user("ann");
    for (int round = 0; round < 150; ++round) {
        for (int step = 0; step < 3; ++step) {
            try {
                user.apply(std::span(&rules[random() % rules.size()], 1));
            } catch (const acl_rule_error&) { // NOLINT(bugprone-empty-catch): a pattern after "*"
            }
        }
        const acl_user loaded = parse_acl_file(user.describe()).at(0);
        BOOST_TEST_INFO_SCOPE(user.describe());
        BOOST_TEST(loaded.describe() == user.describe());
        for (const std::string_view line :
             {"get k", "set k v", "incr k", "strlen k", "acl log", "acl list", "acl whoami",
              "phoenix.raft revision k", "phoenix.presence list k", "phoenix.status"}) {
            const std::vector<std::string_view> request = split(line);
            const command& what = *find_command(request[0]);
            const bool is_denied = user.check(what, request).has_value();
            BOOST_TEST(loaded.check(what, request).has_value() == is_denied, line);
            BOOST_TEST(
                !(is_denied && user.needs_no_check(static_cast<std::size_t>(&what - all_commands().data()))),
                line);
        }
    }
}

BOOST_AUTO_TEST_CASE(an_error_in_a_file_names_its_line_and_quotes_nothing) {
    BOOST_TEST(parse_acl_file("# staff\r\n\r\n  user ann  on >a \r\nuser bob").size() == 2U);
    for (const std::string line :
         {"hunter2", "user", "user bob >open hunter2", "user ann >hunter2", "user bob (+get ~a)"}) {
        BOOST_CHECK_EXCEPTION(static_cast<void>(parse_acl_file("user ann\n" + line)), std::runtime_error,
                              [](const std::runtime_error& e) {
                                  return contains(e.what(), "line 2: ") && !contains(e.what(), "hunter");
                              });
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace resp
