// A set in which removals are final (2P-Set).
//
//   two_phase_set<ticket> open;
//   auto delta = open.add(here, ticket(7));
//   delta.join(open.remove(here, ticket(7)));
//   other.join(delta);
//   open.add(here, ticket(7));              // does nothing: open.was_removed(ticket(7))
//
// A removal wins over concurrent and later additions of the element. This suits names that are never reused; otherwise
// use or_set. Removed elements are kept as tombstones forever, because otherwise a delayed delta could add them again.
//
// Lookups, additions, removals and joining a delta take time independent of the set's size. NaN cannot be an element
// (errc::invalid_operation). Source: M. Shapiro et al., A Comprehensive Study of Convergent and Commutative Replicated
// Data Types (2011), specification 12.
#pragma once

#include <phoenix/crdt/detail/key_table.hpp>
#include <phoenix/crdt/detail/keys_digest.hpp>
#include <phoenix/crdt/detail/remove_if.hpp>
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
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::crdt {

template <map_key Element>
class two_phase_set {
    using table = detail::key_table<Element>;

public:
    class editor;

    using value_type = Element;

    /// The digests of the present elements and of the removed ones.
    using digest_type = std::pair<detail::keys_digest<table>, detail::keys_digest<table>>;
    using iterator = detail::checked_iterator<typename table::iterator>;

    using operations = set_operations<Element>;
    using operation = std::variant<typename operations::add, typename operations::remove>;

    /// Does nothing and returns an empty delta if the element is present or was removed.
    two_phase_set add(const replica_id& /*here*/, const Element& element) {
        detail::expect_ordered("add", element);
        detail::expect_within_limit(element);
        two_phase_set delta;
        // Make the delta first. If copying throws, this set must not keep an element that other replicas never get.
        delta.live_.insert(element);
        return take_live(element) ? delta : two_phase_set();
    }

    /// Does nothing if the element is absent.
    two_phase_set remove(const replica_id& /*here*/, const Element& element) {
        two_phase_set delta;
        if (live_.contains(element)) {
            delta.removed_.insert(element);
            removed_.insert(element);
            // Erase last, because `element` may refer to an element of this set.
            live_.erase(element);
        }
        return delta;
    }

    [[nodiscard]] bool contains(detail::sought<Element> element) const { return live_.contains(element); }

    /// True if the element was removed, and therefore can never be added again.
    [[nodiscard]] bool was_removed(detail::sought<Element> element) const {
        return removed_.contains(element);
    }

    [[nodiscard]] std::size_t size() const noexcept { return live_.size(); }

    [[nodiscard]] bool empty() const noexcept { return live_.empty(); }

    [[nodiscard]] std::size_t tombstones() const noexcept { return removed_.size(); }

    /// Iterates over the present elements in unspecified order. Valid until the set changes.
    [[nodiscard]] iterator begin() const noexcept { return live_.checked_begin(); }

    [[nodiscard]] iterator end() const noexcept { return {}; }

    /// Calls visit(element) for about `count` entries, with the cursors and guarantees of or_set::scan().
    template <class Visitor>
    [[nodiscard]] std::uint64_t scan(std::uint64_t cursor, std::size_t count, Visitor&& visit) const {
        return live_.scan(cursor, count, visit);
    }

    void join(const two_phase_set& theirs) {
        join_and_tell(theirs, [](const Element&) {}, [](const Element&) {});
    }

    [[nodiscard]] two_phase_set delta_and_merge(const two_phase_set& theirs) {
        two_phase_set fresh;
        join_and_tell(
            theirs, [&](const Element& each) { fresh.live_.insert(each); },
            [&](const Element& each) { fresh.removed_.insert(each); });
        return fresh;
    }

    /// See diff.hpp.
    [[nodiscard]] set_diff<Element> join_and_diff(const two_phase_set& delta) {
        set_diff<Element> changes;
        for (const Element& each : delta.live_) {
            detail::note_element(changes, *this, each);
        }
        for (const Element& each : delta.removed_) {
            detail::note_element(changes, *this, each);
        }
        join(delta);
        detail::finish_set(changes, *this);
        return changes;
    }

    [[nodiscard]] set_diff<Element> diff_to(const two_phase_set& after) const {
        return detail::diff_sets(*this, after);
    }

    [[nodiscard]] bool leq(const two_phase_set& theirs) const {
        return std::ranges::all_of(removed_, [&](const Element& each) { return theirs.was_removed(each); }) &&
               std::ranges::all_of(live_, [&](const Element& each) { return theirs.knows(each); });
    }

    [[nodiscard]] bool is_bottom() const noexcept { return live_.empty() && removed_.empty(); }

    [[nodiscard]] digest_type digest(std::uint64_t seed = 0) const {
        return {detail::keys_digest(live_, seed), detail::keys_digest(removed_, seed)};
    }

    [[nodiscard]] two_phase_set delta_since(const digest_type& theirs) const {
        const auto& their_live = theirs.first;
        const auto& their_removed = theirs.second;
        two_phase_set delta;
        their_removed.for_each_missing(removed_, [&](const Element& each) { delta.removed_.insert(each); });
        their_live.for_each_missing(live_, [&](const Element& each) {
            if (!their_removed.lists(each)) {
                delta.live_.insert(each);
            }
        });
        return delta;
    }

    [[nodiscard]] std::vector<two_phase_set> decompose() const {
        std::vector<two_phase_set> parts;
        for (const Element* each : detail::sorted_keys(live_)) {
            parts.emplace_back().live_.insert(*each);
        }
        for (const Element* each : detail::sorted_keys(removed_)) {
            parts.emplace_back().removed_.insert(*each);
        }
        return parts;
    }

    /// See slice.hpp.
    [[nodiscard]] bool is_large(slice_purpose purpose) const noexcept {
        return purpose != slice_purpose::collect && size() + tombstones() > unsliced_entries_max;
    }

    /// Tombstones come last, so an element that is removed meanwhile cannot slip between the two scans.
    [[nodiscard, gnu::cold]] two_phase_set slice(slice_cursor& cursor) const {
        two_phase_set part;
        const bool is_live = cursor.part == 0;
        cursor.scan(is_live ? live_ : removed_, [&](const Element& each) {
            if (cursor.purpose == slice_purpose::hash) {
                cursor.add_entry(each, is_live);
            } else {
                (is_live ? part.live_ : part.removed_).insert(each);
            }
        });
        if (is_live && cursor.is_done) {
            cursor.next_part();
        }
        return part;
    }

    two_phase_set apply(const replica_id& here, const operation& what) {
        return std::visit(
            [&]<class What>(const What& each) {
                if constexpr (std::is_same_v<What, typename operations::add>) {
                    return add(here, each.element);
                } else {
                    return remove(here, each.element);
                }
            },
            what);
    }

    void explain(explanation& facts) const {
        for (const Element* each : detail::sorted_keys(live_)) {
            facts.add(explanation::verdict::stands, value_text(*each), "added");
        }
        for (const Element* each : detail::sorted_keys(removed_)) {
            facts.add(explanation::verdict::gone, value_text(*each), "removed for good");
        }
    }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(live_) + meter(removed_); }

    friend bool operator==(const two_phase_set& a, const two_phase_set& b) {
        return a.live_ == b.live_ && a.removed_ == b.removed_;
    }

    void write(byte_writer& out) const {
        detail::write_keys(out, live_);
        detail::write_keys(out, removed_);
    }

    [[nodiscard]] static two_phase_set read(byte_reader& in) {
        two_phase_set made;
        made.live_ = detail::read_keys<table>(in);
        const std::size_t at = in.position();
        made.removed_ = detail::read_keys<table>(in);
        if (std::ranges::any_of(made.live_, [&](const Element& each) { return made.was_removed(each); })) {
            byte_reader::fail_at(at, "elements that are either present or removed, not both");
        }
        return made;
    }

private:
    template <class...>
    friend class detail::converter;

    [[nodiscard]] bool knows(const Element& element) const {
        return contains(element) || was_removed(element);
    }

    bool take_live(const Element& element) {
        return !removed_.contains(element) && live_.insert(element).second;
    }

    /// Joins `theirs`. Calls `added(element)` for each new element, and `removed(element)` for each new tombstone.
    template <class Added, class Removed>
    void join_and_tell(const two_phase_set& theirs, Added&& added, Removed&& removed) {
        if (this == &theirs) {
            return;
        }
        removed_.reserve(theirs.removed_.size());
        live_.reserve(theirs.live_.size());
        for (const Element& each : theirs.removed_) {
            if (removed_.insert(each).second) {
                live_.erase(each);
                removed(each);
            }
        }
        for (const Element& each : theirs.live_) {
            if (take_live(each)) {
                added(each);
            }
        }
    }

    table live_;
    table removed_;
};

template <map_key Element>
class two_phase_set<Element>::editor : public detail::state_editor<two_phase_set> {
public:
    using detail::state_editor<two_phase_set>::state_editor;

    void add(const Element& element) { this->call(&two_phase_set::add, element); }

    void remove(const Element& element) { this->call(&two_phase_set::remove, element); }

    /// Removes the elements for which is_removed(element) is true, and returns their number.
    template <class Predicate>
    std::size_t remove_if(Predicate is_removed) {
        return detail::remove_each(*this, detail::matching_elements<Element>(this->state(), is_removed));
    }
};

} // namespace phoenix::crdt
