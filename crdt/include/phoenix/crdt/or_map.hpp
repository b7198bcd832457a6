// An observed-remove map whose values are sets, counters, registers, flags, structs or further maps.
//
//   or_map<std::string, or_set_store<std::string>> baskets;
//   auto delta = baskets.update(here, "ann", [](auto&& basket) { basket.add("tea"); });
//   delta.join(baskets.remove(here, "bob"));
//   if (const auto basket = baskets.find("ann")) { basket->contains("tea"); }
//   for (const auto& [name, basket] : baskets) { basket.size(); }
//
//   or_map<std::string, or_map_store<std::string, causal_register_store<std::string>>> owners;
//   owners.find("ann")->find("bag")->value();     // like causal_register::value()
//
// The values are stores: an or_set_store, for example, is an or_set inside a map. Every causal type (causal.hpp) has a
// store. find() and iteration return a key's store. For registers, structs and nested maps, they return a view of the
// store instead. Stores and views are read like the standalone type, and are valid until the map changes.
//
// Removing a key resets all content that the writer has seen under that key: elements, values and nested keys are
// removed, and counters return to zero. Concurrent updates survive and keep the key, but never bring old content back.
// A key is present if its store has visible content. A counter that others have changed leaves a hidden entry when it
// is removed, until they call tidy().
//
// The time to look up, update or remove a key, or to join a delta, does not depend on the number of keys. Source: P. S.
// Almeida, A. Shoker, C. Baquero, Delta State Replicated Data Types (2018), figure 12.
#pragma once

#include <phoenix/crdt/detail/causal.hpp>
#include <phoenix/crdt/detail/dot_map.hpp>
#include <phoenix/crdt/detail/projected_iterator.hpp>
#include <phoenix/crdt/detail/remove_if.hpp>
#include <phoenix/crdt/detail/sorted_keys.hpp>
#include <phoenix/crdt/detail/store_members.hpp>
#include <phoenix/crdt/detail/store_view.hpp>
#include <phoenix/crdt/detail/value_limit.hpp>
#include <phoenix/crdt/detail/wrapped_store.hpp>

#include <algorithm>
#include <concepts>
#include <cstddef>
#include <optional>
#include <span>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::crdt {

/// A map inside another or_map or a composite. The standalone map is or_map.
template <map_key Key, detail::dot_store Child>
class or_map_store : public detail::wrapped_store<or_map_store<Key, Child>, detail::dot_map<Key, Child>> {
    using table = detail::dot_map<Key, Child>;

public:
    class editor;

    class view;

    struct item {
        const Key& key;
        /// The store, or its view if it has one.
        typename detail::seen<Child>::type value;
    };

    struct operations {
        struct update {
            Key key;
            typename Child::operation what;

            friend bool operator==(const update&, const update&) = default;

            void write(byte_writer& out) const {
                write_value(out, key);
                write_value(out, what);
            }

            [[nodiscard]] static update read(byte_reader& in) {
                Key key = read_value<Key>(in);
                return {std::move(key), read_value<typename Child::operation>(in)};
            }
        };

        struct remove {
            Key key;

            friend bool operator==(const remove&, const remove&) = default;

            void write(byte_writer& out) const { write_value(out, key); }

            [[nodiscard]] static remove read(byte_reader& in) { return {read_value<Key>(in)}; }
        };

        struct clear {
            friend bool operator==(const clear&, const clear&) = default;

            void write(byte_writer& /*out*/) const {}

            [[nodiscard]] static clear read(byte_reader& /*in*/) { return {}; }
        };
    };

    using operation =
        std::variant<typename operations::update, typename operations::remove, typename operations::clear>;

    [[nodiscard]] bool contains(detail::sought<Key> key) const { return find_present(key) != nullptr; }

    /// Prefetches the entries of the first 16 keys, to speed up the lookups and changes that follow.
    void prefetch(std::span<const std::string_view> keys) const
        requires std::same_as<detail::sought<Key>, std::string_view>
    {
        this->inner_.prefetch(keys);
    }

    [[nodiscard]] std::size_t size() const noexcept { return this->inner_.present(); }

