// Editors that record operations instead of changing a state, so that a node without the state can update a field.
//
//   recording recorded{edit};
//   function(make_recorder<set<std::string>>(recorded));     // edit.parts has the operations
//
// A recorder has all functions of the type's editor, since a generic lambda is compiled for both. A function that has
// no operation, because it looks at the state, sets `needs_state`. The update's function is then called again, so a
// recorder takes its arguments by reference: it must not consume a value that the function moves into it.
#pragma once

#include <phoenix/crdt/append_log.hpp>
#include <phoenix/crdt/convert.hpp>
#include <phoenix/crdt/flag.hpp>
#include <phoenix/replication/detail/agents/field_slot.hpp>
#include <phoenix/replication/types.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <type_traits>
#include <utility>
#include <variant>

namespace phoenix::crdt {
class grow_counter;
class pn_counter;
} // namespace phoenix::crdt

namespace phoenix::replication::agents::detail {

struct recording {
    cell_edit& edit;
    bool needs_state = false;
};

/// `Store` has the operations: it is the type itself, or its store in a map.
template <class Store>
class any_recorder {
public:
    using operation = typename Store::operation;

    any_recorder(recording& shared, std::function<void(const operation&)> sink)
        : shared_(shared), sink_(std::move(sink)) {}

    void apply(const operation& what) { sink_(what); }

protected:
    recording& shared_;

private:
    std::function<void(const operation&)> sink_;
};

/// Has no members unless the type has a recorder.
template <class T, class Store = T>
struct recorder {};

template <class T>
concept recordable = requires { typename recorder<T>::operation; };

template <class Store>
struct counter_recorder : any_recorder<Store> {
    using any_recorder<Store>::any_recorder;

    void increment(std::int64_t amount = 1) { count<crdt::counter_operations::increment>(amount); }

    void decrement(std::int64_t amount = 1) { count<crdt::counter_operations::decrement>(amount); }

    void reset() {
        if constexpr (std::is_constructible_v<typename Store::operation, crdt::counter_operations::reset>) {
            this->apply(crdt::counter_operations::reset());
        } else {
            this->shared_.edit.parts.emplace_back();
        }
    }

private:
    template <class Operation>
    void count(std::int64_t amount) {
        // The editor judges such an amount, so that the caller gets its exception.
        this->shared_.needs_state |= amount < 0;
        this->apply(Operation{amount});
    }
};

template <class T, class Store>
    requires std::same_as<T, counter> || std::same_as<T, crdt::resettable_counter> ||
             std::same_as<T, crdt::pn_counter> || std::same_as<T, crdt::grow_counter>
struct recorder<T, Store> : counter_recorder<Store> {
    using counter_recorder<Store>::counter_recorder;
};

template <class Store>
struct recorder<crdt::enable_wins_flag, Store> : any_recorder<Store> {
    using any_recorder<Store>::any_recorder;

    void enable() { this->apply(crdt::flag_operations::enable()); }

    void disable() { this->apply(crdt::flag_operations::disable()); }

    void reset() { disable(); }
};

/// The element type of the sets that have a recorder.
template <class T>
struct set_element {};

template <class Element>
struct set_element<set<Element>> : std::type_identity<replication::detail::valid_key<Element>> {};

template <class Element>
struct set_element<crdt::or_set<Element>> : std::type_identity<Element> {};

template <class Element>
struct set_element<crdt::grow_set<Element>> : std::type_identity<Element> {};

template <class Element>
struct set_element<crdt::two_phase_set<Element>> : std::type_identity<Element> {};

template <class T, class Store>
    requires requires { typename set_element<T>::type; }
struct recorder<T, Store> : any_recorder<Store> {
    using any_recorder<Store>::any_recorder;
    using element_type = typename set_element<T>::type;
    using operations = crdt::set_operations<element_type>;

    void add(crdt::detail::sought<element_type> element) {
        this->apply(typename operations::add{element_type(element)});
    }

    void remove(crdt::detail::sought<element_type> element) {
        this->apply(typename operations::remove{element_type(element)});
    }

    void clear() { this->apply(typename operations::clear()); }
};

template <class Entry, class Store>
struct recorder<crdt::append_log<Entry>, Store> : any_recorder<Store> {
    using any_recorder<Store>::any_recorder;
    using operations = typename crdt::append_log<Entry>::operations;

