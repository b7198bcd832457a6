// A set of objects that are spread over the nodes by their keys. Any node can read and write any key.
//
//   using cart = crdt::or_set<std::string>;         // registered with the node, like any other type
//   placement::keyspace& carts = node.open_keyspace({.name = "carts", .shards = 64, .factor = 3});
//   const auto add = carts.define<cart, std::string>("add", [](auto set, const auto& item) { set.add(item); });
//   const auto written = co_await carts.update(add, "cart:17", "tea", consistency_level::majority, 1s);
//   const result<cart> found = co_await carts.read<cart>("cart:17", consistency_level::majority, 1s);
//   if (found) { std::cout << found.value.contains("tea"); }
//
// A write may be carried out by another node, so it consists of a named operation and an argument.
// A request is carried out by this node if it holds the key's shard, and otherwise by a linked replica. Levels count
// the replicas of that shard: docs/guides/keyspaces.md. Use a keyspace only on the loop's thread, and end all of its
// tasks before its node is destroyed.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/consistency_level.hpp>
#include <phoenix/replication/keyspace/placement_options.hpp>
#include <phoenix/replication/keyspace/placement_status.hpp>
#include <phoenix/replication/result.hpp>
#include <phoenix/replication/shard/store/object_store.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::replication::placement {

namespace detail {
class request_client;
class space_machine;
} // namespace detail

/// Carries out an operation, given the object's key and the encoded argument. Returns false if it may have changed
/// nothing.
using operation_body = std::function<bool(object_store&, std::string_view, std::span<const std::byte>)>;

/// A named change of objects of type T, which every node can carry out. Made by keyspace::define().
template <class T, class Argument>
class operation {
    friend class keyspace;

    explicit operation(std::uint64_t id) noexcept : id_(id) {}

    std::uint64_t id_;
};

class keyspace {
public:
    /// Called only by placement_service::add_space().
    keyspace(detail::space_machine& space, detail::request_client& client,
             std::map<std::uint64_t, operation_body>& operations) noexcept
        : space_(space), client_(client), operations_(operations) {}

    keyspace(const keyspace&) = delete;
    keyspace& operator=(const keyspace&) = delete;

    /// Defines an operation for all keyspaces of the node: `edit(editor, argument)` changes an object of type T. For
    /// types that order writes by time, `edit` may take a crdt::timestamp as its third parameter. Define the operation
    /// under the same name on all members before one of them uses it. `edit` runs once for each write, on one replica.
    /// If it throws, its changes stay, and the outcome is `unknown`. Throws errc::invalid_options if the name is in
    /// use.
    template <crdt::delta_crdt T, crdt::byte_value Argument, class Edit>
    [[nodiscard]] operation<T, Argument> define(const std::string& name, Edit edit) {
        return add_operation<T, Argument>(
            name, [edit](object_store& objects, std::string_view key, const Argument& argument) {
                objects.edit<T>(key, [&](auto editor) { call(edit, objects, editor, argument); });
            });
    }

    /// Like define(), for types without an editor: `change(state, self, argument)` changes the state, and returns the
    /// delta. It must not throw after it has changed the state.
    template <crdt::delta_crdt T, crdt::byte_value Argument, class Change>
    [[nodiscard]] operation<T, Argument> define_change(const std::string& name, Change change) {
        return add_operation<T, Argument>(
            name, [change](object_store& objects, std::string_view key, const Argument& argument) {
                objects.change<T>(key, [&](T& state, const crdt::replica_id& self) {
                    return call(change, objects, state, self, argument);
                });
            });
    }

    /// Applies an operation to the object of type T with this key, on one node. Waits until the write meets a level, or
    /// until `timeout` has passed. If the task is cancelled, the outcome is unknown. The task throws
    /// errc::invalid_options if the level needs more nodes than space_options::factor.
    ///
    /// The value names the replicas that have acknowledged the write. The errors are errc::level_not_met (unconfirmed),
    /// `unavailable`, `memory_full` or `invalid_request` (rejected), and `interrupted` (unknown).
    template <class T, class Argument>
    [[nodiscard]] net::task<result<acknowledgements>>
    update(operation<T, Argument> what, std::string key, const std::type_identity_t<Argument>& argument,
           consistency_level wanted, net::nanoseconds timeout) {
        return operate(what.id_, true, std::move(key), crdt::encode(argument), wanted, timeout);
    }

    /// Like update(), for an operation that only removes data. It is never rejected with errc::memory_full.
    template <class T, class Argument>
    [[nodiscard]] net::task<result<acknowledgements>>
    shrink(operation<T, Argument> what, std::string key, const std::type_identity_t<Argument>& argument,
           consistency_level wanted, net::nanoseconds timeout) {
        return operate(what.id_, false, std::move(key), crdt::encode(argument), wanted, timeout);
    }

