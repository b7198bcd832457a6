// A hash table of entries by key. It uses no heap memory until it has a second entry; most deltas have only one.
//
// The iteration order has no meaning. References and iterators are valid until the table changes.
// A large table grows one segment at a time (hash_segments.hpp), and is freed by a reclaimer.
#pragma once

#include <phoenix/crdt/detail/checked_iterator.hpp>
#include <phoenix/crdt/detail/hash_segments.hpp>
#include <phoenix/crdt/detail/key_hash.hpp>
#include <phoenix/crdt/memory.hpp>

#include <boost/unordered/unordered_flat_set.hpp>

#include <algorithm>
#include <bit>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <memory>
#include <optional>
#include <utility>

namespace phoenix::crdt::detail {

/// The key function for tables in which the whole entry is the key.
struct whole_entry {
    template <class Entry>
    [[nodiscard]] const Entry& operator()(const Entry& entry) const noexcept {
        return entry;
    }
};

/// `KeyOf()(entry)` returns the entry's key, which must not change while the entry is in the table.
template <class Key, std::movable Entry = Key, class KeyOf = whole_entry>
class key_table {
    /// A key to look up. A separate type, because `Entry` may be the key type itself.
    struct wanted {
        explicit wanted(sought<Key> given) : key(given), hashed(key_hash<Key>()(given)) {}

        sought<Key> key;
        std::uint64_t hashed;
    };

    /// Swaps the halves of the hash, because Boost also places entries by the highest bits.
    struct hash {
        using is_transparent = void;
        using is_avalanching = void;

        [[nodiscard]] std::size_t operator()(const Entry& entry) const {
            return std::rotl(key_hash<Key>()(key_of(entry)), 32);
        }

        [[nodiscard]] std::size_t operator()(const wanted& key) const { return std::rotl(key.hashed, 32); }
    };

    struct equal {
        using is_transparent = void;

        [[nodiscard]] bool operator()(const Entry& a, const Entry& b) const {
            return key_equal<Key>()(key_of(a), key_of(b));
        }

        [[nodiscard]] bool operator()(const wanted& a, const Entry& b) const {
            return key_equal<Key>()(a.key, key_of(b));
        }

        [[nodiscard]] bool operator()(const Entry& a, const wanted& b) const {
            return key_equal<Key>()(key_of(a), b.key);
        }
    };

    using table = boost::unordered_flat_set<Entry, hash, equal>;

    struct tables {
        [[nodiscard]] bool is_large() const noexcept { return segments.is_split(); }

        bool free_some() noexcept { return segments.free_some(1); }

        hash_segments<table> segments;
        std::size_t size = 0;
    };

    /// Slightly less than one of Boost's capacities.
    static constexpr std::size_t segment_room = 1664;

public:
    using key_type = Key;
    using value_type = Entry;

    class iterator {
    public:
        using value_type = Entry;
        using difference_type = std::ptrdiff_t;
        using iterator_category = std::forward_iterator_tag;

        iterator() = default;

        explicit iterator(const Entry* only) noexcept : only_(only) {}

        explicit iterator(const hash_segments<table>& all) noexcept
            : segment_(all.begin()), last_(all.end() - 1), in_(segment_->begin()) {
            skip_ends();
        }

        [[nodiscard]] const Entry& operator*() const noexcept { return only_ != nullptr ? *only_ : *in_; }

        [[nodiscard]] const Entry* operator->() const noexcept { return &**this; }

        iterator& operator++() noexcept {
            if (only_ != nullptr) {
                only_ = nullptr;
            } else {
                ++in_;
                skip_ends();
            }
            return *this;
        }

        iterator operator++(int) noexcept {
            iterator before = *this;
            ++*this;
            return before;
        }

        friend bool operator==(const iterator& a, const iterator& b) noexcept {
            return a.only_ == b.only_ && a.in_ == b.in_;
        }

    private:
        void skip_ends() noexcept {
            while (in_ == segment_->end() && segment_ != last_) {
                in_ = (++segment_)->begin();
            }
            if (in_ == segment_->end()) {
                in_ = typename table::const_iterator();
            }
        }

        const Entry* only_ = nullptr;
        const table* segment_ = nullptr;
        const table* last_ = nullptr;
        typename table::const_iterator in_;
    };

    using const_iterator = iterator;

    key_table() = default;

    key_table(const key_table& other)
        : only_(other.only_), many_(other.many_ ? make_reclaimed<tables>(*other.many_) : nullptr) {}

    key_table(key_table&& other) noexcept
        : only_(std::exchange(other.only_, std::nullopt)), many_(std::move(other.many_)),
          revision_(std::move(other.revision_)) {}

    key_table& operator=(const key_table& other) {
        if (this != &other) {
            *this = key_table(other);
        }
        return *this;
    }

    key_table& operator=(key_table&& other) noexcept {
        only_ = std::exchange(other.only_, std::nullopt);
        many_ = std::move(other.many_);
        revision_ = std::move(other.revision_);
        return *this;
    }

    ~key_table() = default;

    [[nodiscard]] std::size_t size() const noexcept { return many_ ? many_->size : only_.has_value(); }

    [[nodiscard]] bool empty() const noexcept { return size() == 0; }

    [[nodiscard]] iterator begin() const noexcept {
        return many_ ? iterator(many_->segments) : iterator(only_ ? &*only_ : nullptr);
    }

    [[nodiscard]] iterator end() const noexcept { return iterator(); }

    /// The iterator for the program. Its end is a default one.
    [[nodiscard]] checked_iterator<iterator> checked_begin() const noexcept {
        return {begin(), end(), size(), revision_};
    }

