// A remove-wins observed-remove set.
//
//   rw_set<std::string> admitted;
//   auto delta = admitted.add(here, "ann");
//   other.join(delta);
//   delta.join(admitted.remove(here, "bob"));   // effective even if "bob" has not been added yet
//   for (const std::string& each : admitted) { ... }
//
// A removal wins over concurrent additions, even if the remover never saw the element. The element stays removed until
// a replica that has seen the removal adds it again. clear() is a reset rather than a removal of each element: it drops
// only the additions and removals that the calling replica has seen. If the set is a value in an or_map, removing its
// key acts like clear(). But if the set has no visible elements, the map treats the key as absent, and removing the key
// does nothing. In this case, call clear() on the set itself to drop the stored removals.
//
// An element stores the id (a dot, see replica.hpp) of its last addition or removal, or several ids after concurrent
// writes. A removal is kept until the element is added again, or until clear() or compact() drops the removal.
// compact() does so once every replica has received all writes of the element. Lookups, additions, removals and joining
// a delta take time independent of the set's size; compact() takes linear time. A node drops removals only
// while all members are present (gc.hpp). Sources: C. Baquero's reference
// implementation of delta CRDTs; P. S. Almeida et al., Delta State Replicated Data Types (2018); for compact(),
// C. Baquero, P. S. Almeida, A. Shoker, Pure Operation-Based Replicated Data Types (2017).
#pragma once

#include <phoenix/crdt/detail/causal.hpp>
#include <phoenix/crdt/detail/causal_set.hpp>
#include <phoenix/crdt/detail/dot_map.hpp>
#include <phoenix/crdt/detail/dot_set.hpp>
#include <phoenix/crdt/detail/projected_iterator.hpp>
#include <phoenix/crdt/detail/remove_if.hpp>
#include <phoenix/crdt/detail/sorted_keys.hpp>
#include <phoenix/crdt/detail/store_members.hpp>
#include <phoenix/crdt/detail/value_limit.hpp>
#include <phoenix/crdt/detail/wrapped_store.hpp>
#include <phoenix/crdt/operations.hpp>

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <ranges>
#include <string>
#include <tuple>
#include <type_traits>
#include <variant>
#include <vector>

namespace phoenix::crdt {

namespace detail {

/// The dots of one element's additions and removals. Any removal hides the element.
class rw_element : public store_members<rw_element> {
public:
    [[nodiscard]] static constexpr auto members() noexcept {
        return std::tuple(&rw_element::adds, &rw_element::removes);
    }

    [[nodiscard]] bool is_present() const noexcept { return !adds.empty() && removes.empty(); }

    [[nodiscard]] bool may_compact() const noexcept { return !removes.empty(); }

    /// Drops the element if it is hidden by a removal and all of its dots are stable (seen by every replica).
    void compact(const stable_dots& stable, dot_changes& changes) {
        if (!removes.empty() && stable.contain_all(*this)) {
            clear(changes);
        }
    }

