// A vector that uses no heap memory until it has a second element; most deltas need only one.
//
// With at most one element, the vector is nearly as fast to construct, move and destroy as the element itself.
#pragma once

#include <phoenix/crdt/memory.hpp>

#include <algorithm>
#include <concepts>
#include <cstddef>
#include <memory>
#include <utility>
#include <vector>

namespace phoenix::crdt::detail {

template <std::default_initializable Value>
class one_or_many {
public:
    using value_type = Value;
    using iterator = Value*;
    using const_iterator = const Value*;

    one_or_many() = default;

    one_or_many(const one_or_many& other)
        : one_(other.one_), many_(other.many_ ? std::make_unique<list>(*other.many_) : nullptr),
          has_one_(other.has_one_) {}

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

    [[nodiscard]] std::size_t size() const noexcept { return many_ ? many_->size() : has_one_; }

    [[nodiscard]] bool empty() const noexcept { return size() == 0; }

    [[nodiscard]] iterator begin() noexcept { return many_ ? many_->data() : &one_; }

    [[nodiscard]] const_iterator begin() const noexcept { return many_ ? many_->data() : &one_; }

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
            if (all.capacity() < elements) {
                all.reserve(std::max(elements, 2 * all.capacity()));
            }
        }
    }

    /// Frees unused memory. Does nothing if that fails.
    void shrink_to_fit() {
        if (many_) {
            many_->shrink_to_fit();
        }
    }

    [[nodiscard]] std::size_t capacity() const noexcept { return many_ ? many_->capacity() : 1; }

    void append(const one_or_many& added) {
        reserve(size() + added.size());
        for (const Value& each : added) {
            push_back(each);
        }
    }

    void insert(const_iterator before, Value added) {
        const auto index = before - begin();
        if (empty()) {
            push_back(std::move(added));
        } else {
            list& all = spread();
            all.insert(all.begin() + index, std::move(added));
        }
    }

    void erase(const_iterator from, const_iterator to) {
        if (many_) {
            many_->erase(many_->begin() + (from - begin()), many_->begin() + (to - begin()));
        } else if (from != to) {
            clear();
        }
    }

    void pop_back() { erase(end() - 1, end()); }

    void clear() noexcept {
        many_.reset();
        one_ = Value();
        has_one_ = false;
    }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const {
        return many_ ? meter(many_) : meter(one_);
    }

private:
    using list = std::vector<Value>;

    [[gnu::noinline]] Value& grow_many();

    /// Moves the elements to the heap, if they are not there yet.
    [[nodiscard]] list& spread() {
        if (!many_) {
            auto made = std::make_unique<list>();
            made->reserve(4);
            if (has_one_) {
                made->push_back(std::move(one_));
                one_ = Value();
                has_one_ = false;
            }
            many_ = std::move(made);
        }
        return *many_;
    }

    Value one_{};
    std::unique_ptr<list> many_;
    bool has_one_ = false;
};

template <std::default_initializable Value>
Value& one_or_many<Value>::grow_many() {
    return spread().emplace_back();
}

} // namespace phoenix::crdt::detail
