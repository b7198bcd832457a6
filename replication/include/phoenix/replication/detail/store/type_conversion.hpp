// The conversions between two successive versions of an object type. type_registry::add() creates them.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/detail/store/stored_object.hpp>
#include <phoenix/replication/detail/store/typed_object.hpp>

#include <cstddef>
#include <exception>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication {

class type_conversion {
public:
    explicit type_conversion(std::string shape) noexcept : previous_shape_(std::move(shape)) {}

    type_conversion(const type_conversion&) = delete;
    type_conversion& operator=(const type_conversion&) = delete;
    virtual ~type_conversion() = default;

    [[nodiscard]] const std::string& previous_shape() const noexcept { return previous_shape_; }

    /// These convert an encoded delta or state. They throw crdt::decode_error, and the errors of the conversions.
    [[nodiscard]] virtual std::vector<std::byte> from_previous(const crdt::byte_source& previous) const = 0;
    [[nodiscard]] virtual std::vector<std::byte> to_previous(std::span<const std::byte> latest) const = 0;

    /// False if the previous version cannot express a part of the object's state.
    [[nodiscard]] virtual bool fits_previous(const stored_object& object) const = 0;

    /// Takes the pending delta out of an object, so that the delta of the next change can be examined alone.
    [[nodiscard]] virtual std::unique_ptr<object_delta> begin_change(stored_object& object) const = 0;

    /// Puts that pending delta back. If the change can be sent in the previous version, adds its delta, and returns it
    /// in encoded form. Otherwise, the caller must undo the change of the state.
    [[nodiscard]] virtual std::optional<std::vector<std::byte>> end_change(stored_object& object,
                                                                           object_delta& earlier) const = 0;

private:
    std::string previous_shape_;
};

/// `Up` and `Down` convert whole states.
template <class T, class Previous, class Up, class Down>
class typed_conversion final : public type_conversion {
public:
    typed_conversion(std::string shape, Up up, Down down)
        : type_conversion(std::move(shape)), up_(std::move(up)), down_(std::move(down)) {}

private:
    std::vector<std::byte> from_previous(const crdt::byte_source& previous) const override {
        return crdt::encode(up_(crdt::decode<Previous>(previous)));
    }

    std::vector<std::byte> to_previous(std::span<const std::byte> latest) const override {
        return crdt::encode(down_(crdt::decode<T>(latest)));
    }

    bool fits_previous(const stored_object& object) const override {
        const state_view<T> state(object);
        return state->leq(up_(down_(*state)));
    }

    std::unique_ptr<object_delta> begin_change(stored_object& object) const override {
        std::unique_ptr<object_delta> earlier(new typed_delta<T>());
        std::swap(pending_of(object), static_cast<typed_delta<T>&>(*earlier).delta);
        return earlier;
    }

    std::optional<std::vector<std::byte>> end_change(stored_object& object,
                                                     object_delta& earlier) const override {
        T& pending = pending_of(object);
        const T delta = std::exchange(pending, std::move(static_cast<typed_delta<T>&>(earlier).delta));
        std::vector<std::byte> encoded = crdt::encode(delta);
        try {
            if (crdt::encode(up_(down_(delta))) != encoded) {
                return std::nullopt;
            }
        } catch (const std::exception&) {
            return std::nullopt;
        }
        pending.join(delta);
        return encoded;
    }

    [[nodiscard]] static T& pending_of(stored_object& object) {
        T* found = nullptr;
        static_cast<typed_object<T>&>(object).change([&](T& /*state*/, T& pending) { found = &pending; },
                                                     nullptr);
        return *found;
    }

    Up up_;
    Down down_;
};

} // namespace phoenix::replication
