// A request on consensus keys. Every peer of the group runs it, so its reply and its effects must depend
// only on the keys and the request. The members are documented at their counterparts in `call`.
#pragma once

#include <peer/commands/command.hpp>
#include <peer/keyspace/raft_keyspace.hpp>

namespace resp {

/// The maximum size of a string after APPEND or SETRANGE, in bytes.
inline constexpr std::size_t raft_value_bytes_max = 1024UL * 1024;

inline void check_raft_string_size(std::size_t bytes) {
    if (bytes > raft_value_bytes_max) {
        refuse("ERR string exceeds maximum allowed size (1 MiB)");
    }
}

inline void write_scalar(reply_writer& reply, raft_scalar value) {
    reply.bulk(*value.written);
}

class raft_call : public basic_call {
public:
    static constexpr bool is_ordinary = false;

    /// A local read passes its cluster time as `read_at`. Other requests run at the time of the keys.
    raft_call(raft_keyspace& keys, std::span<const std::string_view> request, reply_writer& writer,
              std::chrono::microseconds read_at = {}) noexcept
        : basic_call{request, writer}, keys_(keys), time_(std::max(keys.time(), read_at)) {}

    [[nodiscard]] raft_keyspace& keys() const noexcept { return keys_; }

    [[nodiscard]] const raft_value* find(std::string_view key, redis_value::type type) const {
        return expect_type(keys_.find(key), type);
    }

    void echo(std::string_view argument) const { reply.bulk(argument); }

    void skip_write() const noexcept {}

    /// Runs a long command to its end, since an entry of the log is applied at once.
    static void begin(steps work) {
        while (work.resume()) {
        }
    }

    [[nodiscard]] static bool permit_to_pause() noexcept { return false; }

    [[nodiscard]] std::uint64_t next_sample() const noexcept { return keys_.next_sample(); }

    void reserve_copy(std::size_t bytes) const { keys_.reserve_copy(bytes); }

    /// The cluster time. It is rounded up, so that no key expires early.
    [[nodiscard]] std::uint64_t now() const noexcept { return static_cast<std::uint64_t>(unix_now()); }

    [[nodiscard]] std::int64_t unix_now() const noexcept {
        return std::chrono::ceil<std::chrono::milliseconds>(time_).count();
    }

    [[nodiscard]] static std::uint64_t to_deadline(std::int64_t unix_time) noexcept {
        return static_cast<std::uint64_t>(std::max<std::int64_t>(unix_time, 0));
    }

    [[nodiscard]] static std::int64_t unix_deadline(const raft_value& value) {
        return static_cast<std::int64_t>(value.deadline());
    }

    void set(std::string_view key, std::string_view text, std::uint64_t deadline) {
        rewrite(key, text);
        set_deadline(key, deadline);
    }

    void rewrite(std::string_view key, std::string_view text) { keys_.change(key) = std::string(text); }

    void set_deadline(std::string_view key, std::uint64_t deadline) {
        keys_.set_expiry(key, deadline != never ? std::optional(deadline) : std::nullopt);
    }

    void append(std::string_view before) {
        check_raft_string_size(before.size() + arguments[2].size());
        reply.integer(std::ssize(std::get<std::string>(keys_.change(arguments[1])).append(arguments[2])));
    }

    void add(const increment& step) { rewrite(arguments[1], std::to_string(step.sum)); }

    void add_to_field(const increment& step) { set_field(arguments[2], std::to_string(step.sum)); }

    void set_fields(std::size_t from, std::size_t to) {
        for (; from < to; from += 2) {
            found += set_field(arguments[from], arguments[from + 1]) ? 1 : 0;
        }
    }

    [[nodiscard]] const raft_value* remove_field(const raft_value& hash, std::string_view name) {
        if (hash.field_count() == 1) {
            keys_.remove(arguments[1]);
            return nullptr;
        }
        std::get<raft_hash>(keys_.change(arguments[1])).erase(name);
        return &hash;
    }

    /// Returns true if the field is new.
    bool set_field(std::string_view name, std::string_view text) {
        return change_as<raft_hash>(arguments[1]).put(name, text);
    }

    void add_members(std::string_view key, std::span<const std::string_view> members) {
        for (const std::string_view each : members) {
            // Adding an existing member is no change for WATCH.
            if (const raft_value* const known = keys_.find(key);
                known == nullptr || !known->set().contains(each)) {
                change_as<raft_set>(key).insert(each);
                ++found;
            }
        }
    }

    void remove_member(std::string_view member) {
        raft_set& members = change_as<raft_set>(arguments[1]);
        members.erase(member);
        if (members.size() == 0) {
            keys_.remove(arguments[1]);
        }
    }

private:
    /// Creates the hash or set if the key is missing.
    template <class Collection>
    [[nodiscard]] Collection& change_as(std::string_view key) {
        auto& content = keys_.change(key);
        if (!std::holds_alternative<Collection>(content)) {
            content = Collection();
        }
        return std::get<Collection>(content);
    }

    raft_keyspace& keys_;
    std::chrono::microseconds time_;
};

} // namespace resp