    void append(const Entry& entry) {
        this->apply(typename operations::append{entry, this->shared_.edit.stamp});
    }

    void trim(std::size_t kept) { this->apply(typename operations::trim{kept}); }

    void trim(const crdt::log_cursor& /*seen*/) { this->shared_.needs_state = true; }
};

template <class Value, class Store>
struct recorder<value<Value>, Store> : any_recorder<Store> {
    using any_recorder<Store>::any_recorder;
    using operations = typename value<Value>::operations;

    void set(const Value& next) { this->apply(typename operations::set{next, this->shared_.edit.stamp}); }

    template <class Edit>
    void update(Edit&& /*edit*/) {
        this->shared_.needs_state = true;
    }

    void clear() { this->apply(typename operations::clear()); }
};

template <class Key, class Value, class Store>
struct recorder<map<Key, Value>, Store> : any_recorder<Store> {
    using any_recorder<Store>::any_recorder;
    using operations = typename map<Key, Value>::operations;
    using child = typename replication::detail::mapped<Value>::store;

    void put(crdt::detail::sought<Key> key, [[maybe_unused]] const Value& next) {
        if constexpr (!replication::detail::nestable<Value>) {
            using assignment = typename child::operations::set;
            this->apply(typename operations::update{Key(key), assignment{next, this->shared_.edit.stamp}});
        }
    }

    template <class Edit>
    void update([[maybe_unused]] crdt::detail::sought<Key> key, [[maybe_unused]] Edit&& edit) {
        if constexpr (replication::detail::nestable<Value> && recordable<Value>) {
            if constexpr (std::invocable<Edit&, recorder<Value, child>>) {
                edit(recorder<Value, child>(this->shared_, [&](const typename child::operation& what) {
                    this->apply(typename operations::update{Key(key), what});
                }));
                return;
            }
        }
        this->shared_.needs_state = true;
    }

    void remove(crdt::detail::sought<Key> key) { this->apply(typename operations::remove{Key(key)}); }

    void clear() { this->apply(typename operations::clear()); }
};

template <class Value, class Store>
struct recorder<crdt::lww_register<Value>, Store> : any_recorder<Store> {
    using any_recorder<Store>::any_recorder;

    void set(const Value& next, const crdt::timestamp& time) {
        this->apply(typename Store::operations::set{next, time});
    }

    template <class Edit>
    void update(Edit&& /*edit*/, const crdt::timestamp& /*time*/) {
        this->shared_.needs_state = true;
    }
};

template <class Key, class Value, crdt::lww_bias Bias, class Store>
struct recorder<crdt::lww_map<Key, Value, Bias>, Store> : any_recorder<Store> {
    using any_recorder<Store>::any_recorder;

    void put(const Key& key, const Value& next, const crdt::timestamp& time) {
        this->apply(typename Store::operations::put{key, next, time});
    }

    template <class Edit>
    void update(const Key& /*key*/, Edit&& /*edit*/, const crdt::timestamp& /*time*/) {
        this->shared_.needs_state = true;
    }

    void remove(const Key& key, const crdt::timestamp& time) {
        this->apply(typename Store::operations::remove{key, time});
    }
};

template <class Operation>
void record(cell_edit& edit, const Operation& what) {
    edit.parts.emplace_back(text_of(crdt::encode(what)));
}

template <recordable T>
[[nodiscard]] recorder<T> make_recorder(recording& shared) {
    return {shared, [&shared](const typename T::operation& what) { record(shared.edit, what); }};
}

/// Replaces one timestamp in an operation, also within variants and the updates of maps.
template <class Operation>
void replace_time(Operation& operation, const crdt::timestamp& from, const crdt::timestamp& to) {
    if constexpr (requires { std::variant_size<Operation>::value; }) {
        std::visit([&](auto& alternative) { replace_time(alternative, from, to); }, operation);
    } else if constexpr (requires { operation.time = to; }) {
        operation.time = operation.time == from ? to : operation.time;
    } else if constexpr (requires { operation.what; }) {
        replace_time(operation.what, from, to);
    }
}

} // namespace phoenix::replication::agents::detail
