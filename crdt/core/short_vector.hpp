// A vector of small, trivially destructible values. Up to `Inline` elements need no heap memory.
//
// It has only the functions that this library needs, and compiles much faster than a general vector. Iterators are
// valid until the vector grows, is moved or is assigned to.
#pragma once

#include <algorithm>
#include <cstddef>
#include <memory>
#include <new>
#include <type_traits>
#include <utility>

namespace phoenix::crdt::detail {

template <class Value, std::size_t Inline>
class short_vector {
    static_assert(std::is_nothrow_copy_constructible_v<Value> && std::is_nothrow_copy_assignable_v<Value> &&
                  std::is_trivially_destructible_v<Value>);

public:
    using iterator = Value*;
    using const_iterator = const Value*;

    short_vector() noexcept {}

    short_vector(const short_vector& other) {
        if (other.size_ > Inline) {
            data_ = allocate(other.size_);
            capacity_ = other.size_;
        }
        append(other);
    }

    short_vector(short_vector&& other) noexcept { take(other); }

    short_vector& operator=(const short_vector& other) {
        if (this != &other) {
            *this = short_vector(other);
        }
        return *this;
    }

    short_vector& operator=(short_vector&& other) noexcept {
        if (this != &other) {
            release();
            take(other);
        }
        return *this;
    }

    ~short_vector() { release(); }

    [[nodiscard]] bool empty() const noexcept { return size_ == 0; }

    [[nodiscard]] std::size_t size() const noexcept { return size_; }

    [[nodiscard]] iterator begin() noexcept { return data_; }

    [[nodiscard]] const_iterator begin() const noexcept { return data_; }

    [[nodiscard]] iterator end() noexcept { return data_ + size_; }

    [[nodiscard]] const_iterator end() const noexcept { return data_ + size_; }

    [[nodiscard]] Value& operator[](std::size_t place) noexcept { return data_[place]; }

    [[nodiscard]] const Value& operator[](std::size_t place) const noexcept { return data_[place]; }

    [[nodiscard]] Value& back() noexcept { return data_[size_ - 1]; }

    /// `added` must not be an element of this vector. The same holds for insert().
    void push_back(const Value& added) {
        reserve(size_ + 1);
        std::construct_at(data_ + size_++, added);
    }

    iterator insert(const_iterator before, const Value& added) {
        const std::ptrdiff_t place = before - data_;
        push_back(added);
        std::copy_backward(data_ + place, end() - 1, end());
        data_[place] = added;
        return data_ + place;
    }

    /// Appends value-initialized elements until the vector has `size` elements.
    void grow_to(std::size_t size) {
        reserve(size);
        while (size_ < size) {
            std::construct_at(data_ + size_++);
        }
    }

    void truncate(const_iterator from) noexcept { size_ = static_cast<std::size_t>(from - data_); }

private:
    void reserve(std::size_t size) {
        if (size > capacity_) [[unlikely]] {
            move_to_heap(std::max(size, 2 * capacity_));
        }
    }

    [[gnu::noinline]] void move_to_heap(std::size_t capacity) {
        short_vector made;
        made.data_ = allocate(capacity);
        made.capacity_ = capacity;
        made.append(*this);
        *this = std::move(made);
    }

    [[nodiscard]] static Value* allocate(std::size_t capacity) {
        return static_cast<Value*>(::operator new(capacity * sizeof(Value)));
    }

    /// Precondition: there is room.
    void append(const short_vector& other) noexcept {
        for (const Value& each : other) {
            std::construct_at(data_ + size_++, each);
        }
    }

    /// Precondition: this vector is empty and uses no heap memory.
    void take(short_vector& other) noexcept {
        if (other.data_ == other.few_) [[likely]] {
            append(other);
        } else {
            data_ = other.data_;
            size_ = other.size_;
            capacity_ = other.capacity_;
            other.data_ = other.few_;
            other.capacity_ = Inline;
        }
        other.size_ = 0;
    }

    void release() noexcept {
        if (data_ != few_) [[unlikely]] {
            ::operator delete(data_);
            data_ = few_;
            capacity_ = Inline;
        }
        size_ = 0;
    }

    Value* data_ = few_;
    std::size_t size_ = 0;
    std::size_t capacity_ = Inline;

    union {
        Value few_[Inline];
    };
};

} // namespace phoenix::crdt::detail
