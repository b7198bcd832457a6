// UNSTABLE: the internals on which phoenix-peer is built. Any release may change this header and all that it includes.
//
//   replication::object_store& objects = replication::unstable::objects(node);
//
// The supported API checks each write. These functions do not: a wrong call can lose data on all nodes.
#pragma once

#include <phoenix/replication/node.hpp>

// The store, its index of deadlines, and the operations of keyspaces on it.
#include <phoenix/replication/detail/raw_keyspace.hpp>
#include <phoenix/replication/detail/store/deadline_index.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>

// The exceptions of a link that a peer has closed or refused.
#include <phoenix/replication/detail/close_reason.hpp>

// The texts of keys and nodes in messages: quote_key(), describe_nodes() and the like.
#include <phoenix/replication/detail/identity.hpp>

// The parts of the peer's own CRDT: a store behind a pointer, and large values without copies.
#include <phoenix/crdt/detail/boxed_store.hpp>
#include <phoenix/crdt/detail/buffer_builder.hpp>

#include <cstddef>
#include <functional>
#include <memory>
#include <string>

namespace phoenix::replication {

class client;

/// The only way to the private parts of a node, a keyspace or a client. Each result lives as long as the argument.
struct unstable {
    /// The ordinary objects. They are incomplete until node::until_directory_read() returns, and reads do not check that.
    [[nodiscard]] static object_store& objects(node& owner) noexcept { return owner.objects_; }

    [[nodiscard]] static const object_store& objects(const node& owner) noexcept { return owner.objects_; }

    /// The client's copy, including expired objects. Valid until the caller is suspended.
    [[nodiscard]] static const object_store& objects(const client& reader) noexcept;

    /// The keyspace without C++ types.
    [[nodiscard]] static raw_keyspace& raw(keyspace& space) noexcept { return raw_keyspace::of(space); }

    /// The presence entries of all rooms, with their values as bytes.
    [[nodiscard]] static std::shared_ptr<presence_registry> rooms(node& owner) { return owner.rooms(); }

    /// The allocator for large values. A running node releases unused buffers in steps.
    [[nodiscard]] static crdt::buffer_allocator& buffers(node& owner) noexcept;

    /// The log behind node_admin::recent_updates(). An operation_label for it costs no call into the library.
    [[nodiscard]] static update_log& updates(node& owner) noexcept;

    /// Sets a function that returns the bytes in use, for a program that enforces node_options::memory_max. The node then
    /// goes by this function when it hurries expiry and garbage collection. The program refuses writes, and calls
    /// object_store::note_growth() for each write that needs memory, even a refused one. The function is called on the
    /// loop's thread, and must be fast. With such a function, the node itself never throws errc::memory_full, but
    /// reports that it refuses writes above the limit.
    static void set_memory_gauge(node& owner, std::function<std::size_t()> gauge);

    /// True above three quarters of node_options::memory_max.
    [[nodiscard]] static bool is_memory_short(node& owner);

    /// Returns the cluster time up to which expired data may be removed: node_admin::stable_time(), or a later time while
    /// a member is absent and writes are about to be refused (object_store::note_growth).
    [[nodiscard]] static std::uint64_t expiry_time(node& owner);

    /// Asks the members for their times, so that node_admin::stable_time() advances within two calls instead of seconds.
    /// For a type that implements expiry by itself, while memory is short. Returns the time for the next call, or
    /// net::no_deadline if a member cannot be asked.
    [[nodiscard]] static net::monotonic_time hurry_stable_time(node& owner);
};

} // namespace phoenix::replication
