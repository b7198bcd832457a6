// An array with gaps. Elements are stored in pages of 256, and a page is allocated only while it has an element in use.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <memory>
#include <vector>

namespace phoenix::replication {

template <class Value>
class sparse_array {
public:
    /// The number of elements in use.
    [[nodiscard]] std::size_t size() const noexcept { return size_; }

    /// Returns a default-constructed value if the element is not in use.
    [[nodiscard]] const Value& operator[](std::size_t index) const noexcept {
        static constexpr Value unused{};
        const std::size_t number = index / page_size;
        return number < pages_.size() && pages_[number] != nullptr ? pages_[number]->values[index % page_size]
                                                                   : unused;
    }

    /// Precondition: the element is in use.
    [[nodiscard]] Value& at(std::size_t index) noexcept {
        return pages_[index / page_size]->values[index % page_size];
    }

    /// Precondition: the element is not in use.
    Value& insert(std::size_t index) {
        pages_.resize(std::max(pages_.size(), index / page_size + 1));
        std::unique_ptr<page>& home = pages_[index / page_size];
        if (home == nullptr) {
            home = std::make_unique<page>();
        }
        ++home->used;
        ++size_;
        return at(index);
    }

    /// Precondition: the element is in use.
    void erase(std::size_t index) noexcept {
        at(index) = {};
        --size_;
        if (std::unique_ptr<page>& home = pages_[index / page_size]; --home->used == 0) {
            home.reset();
        }
    }

private:
    static constexpr std::size_t page_size = 256;

    struct page {
        std::array<Value, page_size> values{};
        std::size_t used = 0;
    };

    std::vector<std::unique_ptr<page>> pages_;
    std::size_t size_ = 0;
};

} // namespace phoenix::replication
