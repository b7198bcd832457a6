// The only command of a kv, which is a sequence of steps, and its reply.
#pragma once

#include <phoenix/crdt/byte_stream.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <span>
#include <string_view>
#include <vector>

namespace phoenix::replication::raft {

/// The values are part of the log's format. Each comment names the meaning of kv_step::number.
enum class kv_action : std::uint8_t {
    expect, ///< the revision of the key
    expect_present,
    expect_value,
    expect_lease, ///< the lease
    get,
    put,         ///< the TTL in milliseconds; 0 for none
    put_keeping, ///< as for `put`, but a key with a TTL or a lease keeps that
    put_leased,  ///< the lease
    set_ttl,     ///< as for `put`
    erase,
    // Each of the following steps is a whole command.
    grant,  ///< the length in milliseconds
    claim,  ///< like `grant`; the new lease also joins the queue for the lock `key`, with `value` as its text
    renew,  ///< the lease
    revoke, ///< the lease
    add,    ///< the amount, in two's complement
    raise,  ///< a number that all later revisions exceed
};

/// The key and the value point into the caller's strings, or into the entry.
struct kv_step {
    kv_action action = kv_action::get;
    std::uint64_t number = 0;
    std::string_view key = {};
    std::string_view value = {};

    [[nodiscard]] static kv_step putting(std::string_view key, std::string_view value, expiry ends) noexcept;
    [[nodiscard]] static kv_step expiring(std::string_view key, expiry ends) noexcept;

    void write(crdt::byte_writer& out) const;

    /// Throws crdt::decode_error.
    [[nodiscard]] static kv_step read(crdt::byte_reader& in) {
        constexpr auto action_max = static_cast<std::uint64_t>(kv_action::raise);
        return {static_cast<kv_action>(in.read_varint(action_max, "a step of a transaction")),
                in.read_varint(), in.read_string(), in.read_string()};
    }
};

[[nodiscard]] std::vector<std::byte> encode_kv_command(std::initializer_list<kv_step> steps);

/// Throws crdt::decode_error unless `data` is a well-formed command.
void validate_kv_command(std::span<const std::byte> data);

/// A reply holds all that the result needs, since kv::resolve() does not have the command.
struct kv_reply {
    /// Each comment names the meaning of `number`.
    enum class verdict : std::uint8_t {
        done,
        granted,  ///< the lease
        conflict, ///< the revision that was expected
        other_value,
        not_addable,
        lease_ended, ///< the lease
        too_large,   ///< the size of the items, up to the one that has exceeded the limit
    };

    verdict kind = verdict::done;
    std::uint64_t number = 0;
    /// See kv::receipt.
    std::string_view key = {};
    log_index found = {};
    std::vector<kv::item> items = {};

    /// True for the usual reply to a put. Without an offset, it is sent as no bytes, so that no node allocates one.
    [[nodiscard]] bool is_plain() const noexcept {
        return kind == verdict::done && found == kv::absent && items.empty();
    }

    /// `offset` is the difference between revisions and log indexes.
    [[nodiscard]] std::vector<std::byte> encode(std::uint64_t offset) const;
};

/// Awaits group::propose() or group::resolve(), and decodes the reply. Tries to settle an unknown outcome until
/// `patience` has passed since the start of the task.
[[nodiscard]] net::task<result<kv::receipt>>
await_kv_reply(hosted_group* in, net::task<result<receipt>> request, net::nanoseconds patience = {});

/// True if this node stops, was removed from the group, or applies no further entries.
[[nodiscard]] bool has_left_group(const hosted_group& in) noexcept;

} // namespace phoenix::replication::raft
