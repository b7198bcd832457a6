// A std::set or std::map that is cheap to copy, for the collections in consensus keys.
//
//   chunked_tree<std::set<int>> numbers;
//   numbers.edit(7, [](auto& chunk) { chunk.insert(7); });
//   const auto copy = numbers;                      // shares all elements
//
// A Raft snapshot needs each value as it was at the snapshot's start, while commands go on changing it. So the elements
// lie in chunks, which copies share until one of them changes the chunk. Not thread-safe.
#pragma once

#include <algorithm>
#include <cstddef>
#include <functional>
#include <iterator>
#include <memory>
#include <utility>
#include <vector>

namespace resp {

template <class Tree>
class chunked_tree {
public:
    using key_type = typename Tree::key_type;
    using value_type = typename Tree::value_type;

    [[nodiscard]] std::size_t size() const noexcept { return size_; }

    /// Returns null if the key is missing.
    [[nodiscard]] const value_type* find(const key_type& key) const {
        if (chunks_.empty()) {
            return nullptr;
        }
        const Tree& chunk = *chunks_[index_for(key)];
        const auto found = chunk.find(key);
        return found != chunk.end() ? &*found : nullptr;
    }

    /// Calls visit(element) in ascending order, from the key `first` on, for as long as it returns true.
    template <class Visit>
    void visit_from(const key_type& first, Visit visit) const {
        for (std::size_t index = index_for(first); index < chunks_.size(); ++index) {
            const Tree& chunk = *chunks_[index];
            if (!std::all_of(chunk.lower_bound(first), chunk.end(), std::ref(visit))) {
                return;
            }
        }
    }

    /// Calls change(chunk), which may add, change or erase only the element with this key.
    template <class Change>
    void edit(const key_type& key, Change change) {
        if (chunks_.empty()) {
            chunks_.push_back(std::make_shared<Tree>());
        }
        const std::size_t index = index_for(key);
        Tree& chunk = unshare(index);
        const std::size_t before = chunk.size();
        change(chunk);
        size_ = size_ + chunk.size() - before;
        if (chunk.empty()) {
            chunks_.erase(chunks_.begin() + static_cast<std::ptrdiff_t>(index));
        } else if (chunk.size() > chunk_size_max) {
            split(index);
        }
    }

    /// Removes and returns the first `count` elements. Precondition: there are as many.
    [[nodiscard]] chunked_tree take_front(std::size_t count) {
        chunked_tree front;
        std::size_t emptied = 0;
        for (; front.size_ < count; emptied += chunks_[emptied]->empty() ? 1U : 0U) {
            Tree& from = unshare(emptied);
            Tree& to = *front.chunks_.emplace_back(std::make_shared<Tree>());
            for (; front.size_ < count && !from.empty(); ++front.size_) {
                to.insert(to.end(), from.extract(from.begin()));
            }
        }
        chunks_.erase(chunks_.begin(), chunks_.begin() + static_cast<std::ptrdiff_t>(emptied));
        size_ -= count;
        return front;
    }

    /// Returns false, and changes nothing, unless all keys of `later` are above those of this tree.
    [[nodiscard]] bool append(chunked_tree later) {
        if (size_ > 0 && later.size_ > 0 &&
            !chunks_.back()->value_comp()(*chunks_.back()->rbegin(), *later.chunks_.front()->begin())) {
            return false;
        }
        std::ranges::move(later.chunks_, std::back_inserter(chunks_));
        size_ += later.size_;
        return true;
    }

private:
    static constexpr std::size_t chunk_size_max = 128;

    [[nodiscard]] static const key_type& key_of(const value_type& element) noexcept {
        if constexpr (requires { typename Tree::mapped_type; }) {
            return element.first;
        } else {
            return element;
        }
    }

    /// Returns the index of the chunk in which this key belongs; 0 if there are no chunks.
    [[nodiscard]] std::size_t index_for(const key_type& key) const {
        if (chunks_.size() < 2) {
            return 0;
        }
        const auto after = std::partition_point(chunks_.begin() + 1, chunks_.end(), [&](const auto& each) {
            return !(key < key_of(*each->begin()));
        });
        return static_cast<std::size_t>(after - chunks_.begin()) - 1;
    }

    [[nodiscard]] Tree& unshare(std::size_t index) {
        if (chunks_[index].use_count() > 1) {
            chunks_[index] = std::make_shared<Tree>(*chunks_[index]);
        }
        return *chunks_[index];
    }

    void split(std::size_t index) {
        const auto place = chunks_.begin() + static_cast<std::ptrdiff_t>(index) + 1;
        Tree& upper = **chunks_.insert(place, std::make_shared<Tree>());
        for (Tree& lower = *chunks_[index]; upper.size() < lower.size();) {
            upper.insert(upper.begin(), lower.extract(std::prev(lower.end())));
        }
    }

    /// In ascending order. Invariant: none is empty.
    std::vector<std::shared_ptr<Tree>> chunks_;
    std::size_t size_ = 0;
};

} // namespace resp