    /// Like update(), but removes the content of the object, as far as the replica that carries it out has received it.
    /// Throws errc::unknown_type if T is not registered.
    template <crdt::removable T>
    [[nodiscard]] net::task<result<acknowledgements>> remove(std::string key, consistency_level wanted,
                                                             net::nanoseconds timeout) {
        return remove_object(types().at<T>(), std::move(key), wanted, timeout);
    }

    /// Returns a copy of an object, from a replica that has caught up with as many replicas as the level requires. The
    /// read is rejected if this takes longer than `timeout`, or if the object must come from another node and does not
    /// fit into a frame. The value is bottom then, and if the object does not exist. The errors are those of update().
    /// The task also throws errc::unknown_type if T is not registered.
    template <crdt::delta_crdt T>
    [[nodiscard]] net::task<result<T>> read(std::string key, consistency_level wanted,
                                            net::nanoseconds timeout) {
        auto found = co_await read_object(types().at<T>(), std::move(key), wanted, timeout);
        T value = found.value.empty() ? T() : crdt::decode<T>(found.value);
        co_return result<T>(std::move(found), std::move(value));
    }

    /// Returns the object in this node's copy of its shard, which may be incomplete (see status()). Returns null if
    /// there is no such copy or object. The result is valid until the caller is suspended. Throws errc::unknown_type.
    template <crdt::delta_crdt T>
    [[nodiscard]] const T* find_here(std::string_view key) const {
        const object_store* const objects = find_store(shard_of(key));
        return objects != nullptr ? objects->find<T>(key) : nullptr;
    }

    [[nodiscard]] const space_options& options() const noexcept;

    [[nodiscard]] std::uint32_t shard_of(std::string_view key) const noexcept;

    /// Like node::repair_now(), for this node's copies of this keyspace alone.
    void repair_now();

    [[nodiscard]] space_status status() const;

    /// Throws std::out_of_range unless `shard` is below space_options::shards.
    [[nodiscard]] shard_status status(std::uint32_t shard) const;

private:
    /// Calls `function`, with a timestamp as its last argument if it needs one.
    template <class Function, class... Arguments>
    static auto call(const Function& function, object_store& objects, Arguments&... arguments) {
        if constexpr (std::is_invocable_v<const Function&, Arguments&...>) {
            return function(arguments...);
        } else {
            return function(arguments..., objects.stamp());
        }
    }

    /// True if the object has local changes that are not in a batch yet.
    template <class T>
    [[nodiscard]] static bool has_delta(const object_store& objects, std::string_view key) {
        const stored_object* const found = objects.find_object(objects.types().at<T>(), key);
        return found != nullptr && !found->is_packed() && typed_object<T>::from(*found).has_delta();
    }

    template <class T, class Argument, class Body>
    [[nodiscard]] operation<T, Argument> add_operation(const std::string& name, Body body) {
        static_assert(!expirable<stored_type<T>>,
                      "placed objects do not expire: use a type of crdt/, without crdt::expiring");
        return operation<T, Argument>(add_operation(
            name, [body](object_store& objects, std::string_view key, std::span<const std::byte> argument) {
                const bool had_delta = has_delta<T>(objects, key);
                body(objects, key, crdt::decode<Argument>(argument));
                return !had_delta && has_delta<T>(objects, key);
            }));
    }

    /// Returns the id of the operation.
    [[nodiscard]] std::uint64_t add_operation(const std::string& name, operation_body body);

    using bytes = std::vector<std::byte>;

    [[nodiscard]] const type_registry& types() const;
    [[nodiscard]] const object_store* find_store(std::uint32_t shard) const;
    [[nodiscard]] net::task<result<acknowledgements>> operate(std::uint64_t id, bool may_add_data,
                                                              std::string key, bytes argument,
                                                              consistency_level wanted,
                                                              net::nanoseconds timeout);
    [[nodiscard]] net::task<result<acknowledgements>> remove_object(const object_type& type, std::string key,
                                                                    consistency_level wanted,
                                                                    net::nanoseconds timeout);
    /// The value is the encoded state in the latest version of the type, and has no bytes if there is no such object.
    [[nodiscard]] net::task<result<bytes>> read_object(const object_type& type, std::string key,
                                                       consistency_level wanted, net::nanoseconds timeout);

    detail::space_machine& space_;
    detail::request_client& client_;
    std::map<std::uint64_t, operation_body>& operations_;
};

} // namespace phoenix::replication::placement
