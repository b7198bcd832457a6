// An ordered map for large state machines. Commands can keep changing the map while a snapshot is written in parts.
//
//   snapshot_map<std::string, std::int64_t> stock_;
//   std::vector<std::byte> apply(const command& next) override { stock_.edit(name) += amount; ... }
//   std::unique_ptr<snapshot_parts> stream_parts() override { return stock_.stream_parts(); }
//   void restore(crdt::byte_reader&) override { stock_.clear(); }
//   void restore_part(crdt::byte_reader& in) override { stock_.restore_part(in); }
//
// A snapshot walks through the keys in order. If a command changes a value that the snapshot has not reached yet, the
// old value is copied first. A snapshot therefore needs memory only for the values that change while it runs.
#pragma once

#include <phoenix/config.hpp>
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/detail/shape.hpp>
#include <phoenix/replication/raft/snapshot_parts.hpp>

#include <cstddef>
#include <functional>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <ranges>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::raft {

/// crdt::write_value() and crdt::read_value() must support both types. Keys can be looked up by any type that is
/// comparable with `Key`, such as std::string_view.
template <class Key, class Value>
class snapshot_map {
    static_assert(crdt::detail::expect_portable_order<Key>());

    using entries = std::map<Key, Value, std::less<>>;

public:
    snapshot_map() = default;
    snapshot_map(const snapshot_map&) = delete;
    snapshot_map& operator=(const snapshot_map&) = delete;

    ~snapshot_map() { PHOENIX_ASSERT(cursors_.empty(), "a map outlives its snapshots", cursors_.size()); }

    [[nodiscard]] std::size_t size() const noexcept { return entries_.size(); }

    [[nodiscard]] typename entries::const_iterator begin() const noexcept { return entries_.begin(); }

    [[nodiscard]] typename entries::const_iterator end() const noexcept { return entries_.end(); }

    template <class Like>
    [[nodiscard]] typename entries::const_iterator lower_bound(const Like& key) const {
        return entries_.lower_bound(key);
    }

    /// Returns null if the key is missing.
    template <class Like>
    [[nodiscard]] const Value* find(const Like& key) const {
        const auto found = entries_.find(key);
        return found != entries_.end() ? &found->second : nullptr;
    }

    /// Returns a mutable reference to a value. Inserts a default value if the key is missing. Use the reference only
    /// within the current command.
    template <class Like>
    Value& edit(const Like& key) {
        auto index = entries_.lower_bound(key);
        const bool is_new = index == entries_.end() || key < index->first;
        if (is_new) {
            index = entries_.emplace_hint(index, Key(key), Value());
        }
        preserve(index->first, is_new ? nullptr : &index->second);
        return index->second;
    }

    /// Returns false if the key was missing.
    template <class Like>
    bool erase(const Like& key) {
        const auto found = entries_.find(key);
        if (found == entries_.end()) {
            return false;
        }
        preserve(found->first, &found->second);
        entries_.erase(found);
        return true;
    }

    void clear() {
        if (!cursors_.empty()) {
            for (const auto& [key, value] : entries_) {
                preserve(key, &value);
            }
        }
        entries_.clear();
    }

    /// Returns a snapshot of the current contents. The map must outlive the result.
    [[nodiscard]] std::unique_ptr<snapshot_parts> stream_parts() { return std::make_unique<cursor>(*this); }

    /// Adds the entries of the next part, and returns them, so that indexes can be rebuilt. Throws crdt::decode_error.
    std::ranges::subrange<typename entries::const_iterator> restore_part(crdt::byte_reader& in) {
        const auto last_before = entries_.empty() ? end() : std::prev(end());
        while (in.remaining() > 0) {
            Key key = crdt::read_value<Key>(in);
            entries_.emplace_hint(entries_.end(), std::move(key), crdt::read_value<Value>(in));
        }
        return {last_before == end() ? begin() : std::next(last_before), end()};
    }

private:
    class cursor final : public snapshot_parts {
    public:
        explicit cursor(snapshot_map& of) : map_(of) { map_.cursors_.push_back(this); }

        ~cursor() override { std::erase(map_.cursors_, this); }

        /// `value` is null if the key did not exist.
        void preserve(const Key& key, const Value* value) {
            if ((!passed_ || *passed_ < key) && !before_.contains(key)) {
                before_.emplace(key, value != nullptr ? std::optional(*value) : std::nullopt);
            }
        }

        [[nodiscard]] std::string shape() const override {
            if constexpr (requires { typename Value::wrapped_type; }) {
                return replication::detail::shape_of<typename Value::wrapped_type>(true);
            } else {
                return replication::detail::shape_of<Value>(true);
            }
        }

        void write_next(crdt::byte_writer& out) override {
            const auto end = map_.entries_.end();
            auto present = passed_ ? map_.entries_.upper_bound(*passed_) : map_.entries_.begin();
            while (out.size() < snapshot_part_bytes && (present != end || !before_.empty())) {
                if (before_.empty() || (present != end && present->first < before_.begin()->first)) {
                    write(out, present->first, &present->second);
                    ++present;
                    continue;
                }
                const auto old = before_.extract(before_.begin());
                write(out, old.key(), old.mapped() ? &*old.mapped() : nullptr);
                if (present != end && !(old.key() < present->first)) {
                    ++present;
                }
            }
        }

    private:
        void write(crdt::byte_writer& out, const Key& key, const Value* value) {
            passed_ = key;
            if (value != nullptr) {
                crdt::write_value(out, key);
                crdt::write_value(out, *value);
            }
        }

        snapshot_map& map_;
        /// The last key that was written or skipped.
        std::optional<Key> passed_;
        /// The original values of the changed keys after `passed_`; nullopt for keys that did not exist.
        std::map<Key, std::optional<Value>> before_;
    };

    void preserve(const Key& key, const Value* value) {
        for (cursor* const each : cursors_) {
            each->preserve(key, value);
        }
    }

    entries entries_;
    std::vector<cursor*> cursors_;
};

} // namespace phoenix::replication::raft
