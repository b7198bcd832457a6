// The replication workloads, the sweep and the report of phoenix-bench, for a type and a write of your own.
//
//   int main(int argc, char** argv) {
//       return bench::run<replication::set<std::string>>(argc, argv, [](auto& guests, const bench::next_write& next) {
//           guests.update([&](auto set) { set.add(next.payload); });
//       });
//   }
//
// Start the program with `-s` on one machine, and with `-c HOST` on another. `--help` lists the workloads and all
// options, and docs/guides/benchmarking.md explains them. Link phoenix::bench.
#pragma once

#include <phoenix/replication/node.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

namespace phoenix::bench {

/// The arguments of one write. Valid during the call.
struct next_write {
    /// The number of the object, from 0. Only one node writes to an object.
    std::uint64_t object = 0;
    /// The number of earlier writes to this object.
    std::uint64_t number = 0;
    /// New random bytes, as many as --length says. The write may use all of them, some or none.
    const std::string& payload;
    /// The node that has the object, for example for node::stamp().
    replication::node& node;
};

namespace detail {

using write_function = std::function<void(const next_write&)>;

/// The operations that depend on the measured type.
struct erased_type {
    std::string name;
    void (*add)(replication::type_registry& types, replication::durability kept);
    const replication::object_type& (*find)(const replication::type_registry& types);
    /// Returns true if the object has local changes that are not in a batch yet.
    bool (*has_delta)(const replication::stored_object& object);
    std::function<write_function(replication::node& node, std::string_view key)> open;
    /// Empty if the payload of a write cannot be read from the object.
    std::function<std::string_view(const replication::change& change)> read_payload;
};

template <class T, class Write, class Read>
[[nodiscard]] erased_type erase_type(Write write, [[maybe_unused]] Read read) {
    static_assert(std::is_invocable_v<const Write&, replication::object<T>&, const next_write&>,
                  "run() expects a function such as [](auto& object, const bench::next_write& next) { ... }");
    using state = replication::stored_type<T>;
    erased_type type{
        .name = replication::default_name<T>(),
        .add = [](replication::type_registry& types, replication::durability kept) { types.add<T>(kept); },
        .find = [](const replication::type_registry& types) -> const replication::object_type& {
            return types.at<state>();
        },
        .has_delta = &replication::typed_object<state>::has_delta,
        .open = [write](replication::node& node, std::string_view key) -> write_function {
            return [write, object = node.open<T>(key)](const next_write& next) mutable {
                std::as_const(write)(object, next);
            };
        },
        .read_payload = {}};
    if constexpr (!std::is_null_pointer_v<Read>) {
        static_assert(!std::is_same_v<std::invoke_result_t<const Read&, const T&>, std::string>,
                      "run() expects `read` to return a std::string_view into the state, not a copy");
        type.read_payload = [read](const replication::change& change) -> std::string_view {
            return read(*change.state<T>());
        };
    }
    return type;
}

[[nodiscard]] int run_erased(int argc, char** argv, const erased_type& type);

} // namespace detail

/// Runs a server or a client, as the command line says, and returns the exit status. Prints errors instead of throwing
/// them. Call it from main(): it handles SIGINT and SIGTERM, ignores SIGPIPE, and raises the limit on open files.
///
/// Calls write(replication::object<T>& object, const next_write& next) for each write. The call must change the object.
/// Otherwise, nothing would be replicated, so the test fails. An exception fails the test, too.
///
/// The workloads `delta` and `cluster` must know which write has arrived. So each write also sets a small second
/// object, whose cost is part of the results. To avoid that cost, pass `read`: read(const T&) returns the payload of
/// the last write, or its first 16 bytes, as a std::string_view into the state. Payloads then have at least 16 bytes.
template <class T, class Write, class Read = std::nullptr_t>
[[nodiscard]] int run(int argc, char** argv, Write write, Read read = {}) {
    return detail::run_erased(argc, argv, detail::erase_type<T>(std::move(write), std::move(read)));
}

} // namespace phoenix::bench