    [[nodiscard]] bool is_present() const noexcept { return size() > 0; }

    /// Number of absent keys whose stores are still kept, for example to remember a reset.
    [[nodiscard]] std::size_t hidden() const noexcept { return this->inner_.size() - size(); }

    [[nodiscard]] bool needs_fold(const detail::fold_pass& pass) const noexcept
        requires detail::foldable_store<Child>
    {
        return this->inner_.needs_fold(pass);
    }

    [[nodiscard]] bool may_tidy() const noexcept
        requires detail::foldable_store<Child>
    {
        return this->inner_.may_tidy();
    }

    /// See detail/store_diff.hpp.
    using diff_type = typename detail::diff_of_map<Key, diff<Child>>::type;

    /// Notes present keys as removed, or else as overflowed, and absent ones as added.
    [[nodiscard]] diff_type start_diff(const or_map_store& theirs, const detail::diff_scope& scope) const {
        diff_type changes;
        this->inner_.for_each_affected(theirs.inner_, scope.join, [&](const Key& key) {
            const Child& mine = store_of(key);
            if constexpr (has_nested_diffs) {
                (detail::is_present(mine) ? changes.removed : changes.added)
                    .push_back({key, detail::start_diff(mine, theirs.store_of(key), scope)});
            } else if (overflows(mine, scope.context)) {
                changes.overflowed.push_back(key);
            } else if (auto before = observe_entry(mine, scope.context)) {
                changes.removed.push_back({key, std::move(*before)});
            } else {
                changes.added.push_back({key, {}});
            }
        });
        return changes;
    }

    template <std::same_as<diff_type> Diff>
    void finish_diff(Diff& changes, const causal_context& context) const {
        Diff candidates = std::exchange(changes, {});
        for (const bool was_present : {false, true}) {
            for (auto& each : was_present ? candidates.removed : candidates.added) {
                const Child& mine = store_of(each.key);
                if constexpr (has_nested_diffs) {
                    detail::finish_diff(each.diff, mine, context);
                    if (detail::is_present(mine) != was_present) {
                        (was_present ? changes.removed : changes.added).push_back(std::move(each));
                    } else if (was_present && !each.diff.empty()) {
                        changes.changed.push_back(std::move(each));
                    }
                } else if (overflows(mine, context)) {
                    changes.overflowed.push_back(each.key);
                } else {
                    detail::add_entry(changes, each.key, was_present ? &each.value : nullptr,
                                      observe_entry(mine, context));
                }
            }
        }
        if constexpr (has_counts) {
            for (const Key& key : candidates.overflowed) {
                if (overflows(store_of(key), context)) {
                    continue;
                }
                changes.overflowed.push_back(key);
                if (const auto count = observe_entry(store_of(key), context)) {
                    changes.changed.push_back({key, *count, *count});
                } else {
                    changes.removed.push_back({key, 0});
                }
            }
            std::sort(changes.overflowed.begin(), changes.overflowed.end(), detail::key_less<Key>());
        }
        detail::sort_by_key(changes);
    }

    void explain(explanation& facts, const causal_context& context) const {
        for (const auto* each : this->inner_.sorted()) {
            facts.path.push_back(value_text(each->key));
            each->store.explain(facts, context);
            facts.path.pop_back();
        }
    }

private:
    static constexpr bool has_nested_diffs = std::same_as<diff_type, nested_map_diff<Key, diff<Child>>>;

    static constexpr bool has_counts = requires(const Child& store, const causal_context& context) {
        requires detail::is_observed_count<decltype(detail::unboxed(store).observe(context))>;
    };

    /// True for a counter whose count does not fit.
    [[nodiscard]] static bool overflows([[maybe_unused]] const Child& store,
                                        [[maybe_unused]] const causal_context& context) {
        if constexpr (has_counts) {
            return !detail::unboxed(store).observe(context).exact;
        }
        return false;
    }

    /// Returns the value that a map_diff has for this store, or std::nullopt if its key is absent.
    [[nodiscard]] static auto observe_entry(const Child& store, const causal_context& context) {
        using result = std::optional<decltype(diff_type::entry::value)>;
        return detail::is_present(store) ? result(detail::unboxed(store).observe(context)) : result();
    }

