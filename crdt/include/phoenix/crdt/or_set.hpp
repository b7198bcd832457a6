// An add-wins observed-remove set without tombstones.
//
//   or_set<std::string> basket;
//   auto delta = basket.add(here, "tea");
//   other.join(delta);
//   delta.join(basket.remove(here, "tea"));
//   for (const std::string& each : basket) { ... }
//
// A removal undoes only the additions its replica has seen, so a concurrent addition wins. An element stores the id of
// its last addition (a dot, see replica.hpp), or several ids after concurrent additions. The cost of a lookup,
// addition, removal or delta join is independent of the set's size. Sources: A. Bieniusa et al., An Optimized
// Conflict-free Replicated Set (2012); P. S. Almeida et al., Delta State Replicated Data Types (2018), figure 9.
#pragma once

#include <phoenix/crdt/detail/causal.hpp>
#include <phoenix/crdt/detail/causal_set.hpp>
#include <phoenix/crdt/detail/dot_map.hpp>
#include <phoenix/crdt/detail/dot_set.hpp>
#include <phoenix/crdt/detail/projected_iterator.hpp>
#include <phoenix/crdt/detail/remove_if.hpp>
#include <phoenix/crdt/detail/sorted_keys.hpp>
#include <phoenix/crdt/detail/value_limit.hpp>
#include <phoenix/crdt/detail/wrapped_store.hpp>
#include <phoenix/crdt/operations.hpp>

#include <concepts>
#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::crdt {

/// A set inside an or_map or a composite. The standalone set is or_set.
template <map_key Element>
class or_set_store
    : public detail::wrapped_store<or_set_store<Element>, detail::dot_map<Element, detail::dot_set>> {
public:
    class editor;

private:
    using table = detail::dot_map<Element, detail::dot_set>;

    struct shape {
        [[nodiscard]] static bool wanted(const typename table::entry& /*each*/) noexcept { return true; }

        [[nodiscard]] static const Element& show(const typename table::entry& each) noexcept {
            return each.key;
        }
    };

public:
    using iterator = detail::projected_iterator<detail::checked_iterator<typename table::iterator>, shape>;

    using operations = set_operations<Element>;
    using operation =
        std::variant<typename operations::add, typename operations::remove, typename operations::clear>;

    [[nodiscard]] bool contains(detail::sought<Element> element) const {
        return this->inner_.contains(element);
    }

    /// Prefetches the entries of the first 16 elements, to speed up the lookups and changes that follow.
    void prefetch(std::span<const std::string_view> elements) const
        requires std::same_as<detail::sought<Element>, std::string_view>
    {
        this->inner_.prefetch(elements);
    }

    [[nodiscard]] std::size_t size() const noexcept { return this->inner_.size(); }

    /// Iterates in unspecified order. Valid until the set changes.
    [[nodiscard]] iterator begin() const noexcept { return {this->inner_.checked_begin(), {}}; }

    [[nodiscard]] iterator end() const noexcept { return {}; }

    /// See causal_set::scan().
    template <class Visitor>
    [[nodiscard]] std::uint64_t scan(std::uint64_t cursor, std::size_t count, Visitor&& visit) const {
        return this->inner_.scan(cursor, count, [&](const typename table::entry& each) { visit(each.key); });
    }

    /// See joins_new_dots in detail/dot_store.hpp.
    [[nodiscard]] bool has_only(detail::compact_dot d) const noexcept {
        return size() == 1 && this->inner_.front().store.size() == 1 &&
               this->inner_.front().store.contains(d);
    }

    void join_new_dot(const or_set_store& theirs, detail::compact_dot d) {
        if (!theirs.empty()) {
            this->inner_.insert(theirs.inner_.front().key, d);
        }
    }

    /// For causal::put_new_dot(). Precondition: the set was just constructed.
    void put_first(detail::sought<Element> element, detail::compact_dot d) {
        this->inner_.put_first(element, d);
    }

    /// For causal::put_new_dot(). Calls gone(dot) for each dot of the element, then replaces these dots by `d`.
    template <class Gone>
    void replace(detail::sought<Element> element, detail::compact_dot d, Gone&& gone) {
        this->inner_.replace(element, d, [&](const detail::dot_set& old) { old.for_each_dot(gone); });
    }

    /// See detail/store_diff.hpp.
    using diff_type = set_diff<Element>;

    [[nodiscard]] diff_type start_diff(const or_set_store& theirs, const detail::diff_scope& scope) const {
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
        for (const auto* each : this->inner_.sorted()) {
            std::vector<dot> by;
            each->store.for_each_dot([&](detail::compact_dot d) { by.push_back(context.expand(d)); });
            std::sort(by.begin(), by.end());
            facts.add(explanation::verdict::stands, value_text(each->key), {}, std::move(by));
        }
    }
};

template <map_key Element>
class or_set_store<Element>::editor {
public:
    static constexpr bool resets_to_empty = true;

    editor(or_set_store& mine, or_set_store& delta, detail::causal_edit& edit) noexcept
        : mine_(mine), delta_(delta), edit_(edit) {}

    void add(detail::sought<Element> element);

