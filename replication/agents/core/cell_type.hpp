// The operations on cells (cell.hpp) whose callers need not know the type of the state.
#pragma once

#include <phoenix/replication/agents/core/cell.hpp>
#include <phoenix/replication/shard/store/object_store.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication::agents::detail {

/// A state in the form of crdt::encode(). No bytes stand for bottom.
using encoded_state = std::vector<std::byte>;
using encoded_view = std::span<const std::byte>;

[[nodiscard]] inline encoded_view view_of(std::string_view text) noexcept {
    return std::as_bytes(std::span(text));
}

[[nodiscard]] inline std::string_view text_of(encoded_view bytes) noexcept {
    return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

template <class State>
[[nodiscard]] State decode_state(encoded_view bytes) {
    return bytes.empty() ? State() : crdt::decode<State>(bytes);
}

class cell_type {
public:
    struct summary {
        std::optional<tier_epoch> mark;
        /// In cluster time.
        std::uint64_t deadline;
    };

    virtual ~cell_type() = default;

    /// Registers the type unless it is registered already. Returns its entry.
    virtual const object_type& register_in(type_registry& types, std::string name,
                                           std::uint32_t version) const = 0;

    [[nodiscard]] virtual summary summarize(const stored_object& object) const = 0;

    [[nodiscard]] virtual bool has_delta(const stored_object& object) const = 0;

    /// Joins a state into a cell, and raises the cell's mark, in one local change. Throws like object_store::edit().
    virtual void join(object_store& store, std::string_view key, encoded_view state,
                      const std::optional<tier_epoch>& mark) const = 0;

    /// Returns the join of `state` and the cell's state; nothing if that equals `state`.
    [[nodiscard]] virtual std::optional<encoded_state> extend(encoded_view state,
                                                              const stored_object& object) const = 0;
};

template <crdt::delta_crdt State>
class cell_type_of final : public cell_type {
public:
    [[nodiscard]] static const cell<State>& cell_in(const stored_object& object) noexcept {
        return typed_object<cell<State>>::from(object).state();
    }

    const object_type& register_in(type_registry& types, std::string name,
                                   std::uint32_t version) const override {
        if (types.find<cell<State>>() == nullptr) {
            // Fields with different policies share the type. Each field refuses a full disk by itself.
            types.add<cell<State>>(std::move(name), version, durability::memory);
        }
        return types.at<cell<State>>();
    }

    [[nodiscard]] summary summarize(const stored_object& object) const override {
        return {cell_in(object).mark(), cell_in(object).deadline()};
    }

    [[nodiscard]] bool has_delta(const stored_object& object) const override {
        return typed_object<cell<State>>::from(object).has_delta();
    }

    void join(object_store& store, std::string_view key, encoded_view state,
              const std::optional<tier_epoch>& mark) const override {
        const auto added = decode_state<State>(state);
        store.edit<cell<State>>(key, [&](const typename cell<State>::editor& target) {
            if (!state.empty()) {
                target.change(0, cell<State>::never, [&](State& mine, State& delta) {
                    mine.join(added);
                    delta.join(added);
                });
            }
            if (mark) {
                target.raise_mark(*mark);
            }
        });
    }

    [[nodiscard]] std::optional<encoded_state> extend(encoded_view state,
                                                      const stored_object& object) const override {
        auto joined = decode_state<State>(state);
        if (cell_in(object).state().leq(joined)) {
            return std::nullopt;
        }
        joined.join(cell_in(object).state());
        return crdt::encode(joined);
    }
};

} // namespace phoenix::replication::agents::detail