    /// Returns an empty store for an unknown key.
    [[nodiscard]] const Child& store_of(const Key& key) const {
        static const Child nothing;
        const Child* const found = this->inner_.find(key);
        return found != nullptr ? *found : nothing;
    }

    [[nodiscard]] const Child* find_present(detail::sought<Key> key) const {
        const Child* const found = this->inner_.find(key);
        return found != nullptr && detail::is_present(*found) ? found : nullptr;
    }
};

/// Read access to the map. Valid until the state changes.
template <map_key Key, detail::dot_store Child>
class or_map_store<Key, Child>::view {
    struct shape {
        [[nodiscard]] bool wanted(const typename table::entry& each) const noexcept {
            return detail::is_present(each.store);
        }

        [[nodiscard]] item show(const typename table::entry& each) const noexcept {
            return {each.key, detail::seen<Child>::show(each.store, *context)};
        }

        const causal_context* context = nullptr;
    };

public:
    using value_type = item;
    using iterator = detail::projected_iterator<detail::checked_iterator<typename table::iterator>, shape>;

    view(const or_map_store& store, const causal_context& context) noexcept
        : store_(&store), context_(&context) {}

    /// Returns a pointer to the key's store, or to the store's view if it has one. Returns null if the key is absent.
    [[nodiscard]] typename detail::seen<Child>::pointer find(detail::sought<Key> key) const {
        return detail::seen<Child>::point(store_->find_present(key), *context_);
    }

    [[nodiscard]] bool contains(detail::sought<Key> key) const { return store_->contains(key); }

    void prefetch(std::span<const std::string_view> keys) const { store_->prefetch(keys); }

    [[nodiscard]] std::size_t size() const noexcept { return store_->size(); }

    [[nodiscard]] bool empty() const noexcept { return size() == 0; }

    [[nodiscard]] std::size_t hidden() const noexcept { return store_->hidden(); }

    /// Iterates over {key, value} items in unspecified order.
    [[nodiscard]] iterator begin() const noexcept { return {store_->inner_.checked_begin(), {}, {context_}}; }

    [[nodiscard]] iterator end() const noexcept { return {}; }

    /// See or_map::scan().
    template <class Visitor>
    [[nodiscard]] std::uint64_t scan(std::uint64_t cursor, std::size_t count, Visitor&& visit) const {
        const shape items{context_};
        return store_->inner_.scan(cursor, count, [&](const typename table::entry& each) {
            if (items.wanted(each)) {
                visit(items.show(each));
            }
        });
    }

private:
    const or_map_store* store_;
    const causal_context* context_;
};

template <map_key Key, detail::dot_store Child>
class or_map_store<Key, Child>::editor {
public:
    static constexpr bool resets_to_empty = detail::resets_to_empty<Child>;

    editor(or_map_store& mine, or_map_store& delta, detail::causal_edit& edit) noexcept
        : mine_(mine), delta_(delta), edit_(edit) {}

    /// Calls change(editor) with an editor for the key's store. The store of a new key is empty. Until it returns, the
    /// mutators of this map, and of the maps around it, throw errc::invalid_operation.
    template <class Change>
    void update(detail::sought<Key> key, Change&& change) {
        detail::expect_ordered("update", key);
        detail::expect_within_limit(key);
        edit_child(key, change);
    }

    /// Does nothing if the key is absent.
    void remove(detail::sought<Key> key) {
        edit_.expect_closed(&mine_);
        if (mine_.contains(key)) {
            edit_child(key, [](auto&& child) { detail::reset(child); });
        }
    }

    /// Removes the keys for which is_removed(key, value) or is_removed(item) is true, and returns their number.
    template <class Predicate>
    std::size_t remove_if(Predicate is_removed) {
        return detail::remove_each(*this, detail::matching_keys<Key>(seen(), is_removed));
    }

    [[nodiscard]] view seen() const noexcept { return {mine_, edit_.context()}; }

