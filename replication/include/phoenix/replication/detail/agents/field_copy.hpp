// A copy of a field's value that follows patches (object_patch.hpp), in any tier. Events and views use it.
//
//   field_copy<T> copy;
//   subscription following = field_copy<T>::follow(field, [&](const shared_patch& next) { apply_patch(copy, *next); });
//
// A CRDT in the store gets the patches of its cell. All other patches carry a field_delta.
#pragma once

#include <phoenix/replication/detail/agents/field_base.hpp>
#include <phoenix/replication/detail/agents/slot_of.hpp>
#include <phoenix/replication/detail/store/object_patch.hpp>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>
#include <variant>

namespace phoenix::replication::agents::detail {

using replication::detail::no_expiry;
using replication::detail::object_patch;
using replication::detail::patch_callback;

/// A field's value, or a delta of a CRDT in the tier `local`.
struct field_delta : object_delta {
    /// The cluster time from which the field is empty; 0 if it is empty already.
    std::uint64_t end = 0;
};

/// The steps of making patches that depend on the field's type.
struct patch_maker {
    /// Copies the value, or makes an empty one if `source` is null. Throws like a read.
    std::unique_ptr<field_delta> (*copy)(field_slot& slot, const field_source* source,
                                         std::uint64_t end) = nullptr;
    /// These two are null for a plain value. `delta` has the field's type.
    void (*join)(field_delta& target, const void* delta) = nullptr;
    std::unique_ptr<object_delta> (*copy_cell)(const stored_object& cell) = nullptr;
};

/// See field_copy::follow().
[[nodiscard]] subscription follow_field(const field_base& field, const patch_maker& maker,
                                        patch_callback callback, std::function<void()> on_loaded);

/// See field_copy::refresh().
[[nodiscard]] net::task<> refresh_agreed(std::shared_ptr<field_slot> slot, net::nanoseconds timeout);

template <class T>
struct copied_cell : std::type_identity<std::monostate> {};

template <crdt::delta_crdt T>
struct copied_cell<T> : std::type_identity<cell<T>> {};

template <class T>
class field_copy {
public:
    /// A plain value keeps its unknown members, since a client of a later release may know them.
    using content = std::conditional_t<mergeable<T>, T, crdt::value_slot<T>>;

    /// Subscribes to patches that start from an empty copy, and keeps the field open. Calls `on_loaded`, if given,
    /// after the patch with the value that this node holds, if there is one.
    [[nodiscard]] static subscription follow(const field_base& field, patch_callback callback,
                                             std::function<void()> on_loaded = {}) {
        patch_maker maker{.copy = &copy_value};
        if constexpr (mergeable<T>) {
            maker.join = [](field_delta& target, const void* delta) {
                static_cast<value_delta&>(target).value.join(*static_cast<const T*>(delta));
            };
            maker.copy_cell = &replication::detail::snapshot_of<cell<T>>;
        }
        return follow_field(field, maker, std::move(callback), std::move(on_loaded));
    }

    [[nodiscard]] static bool is_agreed(const field_base& field) {
        return field_access::bound_slot(field)->where() == tier::consensus;
    }

    /// Waits until this node has a copy of a consensus field, or has caught up with its peers. Then brings the copy up
    /// to date, if a leader is known and answers within half of the timeout.
    [[nodiscard]] static net::task<> refresh(const field_base& field, net::nanoseconds timeout) {
        return refresh_agreed(field_access::bound_slot(field), timeout);
    }

    [[nodiscard]] const content& kept_value() const {
        if constexpr (mergeable<T>) {
            return is_in_cell_ ? cell_.state() : value_;
        } else {
            return value_;
        }
    }

    // --- Overloads of the functions in object_patch.hpp.

    [[nodiscard]] friend const T& value_in(const field_copy& copy) { return copy.kept_value(); }

