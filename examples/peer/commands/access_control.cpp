#include <peer/commands/access_control.hpp>

#include <phoenix/config.hpp>

#include <peer/commands/command.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <chrono>

namespace resp {

acl_user make_default_user(std::string_view password) {
    const std::string password_rule = password.empty() ? "nopass" : ">" + std::string(password);
    const std::array<std::string_view, 5> rules{"on", password_rule, "~*", "&*", "+@all"};
    acl_user made(default_user_name);
    made.apply(rules);
    return made;
}

access_control::access_control() {
    users_.emplace(default_user_name, std::make_shared<acl_user>(make_default_user()));
}

void access_control::configure(access_options options) {
    replace_users(std::exchange(options.users, {}));
    options_ = std::move(options);
}

std::vector<std::pair<std::string, std::string>> access_control::settings() const {
    std::vector<std::pair<std::string, std::string>> all = options_.settings;
    all.emplace_back("acl-pubsub-default", "resetchannels");
    all.emplace_back("aclfile", options_.acl_file);
    all.emplace_back("acllog-max-len", std::to_string(log_entries_max));
    all.emplace_back("protected-mode", options_.is_protected ? "yes" : "no");
    all.emplace_back("requirepass", default_user().password_hashes().empty() ? "" : "(redacted)");
    return all;
}

// --- Users.

const acl_user* access_control::find(std::string_view name) const noexcept {
    const auto found = users_.find(name);
    return found != users_.end() ? found->second.get() : nullptr;
}

void access_control::set_user(std::string_view name, std::span<const std::string_view> rules) {
    if (const auto found = users_.find(name); found != users_.end()) {
        found->second->apply(rules);
        return;
    }
    if (users_.size() >= users_max) {
        refuse(fmt::format("ERR expected at most {} users", users_max));
    }
    auto made = std::make_shared<acl_user>(name);
    made->apply(rules);
    users_.emplace(name, std::move(made));
}

bool access_control::delete_user(std::string_view name) {
    PHOENIX_ASSERT(name != default_user_name, "the default user is never deleted");
    const auto found = users_.find(name);
    if (found == users_.end()) {
        return false;
    }
    *found->second = acl_user(name);
    users_.erase(found);
    return true;
}

void access_control::replace_users(std::vector<acl_user> wanted) {
    // All allocations come first, so that a failure changes nothing.
    user_map next;
    for (const acl_user& each : wanted) {
        const auto present = users_.find(each.name());
        next.emplace(each.name(), present != users_.end() ? present->second : std::make_shared<acl_user>());
    }
    next.insert(*users_.find(default_user_name));
    std::vector<std::pair<acl_user*, acl_user>> changes;
    for (const auto& [name, user] : users_) {
        if (!next.contains(name)) {
            changes.emplace_back(user.get(), acl_user(name));
        }
    }
    for (acl_user& each : wanted) {
        acl_user* const user = next.at(each.name()).get();
        changes.emplace_back(user, std::move(each));
    }
    for (auto& [user, value] : changes) {
        *user = std::move(value);
    }
    users_ = std::move(next);
}

bool access_control::has_lost_user(const client_login& login) const noexcept {
    return !login.user->is_anonymous() && find(login.user->name()) != login.user.get();
}

// --- Logins.

void access_control::greet(client_login& login) const {
    const bool is_welcome = default_user().is_open() && !(login.is_remote && refuses_remote_clients());
    login.user = is_welcome ? users_.find(default_user_name)->second : anonymous_;
    login.has_changed = true;
}

void access_control::authenticate(client_state& client, std::string_view name, std::string_view password,
                                  net::nanoseconds now) {
    // The client may have connected while the default user still had a password.
    if (name == default_user_name && client.login.is_remote && refuses_remote_clients()) {
        throw command_error(std::string(protected_mode_error));
    }
    const auto found = users_.find(name);
    // The password is hashed even for an unknown name, so that the time taken does not show which names exist.
    const bool is_right = (found != users_.end() ? *found->second : *anonymous_).accepts(password);
    if (!is_right) {
        throttle_.count_failure(client.login.source, now);
        record({acl_denial::reason::auth, client.last != nullptr ? client.last->name : "auth"}, name, client,
               now);
        refuse("WRONGPASS invalid username-password pair or user is disabled.");
    }
    client.login.user = found->second;
    client.login.has_changed = true;
}

// --- Refusals.

void access_control::record(const acl_denial& denial, std::string_view user, const client_state& client,
                            net::nanoseconds now) {
    // The client chooses these texts.
    constexpr std::size_t text_bytes_max = 1024;
    // As in Redis, a refusal is merged with a recent one if only their clients differ.
    constexpr std::ptrdiff_t compared_max = 10;
    constexpr std::chrono::seconds merged_within(60);

    ++denials_[static_cast<std::size_t>(denial.why)];
    acl_log_entry added{denial.why,
                        client.runs_script                             ? "lua"
                        : client.block != nullptr || client.runs_block ? "multi"
                                                                       : "toplevel",
                        std::string(denial.object.substr(0, text_bytes_max)),
                        std::string(user.substr(0, text_bytes_max)),
                        describe_client(client, now).substr(0, text_bytes_max),
                        now};
    const auto end = log_.begin() + std::min(std::ssize(log_), compared_max);
    const auto similar = std::find_if(log_.begin(), end, [&](const acl_log_entry& each) {
        return each.why == added.why && each.context == added.context && each.object == added.object &&
               each.user == added.user && now - each.time <= merged_within;
    });
    if (similar != end) {
        added.count += similar->count;
        log_.erase(similar);
    }
    log_.push_front(std::move(added));
    if (log_.size() > log_entries_max) {
        log_.pop_back();
    }
}

} // namespace resp
