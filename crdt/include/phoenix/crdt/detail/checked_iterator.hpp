// Iterators that notice a change of their collection, and throw instead of reading freed memory.
//
//   checked_iterator<base> begin() const { return {items_.begin(), items_.end(), items_.size(), revision_}; }
//   void insert(...) { revision_.advance(); ... }
#pragma once

#include <cstddef>
#include <cstdint>
#include <iterator>
#include <utility>

namespace phoenix::crdt::detail {

/// Throws errc::invalid_operation.
[[noreturn]] void refuse_stale_iterator();

/// A number that changes whenever the iterators of a collection become invalid. It is no part of the collection's
/// value.
class revision {
public:
    revision() = default;

    revision(const revision& /*other*/) noexcept {}

    revision(revision&& other) noexcept { other.advance(); }

    // NOLINTNEXTLINE(bugprone-unhandled-self-assignment,cert-oop54-cpp)
    revision& operator=(const revision& /*other*/) noexcept {
        advance();
        return *this;
    }

    revision& operator=(revision&& other) noexcept {
        advance();
        other.advance();
        return *this;
    }

    ~revision() = default;

    void advance() noexcept { ++number_; }

    [[nodiscard]] std::uint32_t number() const noexcept { return number_; }

    /// Throws unless number() is still `earlier`.
    void expect(std::uint32_t earlier) const {
        if (number_ != earlier) [[unlikely]] {
            refuse_stale_iterator();
        }
    }

    /// Returns a visitor for a scan, which throws if `visit` has changed the collection.
    template <class Visitor>
    [[nodiscard]] auto guard(Visitor& visit) const noexcept {
        return [this, &visit, earlier = number_](const auto& entry) {
            expect(earlier);
            visit(entry);
        };
    }

    friend bool operator==(const revision& /*a*/, const revision& /*b*/) noexcept { return true; }

private:
    std::uint32_t number_ = 0;
};

template <std::forward_iterator Base>
class checked_iterator {
public:
    using value_type = std::iter_value_t<Base>;
    using difference_type = std::ptrdiff_t;
    using iterator_category = typename Base::iterator_category;
    using reference = const value_type&;
    using pointer = const value_type*;

    checked_iterator() = default;

    /// `left` is the distance from `at` to `end`. It may be too high while a map's entry is being edited, since the
    /// table counts an entry that is still empty, but skips it.
    checked_iterator(Base at, Base end, std::size_t left, const revision& of) noexcept
        : at_(at), end_(end), left_(at == end ? 0 : left), of_(&of), number_(of.number()) {}

    [[nodiscard]] reference operator*() const {
        of_->expect(number_);
        return *at_;
    }

    [[nodiscard]] pointer operator->() const { return &**this; }

    checked_iterator& operator++() {
        // A collection inside a map is destroyed with its last element, so the last step does not read it.
        if (--left_ == 0) {
            at_ = end_;
        } else {
            of_->expect(number_);
            left_ = ++at_ == end_ ? 0 : left_;
        }
        return *this;
    }

    checked_iterator operator++(int) { return std::exchange(*this, ++checked_iterator(*this)); }

    checked_iterator& operator--()
        requires std::bidirectional_iterator<Base>
    {
        of_->expect(number_);
        --at_;
        ++left_;
        return *this;
    }

    checked_iterator operator--(int)
        requires std::bidirectional_iterator<Base>
    {
        return std::exchange(*this, --checked_iterator(*this));
    }

    /// Two iterators are at the end if they have nothing left, even if the collection has changed between them.
    friend bool operator==(const checked_iterator& a, const checked_iterator& b) noexcept {
        return a.left_ == b.left_;
    }

private:
    Base at_{};
    Base end_{};
    std::size_t left_ = 0;
    const revision* of_ = nullptr;
    std::uint32_t number_ = 0;
};

} // namespace phoenix::crdt::detail