    /// Does nothing if the element is absent.
    void remove(detail::sought<Element> element);

    /// Removes the elements for which is_removed(element) is true, and returns their number.
    template <class Predicate>
    std::size_t remove_if(Predicate is_removed) {
        return detail::remove_each(*this, detail::matching_elements<Element>(mine_, is_removed));
    }

    /// Removes all elements that this replica sees.
    void clear();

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
    or_set_store& mine_;
    or_set_store& delta_;
    detail::causal_edit& edit_;
};

template <map_key Element>
void or_set_store<Element>::editor::add(detail::sought<Element> element) {
    detail::expect_ordered("add", element);
    detail::expect_within_limit(element);
    const detail::compact_dot minted = edit_.mint();
    const Element& stored = mine_.inner_.put(element, minted, edit_.mine,
                                             [this](detail::compact_dot each) { edit_.supersede(each); });
    delta_.inner_.put(stored, edit_.in_delta(minted), edit_.delta, [](detail::compact_dot) {});
}

template <map_key Element>
void or_set_store<Element>::editor::remove(detail::sought<Element> element) {
    mine_.inner_.erase(element, edit_.mine, [&](detail::compact_dot each) {
        edit_.supersede(each);
        // This must happen before `mine_` erases the element, because `element` may refer to the key stored in `mine_`.
        delta_.inner_.erase(element, edit_.delta);
    });
}

template <map_key Element>
void or_set_store<Element>::editor::clear() {
    edit_.clear(mine_.inner_, delta_.inner_);
}

template <map_key Element>
class or_set : public detail::causal_set<or_set<Element>, or_set_store<Element>, Element> {
public:
    /// Adds the element, and returns the change as a delta. Has the effect of editor::add(), but is faster.
    or_set add(const replica_id& here, const Element& element);
};

template <map_key Element>
or_set<Element> or_set<Element>::add(const replica_id& here, const Element& element) {
    detail::expect_ordered("add", element);
    detail::expect_within_limit(element);
    return this->put_new_dot(here, element);
}

// The functions that most programs need for sets of strings are compiled once, in or_set.cpp. They are listed one by
// one, because g++ inlines less if a whole class is explicitly instantiated.
extern template detail::entry_table<std::string, detail::dot_set>::entry_table(const entry_table&);
extern template detail::entry_table<std::string, detail::dot_set>::tables::~tables();
extern template void detail::entry_table<std::string, detail::dot_set>::detach(const index_list&,
                                                                               dot_changes&);
extern template void detail::entry_table<std::string, detail::dot_set>::index_dots() noexcept;
extern template void detail::entry_table<std::string, detail::dot_set>::remove_holes();
extern template void detail::entry_table<std::string, detail::dot_set>::rebuild();
extern template void detail::dot_map<std::string, detail::dot_set>::join(const dot_map&, const join_scope&,
                                                                         dot_changes&);
extern template detail::dot_map<std::string, detail::dot_set>
detail::dot_map<std::string, detail::dot_set>::restricted(const slot_map&, const causal_context&) const;
extern template std::size_t detail::dot_map<std::string, detail::dot_set>::heap_bytes(heap_meter) const;
extern template void detail::dot_map<std::string, detail::dot_set>::write(byte_writer&,
                                                                          const slot_ranks&) const;
extern template detail::dot_map<std::string, detail::dot_set>
detail::dot_map<std::string, detail::dot_set>::read(byte_reader&, const causal_context&);
extern template or_set<std::string> or_set<std::string>::add(const replica_id&, const std::string&);
extern template void or_set_store<std::string>::editor::add(std::string_view);
extern template void or_set_store<std::string>::editor::remove(std::string_view);
extern template void or_set_store<std::string>::editor::clear();
extern template void causal<or_set<std::string>, or_set_store<std::string>>::join(const or_set<std::string>&);
extern template or_set<std::string>
causal<or_set<std::string>, or_set_store<std::string>>::delta_and_merge(const or_set<std::string>&);
extern template bool
causal<or_set<std::string>, or_set_store<std::string>>::leq(const or_set<std::string>&) const;
extern template void causal<or_set<std::string>, or_set_store<std::string>>::write(byte_writer&) const;
extern template void
causal<or_set<std::string>, or_set_store<std::string>>::write_content(byte_writer&) const;
extern template or_set<std::string>
causal<or_set<std::string>, or_set_store<std::string>>::read(byte_reader&);
extern template or_set<std::string>
causal<or_set<std::string>, or_set_store<std::string>>::remove_all(const replica_id&);
extern template bool causal<or_set<std::string>, or_set_store<std::string>>::has_garbage() const;
extern template void
causal<or_set<std::string>, or_set_store<std::string>>::collect(const or_set<std::string>&,
                                                                const replica_id&);
extern template void
causal<or_set<std::string>, or_set_store<std::string>>::forget(const or_set<std::string>&, const dot_vector&);
extern template void encode_digest(byte_writer&, const or_set<std::string>&, std::uint64_t);
extern template void encode_delta_since(byte_writer&, const or_set<std::string>&, std::span<const std::byte>);

} // namespace phoenix::crdt
