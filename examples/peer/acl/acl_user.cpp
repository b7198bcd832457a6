#include <peer/acl/acl_user.hpp>

#include <peer/protocol/command_error.hpp>
#include <peer/protocol/command_info.hpp>
#include <peer/protocol/glob.hpp>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <new>
#include <system_error>
#include <utility>

#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <openssl/sha.h>

namespace resp {

namespace {

constexpr std::string_view hex_alphabet = "0123456789abcdef";
constexpr std::size_t hash_digits = std::size_t{2} * SHA256_DIGEST_LENGTH;

[[nodiscard]] std::string hex_digits_of(std::span<const unsigned char> bytes) {
    return fmt::format("{:02x}", fmt::join(bytes, ""));
}

[[nodiscard]] std::string hash_password(std::string_view password) {
    std::array<unsigned char, SHA256_DIGEST_LENGTH> hash{};
    if (SHA256(reinterpret_cast<const unsigned char*>(password.data()), password.size(), hash.data()) ==
        nullptr) {
        throw std::bad_alloc();
    }
    return hex_digits_of(hash);
}

/// True if the text would not remain one word in an ACL file.
[[nodiscard]] bool has_separator(std::string_view text) noexcept {
    return std::ranges::any_of(text,
                               [](char c) { return c == '\0' || c == ' ' || (c >= '\t' && c <= '\r'); });
}

[[noreturn]] void refuse_rule(const std::string& why = "Syntax error") {
    throw std::invalid_argument(why);
}

void expect_room_in(std::size_t size, std::size_t size_max, std::string_view what) {
    if (size >= size_max) {
        refuse_rule(fmt::format("A user can have at most {} {}", size_max, what));
    }
}

void expect_pattern(std::string_view glob) {
    if (has_separator(glob)) {
        refuse_rule();
    }
    if (glob.size() > acl_user::pattern_bytes_max) {
        refuse_rule(fmt::format("A pattern can have at most {} bytes", acl_user::pattern_bytes_max));
    }
}

void append_word(std::string& text, std::string_view word) {
    if (!text.empty() && !word.empty()) {
        text += ' ';
    }
    text += word;
}

[[nodiscard]] bool is_on_channels(acl_need need) noexcept {
    return need == acl_need::channel || need == acl_need::channels || need == acl_need::patterns;
}

[[nodiscard]] std::size_t position_of(const acl_command& entry) noexcept {
    return static_cast<std::size_t>(&entry - all_acl_commands().data());
}

/// Returns the entries to which a rule such as "+@read", "-get" or "+client|id" applies. `target` lacks the sign.
[[nodiscard]] std::bitset<acl_commands_max> commands_named(std::string_view target) {
    std::bitset<acl_commands_max> found;
    if (target == "@all") {
        return found.set();
    }
    const std::optional<acl_categories> category =
        target.starts_with('@') ? acl_category_of(target.substr(1)) : std::nullopt;
    for (const acl_command& each : all_acl_commands()) {
        found[position_of(each)] =
            category ? (each.categories & *category) != 0 : each.name == target || each.parent() == target;
    }
    if (!category && found.none()) {
        const bool limits_argument = acl_family_of(target.substr(0, target.find('|'))).size() == 1;
        refuse_rule(limits_argument ? "Rules for the first argument of a command are not supported"
                                    : "Unknown command or category name in ACL");
    }
    return found;
}

[[nodiscard]] bool returns_old_value(const command& what,
                                     std::span<const std::string_view> request) noexcept {
    return what.name == "set" && std::ranges::any_of(request.subspan(3), [](std::string_view option) {
               return equals_nocase(option, "get");
           });
}

} // namespace

std::string random_hex_digits(std::size_t count) {
    std::vector<unsigned char> bytes(count / 2 + 1);
    if (RAND_bytes(bytes.data(), static_cast<int>(bytes.size())) != 1) {
        throw std::system_error(std::make_error_code(std::errc::io_error), "drawing random numbers");
    }
    return hex_digits_of(bytes).substr(0, count);
}

acl_user::acl_user(std::string_view name) {
    if (has_separator(name)) {
        refuse("ERR Usernames can't contain spaces or null characters");
    }
    if (name.empty() || name.size() > name_bytes_max) {
        refuse(
            fmt::format("ERR expected a username of 1 to {} bytes, found {}", name_bytes_max, name.size()));
    }
    name_ = name;
}

// --- Rules.

void acl_user::apply(std::span<const std::string_view> rules) {
    if (rules.size() > rules_max) {
        throw acl_rule_error(rules_max, fmt::format("At most {} rules can be given at once", rules_max));
    }
    acl_user changed = *this;
    for (std::size_t index = 0; index < rules.size(); ++index) {
        try {
            changed.apply_rule(rules[index]);
        } catch (const std::invalid_argument& e) {
            throw acl_rule_error(index, e.what());
        }
    }
    changed.find_unchecked_commands();
    *this = std::move(changed);
}

void acl_user::apply_rule(std::string_view rule) {
    if (rule.empty()) {
        return;
    }
    switch (rule.front()) {
    case '>':
    case '<':
    case '#':
    case '!':
        return apply_password_rule(rule.front(), rule.substr(1));
    case '+':
    case '-':
        return apply_command_rule(lower_case(rule));
    case '~':
    case '%':
        return add_key_pattern(rule);
    case '&':
        return add_channel_pattern(rule.substr(1));
    case '(':
        refuse_rule("Selectors are not supported: create one user for each set of permissions");
    default:
        return apply_word(lower_case(rule));
    }
}

void acl_user::apply_word(std::string_view word) {
    if (word == "on" || word == "off") {
        is_enabled_ = word == "on";
    } else if (word == "nopass" || word == "resetpass") {
        hashes_.clear();
        needs_no_password_ = word == "nopass";
    } else if (word == "allcommands" || word == "nocommands") {
        apply_command_rule(word == "allcommands" ? "+@all" : "-@all");
    } else if (word == "allkeys") {
        add_key_pattern("~*");
    } else if (word == "resetkeys") {
        keys_.clear();
    } else if (word == "allchannels") {
        add_channel_pattern("*");
    } else if (word == "resetchannels") {
        channels_.clear();
    } else if (word == "sanitize-payload") {
        payload_flag_ = "sanitize-payload";
    } else if (word == "skip-sanitize-payload") {
        payload_flag_ = "skip-sanitize-payload";
    } else if (word == "reset") {
        *this = acl_user(name_);
        payload_flag_ = "sanitize-payload";
    } else if (word != "clearselectors") {
        refuse_rule();
    }
}

void acl_user::apply_password_rule(char sign, std::string_view text) {
    const bool is_hash = sign == '#' || sign == '!';
    if (is_hash &&
        (text.size() != hash_digits || text.find_first_not_of(hex_alphabet) != std::string_view::npos)) {
        refuse_rule("The password hash must be exactly 64 characters and contain only lowercase hexadecimal "
                    "characters");
    }
    const std::string hash = is_hash ? std::string(text) : hash_password(text);
    if (sign == '<' || sign == '!') {
        if (std::erase(hashes_, hash) == 0) {
            refuse_rule("The password you are trying to remove from the user does not exist");
        }
    } else if (std::ranges::find(hashes_, hash) == hashes_.end()) {
        expect_room_in(hashes_.size(), passwords_max, "passwords");
        hashes_.push_back(hash);
        needs_no_password_ = false;
    }
}

void acl_user::apply_command_rule(const std::string& rule) {
    const std::string target = rule.substr(1);
    const std::bitset<acl_commands_max> named = commands_named(target);
    allowed_ = rule.front() == '+' ? allowed_ | named : allowed_ & ~named;
    // Drops the earlier rules that this one overrides by name.
    std::erase_if(command_rules_, [&](std::string_view earlier) {
        return target == "@all" || earlier.substr(1) == target || earlier.substr(1).starts_with(target + "|");
    });
    command_rules_.push_back(rule);
}

void acl_user::add_key_pattern(std::string_view rule) {
    const std::size_t tilde = rule.find('~');
    if (tilde == std::string_view::npos) {
        refuse_rule();
    }
    expect_pattern(rule.substr(tilde + 1));
    const std::string modes = tilde == 0 ? "rw" : lower_case(rule.substr(1, tilde - 1));
    if (modes.empty() || modes.find_first_not_of("rw") != std::string::npos) {
        refuse_rule();
    }
    key_pattern added{std::string(rule.substr(tilde + 1)), modes.find('r') != std::string::npos,
                      modes.find('w') != std::string::npos};
    const key_pattern everything{"*"};
    if (has_all_keys() && added != everything) {
        refuse_rule(
            "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have "
            "any effect. Try 'resetkeys' to start with an empty list of patterns");
    }
    const auto same = std::ranges::find(keys_, added.glob, &key_pattern::glob);
    if (same != keys_.end()) {
        added.reads = added.reads || same->reads;
        added.writes = added.writes || same->writes;
    }
    if (added == everything) {
        keys_ = {everything};
    } else if (same != keys_.end()) {
        *same = std::move(added);
    } else {
        expect_room_in(keys_.size(), patterns_max, "key patterns");
        keys_.push_back(std::move(added));
    }
}

void acl_user::add_channel_pattern(std::string_view glob) {
    expect_pattern(glob);
    if (glob == "*") {
        channels_.assign(1, "*");
    } else if (has_all_channels()) {
        refuse_rule(
            "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not "
            "have any effect. Try 'resetchannels' to start with an empty list of channels");
    } else if (std::ranges::find(channels_, glob) == channels_.end()) {
        expect_room_in(channels_.size(), patterns_max, "channel patterns");
        channels_.emplace_back(glob);
    }
}

// --- Checks.

bool acl_user::has_all_keys() const noexcept {
    return !keys_.empty() && keys_.front().glob == "*" && keys_.front().reads && keys_.front().writes;
}

bool acl_user::has_all_channels() const noexcept {
    return !channels_.empty() && channels_.front() == "*";
}

void acl_user::find_unchecked_commands() {
    const auto is_unchecked = [this](const acl_command& entry) {
        const bool has_all_objects = is_on_channels(entry.need) ? has_all_channels() : has_all_keys();
        return allowed_[position_of(entry)] && (entry.need == acl_need::nothing || has_all_objects);
    };
    const bool may_do_anything = allowed_.all() && has_all_keys() && has_all_channels();
    const std::span<const command> all = all_commands();
    for (std::size_t index = 0; index < all.size(); ++index) {
        const std::span<const acl_command> family = acl_family_of(all[index].name);
        unchecked_[index] = may_do_anything || (!family.empty() && std::ranges::all_of(family, is_unchecked));
    }
}

bool acl_user::accepts(std::string_view password) const {
    const std::string given = hash_password(password);
    bool is_right = needs_no_password_;
    for (const std::string& each : hashes_) {
        is_right |= CRYPTO_memcmp(each.data(), given.data(), hash_digits) == 0;
    }
    return is_right && is_enabled_;
}

bool acl_user::may_access(std::string_view object, acl_need need) const noexcept {
    if (need == acl_need::patterns) {
        return has_all_channels() || std::ranges::find(channels_, object) != channels_.end();
    }
    if (is_on_channels(need)) {
        return std::ranges::any_of(channels_,
                                   [&](const std::string& glob) { return matches_glob(glob, object); });
    }
    const bool reads = need == acl_need::read || need == acl_need::read_write;
    const bool writes = need == acl_need::write || need == acl_need::read_write;
    // As in Redis, one pattern must grant all that the command needs.
    return std::ranges::any_of(keys_, [&](const key_pattern& each) {
        return (each.reads || !reads) && (each.writes || !writes) && matches_glob(each.glob, object);
    });
}

std::optional<acl_denial> acl_user::check(const command& what,
                                          std::span<const std::string_view> request) const {
    const acl_command& entry = acl_command_of(what, request);
    if (what.has(command_flag::no_auth)) {
        return std::nullopt;
    }
    if (!allowed_[position_of(entry)]) {
        return acl_denial{acl_denial::reason::command, entry.name};
    }
    if (entry.need == acl_need::nothing) {
        return std::nullopt;
    }
    const acl_need need = returns_old_value(what, request) ? acl_need::read_write : entry.need;
    const bool has_positions = what.first_key != 0;
    const auto first = static_cast<std::size_t>(has_positions            ? what.first_key
                                                : what.group == "pubsub" ? 1
                                                                         : 2);
    const auto step = static_cast<std::size_t>(has_positions ? what.key_step : 1);
    const bool covers_all = need == acl_need::channels || need == acl_need::patterns;
    const std::size_t end = has_positions ? what.end_of_keys(request)
                            : covers_all  ? request.size()
                                          : first + 1;
    for (std::size_t at = first; at < end && at < request.size(); at += step) {
        if (!may_access(request[at], at == first ? need : entry.later_need)) {
            return acl_denial{is_on_channels(need) ? acl_denial::reason::channel : acl_denial::reason::key,
                              request[at]};
        }
    }
    return std::nullopt;
}

// --- Descriptions.

std::vector<std::string_view> acl_user::flags() const {
    std::vector<std::string_view> all{is_enabled_ ? "on" : "off"};
    if (needs_no_password_) {
        all.emplace_back("nopass");
    }
    if (!payload_flag_.empty()) {
        all.push_back(payload_flag_);
    }
    return all;
}

std::string acl_user::describe_commands() const {
    return fmt::to_string(fmt::join(command_rules_, " "));
}

std::string acl_user::describe_keys() const {
    std::string text;
    for (const key_pattern& each : keys_) {
        append_word(text, (!each.writes ? "%R~" : !each.reads ? "%W~" : "~") + each.glob);
    }
    return text;
}

std::string acl_user::describe_channels() const {
    std::string text;
    for (const std::string& each : channels_) {
        append_word(text, "&" + each);
    }
    return text;
}

std::string acl_user::describe() const {
    std::string text = fmt::format("user {} {}", name_, fmt::join(flags(), " "));
    for (const std::string& each : hashes_) {
        append_word(text, "#" + each);
    }
    append_word(text, describe_keys());
    append_word(text, has_all_channels() ? "" : "resetchannels");
    append_word(text, describe_channels());
    append_word(text, describe_commands());
    return text;
}

} // namespace resp