    /// Removes all keys that this replica sees.
    void clear() {
        edit_.expect_closed(&mine_);
        if constexpr (resets_to_empty) {
            edit_.clear(mine_.inner_, delta_.inner_);
        } else {
            // A reset takes dots. In the order of the keys, equal states give equal results.
            std::vector<Key> keys;
            for (const auto* const each : mine_.inner_.sorted()) {
                if (detail::is_present(each->store)) {
                    keys.push_back(each->key);
                }
            }
            for (const Key& each : keys) {
                remove(each);
            }
        }
    }

    void apply(const operation& what) {
        std::visit(
            [this]<class What>(const What& each) {
                if constexpr (std::is_same_v<What, typename operations::update>) {
                    update(each.key, [&](auto&& child) { child.apply(each.what); });
                } else if constexpr (std::is_same_v<What, typename operations::remove>) {
                    remove(each.key);
                } else {
                    clear();
                }
            },
            what);
    }

    /// Called by causal::tidy() and fold().
    void fold(detail::fold_pass& pass)
        requires detail::foldable_store<Child>
    {
        while (pass.counters_left > 0) {
            const std::optional<Key> key = mine_.inner_.next_to_fold(pass);
            if (!key) {
                return;
            }
            edit_child(*key, [&](auto&& child) { child.fold(pass); });
        }
    }

private:
    template <class Change>
    void edit_child(detail::sought<Key> key, Change&& change) {
        const detail::causal_edit::open_entry entry(edit_, &mine_);
        // The delta comes first, since `key` may refer to data of `mine_` that a new entry moves.
        delta_.inner_.update(key, edit_.delta, [&](Child& delta) {
            mine_.inner_.update(key, edit_.mine,
                                [&](Child& mine) { change(typename Child::editor(mine, delta, edit_)); });
        });
    }

    or_map_store& mine_;
    or_map_store& delta_;
    detail::causal_edit& edit_;
};

template <map_key Key, detail::dot_store Child>
class or_map : public causal<or_map<Key, Child>, or_map_store<Key, Child>> {
public:
    using key_type = Key;
    using mapped_type = Child;
    using operations = typename or_map_store<Key, Child>::operations;
    using value_type = typename or_map_store<Key, Child>::item;
    using iterator = typename or_map_store<Key, Child>::view::iterator;

    /// Calls change(editor) with the editor of the key's store. If `change` throws, the changes made so far stay in
    /// this map, but their delta is lost. If `change` may throw, use causal::edit instead, which keeps the delta.
    template <class Change>
    or_map update(const replica_id& here, const Key& key, Change&& change) {
        return this->mutate(here, [&](auto&& map) { map.update(key, std::forward<Change>(change)); });
    }

    or_map remove(const replica_id& here, const Key& key) {
        return this->mutate(here, [&](auto&& map) { map.remove(key); });
    }

    or_map clear(const replica_id& here) {
        return this->mutate(here, [](auto&& map) { map.clear(); });
    }

    /// Returns a pointer to the key's store (or view); null if the key is absent. Valid until the map changes.
    [[nodiscard]] typename detail::seen<Child>::pointer find(detail::sought<Key> key) const& {
        return seen().find(key);
    }

    void find(detail::sought<Key> key) && = delete;

    [[nodiscard]] bool contains(detail::sought<Key> key) const { return this->store().contains(key); }

    [[nodiscard]] std::size_t size() const noexcept { return this->store().size(); }

    [[nodiscard]] bool empty() const noexcept { return size() == 0; }

    [[nodiscard]] std::size_t hidden() const noexcept { return this->store().hidden(); }

    /// Iterates over {key, value} items in unspecified order. Valid until the map changes.
    [[nodiscard]] iterator begin() const noexcept { return seen().begin(); }

    [[nodiscard]] iterator end() const noexcept { return seen().end(); }

    /// Calls visit(item) for about `count` keys, with the cursors and guarantees of or_set::scan().
    template <class Visitor>
    [[nodiscard]] std::uint64_t scan(std::uint64_t cursor, std::size_t count, Visitor&& visit) const {
        return seen().scan(cursor, count, visit);
    }

private:
    [[nodiscard]] auto seen() const noexcept {
        return typename or_map_store<Key, Child>::view(this->store(), this->context());
    }
};

} // namespace phoenix::crdt
