// A set of objects that are spread over the nodes by their keys. Any node can read and write any key.
//
//   placement::keyspace& carts = placed.add_space({.name = "carts", .groups = 64, .factor = 3});
//   const auto written = co_await carts.update(add, "cart:17", "tea", consistency_level::majority, 1s);
//   const result<cart> found = co_await carts.read<cart>("cart:17", consistency_level::majority, 1s);
//   if (found) { std::cout << found.value.contains("tea"); }
//
// A request is carried out by this node if it holds the key's group, and otherwise by a linked holder. Levels count the
// holders of that group: README.md. Use a key space only on the loop's thread, after node::add(), and end all of its
// tasks before its service is destroyed.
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

/// A named change of objects of type T, which every node can carry out. Made by placement_service::define().
template <class T, class Argument>
class operation {
    friend class keyspace;
    friend class placement_service;

    explicit operation(std::uint64_t id) noexcept : id_(id) {}

    std::uint64_t id_;
};

class keyspace {
public:
    /// Called only by placement_service::add_space().
    keyspace(detail::space_machine& space, detail::request_client& client) noexcept
        : space_(space), client_(client) {}

    keyspace(const keyspace&) = delete;
    keyspace& operator=(const keyspace&) = delete;

    /// Applies an operation to the object of type T with this key, on one node. Waits until the write meets a level, or
    /// until `timeout` has passed. If the task is cancelled, the outcome is unknown. The task throws
    /// errc::invalid_options if the level is durable, or needs more nodes than space_options::factor.
    ///
    /// The value names the replicas that have acknowledged the write. The errors are errc::level_not_met (unconfirmed),
    /// `unavailable` or `invalid_request` (rejected), and `interrupted` (unknown).
    template <class T, class Argument>
    [[nodiscard]] net::task<result<acknowledgements>>
    update(operation<T, Argument> what, std::string key, const std::type_identity_t<Argument>& argument,
           consistency_level wanted, net::nanoseconds timeout) {
        return operate(what.id_, std::move(key), crdt::encode(argument), wanted, timeout);
    }

    /// Like update(), but removes the content of the object, as far as the holder that carries it out has received it.
    /// Throws errc::unknown_type if T is not registered.
    template <crdt::removable T>
    [[nodiscard]] net::task<result<acknowledgements>> remove(std::string key, consistency_level wanted,
                                                             net::nanoseconds timeout) {
        return remove_object(types().at<T>(), std::move(key), wanted, timeout);
    }

    /// Returns a copy of an object, from a holder that has caught up with as many holders as the level requires. The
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

    /// Returns the object in this node's copy of its group, which may be incomplete (see status()). Returns null if
    /// there is no such copy or object. The result is valid until the caller is suspended. Throws errc::unknown_type.
    template <crdt::delta_crdt T>
    [[nodiscard]] const T* find_here(std::string_view key) const {
        const object_store* const objects = find_store(group_of(key));
        return objects != nullptr ? objects->find<T>(key) : nullptr;
    }

    [[nodiscard]] const space_options& options() const noexcept;

    [[nodiscard]] std::uint32_t group_of(std::string_view key) const noexcept;

    [[nodiscard]] space_status status() const;

    /// Throws std::out_of_range unless `group` is below space_options::groups.
    [[nodiscard]] group_status status(std::uint32_t group) const;

private:
    using bytes = std::vector<std::byte>;

    [[nodiscard]] const type_registry& types() const;
    [[nodiscard]] const object_store* find_store(std::uint32_t group) const;
    [[nodiscard]] net::task<result<acknowledgements>> operate(std::uint64_t id, std::string key,
                                                              bytes argument, consistency_level wanted,
                                                              net::nanoseconds timeout);
    [[nodiscard]] net::task<result<acknowledgements>> remove_object(const object_type& type, std::string key,
                                                                    consistency_level wanted,
                                                                    net::nanoseconds timeout);
    /// The value is the encoded state in the latest version of the type, and has no bytes if there is no such object.
    [[nodiscard]] net::task<result<bytes>> read_object(const object_type& type, std::string key,
                                                       consistency_level wanted, net::nanoseconds timeout);

    detail::space_machine& space_;
    detail::request_client& client_;
};

} // namespace phoenix::replication::placement
