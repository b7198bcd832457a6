// The default types of objects and of agents' fields.
//
//   node.open<counter>("hits").update([](auto hits) { hits.increment(); });
//   node.open<set<std::string>>("guests").update([](auto guests) { guests.add("ann"); });
//   node.open<value<std::string>>("motto").update([](auto motto) { motto.set("tea first"); });
//   auto prices = node.open<map<std::string, int>>("prices");
//   prices.update([](auto map) { map.put("tea", 3); });
//   for (const auto& [name, price] : *prices) { ... }
//   prices.expire_after(std::chrono::hours(1));
//   auto scores = node.open<map<std::string, counter>>("scores");
//   scores.update([](auto map) { map.update("ann", [](auto score) { score.increment(); }); });
//
// Objects of these types can be removed and can expire (object.hpp). An object that becomes empty counts as removed,
// and its next write starts it without a deadline. Removed data and restarts of nodes leave nothing behind once all
// members know of them. A removal affects only the writes that its node has seen, so concurrent writes survive it.
//
// Elements, keys and values must be serializable (crdt/bytes.hpp, crdt/memberwise.hpp) and equal to themselves, which
// excludes NaN. Elements and keys also need an order and a std::hash. Pointers and iterators are valid until the state
// changes or the caller is suspended. A loop over a set or a map throws once an element has been added or removed.
#pragma once

#include <phoenix/crdt/detail/remove_if.hpp>
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/kept.hpp>
#include <phoenix/crdt/memberwise.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/register.hpp>
#include <phoenix/crdt/resettable_counter.hpp>
#include <phoenix/replication/detail/advice.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/type_registry.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

namespace phoenix::replication {

namespace detail {

template <class Value>
using register_store = crdt::causal_register_store<valid_value<Value>>;

/// The way in which a map holds, shows and edits its values. A plain value lies in a register.
template <class Value>
struct mapped {
    using store = register_store<Value>;
    using reference = const Value&;
    using pointer = const Value*;

    [[nodiscard]] static reference show(const typename store::view& entry) { return *entry.value(); }

    [[nodiscard]] static pointer point(const typename store::view& entry) { return entry.value(); }

    template <class Editor, class Edit>
    static void update(Editor entry, Edit&& edit, crdt::timestamp time) {
        entry.update(std::forward<Edit>(edit), time);
    }
};

/// A CRDT is read through its store, or through its `view` if the store needs the map's context.
template <class Value>
struct nested_reads : crdt::detail::seen<typename Value::nested_store> {};

template <class Value>
    requires requires { typename Value::view; }
struct nested_reads<Value> {
    using type = typename Value::view;
    using pointer = crdt::view_pointer<type>;
};

template <nestable Value>
struct mapped<Value> {
    using store = typename Value::nested_store;
    using reference = typename nested_reads<Value>::type;
    using pointer = typename nested_reads<Value>::pointer;

    [[nodiscard]] static reference show(reference entry) noexcept { return entry; }

    [[nodiscard]] static pointer point(reference entry) noexcept {
        if constexpr (std::is_pointer_v<pointer>) {
            return &entry;
        } else {
            return pointer(entry);
        }
    }

    template <class Editor, class Edit>
    static void update(Editor entry, Edit&& edit, [[maybe_unused]] crdt::timestamp time) {
        if constexpr (requires { typename Value::timed_editor; }) {
            std::forward<Edit>(edit)(typename Value::timed_editor(entry, time));
        } else if constexpr (requires { typename store::timed_editor; }) {
            std::forward<Edit>(edit)(typename store::timed_editor(entry, time));
        } else {
            std::forward<Edit>(edit)(entry);
        }
    }
};

template <class Key, class Value>
using map_store = crdt::or_map_store<valid_key<Key>, typename mapped<Value>::store>;

} // namespace detail

/// A signed 64-bit count, which is read with value(). Its editor has increment(amount), decrement(amount) and reset().
/// Concurrent changes add up. A sum beyond 64 bits is kept, but value() throws crdt::errc::counter_overflow until a
/// change brings it back.
class counter : public crdt::causal<counter, crdt::resettable_counter_store> {
public:
    static constexpr bool is_expiring = true;
    /// Many programs register a crdt::pn_counter as version 1 of "counter".
    static constexpr std::uint32_t type_version = 2;

    using nested_store = crdt::resettable_counter_store;
    using operations = nested_store::operations;
    using plain_form = crdt::detail::plain_count;

    [[nodiscard]] std::int64_t value() const { return store().value(); }

    counter increment(const crdt::replica_id& here, std::int64_t amount = 1) {
        return mutate(here, [&](auto&& count) { count.increment(amount); });
    }

