// The set of all keys that begin with one of several prefixes.
//
//   const key_prefixes locks(std::vector<std::string>{"raft:", "lock."});
//   locks.matches("lock.job");                         // true
#pragma once

#include <array>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace resp {

class key_prefixes {
public:
    /// Matches no key.
    key_prefixes() = default;
    /// The empty prefix matches all keys.
    explicit key_prefixes(std::vector<std::string> prefixes);

    [[nodiscard]] bool matches(std::string_view key) const noexcept {
        return (key.empty() || first_bytes_[static_cast<unsigned char>(key.front())]) && search(key);
    }

    [[nodiscard]] bool empty() const noexcept { return prefixes_.empty(); }

    [[nodiscard]] bool matches_all() const noexcept { return matches({}); }

    /// False if the characters before the first special one rule out that a glob pattern matches any of these keys.
    [[nodiscard]] bool may_match(std::string_view pattern) const noexcept;

    /// The prefixes in sorted order, without those that a shorter one covers. Equal sets have equal lists.
    [[nodiscard]] std::span<const std::string> list() const noexcept { return prefixes_; }

    /// Returns the list as in `["lock.", "raft:"]`.
    [[nodiscard]] std::string to_string() const;

private:
    [[nodiscard]] bool search(std::string_view key) const noexcept;

    std::vector<std::string> prefixes_;
    /// True for the bytes with which a matching key can begin, so that most other keys need no search.
    std::array<bool, 256> first_bytes_{};
};

/// Returns a key in quotation marks, for messages. Bytes other than printable ASCII are escaped, as in redis-cli.
[[nodiscard]] std::string quote_key(std::string_view key);

} // namespace resp