    [[nodiscard]] friend std::uint64_t end_of(const field_copy& copy) {
        if constexpr (mergeable<T>) {
            if (replication::detail::end_of(value_in(copy)) == 0) {
                return 0;
            }
            return copy.is_in_cell_ ? copy.cell_.deadline() : copy.end_;
        } else {
            return copy.end_;
        }
    }

    [[nodiscard]] friend bool has_conflict(const field_copy& copy) noexcept {
        return copy.ticket_.has_value();
    }

    friend void apply_patch(field_copy& copy, const object_patch& patch) { copy.apply(patch); }

    [[nodiscard]] friend std::optional<replication::detail::event_diff<T>>
    apply_and_diff(field_copy& copy, const object_patch& patch) {
        if constexpr (mergeable<T>) {
            if (!patch.is_replacement) {
                return replication::detail::unless_empty(copy.join_and_diff(patch));
            }
        }
        field_copy next;
        next.apply(patch);
        const field_copy before = std::exchange(copy, std::move(next));
        if constexpr (mergeable<T>) {
            return replication::detail::unless_empty(crdt::diff_between(value_in(before), value_in(copy)));
        } else if (before.ticket_ != copy.ticket_ ||
                   crdt::encode(value_in(before)) != crdt::encode(value_in(copy))) {
            return crdt::value_diff<T>{value_in(before), value_in(copy)};
        } else {
            return std::nullopt;
        }
    }

private:
    struct value_delta final : field_delta {
        content value = content();
        std::optional<std::uint64_t> ticket;
    };

    [[nodiscard]] static std::unique_ptr<field_delta> copy_value(field_slot& slot, const field_source* source,
                                                                 std::uint64_t end) {
        auto made = std::make_unique<value_delta>();
        if (const T* const value =
                source != nullptr ? static_cast<slot_of<T>&>(slot).value(*source) : nullptr) {
            if constexpr (mergeable<T>) {
                made->value = *value;
            } else {
                made->value = static_cast<slot_of<T>&>(slot).kept_value(*source);
            }
            made->end = end;
            if (const std::optional<field_conflict> open = slot.conflict(*source)) {
                made->ticket = open->ticket;
            }
        }
        return made;
    }

    /// Returns null for a patch of the cell.
    [[nodiscard]] static const value_delta* value_delta_in(const object_patch& patch) noexcept {
        return dynamic_cast<const value_delta*>(patch.delta.get());
    }

    void apply(const object_patch& patch) {
        const value_delta* const delta = value_delta_in(patch);
        if (patch.is_replacement) {
            is_in_cell_ = delta == nullptr;
            cell_ = cell_state();
            value_ = delta != nullptr ? delta->value : content();
            ticket_ = delta != nullptr ? delta->ticket : std::nullopt;
        }
        end_ = delta != nullptr ? delta->end : 0;
        if constexpr (mergeable<T>) {
            if (delta == nullptr) {
                replication::detail::apply_patch(cell_, patch);
            } else if (!patch.is_replacement) {
                value_.join(delta->value);
            }
        }
    }

    [[nodiscard]] auto join_and_diff(const object_patch& patch) {
        if (const value_delta* const delta = value_delta_in(patch)) {
            end_ = delta->end;
            return crdt::join_and_diff(value_, delta->value);
        }
        auto difference =
            patch.delta != nullptr ? cell_.join_and_diff(patch.state<cell_state>()) : crdt::diff<T>();
        if (patch.then) {
            replication::detail::apply_cleanup(cell_, *patch.then);
        }
        return difference;
    }

    using cell_state = typename copied_cell<T>::type;

    /// Invariant: `cell_` is empty if this is false, and `value_` is empty otherwise.
    bool is_in_cell_ = false;
    cell_state cell_;
    content value_ = content();
    std::uint64_t end_ = 0;
    /// That of the open conflict, if there is one.
    std::optional<std::uint64_t> ticket_;
};

} // namespace phoenix::replication::agents::detail
