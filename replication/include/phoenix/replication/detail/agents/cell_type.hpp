// The operations on cells (cell.hpp) whose callers need not know the type of the state.
#pragma once

#include <phoenix/crdt/detail/mark_retention.hpp>
#include <phoenix/replication/detail/agents/cell.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>

#include <cstddef>
#include <cstdint>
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

/// Returns what a removal leaves of a state outside of the store: bottom, except that a log keeps the marks by which
/// its readers learn of a gap.
template <class State>
[[nodiscard]] State marks_of([[maybe_unused]] const State& state) {
    if constexpr (crdt::detail::keeps_marks<State>) {
        State rest = state;
        static_cast<void>(rest.remove_all({}));
        return rest;
    }
    return State();
}

class cell_type {
public:
    struct summary {
        /// In cluster time.
        std::uint64_t deadline;
        /// Ignores the deadline.
        bool is_empty = true;
    };

    virtual ~cell_type() = default;

    /// Registers the type unless it is registered already. Returns its entry.
    virtual const object_type& register_in(type_registry& types, std::string name,
                                           std::uint32_t version) const = 0;

    /// The object may be packed.
    [[nodiscard]] virtual summary summarize(const stored_object& object) const = 0;

    [[nodiscard]] virtual bool has_delta(const stored_object& object) const = 0;

    [[nodiscard]] virtual const write_times& times(const stored_object& object) const = 0;

    /// Throws like object_store::edit().
    virtual void set_deadline(object_store& store, std::string_view key, std::uint64_t deadline) const = 0;

    [[nodiscard]] virtual bool leq(const stored_object& object, const stored_object& other) const = 0;

    /// True if the state is crdt::removable.
    [[nodiscard]] virtual bool is_removable() const noexcept = 0;

    [[nodiscard]] virtual bool is_empty(encoded_view state) const = 0;

    /// True if the state is, or has, a log.
    [[nodiscard]] virtual bool keeps_marks() const noexcept = 0;

    /// Like marks_of(), but returns no bytes for bottom.
    [[nodiscard]] virtual encoded_state marks_in(encoded_view state) const = 0;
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
        const state_view<cell<State>> found(object);
        return {found->deadline(), found->is_empty()};
    }

    [[nodiscard]] bool has_delta(const stored_object& object) const override {
        return typed_object<cell<State>>::from(object).has_delta();
    }

    [[nodiscard]] const write_times& times(const stored_object& object) const override {
        return cell_in(object).times();
    }

    void set_deadline(object_store& store, std::string_view key, std::uint64_t deadline) const override {
        store.edit<cell<State>>(
            key, [&](const typename cell<State>::editor& target) { target.set_deadline(deadline); });
    }

    [[nodiscard]] bool leq(const stored_object& object, const stored_object& other) const override {
        return cell_in(object).leq(cell_in(other));
    }

    [[nodiscard]] bool is_removable() const noexcept override { return crdt::removable<State>; }

    [[nodiscard]] bool is_empty(encoded_view state) const override {
        return is_empty_state(decode_state<State>(state));
    }

    [[nodiscard]] bool keeps_marks() const noexcept override { return crdt::detail::keeps_marks<State>; }

    [[nodiscard]] encoded_state marks_in([[maybe_unused]] encoded_view state) const override {
        if constexpr (crdt::detail::keeps_marks<State>) {
            if (const State marks = marks_of(decode_state<State>(state)); !crdt::is_bottom(marks)) {
                return crdt::encode(marks);
            }
        }
        return {};
    }
};

} // namespace phoenix::replication::agents::detail
