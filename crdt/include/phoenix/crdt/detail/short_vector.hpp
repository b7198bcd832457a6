// A vector whose first `Inline` elements need no heap memory.
//
// It has only the functions that this library needs, and compiles much faster than a general vector. Unlike Boost's
// small_vector, it has the same layout in the library and in a program with another version of Boost. Iterators are
// valid until the vector grows, is moved or is assigned to.
#pragma once

#include <phoenix/crdt/memory.hpp>

#include <algorithm>
#include <cstddef>
#include <memory>
#include <new>
#include <type_traits>
#include <utility>

namespace phoenix::crdt::detail {

template <class Value, std::size_t Inline>
class short_vector {
    static constexpr bool moves_safely = std::is_nothrow_move_constructible_v<Value>;

public:
    using iterator = Value*;
    using const_iterator = const Value*;

    short_vector() noexcept {}

    short_vector(const short_vector& other) : short_vector() {
        if (other.size_ > Inline) {
            data_ = allocate(other.size_);
            capacity_ = other.size_;
        }
        for (const Value& each : other) {
            construct_last(each);
        }
    }

    short_vector(short_vector&& other) noexcept(moves_safely) : short_vector() { take(other); }

    short_vector& operator=(const short_vector& other) {
        if (this != &other) {
            *this = short_vector(other);
        }
        return *this;
    }

    short_vector& operator=(short_vector&& other) noexcept(moves_safely) {
        if (this != &other) {
            release();
            take(other);
        }
        return *this;
    }

    ~short_vector() {
        if (!empty() || data_ != few_) {
            release();
        }
    }

    [[nodiscard]] bool empty() const noexcept { return size_ == 0; }

    [[nodiscard]] std::size_t size() const noexcept { return size_; }

    [[nodiscard]] std::size_t capacity() const noexcept { return capacity_; }

    /// Raises the capacity to exactly `count`, unless it is that high already.
    void reserve(std::size_t count) {
        if (count > capacity_) {
            move_to_heap(count);
        }
    }

    [[nodiscard]] iterator begin() noexcept { return data_; }

    [[nodiscard]] const_iterator begin() const noexcept { return data_; }

    [[nodiscard]] iterator end() noexcept { return data_ + size_; }

    [[nodiscard]] const_iterator end() const noexcept { return data_ + size_; }

    [[nodiscard]] Value& operator[](std::size_t index) noexcept { return data_[index]; }

    [[nodiscard]] const Value& operator[](std::size_t index) const noexcept { return data_[index]; }

    [[nodiscard]] Value& back() noexcept { return data_[size_ - 1]; }

    [[nodiscard]] const Value& back() const noexcept { return data_[size_ - 1]; }

    [[nodiscard]] const Value& front() const noexcept { return data_[0]; }

    /// The arguments must not refer to an element of this vector. The same holds for push_back().
    template <class... Args>
    void emplace_back(Args&&... args) {
        make_room(size_ + 1);
        construct_last(std::forward<Args>(args)...);
    }

    void push_back(const Value& added) { emplace_back(added); }

    iterator insert(const_iterator before, Value added) {
        const auto index = static_cast<std::size_t>(before - data_);
        make_room(size_ + 1);
        if (index == size_) {
            construct_last(std::move(added));
        } else {
            construct_last(std::move(back()));
            std::move_backward(data_ + index, end() - 2, end() - 1);
            data_[index] = std::move(added);
        }
        return data_ + index;
    }

    void erase(const_iterator removed) {
        Value* const target = data_ + (removed - data_);
        truncate(std::move(target + 1, end(), target));
    }

    /// Appends value-initialized elements until the vector has `size` elements.
    void grow_to(std::size_t size) {
        make_room(size);
        while (size_ < size) {
            construct_last();
        }
    }

    void truncate(const_iterator from) noexcept {
        const auto kept = static_cast<std::size_t>(from - data_);
        std::destroy(data_ + kept, end());
        size_ = kept;
    }

    void clear() noexcept { truncate(data_); }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const {
        return (capacity_ > Inline ? heap_meter::block(capacity_ * sizeof(Value)) : 0) +
               meter.elements(*this);
    }

private:
    void make_room(std::size_t size) {
        if (size > capacity_) [[unlikely]] {
            move_to_heap(std::max(size, 2 * capacity_));
        }
    }

    [[gnu::noinline]] void move_to_heap(std::size_t capacity) {
        short_vector made;
        made.data_ = allocate(capacity);
        made.capacity_ = capacity;
        for (Value& each : *this) {
            made.construct_last(std::move_if_noexcept(each));
        }
        release();
        data_ = std::exchange(made.data_, made.few_);
        size_ = std::exchange(made.size_, 0);
        capacity_ = capacity;
    }

    [[nodiscard]] static Value* allocate(std::size_t capacity) {
        return std::allocator<Value>().allocate(capacity);
    }

    /// Precondition: there is room.
    template <class... Args>
    void construct_last(Args&&... args) {
        ::new (static_cast<void*>(data_ + size_)) Value(std::forward<Args>(args)...);
        ++size_;
    }

    /// Precondition: this vector is empty and uses no heap memory.
    void take(short_vector& other) noexcept(moves_safely) {
        if (other.data_ == other.few_) [[likely]] {
            for (Value& each : other) {
                construct_last(std::move(each));
            }
            other.clear();
        } else {
            data_ = other.data_;
            size_ = std::exchange(other.size_, 0);
            capacity_ = other.capacity_;
            other.data_ = other.few_;
            other.capacity_ = Inline;
        }
    }

    void release() noexcept {
        clear();
        if (data_ != few_) [[unlikely]] {
            std::allocator<Value>().deallocate(data_, capacity_);
            data_ = few_;
            capacity_ = Inline;
        }
    }

    Value* data_ = few_;
    std::size_t size_ = 0;
    std::size_t capacity_ = Inline;

    union {
        Value few_[Inline];
    };
};

} // namespace phoenix::crdt::detail
