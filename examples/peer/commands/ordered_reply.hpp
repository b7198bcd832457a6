// Replies with all elements of a large collection in sorted order. Pauses regularly, so that other clients are served.
//
// Another client may change the key while the reply pauses. The reply is then started again, because its elements are
// views of the old value. The third attempt does not pause, so even a key that changes constantly can be read.
#pragma once

#include <peer/commands/command.hpp>

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <vector>

namespace resp {

/// An incremental merge sort: sort_run() sorts one short run at a time, and take() merges the sorted runs.
template <class Element, class Name>
class run_sorter {
public:
    run_sorter(std::vector<Element> elements, Name name) : elements_(std::move(elements)), name_(name) {}

    /// Sorts the next run. Returns false if there is none left.
    [[nodiscard]] bool sort_run() {
        if (sorted_ == elements_.size()) {
            std::ranges::make_heap(runs_, after());
            return false;
        }
        const std::size_t end = std::min(elements_.size(), sorted_ + run_elements);
        std::sort(at(sorted_), at(end),
                  [this](const Element& a, const Element& b) { return name_(a) < name_(b); });
        runs_.push_back({sorted_, end});
        sorted_ = end;
        return true;
    }

    /// Returns the next element in order. Precondition: sort_run() has returned false, and not all elements are taken.
    [[nodiscard]] const Element& take() {
        std::ranges::pop_heap(runs_, after());
        run& first = runs_.back();
        const Element& taken = elements_[first.next++];
        if (first.next == first.end) {
            runs_.pop_back();
        } else {
            std::ranges::push_heap(runs_, after());
        }
        return taken;
    }

private:
    static constexpr std::size_t run_elements = 1024;

    struct run {
        std::size_t next;
        std::size_t end;
    };

    [[nodiscard]] auto at(std::size_t index) {
        return elements_.begin() + static_cast<std::ptrdiff_t>(index);
    }

    [[nodiscard]] auto after() const {
        return [this](const run& a, const run& b) {
            return name_(elements_[b.next]) < name_(elements_[a.next]);
        };
    }

    std::vector<Element> elements_;
    Name name_;
    std::vector<run> runs_;
    std::size_t sorted_ = 0;
};

/// `collect(c)` returns the elements of the key c[1] in any order. `name(element)` returns an element's sort key.
/// `begin(c, size)` writes the beginning of the reply, and `write(c, element)` writes one element.
template <class Collect, class Name, class Begin, class Write>
steps reply_in_order(call c, Collect collect, Name name, Begin begin, Write write) {
    constexpr int attempts_max = 3;
    const std::size_t reply_begin = c.reply.size();
    for (int attempt = 1;; ++attempt) {
        const std::uint64_t seen = c.keys().changed(c[1]);
        auto elements = collect(c);
        const std::size_t size = elements.size();
        // A collection that has become small may be packed or moved during a pause.
        const bool may_pause = attempt < attempts_max && size >= elements_a_step;
        run_sorter sorter(std::move(elements), name);
        bool is_whole = true;
        while (is_whole && sorter.sort_run()) {
            if (may_pause) {
                co_await steps::pause();
                is_whole = c.keys().changed(c[1]) == seen;
            }
        }
        if (is_whole) {
            begin(c, size);
        }
        for (std::size_t i = 0; is_whole && i < size; ++i) {
            write(c, sorter.take());
            if (may_pause && i % elements_a_step == elements_a_step - 1) {
                co_await steps::pause();
                is_whole = c.keys().changed(c[1]) == seen;
            }
        }
        if (is_whole) {
            co_return;
        }
        c.reply.cut_back(reply_begin);
    }
}

/// Collections up to this size are sorted and returned without a pause.
inline constexpr std::size_t ordered_at_once = 2048;

} // namespace resp
