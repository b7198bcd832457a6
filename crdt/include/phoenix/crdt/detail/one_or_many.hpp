// A vector that uses no heap memory until it has a second element; most deltas need only one.
//
// With at most one element, the vector is nearly as fast to construct, move and destroy as the element itself.
#pragma once

#include <phoenix/crdt/detail/owner.hpp>
#include <phoenix/crdt/memory.hpp>

#include <algorithm>
#include <concepts>
#include <cstddef>
#include <memory>
#include <new>
#include <utility>

namespace phoenix::crdt::detail {

template <std::default_initializable Value>
class one_or_many {
public:
    using value_type = Value;
    using iterator = Value*;
    using const_iterator = const Value*;

    one_or_many() = default;

    one_or_many(const one_or_many& other)
        : one_(other.one_), many_(other.many_ ? other.many_->copy() : nullptr), has_one_(other.has_one_) {}

    one_or_many(one_or_many&& other) noexcept
        : one_(std::move(other.one_)), many_(std::move(other.many_)),
          has_one_(std::exchange(other.has_one_, false)) {}

    one_or_many& operator=(const one_or_many& other) {
        if (this != &other) {
            *this = one_or_many(other);
        }
        return *this;
    }

    one_or_many& operator=(one_or_many&& other) noexcept {
        one_ = std::move(other.one_);
        many_ = std::move(other.many_);
        has_one_ = std::exchange(other.has_one_, false);
        return *this;
    }

    ~one_or_many() = default;

    [[nodiscard]] std::size_t size() const noexcept { return many_ ? many_->size : has_one_; }

    [[nodiscard]] bool empty() const noexcept { return size() == 0; }

    [[nodiscard]] iterator begin() noexcept { return many_ ? many_->data : &one_; }

    [[nodiscard]] const_iterator begin() const noexcept { return many_ ? many_->data : &one_; }

    [[nodiscard]] iterator end() noexcept { return begin() + size(); }

    [[nodiscard]] const_iterator end() const noexcept { return begin() + size(); }

    /// The element that is stored inline; null if the vector is empty or uses the heap.
    [[nodiscard]] Value* only() noexcept { return has_one_ ? &one_ : nullptr; }

    [[nodiscard]] const Value* only() const noexcept { return has_one_ ? &one_ : nullptr; }

    [[nodiscard]] Value& operator[](std::size_t index) noexcept { return begin()[index]; }

    [[nodiscard]] const Value& operator[](std::size_t index) const noexcept { return begin()[index]; }

    [[nodiscard]] Value& front() noexcept { return *begin(); }

    [[nodiscard]] const Value& front() const noexcept { return *begin(); }

    [[nodiscard]] Value& back() noexcept { return end()[-1]; }

    [[nodiscard]] const Value& back() const noexcept { return end()[-1]; }

    [[gnu::always_inline]] Value& grow() {
        if (!many_ && !has_one_) [[likely]] {
            has_one_ = true;
            return one_;
        }
        return grow_many();
    }

    void push_back(Value added) { grow() = std::move(added); }

    /// Reserves memory, so that growing up to this size cannot throw.
    void reserve(std::size_t elements) {
        if (elements > 1 || many_) {
            list& all = spread();
            if (all.capacity < elements) {
                all.reallocate(std::max(elements, 2 * all.capacity));
            }
        }
    }

    /// Frees unused memory. Does nothing if that fails.
    void shrink_to_fit() {
        if (many_ && many_->size < many_->capacity) {
            try {
                many_->reallocate(many_->size);
            } catch (const std::bad_alloc&) {
                // The elements stay where they are.
            }
        }
    }

    [[nodiscard]] std::size_t capacity() const noexcept { return many_ ? many_->capacity : 1; }

    void append(const one_or_many& added) {
        reserve(size() + added.size());
        for (const Value& each : added) {
            push_back(each);
        }
    }

    void insert(const_iterator before, Value added) {
        const auto index = before - begin();
        grow();
        std::move_backward(begin() + index, end() - 1, end());
        begin()[index] = std::move(added);
    }

    void erase(const_iterator from, const_iterator to) {
        if (from == to) {
            return;
        }
        if (many_) {
            many_->truncate(std::move(begin() + (to - begin()), end(), begin() + (from - begin())));
        } else {
            clear();
        }
    }

    void pop_back() {
        if (many_) {
            many_->truncate(end() - 1);
        } else {
            clear();
        }
    }

    void clear() noexcept {
        many_.reset();
        one_ = Value();
        has_one_ = false;
    }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const {
        return many_ ? heap_meter::block(sizeof(list)) + heap_meter::block(capacity() * sizeof(Value)) +
                           meter.elements(*this)
                     : meter(one_);
    }

private:
    /// The elements on the heap. A std::vector would take several times as long to compile, for each type of entry.
    struct list {
        explicit list(std::size_t room) : data(std::allocator<Value>().allocate(room)), capacity(room) {}

        list(const list&) = delete;
        list& operator=(const list&) = delete;

        ~list() {
            truncate(data);
            std::allocator<Value>().deallocate(data, capacity);
        }

        /// Precondition: there is room.
        template <class... Source>
        Value& append(Source&&... source) {
            Value* const made =
                ::new (static_cast<void*>(data + size)) Value(std::forward<Source>(source)...);
            ++size;
            return *made;
        }

        void truncate(Value* from) noexcept {
            for (Value* each = from; each != data + size; ++each) {
                each->~Value();
            }
            size = static_cast<std::size_t>(from - data);
        }

        /// Changes nothing if it throws.
        [[gnu::noinline]] void reallocate(std::size_t room) {
            list made(room);
            for (Value* each = data; each != data + size; ++each) {
                made.append(std::move_if_noexcept(*each));
            }
            std::swap(data, made.data);
            std::swap(capacity, made.capacity);
        }

        [[nodiscard]] owner<list> copy() const {
            owner<list> made(new list(size));
            for (const Value* each = data; each != data + size; ++each) {
                made->append(*each);
            }
            return made;
        }

        Value* data;
        std::size_t size = 0;
        std::size_t capacity;
    };

    [[gnu::noinline]] Value& grow_many();

    /// Moves the elements to the heap, if they are not there yet.
    [[nodiscard]] list& spread() {
        if (!many_) {
            owner<list> made(new list(4));
            if (has_one_) {
                made->append(std::move(one_));
                one_ = Value();
                has_one_ = false;
            }
            many_ = std::move(made);
        }
        return *many_;
    }

    Value one_{};
    owner<list> many_;
    bool has_one_ = false;
};

template <std::default_initializable Value>
Value& one_or_many<Value>::grow_many() {
    list& all = spread();
    if (all.size == all.capacity) {
        all.reallocate(std::max<std::size_t>(2 * all.capacity, 1));
    }
    return all.append();
}

} // namespace phoenix::crdt::detail
