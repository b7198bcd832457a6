// A typed handle on one object of a node.
//
//   object<crdt::pn_counter> hits = self.open<crdt::pn_counter>("hits");      // `self` is the node
//   hits.edit([](auto counter) { counter.increment(3); });
//   std::cout << hits->value();
//   object<crdt::or_set<std::string>> names = self.open<crdt::or_set<std::string>>("names");
//   names.edit([](auto set) { set.add("ann"); });
//   const subscription watching = names.on_change([](const auto& all, const auto& added) { ... });
//
// An object that was never written reads as bottom, the empty state of its type. Changes are visible on this node
// immediately, and are sent to other nodes within milliseconds. Handles are cheap to copy, and valid as long as the
// node exists. Use them only on the thread of the node's loop.
#pragma once

#include <phoenix/replication/change_feed.hpp>
#include <phoenix/replication/store/object_store.hpp>

#include <cstddef>
#include <limits>
#include <string>
#include <type_traits>
#include <utility>

namespace phoenix::replication {

template <crdt::delta_crdt T>
class object {
public:
    /// Throws errc::unknown_type if T is not registered. `store` and `changes` must outlive the handle.
    object(object_store& store, change_feed& changes, std::string key)
        : store_(&store), changes_(&changes), type_(&store.types().at<T>()), key_(std::move(key)) {}

    [[nodiscard]] const std::string& key() const noexcept { return key_; }

    /// Returns the object's state, which is valid until the object changes.
    [[nodiscard]] const T& operator*() const { return store().template read<T>(key_); }

    [[nodiscard]] const T* operator->() const { return &**this; }

    /// Calls edit(editor). The methods of the editor change the object. Throws errc::stopping, overtaken, storage_full,
    /// unsupported_type or limit_exceeded if the node cannot accept a change of this object.
    template <class Edit>
    void edit(Edit&& edit) {
        store().template edit<T>(key_, std::forward<Edit>(edit));
    }

    /// Calls change(state, self), which changes the state and returns the delta. Meant for types without an editor.
    /// Throws like edit().
    template <class Change>
    void change(Change&& change) {
        store().template change<T>(key_, std::forward<Change>(change));
    }

    /// Calls told(state) or told(state, news) after local and remote changes. Changes in quick succession share one
    /// call. `news` is the join of all changes since the last call: for a set, the elements that were added.
    template <class Told>
    [[nodiscard]] subscription on_change(Told told) const {
        constexpr bool wants_news = std::is_invocable_v<Told&, const T&, const T&>;
        return changes_->subscribe(
            *type_, key_,
            [told = std::move(told)](const replication::change& seen) mutable {
                const T& state = static_cast<const typed_object<T>&>(seen.object).state();
                if constexpr (!wants_news) {
                    told(state);
                } else if (seen.news != nullptr) {
                    const T& news = static_cast<const typed_news<T>*>(seen.news)->delta;
                    if (!crdt::is_bottom(news)) {
                        told(state, news);
                    }
                }
            },
            wants_news);
    }

private:
    static constexpr std::size_t unknown = std::numeric_limits<std::size_t>::max();

    /// Returns the store, prepared for a quick lookup of this object.
    [[nodiscard]] object_store& store() const {
        if (place_ == unknown) {
            const stored_object* const found = store_->find_object(*type_, key_);
            place_ = found != nullptr ? found->place() : unknown;
        }
        store_->suggest(place_);
        return *store_;
    }

    object_store* store_;
    change_feed* changes_;
    const object_type* type_;
    std::string key_;
    /// The object's place in the store; unknown until the object exists.
    mutable std::size_t place_ = unknown;
};

} // namespace phoenix::replication
