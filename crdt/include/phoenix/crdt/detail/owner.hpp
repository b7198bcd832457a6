// A pointer that owns its object, for the templates that each replicated type instantiates.
//
// std::unique_ptr instantiates a tuple and dozens of functions for each type, which costs more compile time than the
// container that uses it.
#pragma once

#include <cstddef>

namespace phoenix::crdt::detail {

/// The deletion is not inlined, since most pointers are null when they are destroyed.
struct plain_delete {
    template <class T>
    [[gnu::noinline]] static void destroy(T* object) noexcept {
        delete object;
    }
};

template <class T, class Delete = plain_delete>
class owner {
public:
    owner() = default;

    owner(std::nullptr_t) noexcept {}

    explicit owner(T* object) noexcept : object_(object) {}

    owner(owner&& other) noexcept : object_(other.release()) {}

    owner& operator=(owner&& other) noexcept {
        reset(other.release());
        return *this;
    }

    ~owner() {
        if (object_ != nullptr) {
            Delete::destroy(object_);
        }
    }

    [[nodiscard]] T* get() const noexcept { return object_; }

    [[nodiscard]] T& operator*() const noexcept { return *object_; }

    [[nodiscard]] T* operator->() const noexcept { return object_; }

    explicit operator bool() const noexcept { return object_ != nullptr; }

    [[nodiscard]] bool operator==(std::nullptr_t) const noexcept { return object_ == nullptr; }

    [[nodiscard]] T* release() noexcept {
        T* const released = object_;
        object_ = nullptr;
        return released;
    }

    void reset(T* object = nullptr) noexcept {
        T* const old = object_;
        object_ = object;
        if (old != nullptr) {
            Delete::destroy(old);
        }
    }

private:
    T* object_ = nullptr;
};

} // namespace phoenix::crdt::detail
