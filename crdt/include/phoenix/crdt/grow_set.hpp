// A set that only grows (G-Set).
//
//   grow_set<std::string> seen;
//   auto delta = seen.add(here, "tea");
//   other.join(delta);
//   for (const std::string& each : seen) { ... }
//
// The join is the union. The set stores no metadata, so an element takes as much memory as in a flat hash set. The cost
// of a lookup, an addition or a delta join is independent of the set's size. NaN is refused (errc::invalid_operation).
//
// Source: M. Shapiro et al., A Comprehensive Study of Convergent and Commutative Replicated Data Types (2011),
// specification 11.
#pragma once

#include <phoenix/crdt/detail/key_table.hpp>
#include <phoenix/crdt/detail/keys_digest.hpp>
#include <phoenix/crdt/detail/sorted_keys.hpp>
#include <phoenix/crdt/detail/state_editor.hpp>
#include <phoenix/crdt/detail/value_limit.hpp>
#include <phoenix/crdt/diff.hpp>
#include <phoenix/crdt/explain.hpp>
#include <phoenix/crdt/lattice.hpp>
#include <phoenix/crdt/operations.hpp>
#include <phoenix/crdt/slice.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <variant>
#include <vector>

namespace phoenix::crdt {

template <map_key Element>
class grow_set {
    using table = detail::key_table<Element>;

public:
    class editor;

    using value_type = Element;
    using digest_type = detail::keys_digest<table>;
    using iterator = detail::checked_iterator<typename table::iterator>;

    using operations = set_operations<Element>;
    using operation = std::variant<typename operations::add>;

    /// Returns an empty delta if the element was present.
    grow_set add(const replica_id& /*here*/, const Element& element) {
        detail::expect_ordered("add", element);
        detail::expect_within_limit(element);
        // Make the delta first: if a copy throws, this set must not keep an element that other replicas never get.
        grow_set delta;
        delta.elements_.insert(element);
        return elements_.insert(element).second ? delta : grow_set();
    }

    [[nodiscard]] bool contains(detail::sought<Element> element) const { return elements_.contains(element); }

    [[nodiscard]] std::size_t size() const noexcept { return elements_.size(); }

    [[nodiscard]] bool empty() const noexcept { return elements_.empty(); }

    /// Iterates in unspecified order. Valid until the set changes.
    [[nodiscard]] iterator begin() const noexcept { return elements_.checked_begin(); }

    [[nodiscard]] iterator end() const noexcept { return {}; }

    /// Calls visit(element) for about `count` entries, with the cursors and guarantees of or_set::scan().
    template <class Visitor>
    [[nodiscard]] std::uint64_t scan(std::uint64_t cursor, std::size_t count, Visitor&& visit) const {
        return elements_.scan(cursor, count, visit);
    }

    void join(const grow_set& theirs) {
        if (this != &theirs) {
            elements_.reserve(theirs.size());
            for (const Element& each : theirs.elements_) {
                elements_.insert(each);
            }
        }
    }

    [[nodiscard]] grow_set delta_and_merge(const grow_set& theirs) {
        grow_set fresh;
        if (this != &theirs) {
            for (const Element& each : theirs) {
                if (elements_.insert(each).second) {
                    fresh.elements_.insert(each);
                }
            }
        }
        return fresh;
    }

    /// See diff.hpp.
    [[nodiscard]] set_diff<Element> join_and_diff(const grow_set& delta) {
        set_diff<Element> changes;
        for (const Element& each : delta) {
            detail::note_element(changes, *this, each);
        }
        join(delta);
        detail::finish_set(changes, *this);
        return changes;
    }

    [[nodiscard]] set_diff<Element> diff_to(const grow_set& after) const {
        return detail::diff_sets(*this, after);
    }

    [[nodiscard]] bool leq(const grow_set& theirs) const {
        return size() <= theirs.size() &&
               std::ranges::all_of(elements_, [&](const Element& each) { return theirs.contains(each); });
    }

    [[nodiscard]] bool is_bottom() const noexcept { return empty(); }

    [[nodiscard]] digest_type digest(std::uint64_t seed = 0) const { return {elements_, seed}; }

    [[nodiscard]] grow_set delta_since(const digest_type& theirs) const {
        grow_set delta;
        theirs.for_each_missing(elements_, [&](const Element& each) { delta.elements_.insert(each); });
        return delta;
    }

    [[nodiscard]] std::vector<grow_set> decompose() const {
        std::vector<grow_set> parts;
        for (const Element* each : detail::sorted_keys(elements_)) {
            parts.emplace_back().elements_.insert(*each);
        }
        return parts;
    }

    /// See slice.hpp.
    [[nodiscard]] bool is_large(slice_purpose purpose) const noexcept {
        return purpose != slice_purpose::collect && size() > unsliced_entries_max;
    }

    [[nodiscard, gnu::cold]] grow_set slice(slice_cursor& cursor) const {
        grow_set part;
        cursor.scan(elements_, [&](const Element& each) {
            if (cursor.purpose == slice_purpose::hash) {
                cursor.add_entry(each);
            } else {
                part.elements_.insert(each);
            }
        });
        return part;
    }

    grow_set apply(const replica_id& here, const operation& what) {
        return add(here, std::get<typename operations::add>(what).element);
    }

    void explain(explanation& facts) const {
        for (const Element* each : detail::sorted_keys(elements_)) {
            facts.add(explanation::verdict::stands, value_text(*each), "added");
        }
    }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(elements_); }

    friend bool operator==(const grow_set& a, const grow_set& b) { return a.elements_ == b.elements_; }

    void write(byte_writer& out) const { detail::write_keys(out, elements_); }

    [[nodiscard]] static grow_set read(byte_reader& in) {
        grow_set made;
        made.elements_ = detail::read_keys<table>(in);
        return made;
    }

private:
    template <class...>
    friend class detail::converter;

    table elements_;
};

template <map_key Element>
class grow_set<Element>::editor : public detail::state_editor<grow_set> {
public:
    using detail::state_editor<grow_set>::state_editor;

    void add(const Element& element) { this->call(&grow_set::add, element); }
};

} // namespace phoenix::crdt
