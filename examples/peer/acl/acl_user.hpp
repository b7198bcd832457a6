// A user: passwords, and the commands, keys and channels that the user may use. The rules are those of Redis 7.
//
//   acl_user ann("ann");                                         // disabled, and without permissions
//   ann.apply(rules);                                            // "on", ">secret", "~cache:*", "+@read"
//   if (ann.accepts(password) && !ann.check(*find_command("get"), request)) { ... }
#pragma once

#include <peer/acl/acl_table.hpp>

#include <array>
#include <bitset>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace resp {

/// An invalid rule. The message does not quote the rule, which may contain a password.
class acl_rule_error : public std::runtime_error {
public:
    acl_rule_error(std::size_t position, const std::string& why) : std::runtime_error(why), index(position) {}

    /// The position of the rule in its list, from 0.
    std::size_t index;
};

struct acl_denial {
    enum class reason : std::uint8_t { auth, command, key, channel };

    reason why;
    /// The name of the command, or a view of the key or channel in the request.
    std::string_view object;
};

/// The reasons as ACL LOG shows them.
inline constexpr std::array<std::string_view, 4> acl_reason_names{"auth", "command", "key", "channel"};

class acl_user {
public:
    static constexpr std::size_t name_bytes_max = 256;
    static constexpr std::size_t passwords_max = 64;
    /// Applies to key patterns and to channel patterns separately.
    static constexpr std::size_t patterns_max = 1024;
    static constexpr std::size_t pattern_bytes_max = 1024;
    /// The limit for one call of apply().
    static constexpr std::size_t rules_max = 4096;

    /// The user of a connection that has not authenticated. It has no name and no permissions.
    acl_user() = default;

    /// Throws command_error if the name is empty or too long, or contains white space or a zero byte.
    explicit acl_user(std::string_view name);

    /// Applies the rules in order. Throws acl_rule_error, and then changes nothing.
    void apply(std::span<const std::string_view> rules);

    [[nodiscard]] const std::string& name() const noexcept { return name_; }

    [[nodiscard]] bool is_anonymous() const noexcept { return name_.empty(); }

    /// True after the rule "nopass".
    [[nodiscard]] bool needs_no_password() const noexcept { return needs_no_password_; }

    /// True if the user is enabled and needs no password.
    [[nodiscard]] bool is_open() const noexcept { return is_enabled_ && needs_no_password_; }

    /// True if the user is enabled and the password is right. The time taken reveals nothing about the stored hashes.
    [[nodiscard]] bool accepts(std::string_view password) const;

    /// True if check() would allow every request with this command. `index` is its position in all_commands().
    [[nodiscard]] bool needs_no_check(std::size_t index) const noexcept { return unchecked_[index]; }

    /// Returns the reason why the user may not make a request, or nothing. Throws like acl_command_of().
    [[nodiscard]] std::optional<acl_denial> check(const command& what,
                                                  std::span<const std::string_view> request) const;
    /// True if the user has this permission for a key, a channel or a pattern.
    [[nodiscard]] bool may_access(std::string_view object, acl_need need) const noexcept;

    // --- The parts of the reply to ACL GETUSER.

    [[nodiscard]] std::vector<std::string_view> flags() const;

    /// SHA-256, in hexadecimal.
    [[nodiscard]] const std::vector<std::string>& password_hashes() const noexcept { return hashes_; }

    [[nodiscard]] std::string describe_commands() const;
    [[nodiscard]] std::string describe_keys() const;
    [[nodiscard]] std::string describe_channels() const;

    /// Returns a line of ACL LIST or of an ACL file. Its rules turn a new user into an equal one.
    [[nodiscard]] std::string describe() const;

private:
    struct key_pattern {
        std::string glob;
        bool reads = true;
        bool writes = true;

        friend bool operator==(const key_pattern&, const key_pattern&) = default;
    };

    // These functions throw std::invalid_argument.
    void apply_rule(std::string_view rule);
    void apply_word(std::string_view word);
    void apply_password_rule(char sign, std::string_view text);
    void apply_command_rule(const std::string& rule);
    void add_key_pattern(std::string_view rule);
    void add_channel_pattern(std::string_view glob);

    void find_unchecked_commands();
    [[nodiscard]] bool has_all_keys() const noexcept;
    [[nodiscard]] bool has_all_channels() const noexcept;

    /// By position in all_commands(). Derived from the other members by apply().
    std::bitset<acl_commands_max> unchecked_;
    /// By position in all_acl_commands().
    std::bitset<acl_commands_max> allowed_;
    /// The rules that produce `allowed_`. The first is "+@all" or "-@all". No two name the same command or category.
    std::vector<std::string> command_rules_{"-@all"};
    /// A pattern that allows everything is the only one in its list.
    std::vector<key_pattern> keys_;
    std::vector<std::string> channels_;
    std::string name_;
    /// Empty if `needs_no_password_` is set.
    std::vector<std::string> hashes_;
    /// Redis writes this flag into ACL files. It concerns only RESTORE, which does not exist here.
    std::string_view payload_flag_;
    bool is_enabled_ = false;
    bool needs_no_password_ = false;
};

/// Returns `count` random hexadecimal digits that are fit for secrets. Throws std::system_error.
[[nodiscard]] std::string random_hex_digits(std::size_t count);

} // namespace resp
