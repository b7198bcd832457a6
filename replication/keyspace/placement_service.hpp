// Placement: keeps each object on N of the M members, instead of on all of them.
//
//   using cart = crdt::or_set<std::string>;         // registered with the node, like any other type
//   placement::placement_service placed;
//   placement::keyspace& carts = placed.add_space({.name = "carts", .groups = 64, .factor = 3});
//   const auto add = placed.define<cart, std::string>("add", [](auto set, const auto& item) { set.add(item); });
//   replication::node self(loop, types, options);
//   self.add(placed);                               // on every member, before run()
//   const auto written = co_await carts.update(add, "cart:17", "tea", consistency_level::majority, 1s);
//
// A write may be carried out by another node, so it consists of a named operation and an argument. README.md describes
// moves, levels and the features that placed objects lack. Use the service only on the loop's thread.
#pragma once

#include <phoenix/replication/cluster/membership_client.hpp>
#include <phoenix/replication/core/protocol.hpp>
#include <phoenix/replication/keyspace/domain_settings.hpp>
#include <phoenix/replication/keyspace/keyspace.hpp>
#include <phoenix/replication/telemetry/metric_writer.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

namespace phoenix::replication::placement {

/// Carries out an operation, given the object's key and the encoded argument. Returns false if it may have changed
/// nothing.
using operation_body = std::function<bool(object_store&, std::string_view, std::span<const std::byte>)>;

class placement_service final : public protocol,
                                public domain_host,
                                public membership_client,
                                public telemetry::metric_source {
public:
    /// The service must outlive its node, and serves only one node. Throws errc::invalid_options.
    explicit placement_service(const placement_options& options = {});
    ~placement_service() override;

    /// Adds a key space, which lives as long as the service. Call it before node::run(), with equal options on all
    /// members. Throws errc::invalid_options if an option is invalid, or if the name is in use.
    keyspace& add_space(const space_options& options);

    /// Defines an operation for all key spaces: `edit(editor, argument)` changes an object of type T. For types that
    /// order writes by time, `edit` may take a crdt::timestamp as its third parameter. Define the operation under the
    /// same name on all members before one of them uses it. `edit` runs once for each write, on one holder. If it
    /// throws, its changes stay, and the outcome is `unknown`. Throws errc::invalid_options if the name is in use.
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

private:
    struct parts;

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
        return found != nullptr && static_cast<const typed_object<T>*>(found)->has_delta();
    }

    template <class T, class Argument, class Body>
    [[nodiscard]] operation<T, Argument> add_operation(const std::string& name, Body body) {
        static_assert(!expirable<T>, "placed objects do not expire: use the type without crdt::expiring");
        return operation<T, Argument>(add_operation(
            name, [body](object_store& objects, std::string_view key, std::span<const std::byte> argument) {
                const bool had_delta = has_delta<T>(objects, key);
                body(objects, key, crdt::decode<Argument>(argument));
                return !had_delta && has_delta<T>(objects, key);
            }));
    }

    /// Returns the id of the operation.
    [[nodiscard]] std::uint64_t add_operation(const std::string& name, operation_body body);

    [[nodiscard]] std::string_view name() const noexcept override { return "placement"; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;
    void configure(const domain_settings& node) override;
    void attach(const crdt::replica_id& self, const membership& others) override;
    void attach_detector(const failure_detector& detector) override;
    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;
    void tick(net::monotonic_time now, protocol_output& out) override;
    [[nodiscard]] net::monotonic_time next_tick() const noexcept override;
    [[nodiscard]] std::uint64_t bulk_window() const noexcept override;
    [[nodiscard]] bool delays_stop() const noexcept override;
    void set_leaving(leaving_step step) override;
    [[nodiscard]] std::string leaving_obstacle() const override;
    void write_metrics(telemetry::metric_writer& out) const override;

    /// Copies the node's identity, phase and members, and reassigns the groups if these have changed.
    void observe_node(net::monotonic_time now);

    const std::unique_ptr<parts> parts_;
    /// Both are null before attach().
    const crdt::replica_id* node_self_ = nullptr;
    const membership* others_ = nullptr;
};

} // namespace phoenix::replication::placement