    [[nodiscard]] const Entry* find(sought<Key> key) const {
        if (!many_) {
            return only_ && key_equal<Key>()(key_of(*only_), key) ? &*only_ : nullptr;
        }
        const wanted probe(key);
        const table& in = many_->segments.of(upper_half(probe.hashed));
        const auto found = in.find(probe);
        return found != in.end() ? &*found : nullptr;
    }

    /// See entry_table::scan().
    template <class Visitor>
    std::uint64_t scan(std::uint64_t cursor, std::size_t count, Visitor&& visit) const {
        scan_page page(cursor, count);
        if (many_) {
            page.fill(many_->segments, [&](const table& in) {
                for (const Entry& each : in) {
                    page.offer(tag_of(each), &each);
                }
            });
        } else if (only_) {
            page.offer(tag_of(*only_), &*only_);
        }
        return page.finish<Entry>(revision_.guard(visit));
    }

    [[nodiscard]] bool contains(sought<Key> key) const { return find(key) != nullptr; }

    /// Returns the entry with this key, and true if it was inserted. The caller may change everything but the key.
    std::pair<Entry&, bool> insert(const Entry& added) {
        if (!many_) {
            if (!only_) {
                revision_.advance();
                return {only_.emplace(added), true};
            }
            if (key_equal<Key>()(key_of(*only_), key_of(added))) {
                return {*only_, false};
            }
            reserve(2);
        }
        table* in = &many_->segments.of(many_->segments.is_split() ? tag_of(added) : 0);
        if (is_full(*in) && !in->contains(added)) [[unlikely]] {
            revision_.advance();
            in = &make_room(tag_of(added));
        }
        const auto [index, is_new] = in->insert(added);
        if (is_new) {
            ++many_->size;
            revision_.advance();
        }
        // Safe: the set's entries are not const objects. The set returns them as const only to protect their keys.
        return {const_cast<Entry&>(*index), is_new};
    }

    bool erase(sought<Key> key) {
        revision_.advance();
        if (many_) {
            const wanted probe(key);
            const std::size_t erased = many_->segments.of(upper_half(probe.hashed)).erase(probe);
            many_->size -= erased;
            return erased > 0;
        }
        const bool was_there = contains(key);
        if (was_there) {
            only_.reset();
        }
        return was_there;
    }

    template <class Predicate>
    std::size_t erase_if(Predicate unwanted) {
        revision_.advance();
        if (many_) {
            const std::size_t before = many_->size;
            for (table& in : many_->segments) {
                boost::unordered::erase_if(in, [&](const Entry& each) {
                    const bool is_unwanted = unwanted(each);
                    many_->size -= is_unwanted ? 1 : 0;
                    return is_unwanted;
                });
            }
            return before - many_->size;
        }
        const bool goes = only_ && unwanted(std::as_const(*only_));
        if (goes) {
            only_.reset();
        }
        return goes;
    }

    /// Reserves memory, up to one segment. Does nothing if the table already has at least this many entries, because
    /// Boost's reserve() could then shrink the table.
    void reserve(std::size_t entries) {
        entries = std::min(entries, segment_room);
        if (entries <= 1 || (many_ && (entries <= many_->size || many_->segments.is_split()))) {
            return;
        }
        revision_.advance();
        if (!many_) {
            auto made = make_reclaimed<tables>();
            made->segments.of(0).reserve(entries);
            if (only_) {
                made->segments.of(0).insert(*std::move(only_));
                made->size = 1;
                only_.reset();
            }
            many_ = std::move(made);
            return;
        }
        many_->segments.of(0).reserve(entries);
    }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const {
        // On average, two thirds of the places are in use.
        return (many_ ? heap_meter::block(std::max<std::size_t>(size() * 3 / 2, 30) * (sizeof(Entry) + 1))
                      : 0) +
               meter.elements(*this);
    }

    friend bool operator==(const key_table& a, const key_table& b)
        requires std::equality_comparable<Entry>
    {
        if (a.size() != b.size()) {
            return false;
        }
        for (const Entry& each : a) {
            const Entry* const found = b.find(KeyOf()(each));
            if (found == nullptr || !(*found == each)) {
                return false;
            }
        }
        return true;
    }

private:
    [[nodiscard]] static const Key& key_of(const Entry& entry) noexcept { return KeyOf()(entry); }

    [[nodiscard]] static std::uint32_t tag_of(const Entry& entry) {
        return upper_half(key_hash<Key>()(key_of(entry)));
    }

    [[nodiscard]] bool is_full(const table& segment) const noexcept {
        const auto number = static_cast<std::size_t>(&segment - many_->segments.begin());
        return segment.size() + number % split_spread >= segment_room;
    }

    /// Splits the tag's segment until it has room, and returns it. An exception loses no entry.
    [[gnu::noinline]] table& make_room(std::uint32_t tag) {
        hash_segments<table>& all = many_->segments;
        while (is_full(all.of(tag)) && all.directory().split_bit(tag) != 0) {
            const std::uint32_t bit = all.directory().split_bit(tag);
            table low;
            table high;
            for (table* const half : {&low, &high}) {
                reclaimer::keep_pace();
                half->reserve(segment_room);
            }
            all.prepare_split(tag);
            for (const Entry& each : all.of(tag)) {
                table& half = (tag_of(each) & bit) != 0 ? high : low;
                half.insert(std::move_if_noexcept(const_cast<Entry&>(each)));
            }
            all.split(tag, std::move(low), std::move(high));
        }
        return all.of(tag);
    }

    std::optional<Entry> only_;
    reclaimed_ptr<tables> many_;
    revision revision_;
};

} // namespace phoenix::crdt::detail
