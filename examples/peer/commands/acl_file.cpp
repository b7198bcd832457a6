#include <peer/commands/acl_file.hpp>

#include <phoenix/net/event.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/shielded.hpp>

#include <peer/protocol/failure_reply.hpp>
#include <peer/protocol/glob.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <exception>
#include <filesystem>
#include <set>
#include <stdexcept>
#include <string>
#include <system_error>
#include <utility>

namespace resp {

namespace {

/// Splits a line at spaces. As in Redis, quotes have no special meaning.
[[nodiscard]] std::vector<std::string_view> words_of_line(std::string_view line) {
    constexpr std::string_view white = " \t\r";
    line = line.substr(0, line.find_last_not_of(white) + 1);
    std::vector<std::string_view> words;
    for (std::size_t at = line.find_first_not_of(white); at < line.size();) {
        const std::size_t end = std::min(line.find(' ', at), line.size());
        words.push_back(line.substr(at, end - at));
        at = line.find_first_not_of(' ', end);
    }
    return words;
}

[[nodiscard]] acl_user parse_user(std::span<const std::string_view> words) {
    if (words.size() < 2 || words[0] != "user") {
        throw std::runtime_error("expected the word 'user', a name, and rules");
    }
    try {
        acl_user made(words[1]);
        made.apply(words.subspan(2));
        return made;
    } catch (const acl_rule_error& e) {
        throw std::runtime_error(fmt::format("rule {}: {}", e.index + 1, e.what()));
    } catch (const command_error& e) {
        const std::string_view reply = e.what();
        throw std::runtime_error(std::string(reply.substr(reply.find(' ') + 1)));
    }
}

void expect_acl_file_size(const std::string& path, std::uint64_t bytes) {
    if (bytes > acl_file_bytes_max) {
        refuse(fmt::format("ERR {}: expected at most {} bytes, found {}", path, acl_file_bytes_max, bytes));
    }
}

[[nodiscard]] net::task<> load_users(access_control* access) {
    const std::string path = access->acl_file();
    const net::file source = co_await net::file::open(path);
    const std::uint64_t size = co_await source.size();
    expect_acl_file_size(path, size);
    std::string text(size, '\0');
    const std::size_t filled = co_await source.read_at(0, std::as_writable_bytes(std::span(text)));
    text.resize(filled);
    std::vector<acl_user> users;
    try {
        users = parse_acl_file(text);
    } catch (const std::runtime_error& e) {
        refuse(fmt::format("ERR {}: {}. The users have not changed", path, e.what()));
    }
    // At the next start, such a file would give all permissions to everybody. It may also be only half written.
    if (std::ranges::find(users, default_user_name, &acl_user::name) == users.end() &&
        access->default_user().describe() != make_default_user().describe()) {
        refuse(fmt::format("ERR {}: expected a line for the user 'default', which is restricted at present. "
                           "The users have not changed",
                           path));
    }
    access->replace_users(std::move(users));
}

/// Throws if the file exists but is read-only. Renaming would replace it regardless.
[[nodiscard]] net::task<> expect_writable(std::string path) {
    net::file_options options;
    options.access = net::file_access::read_write;
    try {
        const net::file present = co_await net::file::open(path, options);
    } catch (const std::system_error& e) {
        if (e.code() != std::errc::no_such_file_or_directory) {
            throw;
        }
    }
}

/// Follows symbolic links, which a rename would replace. The target need not exist.
[[nodiscard]] std::string target_of(const std::string& path) {
    namespace fs = std::filesystem;
    // This throws if the links form a cycle.
    if (const fs::file_status found = fs::status(path); fs::exists(found) && !fs::is_regular_file(found)) {
        refuse("ERR " + path + ": expected a regular file");
    }
    fs::path target = path;
    while (fs::is_symlink(target)) {
        target = target.parent_path() / fs::read_symlink(target);
    }
    return target.string();
}

/// After a crash, the file has either its old or its new text.
[[nodiscard]] net::task<> replace_private_file(std::string path, std::string text) {
    co_await expect_writable(path);
    const std::string temporary = path + ".tmp-" + random_hex_digits(16);
    net::file_options options;
    options.access = net::file_access::read_write;
    options.creation = net::file_creation::must_be_new;
    options.permissions = 0600;
    net::file made = co_await net::file::open(temporary, options);
    std::exception_ptr failure;
    try {
        co_await made.write_at(0, text);
        co_await made.sync_data();
        co_await net::rename_file(temporary, path);
    } catch (const std::system_error&) {
        failure = std::current_exception();
    }
    if (failure) {
        co_await net::remove_file(temporary);
        std::rethrow_exception(failure);
    }
    std::string directory = std::filesystem::path(path).parent_path().string();
    if (directory.empty()) {
        directory = ".";
    }
    co_await net::sync_directory(directory);
}

[[nodiscard]] net::task<> save_users(const access_control* access) {
    std::string text;
    for (const auto& [name, user] : access->users()) {
        text += user->describe() + "\n";
    }
    expect_acl_file_size(access->acl_file(), text.size());
    // A cancelled task could not remove its temporary file.
    net::event stopped;
    net::task<> saving = replace_private_file(target_of(access->acl_file()), std::move(text));
    co_await net::shielded(std::move(saving), stopped);
}

} // namespace

std::vector<acl_user> parse_acl_file(std::string_view text) {
    std::vector<acl_user> users;
    // A file without "default" leaves room for that user.
    std::size_t others = 0;
    std::set<std::string_view> names;
    for (std::size_t number = 1; !text.empty(); ++number) {
        const std::size_t end = std::min(text.find('\n'), text.size());
        const std::vector<std::string_view> words = words_of_line(text.substr(0, end));
        text.remove_prefix(std::min(end + 1, text.size()));
        if (words.empty() || words[0].starts_with('#')) {
            continue;
        }
        try {
            users.push_back(parse_user(words));
            if (!names.insert(words[1]).second) {
                throw std::runtime_error("expected one line for each user, found a second one");
            }
            others += words[1] != default_user_name ? 1U : 0U;
            if (others >= users_max) {
                throw std::runtime_error(fmt::format("expected at most {} users", users_max));
            }
        } catch (const std::runtime_error& e) {
            throw std::runtime_error(fmt::format("line {}: {}", number, e.what()));
        }
    }
    return users;
}

net::task<> answer_acl_file(executor& run, client_state& client, std::span<const std::string_view> request,
                            reply_writer& reply) {
    const std::size_t begin = reply.size();
    try {
        if (equals_nocase(request[1], "load")) {
            co_await load_users(&run.access());
            run.disconnect_revoked(client);
        } else {
            co_await save_users(&run.access());
        }
        reply.ok();
    } catch (...) {
        reply_failure(reply, begin,
                      [](const std::system_error& e) { return "ERR " + std::string(e.what()); });
    }
}

} // namespace resp
