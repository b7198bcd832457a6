// A keyspace without C++ types, for layers on top of keyspaces. Its operations work on the store of a shard.
//
//   raw_keyspace& raw = raw_keyspace::of(space);
//   const std::uint64_t id = raw.define_raw("move", [](const operation_call& call) { ... });
//   const auto moved = co_await raw.call_raw(id, operation_kind::update, key, argument, level, timeout, extras);
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/object.hpp>
#include <phoenix/replication/result.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::detail {
class shard;
}

namespace phoenix::replication {

class keyspace;

namespace detail {
class keyspace_clients;
class request_client;
class keyspace_machine;
class watch_client;
struct service_state;

/// Copies the value of an object to the reader of a keyspace.
using value_copier = std::function<void(const stored_object&)>;
} // namespace detail

/// State that a program keeps beside one copy of a shard, such as an index of the objects. See
/// raw_keyspace::set_companions().
class shard_companion {
public:
    virtual ~shard_companion() = default;

    /// Removes expired data, for a type that implements expiry by itself. All copies have every change that was made
    /// before `stable_time`. Called within a second of each change, and repeatedly while a deadline has passed, even if
    /// the shard was idle. Returns the earliest remaining deadline, nothing if there is none, or 0 to be called again
    /// in the next turn of the loop. All times are cluster times in microseconds. While `is_memory_short`, the calls
    /// are more frequent, and a copy should not leave the work to the others.
    [[nodiscard]] virtual std::optional<std::uint64_t> sweep(std::uint64_t stable_time,
                                                             bool is_memory_short) = 0;
};

using companion_factory = std::function<std::unique_ptr<shard_companion>(object_store&)>;

/// The parts of a request besides its level and its timeout.
struct raw_options {
    /// See call_options::token. If no replica reaches the token, the request is rejected like node::reach().
    causal_token* token = nullptr;
    /// These two are the parts of an `expiry`.
    std::optional<std::chrono::microseconds> lifetime = {};
    bool keeps_deadline = false;
    /// See keyspace_operation::preferring().
    node_id preferred = 0;
    /// Makes a listing or an operation use this shard, whatever the key. It must be below keyspace_options::shards.
    std::optional<std::uint32_t> shard = {};
};

/// The input of an operation on the replica that carries it out.
struct operation_call {
    /// The shard. An operation may use all keys that have the same tag as `key`.
    object_store& objects;
    change_feed& changes;
    std::string_view key;
    std::span<const std::byte> argument;
    std::optional<std::chrono::microseconds> lifetime;
    /// Null unless raw_keyspace::set_companions() was called.
    shard_companion* companion = nullptr;
    /// See raw_options.
    bool keeps_deadline = false;
};

struct operation_effect {
    /// False if the operation may have changed nothing. Its level then covers everything that the replica has.
    bool has_own_delta = false;
    /// The result for the caller.
    std::vector<std::byte> value = {};
    /// Makes a write also wait for the disk of the replica that has carried it out, if there is one.
    bool awaits_disk = false;
};

struct operation_reply {
    acknowledgements acknowledged = {};
    std::vector<std::byte> value = {};
};

/// Returns the result of an operation. If that is malformed, the outcome is `unknown`.
template <class Reply>
[[nodiscard]] result<Reply> decode_reply(const result<operation_reply>& reply,
                                         crdt::unknown_members unknown = crdt::unknown_members::refuse) {
    try {
        const bool has_value = reply || reply.outcome == outcome::unconfirmed;
        return {reply, has_value ? crdt::decode<Reply>(reply.value.value, unknown) : Reply()};
    } catch (const crdt::decode_error& e) {
        return result<>::unknown(
            errc::protocol_violation,
            std::string("expected that the replica's operation has the same type of result: ") + e.what());
    }
}

using operation_body = std::function<operation_effect(const operation_call&)>;

/// Ordered from the strongest effect to the weakest.
enum class operation_kind : std::uint8_t {
    update,
    shrink, ///< a write that only removes data
    query,  ///< a read, which runs once its level is met, and may run on several replicas
};

/// The private base of `keyspace`.
class raw_keyspace {
public:
    [[nodiscard]] static raw_keyspace& of(keyspace& space) noexcept;
    [[nodiscard]] static const raw_keyspace& of(const keyspace& space) noexcept;

    raw_keyspace(const raw_keyspace&) = delete;
    raw_keyspace& operator=(const raw_keyspace&) = delete;

    /// Returns the id of the operation. If `body` throws before it has changed an object, the call is rejected.
    [[nodiscard]] std::uint64_t define_raw(const std::string& name, operation_body body);