    counter decrement(const crdt::replica_id& here, std::int64_t amount = 1) {
        return mutate(here, [&](auto&& count) { count.decrement(amount); });
    }

    template <bool IsEditor = false>
    void increment(std::int64_t /*amount*/ = 1) const {
        static_assert(IsEditor,
                      "* and -> only read an object: change it with update([](auto count) { ... })");
    }

    /// Called by the node: see crdt/detail/plain_form.hpp.
    [[nodiscard]] bool join_plain(plain_form& delta) { return join_register(delta); }
};

/// A set like crdt::or_set, with contains(), size(), empty() and iteration in unspecified order. Its editor has
/// add(element), remove(element), remove_if(predicate) and clear().
template <detail::checked_key Element>
class set : public crdt::detail::causal_set<set<Element>, crdt::or_set_store<detail::valid_key<Element>>,
                                            detail::valid_key<Element>> {
public:
    static constexpr bool is_expiring = true;

    using nested_store = crdt::or_set_store<detail::valid_key<Element>>;
};

/// A single value, or none. A write replaces all values that its node has seen, whatever the clocks say. Of concurrent
/// writes, the one with the latest node::stamp() wins on all nodes; at equal times, the one with the highest node id.
template <detail::checked_value Value>
class value : public crdt::causal<value<Value>, detail::register_store<Value>> {
    using content = detail::register_store<Value>;

public:
    static constexpr bool keeps_values = true;
    static constexpr bool is_expiring = true;

    using operations = typename content::operations;
    using plain_form = crdt::detail::plain_register<detail::valid_value<Value>>;

    class timed_editor {
    public:
        timed_editor(typename content::editor editor, crdt::timestamp time) noexcept
            : editor_(editor), time_(time) {}

        /// Makes each write directly in the store, which need not unpack the object for that.
        explicit timed_editor(value_place& place) : place_(&place), time_(place.store.stamp_at(place.now)) {}

        void set([[maybe_unused]] Value next) {
            // Otherwise, a check has refused the type, and a second error would bury its advice.
            if constexpr (std::is_same_v<held, Value>) {
                write({time_, std::move(next)}, /*is_edit=*/false);
            }
        }

        /// Writes the result of edit(Value&) on the value, or on Value() if there is none. Unlike set(), this keeps the
        /// members that only a later release knows: see crdt::kept::update(). Throws errc::not_ready if there is no
        /// value, and the node has yet to load its first data.
        template <std::invocable<Value&> Edit>
        void update(Edit&& edit) {
            stamped next{time_,
                         editor_ ? editor_->slot()
                                 : place_->store.template copy_value<crdt::expiring<value>, held>(*place_)};
            crdt::update_slot<held>(next.value, std::forward<Edit>(edit));
            write(std::move(next), /*is_edit=*/true);
        }

        void clear() {
            if (editor_) {
                return editor_->clear();
            }
            place_->is_cleared = true;
        }

    private:
        using held = detail::valid_value<Value>;
        using stamped = crdt::detail::stamped<held>;

        void write(stamped&& next, bool is_edit) {
            if (editor_) {
                return editor_->set_slot(std::move(next.value),
                                         is_edit ? crdt::detail::time_of_edit(next.time) : next.time);
            }
            place_->is_edit = is_edit;
            place_->store.template set_value<crdt::expiring<value>>(*place_, std::move(next));
            place_->is_cleared = false;
        }

        /// Exactly one of these two is set.
        std::optional<typename content::editor> editor_;
        value_place* place_ = nullptr;
        crdt::timestamp time_;
    };

    /// Returns null if there is no value.
    [[nodiscard]] const Value* get() const {
        if constexpr (std::is_same_v<detail::valid_value<Value>, Value>) {
            return typename content::view(this->store(), this->context()).value();
        } else {
            return nullptr; // a check has refused the type, and a second error would bury its advice
        }
    }

    [[nodiscard]] Value get_or(const Value& fallback) const {
        const Value* const found = get();
        return found != nullptr ? *found : fallback;
    }

    [[nodiscard]] bool empty() const noexcept { return this->is_removed(); }

    /// Called by the node: see crdt/detail/plain_form.hpp.
    [[nodiscard]] bool join_plain(plain_form& delta) { return this->join_register(delta); }
};

/// A map from keys to plain values, each of which behaves like a `value`, or to CRDTs, which merge: a counter, a set, a
/// map, a crdt::append_log or a crdt::resettable. Such a key exists while its CRDT has content.
template <detail::checked_key Key, detail::checked_mapped Value>
class map : public crdt::causal<map<Key, Value>, detail::map_store<Key, Value>> {
    using content = detail::map_store<Key, Value>;
    using mapped = detail::mapped<Value>;
    using key_view = crdt::detail::sought<Key>;

