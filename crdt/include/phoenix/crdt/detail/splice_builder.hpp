// Makes a list_diff (diff.hpp) from single removals and insertions.
#pragma once

#include <phoenix/crdt/diff.hpp>

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <limits>
#include <utility>
#include <vector>

namespace phoenix::crdt::detail {

/// Elements may be reported in any order, each once.
template <class Element>
class splice_builder {
public:
    /// `index` refers to the old list.
    void remove(std::size_t index, const Element& element) { add(removed_, index, element); }

    /// `index` refers to the new list.
    void insert(std::size_t index, const Element& element) { add(inserted_, index, element); }

    [[nodiscard]] list_diff<Element> finish() && {
        for (auto* runs : {&removed_, &inserted_}) {
            std::sort(runs->begin(), runs->end(),
                      [](const run& a, const run& b) { return a.index < b.index; });
        }
        list_diff<Element> changes;
        std::size_t removed_count = 0;
        std::size_t inserted_count = 0;
        auto removal = removed_.begin();
        const auto remove_up_to = [&](std::size_t last) {
            for (; removal != removed_.end(); ++removal) {
                const std::size_t position = removal->index - removed_count + inserted_count;
                if (position > last) {
                    return;
                }
                removed_count += move_to(splice_at(changes, position).removed, *removal);
            }
        };
        for (run& insertion : inserted_) {
            remove_up_to(insertion.index);
            inserted_count += move_to(splice_at(changes, insertion.index).inserted, insertion);
        }
        remove_up_to(std::numeric_limits<std::size_t>::max());
        std::erase_if(changes.splices, [](const splice& each) {
            return std::ranges::equal(each.removed, each.inserted, looks_same<Element>);
        });
        return changes;
    }

private:
    using elements = typename list_diff<Element>::elements;
    using splice = typename list_diff<Element>::splice;

    struct run {
        std::size_t index;
        elements values;
    };

    static void add(std::vector<run>& runs, std::size_t index, const Element& element) {
        if (runs.empty() || runs.back().index + runs.back().values.size() != index) {
            runs.push_back({index, {}});
        }
        runs.back().values.push_back(element);
    }

    /// Returns the last splice if it ends at `position`, and otherwise a new one.
    [[nodiscard]] static splice& splice_at(list_diff<Element>& changes, std::size_t position) {
        auto& all = changes.splices;
        if (all.empty() || all.back().position + all.back().inserted.size() != position) {
            all.push_back({position, {}, {}});
        }
        return all.back();
    }

    /// Returns the number of elements.
    static std::size_t move_to(elements& target, run& source) {
        std::move(source.values.begin(), source.values.end(), std::back_inserter(target));
        return source.values.size();
    }

    std::vector<run> removed_;
    std::vector<run> inserted_;
};

} // namespace phoenix::crdt::detail