    /// Gives each copy on this node a companion, whether the copy is new, has moved here or was restored from disk. The
    /// store may have objects already. A companion is destroyed before its store, at the latest with the node. Call
    /// this once, right after the keyspace was opened.
    void set_companions(companion_factory factory);

    [[nodiscard]] net::task<result<operation_reply>>
    call_raw(std::uint64_t id, operation_kind kind, std::string key, std::vector<std::byte> argument,
             consistency_level wanted, net::nanoseconds timeout, raw_options extras);

    [[nodiscard]] net::task<result<acknowledgements>> remove_raw(const object_type& type, std::string key,
                                                                 consistency_level wanted,
                                                                 net::nanoseconds timeout,
                                                                 raw_options extras);

    /// The value is the encoded state in the latest version of the type; empty if the object is absent or has expired.
    [[nodiscard]] net::task<result<std::vector<std::byte>>> read_raw(const object_type& type, std::string key,
                                                                     consistency_level wanted,
                                                                     net::nanoseconds timeout,
                                                                     raw_options extras);

    [[nodiscard]] net::task<result<key_page>> list_raw(const object_type* type, std::string prefix,
                                                       std::optional<std::string> after, std::size_t limit,
                                                       consistency_level wanted, net::nanoseconds timeout,
                                                       raw_options extras);

    /// Calls `callback` with the present state, which may be bottom, and then after changes and at the deadline.
    [[nodiscard]] subscription watch_raw(const object_type& type, std::string key, change_callback callback);

    /// Subscribes to patches. For a single key, too, they start from bottom, and `on_loaded` is called. A request for
    /// events needs no `callback`.
    [[nodiscard]] subscription follow(replication::detail::follow_request request,
                                      replication::detail::patch_callback callback);

    /// Returns the store with the copies that follow() reports on.
    [[nodiscard]] const object_store& followed_objects();

    /// Returns this node's copy of a shard if it serves it, and otherwise null. Valid until the caller is suspended.
    [[nodiscard]] replication::detail::shard* serving_copy(std::uint32_t shard);

    /// Waits until this node's copy of a shard has reached `seen`, or no longer serves. Otherwise, the result is
    /// `rejected`, with errc::invalid_token or net::errc::timed_out.
    [[nodiscard]] net::task<result<>> reach(std::uint32_t shard, causal_token seen,
                                            net::monotonic_time deadline);

    /// True if each replica of each shard has an open copy, whether it serves or not.
    [[nodiscard]] bool has_opened_everywhere() const;

    /// Returns the companion of this node's copy, if the caller may carry out an operation there at once, in place of a
    /// call_raw() at the level `local` with the token `seen`. Otherwise returns null. The operation must not need
    /// operation_effect::awaits_disk. The result is valid until the caller is suspended.
    ///
    /// A token for each write would close a batch for each write. So `seen` stays behind until end_visit(), which
    /// must precede any other use of its part for this shard. `incarnation` identifies the copy meanwhile: pass 0 at
    /// first, and then the value that this function has set.
    [[nodiscard]] shard_companion* visit(std::uint32_t shard, operation_kind kind, const causal_token& seen,
                                         std::uint64_t& incarnation);

    /// Makes `seen` name all that the visit has read or written, even if the copy has been freed since.
    void end_visit(std::uint32_t shard, causal_token& seen, std::uint64_t incarnation);

    /// True if the disk of this node has trouble, so that other replicas carry out the writes to a shard.
    [[nodiscard]] bool passes_writes_on(std::uint32_t shard) const;

    /// Returns the argument of causal_token::part() for a shard.
    [[nodiscard]] std::uint64_t token_part(std::uint32_t shard) const noexcept;

    /// Returns a token for the writes that this node's subscribers may have seen in the key's shard.
    [[nodiscard]] causal_token watched_token(std::string_view key) const;

private:
    friend class keyspace;
    friend class detail::keyspace_clients;

    raw_keyspace(detail::service_state& shared, detail::keyspace_machine& space,
                 detail::request_client& client, detail::watch_client& watches) noexcept
        : shared_(shared), space_(space), client_(client), watches_(watches) {}

    ~raw_keyspace() = default;

    [[nodiscard]] static net::task<result<acknowledgements>>
    acknowledgements_of(net::task<result<operation_reply>> write);

    detail::service_state& shared_;
    detail::keyspace_machine& space_;
    detail::request_client& client_;
    detail::watch_client& watches_;
};

} // namespace phoenix::replication