    dot_set adds;
    dot_set removes;
};

} // namespace detail

/// A set inside an or_map or a composite. The standalone set is rw_set.
template <map_key Element>
class rw_set_store
    : public detail::wrapped_store<rw_set_store<Element>, detail::dot_map<Element, detail::rw_element>> {
    using table = detail::dot_map<Element, detail::rw_element>;

    struct shape {
        [[nodiscard]] static bool wanted(const typename table::entry& each) noexcept {
            return each.store.is_present();
        }

        [[nodiscard]] static const Element& show(const typename table::entry& each) noexcept {
            return each.key;
        }
    };

public:
    class editor;

    using iterator = detail::projected_iterator<detail::checked_iterator<typename table::iterator>, shape>;

    using operations = set_operations<Element>;
    using operation =
        std::variant<typename operations::add, typename operations::remove, typename operations::clear>;

    [[nodiscard]] bool contains(detail::sought<Element> element) const {
        const detail::rw_element* const found = this->inner_.find(element);
        return found != nullptr && found->is_present();
    }

    /// Number of visible elements. Removals are stored too, so empty() can be false even if this number is 0.
    [[nodiscard]] std::size_t size() const noexcept { return this->inner_.present(); }

    [[nodiscard]] bool is_present() const noexcept { return size() > 0; }

    [[nodiscard]] std::size_t removals() const noexcept { return this->inner_.size() - size(); }

    /// Iterates over the visible elements in unspecified order. Valid until the set changes.
    [[nodiscard]] iterator begin() const noexcept { return {this->inner_.checked_begin(), {}}; }

    [[nodiscard]] iterator end() const noexcept { return {}; }

    /// See causal_set::scan().
    template <class Visitor>
    [[nodiscard]] std::uint64_t scan(std::uint64_t cursor, std::size_t count, Visitor&& visit) const {
        return this->inner_.scan(cursor, count, [&](const typename table::entry& each) {
            if (shape::wanted(each)) {
                visit(each.key);
            }
        });
    }

    /// See detail/store_diff.hpp.
    using diff_type = set_diff<Element>;

    [[nodiscard]] diff_type start_diff(const rw_set_store& theirs, const detail::diff_scope& scope) const {
        diff_type changes;
        this->inner_.for_each_affected(theirs.inner_, scope.join, [&](const Element& each) {
            detail::note_element(changes, *this, each);
        });
        return changes;
    }

    void finish_diff(diff_type& changes, const causal_context& /*context*/) const {
        detail::finish_set(changes, *this);
    }

    void explain(explanation& facts, const causal_context& context) const {
        const auto expanded = [&](const detail::dot_set& dots) {
            std::vector<dot> list;
            dots.for_each_dot([&](detail::compact_dot each) { list.push_back(context.expand(each)); });
            std::ranges::sort(list);
            return list;
        };
        for (const auto* each : this->inner_.sorted()) {
            const std::string text = value_text(each->key);
            const std::vector<dot> adds = expanded(each->store.adds);
            const std::vector<dot> removes = expanded(each->store.removes);
            if (removes.empty()) {
                facts.add(explanation::verdict::stands, text, {}, adds);
                continue;
            }
            if (!adds.empty()) {
                facts.add(explanation::verdict::loses, text, "a concurrent removal wins", adds);
            }
            facts.add(explanation::verdict::gone, text, "a removal stands", removes);
        }
    }
};

template <map_key Element>
class rw_set_store<Element>::editor {
public:
    editor(rw_set_store& mine, rw_set_store& delta, detail::causal_edit& edit) noexcept
        : mine_(mine), delta_(delta), edit_(edit) {}

    void add(const Element& element) {
        detail::expect_within_limit(element);
        write(element, &detail::rw_element::adds);
    }

    /// Removing an absent element has an effect too: it wins over concurrent additions.
    void remove(const Element& element) { write(element, &detail::rw_element::removes); }

    /// Removes the elements for which is_removed(element) is true, and returns their number.
    template <class Predicate>
    std::size_t remove_if(Predicate is_removed) {
        return detail::remove_each(*this, detail::matching_elements<Element>(mine_, is_removed));
    }

    /// Drops all additions and removals that this replica sees.
    void clear() { edit_.clear(mine_.inner_, delta_.inner_); }

    void apply(const operation& what) {
        std::visit(
            [this]<class What>(const What& each) {
                if constexpr (std::is_same_v<What, typename operations::add>) {
                    add(each.element);
                } else if constexpr (std::is_same_v<What, typename operations::remove>) {
                    remove(each.element);
                } else {
                    clear();
                }
            },
            what);
    }

private:
    /// Replaces all dots of the element by a new one. `index` is `adds` or `removes`.
    void write(const Element& element, detail::dot_set detail::rw_element::* index) {
        detail::expect_ordered("rw_set", element);
        const detail::compact_dot minted = edit_.mint();
        mine_.inner_.update(element, edit_.mine, [&](detail::rw_element& dots) {
            dots.for_each_dot([&](detail::compact_dot each) { edit_.supersede(each); });
            dots.clear(edit_.mine);
            dots.*index = detail::dot_set(minted);
            edit_.mine.added.push_back(minted);
        });
        delta_.inner_.update(element, edit_.delta, [&](detail::rw_element& dots) {
            dots.clear(edit_.delta);
            dots.*index = detail::dot_set(edit_.in_delta(minted));
            edit_.delta.added.push_back(edit_.in_delta(minted));
        });
    }

    rw_set_store& mine_;
    rw_set_store& delta_;
    detail::causal_edit& edit_;
};

template <map_key Element>
class rw_set : public detail::causal_set<rw_set<Element>, rw_set_store<Element>, Element> {
public:
    /// Number of removed elements that are still stored.
    [[nodiscard]] std::size_t removals() const noexcept { return this->store().removals(); }
};

} // namespace phoenix::crdt
