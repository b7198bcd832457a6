// The handler behind a pure_store: named objects of pure operation-based types (crdt/operation_log.hpp).
//
//   const auto objects = std::make_shared<causal::pure_objects<crdt::pure_counter>>();
//   causal::causal_service& ordered = node.open_causal(objects);
//   auto payload = objects->payload_of<crdt::pure_counter>("visits", crdt::counter_operations::increment{});
//   const result<> counted = ordered.publish(std::move(payload));
//   objects->find<crdt::pure_counter>("visits").value();
//
// Most programs use pure_store.hpp. This class is for handlers that have further operations of their own.
#pragma once

#include <phoenix/crdt/operation_log.hpp>
#include <phoenix/replication/handler.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <functional>
#include <map>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::replication::causal {

/// Optional callbacks, with the rules of a handler. `key` is valid during the call.
struct pure_callbacks {
    /// Called after an operation or a peer's state was applied to an object.
    std::function<void(std::string_view key)> changed = {};
    /// Called if a queued operation of this node was dropped.
    std::function<void(std::string_view key, const std::system_error& why)> dropped = {};
};

/// Returns the ids of the operations in a vector.
[[nodiscard]] crdt::causal_context dots_of(const crdt::version_vector& operations);

/// A type is identified by its position in `Types`, so all nodes must list the same types in the same order. A later
/// release of a program may append types, but must not use them until all nodes run that release.
template <class... Types>
class pure_objects final : public handler {
public:
    explicit pure_objects(pure_callbacks callbacks = {}) : callbacks_(std::move(callbacks)) {}

    /// Returns an empty log if the object has had no operation. Valid until the next call of a handler's function.
    template <class Type>
    [[nodiscard]] const Type& find(std::string_view key) const {
        const auto& of = std::get<table<Type>>(tables_);
        const auto found = of.objects.find(key);
        return found != of.objects.end() ? found->second : of.empty;
    }

    /// Encodes an operation for causal_service::publish().
    template <class Type>
    [[nodiscard]] static std::vector<std::byte> payload_of(std::string_view key,
                                                           const typename Type::operation& what) {
        static_assert((std::is_same_v<Type, Types> || ...), "expected one of the listed types");
        constexpr std::array is_type{std::is_same_v<Type, Types>...};
        crdt::byte_writer out;
        out.write_varint(static_cast<std::uint64_t>(std::ranges::find(is_type, true) - is_type.begin()));
        out.write_string(key);
        crdt::write_value(out, what);
        crdt::write_value(out, false); // replaced by prepare()
        return out.take();
    }

    void prepare(const crdt::replica_id& self, std::vector<std::byte>& payload) override {
        decode(payload, [&]<class Type>(table<Type>&, std::string_view key, const auto& what, bool) {
            payload.back() = find<Type>(key).prepare(self, what) ? std::byte{1} : std::byte{0};
        });
    }

    void deliver(const operation& delivered) override {
        decode(delivered.payload, [&](auto& of, std::string_view key, const auto& what, bool is_kept) {
            of.edit(key).effect(delivered.id(), dots_of(delivered.past), what, is_kept);
            if (callbacks_.changed) {
                callbacks_.changed(key);
            }
        });
    }

    void stabilize(const crdt::version_vector& stable) override {
        const crdt::causal_context dots = dots_of(stable);
        std::apply([&](auto&... of) { (of.compact(dots), ...); }, tables_);
    }

    [[nodiscard]] std::vector<std::byte> save_state() const override {
        crdt::byte_writer out;
        out.write_varint(sizeof...(Types));
        std::apply([&](const auto&... of) { (of.write(out), ...); }, tables_);
        return out.take();
    }

    void merge_state(std::span<const std::byte> state, const crdt::version_vector& /*covered*/) override {
        crdt::byte_reader in(state);
        const std::size_t count = in.read_count(1, "types");
        std::size_t position = 0;
        const auto has_next = [&] {
            return position++ < count;
        };
        // Everything is decoded before anything changes. Braces evaluate their elements in order.
        const std::tuple<table<Types>...> theirs{(has_next() ? table<Types>::read(in) : table<Types>())...};
        for (; position < count; ++position) {
            if (in.read_varint() != 0) {
                in.fail("objects of only the first " + std::to_string(sizeof...(Types)) + " types");
            }
        }
        in.expect_end();
        (std::get<table<Types>>(tables_).join(std::get<table<Types>>(theirs)), ...);
        if (callbacks_.changed) {
            std::apply([&](const auto&... of) { (of.for_each_key(callbacks_.changed), ...); }, theirs);
        }
    }

    void dropped(std::span<const std::byte> payload, const std::system_error& why) override {
        if (callbacks_.dropped) {
            decode(payload,
                   [&](auto&, std::string_view key, const auto&, bool) { callbacks_.dropped(key, why); });
        }
    }

private:
    template <class Type>
    struct table {
        [[nodiscard]] Type& edit(std::string_view key) {
            unstable.emplace(key);
            return objects[std::string(key)];
        }

        void compact(const crdt::causal_context& stable) {
            for (auto key = unstable.begin(); key != unstable.end();) {
                Type& object = objects.at(*key);
                object.compact(stable);
                key = stable.includes(object.context()) ? unstable.erase(key) : std::next(key);
            }
        }

        void join(const table& theirs) {
            for (const auto& [key, object] : theirs.objects) {
                edit(key).join(object);
            }
        }

        void for_each_key(const std::function<void(std::string_view)>& visit) const {
            for (const auto& [key, object] : objects) {
                visit(key);
            }
        }

        void write(crdt::byte_writer& out) const {
            out.write_varint(objects.size());
            for (const auto& [key, object] : objects) {
                out.write_string(key);
                object.write(out);
            }
        }

        [[nodiscard]] static table read(crdt::byte_reader& in) {
            table made;
            for (std::size_t left = in.read_count(2, "objects"); left > 0; --left) {
                const std::size_t at = in.position();
                std::string key(in.read_string());
                if (!made.objects.empty() && key <= made.objects.rbegin()->first) {
                    crdt::byte_reader::fail_at(at, "keys in ascending order, each once");
                }
                made.objects.emplace(std::move(key), Type::read_with_gaps(in));
            }
            return made;
        }

        std::map<std::string, Type, std::less<>> objects;
        /// The keys of all objects with operations that are not stable yet.
        std::set<std::string> unstable;
        Type empty;
    };

    /// Calls visit(table, key, operation, is_kept). Throws crdt::decode_error.
    template <class Visit>
    void decode(std::span<const std::byte> payload, const Visit& visit) {
        crdt::byte_reader in(payload);
        const std::uint64_t type = in.read_varint(sizeof...(Types) - 1, "the position of a type");
        const std::string_view key = in.read_string();
        const auto decode_as = [&]<class Type>(table<Type>& of) {
            const auto what = crdt::read_value<typename Type::operation>(in);
            const bool is_kept = crdt::read_value<bool>(in);
            in.expect_end();
            visit(of, key, what, is_kept);
        };
        std::uint64_t position = 0;
        std::apply([&](auto&... of) { ((position++ == type ? decode_as(of) : void()), ...); }, tables_);
    }

    pure_callbacks callbacks_;
    std::tuple<table<Types>...> tables_;
};

} // namespace phoenix::replication::causal
