#include "shard/store/prefix_walk.hpp"

#include <utility>

namespace phoenix::replication {

prefix_walk prefix_walk::ascending(const object_type& type, std::string prefix,
                                   std::optional<std::string> after) {
    prefix_walk walk = by_index(&type, std::move(prefix));
    walk.order_ = order::by_key;
    if (after && *after >= walk.prefix_) {
        walk.after_ = std::move(after);
    }
    return walk;
}

prefix_walk prefix_walk::by_index(const object_type* type, std::string prefix) {
    prefix_walk walk;
    walk.type_ = type;
    walk.prefix_ = std::move(prefix);
    return walk;
}

prefix_walk prefix_walk::in_any_order(const object_type& type, std::string prefix) {
    return prefix.empty() ? by_index(&type) : ascending(type, std::move(prefix));
}

prefix_walk prefix_walk::single(const object_type& type, std::string key) {
    prefix_walk walk = by_index(&type, std::move(key));
    walk.order_ = order::single;
    return walk;
}

const stored_object* prefix_walk::next(const object_table& table, std::size_t& budget) {
    if (is_done_) {
        return nullptr;
    }
    if (order_ == order::single) {
        const stored_object* const object = after_ ? nullptr : table.find(*type_, prefix_);
        after_ = prefix_;
        is_done_ = object == nullptr;
        return object;
    }
    return order_ == order::by_key ? next_by_key(table, budget) : next_by_index(table, budget);
}

const stored_object* prefix_walk::next_by_key(const object_table& table, std::size_t& budget) {
    key_order& keys = table.order_of(*type_);
    if (!keys.build(budget) || budget == 0) {
        return nullptr;
    }
    --budget;
    const auto is_at_last_key = [&] {
        const stored_object* const found = keys.find_at(hint_);
        return found != nullptr && after_ && found->key() == *after_;
    };
    if (!is_at_last_key()) {
        hint_ = keys.lower_bound(after_ ? *after_ : prefix_);
    }
    if (is_at_last_key()) {
        hint_ = keys.next(hint_);
    }
    const stored_object* const object = keys.find_at(hint_);
    if (object == nullptr || !object->key().starts_with(prefix_)) {
        is_done_ = true;
        return nullptr;
    }
    after_ = object->key();
    return object;
}

const stored_object* prefix_walk::next_by_index(const object_table& table, std::size_t& budget) {
    for (const std::size_t end = table.indices(); index_ < end;) {
        if (budget == 0) {
            return nullptr;
        }
        --budget;
        const stored_object* const object = table.find_at(index_++);
        if (object != nullptr && (type_ == nullptr || &object->type() == type_) &&
            object->key().starts_with(prefix_)) {
            return object;
        }
    }
    is_done_ = true;
    return nullptr;
}

} // namespace phoenix::replication
