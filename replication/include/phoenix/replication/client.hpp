// A client: a process that keeps a live copy of a cluster's objects and can change them, but is not a member.
//
//   replication::client client(loop, {.cluster = "tea", .secret = client_key, .members = {"peers.internal:7001"}});
//   children.spawn(client.run());
//   co_await client.caught_up();
//   const auto hits = client.open<counter>("hits");
//   const crdt::counter_operations::increment three{3};
//   const result<> written = co_await hits.update(three);
//   if (written) { std::cout << hits->value(); }         // includes the write
//
// A client needs no id, and nobody waits for it. docs/guides/writing-a-peer.md is the guide. Use it only on its
// loop's thread. Destroy it before the loop, but only after run() and its other tasks have ended.
//
// The member applies a client's operations to its own state, so a removal also removes data that the client has not
// seen yet. A slow client skips intermediate states. A current copy shows each node::batch() whole.
//
// In a keyspace, any member can serve the client, and levels count the replicas. A write begins when the client's
// previous write of that key has ended; writes of different keys have no order. If a replica fails in between, the next
// one may lack the previous write, unless that has met the level `all`. A member that is cut off from the replicas
// keeps serving the last states. The objects that its clients select must fit into serving_options::client_bytes_max,
// or it refuses or disconnects clients.
//
// Members must admit clients, with accept_client_reads() or accept_client_writes() (accept_clients.hpp).
#pragma once

#include <phoenix/codec/detail/generated/client.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/accept_clients.hpp>
#include <phoenix/replication/call_options.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/detail/store/object_patch.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/events.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/types.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::net {
class loop;
}

namespace phoenix::replication {

class format_catalog;
class member_list;

namespace detail {

class client_impl;

} // namespace detail

struct client_options {
    /// The `keyspace` with the fields of agents. Their keys have the form "worker.region/7".
    static constexpr const char* agent_fields = codec::client_subscribe::agent_fields;

    /// Name of the cluster, and its client_key_of() or its secret. The secret may be empty if `security` requires TLS.
    std::string cluster = {};
    std::string secret = {};
    /// At least one address, as in node_options::peers. The client tries them in turn, from a random one on.
    std::vector<std::string> members = {};
    /// The name of a keyspace, or `agent_fields`. The client then reads and writes there, instead of the ordinary
    /// objects.
    std::string keyspace = {};
    /// The objects of `keyspace` that the copy has: up to 1,024 keys, and in a keyspace up to 16 prefixes. The client
    /// can also write to other keys.
    std::vector<std::string> keys = {};
    std::vector<std::string> prefixes = {};
    /// The average time between two comparisons of the copy with the member's objects; 0 for none.
    net::nanoseconds repair_interval = std::chrono::minutes(5);
    /// The members' anti_entropy_options::method.
    repair_method repair = repair_method::tree_and_sketches;
    /// Asks for whole states instead of deltas, so that the copy has no tombstones but those of the member.
    bool whole_states = false;
    link_options links = {};
    /// With TLS, the certificate needs the URI phoenix://CLUSTER/client. A client watches no files.
    security_options security = {};
    /// Unstable, like node_options::tuning.
    client_tuning tuning = {};

    /// Throws errc::invalid_options with the name of the invalid field, or net::errc::invalid_endpoint.
    void validate() const;
};

struct client_status {
    /// The id of the linked member; 0 if there is none.
    node_id member = 0;
    /// True if the copy is complete, follows that member, and shows no part of a node::batch().
    bool is_current = false;
    std::size_t objects = 0;
    /// The bytes that have arrived on the present link.
    std::uint64_t received_bytes = 0;
    /// Counters since the start: complete copies, finished comparisons, and the objects that these have replaced.
    std::uint64_t copies = 0;
    std::uint64_t comparisons = 0;
    std::uint64_t repaired = 0;
    /// The reason why the last link or attempt has ended.
    std::string last_failure = {};
};

template <detail::checked_crdt T>
class client_object;

class client {
public:
    /// The copy has the objects of `types`, which may be only some of the cluster's types. Throws like
    /// client_options::validate(), or net::tls_errc::invalid_credentials.
    client(net::loop& owner, type_registry types, const client_options& options);

    /// A client with all types that the program opens (type_registry::with_opened_types).
    client(net::loop& owner, const client_options& options)
        : client(owner, type_registry().with_opened_types(), options) {}

    client(const client&) = delete;
    client& operator=(const client&) = delete;
    ~client();

    /// Keeps a link to one of the members, until the task is cancelled. Failures are logged and retried. Call once.
    [[nodiscard]] net::task<> run();

    /// Waits until client_status::is_current. Throws errc::stopping if run() ends first.
    [[nodiscard]] net::task<> caught_up();

    /// Returns a handle that is valid as long as the client. Throws errc::unknown_type if T is not registered.
    template <detail::checked_crdt T>
    [[nodiscard]] client_object<T> open(std::string key) {
        type_registry::declare_opened<T>();
        return client_object<T>(*this, std::move(key));
    }

    /// Like node::on_change_prefix(). `on_loaded` refers to the present copy, which is empty before caught_up().
    template <detail::checked_crdt T, class Callback>
    [[nodiscard]] subscription on_change_prefix(std::string prefix, Callback callback,
                                                std::function<void()> on_loaded = {}) {
        type_registry::declare_opened<T>();
        return detail::report(changes(), detail::events_of<stored_type<T>>(
                                             objects().types().at<stored_type<T>>(), std::move(prefix), true,
                                             std::move(callback), std::move(on_loaded)));
    }