    struct projection {
        [[nodiscard]] static bool wanted(const typename content::item& /*item*/) noexcept { return true; }

        [[nodiscard]] static std::pair<const Key&, typename mapped::reference>
        show(const typename content::item& item) {
            return {item.key, mapped::show(item.value)};
        }
    };

public:
    static constexpr bool keeps_values = true;
    static constexpr bool is_expiring = true;

    using nested_store = content;
    using operations = typename content::operations;
    using iterator = crdt::detail::projected_iterator<typename content::view::iterator, projection>;

    class view;

    class timed_editor {
    public:
        timed_editor(typename content::editor editor, crdt::timestamp time) noexcept
            : editor_(editor), time_(time) {}

        void put(key_view key, Value next) {
            constexpr bool is_plain = !detail::nestable<Value>;
            static_assert(is_plain, "a map of CRDTs has no put(): use update(key, function)");
            if constexpr (is_plain) {
                editor_.update(key, [&](auto entry) { entry.set(std::move(next), time_); });
            }
        }

        /// Edits a plain value in place, like the update() of a `value`. For a CRDT, calls edit(editor) with the editor
        /// of that type. Other changes of the map throw crdt::errc::invalid_operation inside `edit`.
        template <class Edit>
        void update(key_view key, Edit&& edit) {
            editor_.update(key, [&](auto entry) { mapped::update(entry, std::forward<Edit>(edit), time_); });
        }

        template <bool HasReferences = false>
        Value& operator[](key_view /*key*/) {
            static_assert(HasReferences, "a map has no []: use put(key, value), or update(key, function)");
        }

        /// Does nothing if the key is absent.
        void remove(key_view key) { editor_.remove(key); }

        /// Removes the keys for which is_removed(key, value) or is_removed(pair) is true, and returns their number.
        template <class Predicate>
        std::size_t remove_if(Predicate is_removed) {
            return crdt::detail::remove_each(
                *this, crdt::detail::matching_keys<Key>(view(editor_.seen()), is_removed));
        }

        void clear() { editor_.clear(); }

    private:
        typename content::editor editor_;
        crdt::timestamp time_;
    };

    /// The reads of a map that is a value of another one. Valid until the outer map changes.
    class view {
    public:
        view(typename content::view entries) noexcept : entries_(entries) {}

        view(const map& whole) noexcept : entries_(whole.store(), whole.context()) {}

        [[nodiscard]] typename mapped::pointer find(key_view key) const {
            const auto found = entries_.find(key);
            return found ? mapped::point(*found) : nullptr;
        }

        [[nodiscard]] bool contains(key_view key) const { return entries_.contains(key); }

        [[nodiscard]] std::size_t size() const noexcept { return entries_.size(); }

        [[nodiscard]] bool empty() const noexcept { return entries_.empty(); }

        [[nodiscard]] iterator begin() const { return {entries_.begin(), entries_.end()}; }

        [[nodiscard]] iterator end() const { return {entries_.end(), entries_.end()}; }

        template <class Visitor>
        [[nodiscard]] std::uint64_t scan(std::uint64_t cursor, std::size_t count, Visitor&& visit) const {
            return entries_.scan(cursor, count, [&](const auto& item) { visit(projection::show(item)); });
        }

    private:
        typename content::view entries_;
    };

    /// Returns null if the key is absent, and otherwise a `const Value*`. For a CRDT, it points to an object with the
    /// reads of that type: `scores->find("ann")->value()`.
    [[nodiscard]] typename mapped::pointer find(key_view key) const { return view(*this).find(key); }

    [[nodiscard]] bool contains(key_view key) const { return view(*this).contains(key); }

    [[nodiscard]] std::size_t size() const noexcept { return view(*this).size(); }

    [[nodiscard]] bool empty() const noexcept { return view(*this).empty(); }

    /// Iterates over pairs of key and value, in unspecified order.
    [[nodiscard]] iterator begin() const { return view(*this).begin(); }

    [[nodiscard]] iterator end() const { return view(*this).end(); }

    /// Calls visit(pair) for about `count` keys, with the cursors and guarantees of crdt::or_set::scan().
    template <class Visitor>
    [[nodiscard]] std::uint64_t scan(std::uint64_t cursor, std::size_t count, Visitor&& visit) const {
        return view(*this).scan(cursor, count, visit);
    }
};

// The library compiles these types, in types.cpp.
extern template class compiled_type<counter>;
extern template class compiled_type<set<std::string>>;
extern template class compiled_type<value<std::string>>;
extern template class compiled_type<map<std::string, std::string>>;

} // namespace phoenix::replication