    /// Like node::on_any_change(). A removed object is reported with an empty state.
    [[nodiscard]] subscription on_any_change(change_callback callback);

    /// Returns the member's time in microseconds since 1970, late by the delay of the link; 0 before the first link.
    [[nodiscard]] std::uint64_t cluster_time() const noexcept;

    /// Compares the copy with the member's objects as soon as it is current, and replaces those that differ. Does
    /// nothing with client_options::keyspace.
    void repair_now() noexcept;

    /// Uses other TLS credentials for later links. Throws like the constructor, and then changes nothing.
    void replace_credentials(const net::tls_credentials& credentials);

    [[nodiscard]] client_status status() const;

private:
    template <detail::checked_crdt T>
    friend class client_object;
    friend struct unstable;

    [[nodiscard]] net::task<result<>> write(codec::client_write message, const call_options& options);
    /// The copy, including expired objects. Valid until the caller is suspended.
    [[nodiscard]] const object_store& objects() const noexcept;
    [[nodiscard]] change_feed& changes() noexcept;
    /// Throws if the copy would lack this object even if it existed.
    void expect_followed(const object_type& type, const std::string& key) const;

    std::unique_ptr<detail::client_impl> impl_;
};

/// A typed handle on one object of a client. For a crdt::expiring<Value>, it reads and changes the inner Value.
///
/// A write is sent when its task is awaited. If the task is cancelled, the write may still be applied. A rejected
/// write has the error errc::unavailable if it may succeed later, errc::limit_exceeded if it is too large, and
/// errc::invalid_request otherwise. An unconfirmed one has errc::level_not_met, and an unknown one
/// net::errc::timed_out, errc::closed or errc::interrupted.
///
/// The level `local` is the member that applies the write. The timeout covers the wait for a link and for the level;
/// the member's answer may take link_options::silence_max longer. A client takes no token.
template <detail::checked_crdt T>
class client_object {
public:
    using value_type = detail::visible_type<T>;

    [[nodiscard]] const std::string& key() const noexcept { return key_; }

    /// Returns the state in the copy; bottom if the object is missing or has expired. Valid until the caller is
    /// suspended. Throws errc::invalid_request for a key outside the selection of client_options, and
    /// errc::unsupported_type if the member that has sent the copy does not know the type.
    [[nodiscard]] const value_type& read() const {
        static const value_type bottom;
        const stored_object* const found = owner_->objects().find_object(*type_, key_);
        if (found == nullptr) {
            owner_->expect_followed(*type_, key_);
        }
        const std::uint64_t now = owner_->cluster_time();
        if (found == nullptr || found->is_expired(now)) {
            return bottom;
        }
        const auto& state = typed_object<stored_type<T>>::from(owner_->objects().use(*found)).state();
        if constexpr (expirable<stored_type<T>>) {
            return state.at(now);
        } else {
            return state;
        }
    }

    [[nodiscard]] const value_type& operator*() const { return read(); }

    [[nodiscard]] const value_type* operator->() const { return &read(); }

    /// Like object::on_change(). After a switch to another member, it reports the difference between the two copies.
    /// `on_loaded` refers to the present copy, which is empty before client::caught_up(). Throws like read().
    template <class Callback>
    [[nodiscard]] subscription on_change(Callback callback, std::function<void()> on_loaded = {}) const {
        owner_->expect_followed(*type_, key_);
        if constexpr (std::is_invocable_v<Callback&, const value_type&>) {
            return detail::watch(
                owner_->changes(), *type_, key_,
                [handle = *this, call = std::move(callback)](const change&) mutable { call(handle.read()); },
                std::move(on_loaded));
        } else {
            return detail::report(owner_->changes(),
                                  detail::events_of<stored_type<T>>(*type_, key_, false, std::move(callback),
                                                                    std::move(on_loaded)));
        }
    }

    /// Lets the member apply an operation. The member replaces its timestamps, so they may be left empty.
    template <class Value = value_type>
    [[nodiscard]] net::task<result<>> update(const typename Value::operation& operation,
                                             const call_options& options = {}) const {
        return write({.operation = crdt::encode(operation)}, options);
    }

    /// These three act like the functions of object.hpp at the member. They succeed if there is no such object, and are
    /// rejected if the type does not support them.
    [[nodiscard]] net::task<result<>> remove(const call_options& options = {}) const {
        return write({.action = codec::client_action::remove}, options);
    }

    [[nodiscard]] net::task<result<>> expire_after(std::chrono::microseconds time,
                                                   const call_options& options = {}) const {
        const auto lifetime = std::clamp<std::int64_t>(time.count(), 0, codec::client_write::lifetime_us_max);
        return write(
            {.action = codec::client_action::expire, .lifetime_us = static_cast<std::uint64_t>(lifetime)},
            options);
    }

    [[nodiscard]] net::task<result<>> persist(const call_options& options = {}) const {
        return write({.action = codec::client_action::persist}, options);
    }

private:
    friend class client;

    client_object(client& owner, std::string key)
        : owner_(&owner), type_(&owner.objects().types().at<stored_type<T>>()), key_(std::move(key)) {}

    [[nodiscard]] net::task<result<>> write(codec::client_write message, const call_options& options) const {
        message.type = type_->id();
        message.key = key_;
        return owner_->write(std::move(message), options);
    }

    client* owner_;
    const object_type* type_;
    std::string key_;
};

} // namespace phoenix::replication
