// Hashes of all objects of a store, for comparisons with other nodes.
//
//   state_index all(objects, secret);
//   while (!all.update(64 * 1024)) {}         // hashes the objects that have changed, in slices of about 64 KiB
//   if (all.summary() != theirs) {
//       const auto hashes = all.tree().children();
//       ...
//   }
//
// The index describes the content of objects: the data that compaction never removes. The index omits tombstones and
// the record of seen writes, so nodes can compact at different times. It also omits a type as long as members use
// different versions of that type, since the older version cannot hold all the content.
//
// Each object has a key hash, which covers its type and key, and a value hash, which covers its content. A Merkle
// tree maps key hashes to value hashes. The slot of an object in that tree is its index in the store, so each hash is
// kept only once. Use only on the store's thread.
#pragma once

#include <phoenix/net/background.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/merkle_tree.hpp>

#include "shard/repair/content_hasher.hpp"
#include "shard/repair/field_element.hpp"
#include "shard/repair/key_sketch.hpp"
#include "shard/repair/object_hash.hpp"
#include "shard/repair/range_sketches.hpp"
#include "shard/store/sparse_array.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication {

/// An object that differs between this node and a peer.
struct difference {
    /// The hash of the object's type and key.
    field_element key_hash;
    /// The hash of the content of the peer's copy; 0 if that copy is missing or has no content.
    field_element theirs;

    friend bool operator==(const difference&, const difference&) = default;
};

class state_index final : private erasure_observer {
public:
    /// The version of the hashed encoding. Increase it whenever that encoding changes. It is part of totals::scope, so
    /// nodes with different versions do not compare their objects.
    static constexpr std::uint8_t version = 5;

    /// A summary of the index. If two object stores have the same content, their totals are equal.
    struct totals {
        /// A hash of the secret key and of the covered types. Only indexes with equal scopes can be compared.
        std::uint64_t scope = 0;
        /// Number of objects with content.
        std::uint64_t objects = 0;
        digest256 root{};

        friend bool operator==(const totals&, const totals&) = default;
    };

    /// `objects` must outlive the index. Nodes that compare their objects need the same key and method. If `types` is
    /// set, the index covers only the types with these ids.
    state_index(object_store& objects, std::span<const std::byte> key,
                repair_method method = repair_method::tree_and_sketches,
                std::optional<std::vector<std::uint64_t>> types = {});
    state_index(const state_index&) = delete;
    state_index& operator=(const state_index&) = delete;
    ~state_index() override;

    /// Begins a round of comparisons. Hashing a large object can take many milliseconds, so update() hashes such an
    /// object only if it has not changed since the beginning of the previous round, or if the round is thorough.
    void begin_round(bool is_thorough = false) noexcept;

    /// Hashes changed objects, and stops after about `bytes` bytes. Returns true if the index now covers all changes up
    /// to number `changes` (object_store::changes).
    bool update(std::size_t bytes = std::numeric_limits<std::size_t>::max(),
                std::uint64_t changes = std::numeric_limits<std::uint64_t>::max());

    /// The same, but stops when `time` runs out.
    bool update(net::background_slice& time, std::uint64_t changes);

    /// Updates only the tree, until `time` runs out. Returns true if it is up to date.
    bool update_tree(net::background_slice& time);

    /// Returns a slice for background work on the index.
    [[nodiscard]] net::background_slice background() const noexcept { return objects_.background(); }

    /// Returns the steps of background work for hashing some bytes.
    [[nodiscard]] static constexpr std::size_t steps_for_hashing(std::size_t bytes) noexcept {
        return net::background_slice::steps_for_bytes(2 * bytes);
    }

    /// Returns the totals::scope that the next update() will establish.
    [[nodiscard]] std::uint64_t find_scope() const;

    // --- The functions below describe the store as of the last update() that returned true.

    /// Returns the total work that update() has done so far, in the unit of its parameter `bytes`.
    [[nodiscard]] std::uint64_t work() const noexcept { return work_; }

    /// The index covers all changes up to this number, except those of large objects that keep changing.
    [[nodiscard]] std::uint64_t covered() const noexcept { return covered_; }

    /// True if the hashes of some large objects are outdated, because these kept changing.
    [[nodiscard]] bool has_deferred() const noexcept { return !deferred_.empty(); }

    [[nodiscard]] totals summary() const { return {scope_, tree_.size(), tree_.root()}; }

    /// The objects with content, by tree_key(). Each value begins with the object's value hash.
    [[nodiscard]] const merkle_tree& tree() const noexcept { return tree_; }

    [[nodiscard]] bool has_sketches() const noexcept { return has_sketches_; }

    /// Returns nothing if the sketch needs more turns: pause, and call again. Precondition: has_sketches().
    [[nodiscard]] std::optional<key_sketch> sketch(const key_range& of) const;

    /// Returns the key hashes and value hashes of the objects in a range, sorted by key hash. Omits objects without
    /// content.
    [[nodiscard]] std::vector<std::pair<field_element, field_element>> list(const key_range& of) const;

    /// Returns the index (detail/store/object_table.hpp) of an object, even an empty one; nothing if the key hash is
    /// unknown.
    [[nodiscard]] std::optional<std::size_t> find(field_element key_hash) const noexcept;

    [[nodiscard]] field_element key_hash(std::size_t index) const noexcept {
        return key_hash_in(tree_.key_at(index));
    }

    /// Returns 0 if the object has no content.
    [[nodiscard]] field_element value_hash(std::size_t index) const noexcept {
        return value_hash_in(tree_.value_at(index));
    }

    /// Returns 0 if there is no such object, or if it has no content.
    [[nodiscard]] field_element value_hash_of(field_element key_hash) const noexcept {
        const std::optional<std::size_t> index = find(key_hash);
        return index ? value_hash(*index) : field_element();
    }

    /// Returns stored_object::changed() if the object has not changed since it was hashed; otherwise 2^64 - 1.
    [[nodiscard]] std::uint64_t changed(std::size_t index) const noexcept {
        return is_current(index) ? objects_.at(index).changed() : std::numeric_limits<std::uint64_t>::max();
    }

    /// Returns the size of the object's encoded content, rounded down to a power of two of at most 2^30.
    [[nodiscard]] std::size_t bytes(std::size_t index) const noexcept {
        return (std::size_t{1} << rows_[index].size_bits) / 2;
    }

    /// The indices of the objects that were large enough to travel in slices when they were last hashed.
    [[nodiscard]] const std::set<std::size_t>& large_collections() const noexcept { return large_; }

    /// False for free indices, and for objects that were created since the last update().
    [[nodiscard]] bool is_known(std::size_t index) const noexcept { return tree_.key_at(index) != 0; }

    /// Returns the key hash that an object has, or would have.
    [[nodiscard]] field_element key_hash_of(std::uint64_t type, std::string_view key);

    /// Hashes the present content of an object, without changing the index. Returns 0 if the object has no content.
    /// A large collection is hashed only if it has changed since update().
    [[nodiscard]] field_element hash(const stored_object& object);

    /// Hashes a large collection for one turn. Call this until it returns true, and then call is_corrupt(), which
    /// cannot check such an object by itself. Returns true at once for any other index.
    [[nodiscard]] bool prepare_check(std::size_t index);

    /// Checks the memory of an object. Returns true if the hash of its content has changed without any write to the
    /// object. The index treats a corrupt object as empty until set_replaced() is called. If the object's key is
    /// damaged, the object stays corrupt and find() no longer returns it. A repair then creates a new object with the
    /// original key.
    [[nodiscard]] bool is_corrupt(std::size_t index);

    /// Returns the indices of objects in which update() has found a damaged key since the last call.
    [[nodiscard]] std::vector<std::size_t> take_damaged_keys() noexcept {
        return std::exchange(damaged_keys_, {});
    }

    /// Returns the keys of some objects in which update() has found a wrong join (crdt/detail/join_audit.hpp) since the
    /// last call.
    [[nodiscard]] std::vector<std::string> take_wrong_joins() noexcept {
        return std::exchange(wrong_joins_, {});
    }

    /// Records that a corrupt object was replaced by a correct copy.
    void set_replaced(std::size_t index) noexcept { rows_.at(index).is_corrupt = false; }

private:
    /// The number of consecutive indices that share an element of `reviewed_`.
    static constexpr std::size_t group_size = 64;

    struct row {
        /// The bit width of the size of the content.
        std::uint8_t size_bits : 5 = 0;
        /// True if the hash describes the object as it was at the change number in `reviewed_`.
        bool was_current : 1 = false;
        bool is_corrupt : 1 = false;
        /// True if the object is in deferred_.
        bool is_deferred : 1 = false;
    };

    struct hashed_content {
        /// Zero if the object has no content.
        digest256 value{};
        std::size_t bytes = 0;
    };

    /// Work that update() may still do, in bytes.
    class budget {
    public:
        budget(std::size_t bytes, std::uint64_t& work) noexcept : left_(bytes), work_(work) {}

        [[nodiscard]] std::size_t bytes() const noexcept { return left_; }

        [[nodiscard]] bool is_spent() const noexcept { return left_ == 0; }

        void spend(std::size_t bytes) noexcept {
            left_ -= std::min(left_, bytes);
            work_ += bytes;
        }

    private:
        std::size_t left_;
        std::uint64_t& work_;
    };

    void erasing(const stored_object& object) noexcept override;
    /// Returns false if there was more to hash than the budget allows.
    bool hash_changed(budget& left, std::uint64_t changes);
    /// Hashes the large objects that have stopped changing. Returns false if the budget is spent.
    bool hash_deferred(budget& left);
    [[nodiscard]] bool is_busy(std::size_t index) const noexcept;
    /// Permanently excludes an object from all comparisons. Called when the object's key is damaged.
    void abandon(std::size_t index);
    void hash_object(std::size_t index, budget& left);
    /// Calls work() during an audit of the object's joins, and returns its result.
    template <class Work>
    auto with_audit(const stored_object& object, budget& left, Work work);
    /// Continues `partial_`, if it exists. Returns false if the budget ran out before the hash was finished.
    bool hash_partial(budget& left);
    /// Writes the object's content to `content_`. Returns false if the object has none, or if its type is not covered.
    [[nodiscard]] bool write_content(const stored_object& object);
    [[nodiscard]] bool is_sliced(const stored_object& object) const;
    [[nodiscard]] hashed_content finish(field_element key_hash, content_hasher& pass);
    /// Returns the value hash of an object, given its key hash and the hash of its content.
    [[nodiscard]] digest256 to_value(field_element key_hash, const digest256& content);
    void set_hashed(std::size_t index, std::uint64_t changed, const hashed_content& found);
    [[nodiscard]] field_element find_key_hash(const stored_object& object);
    /// Does not throw if the value is zero.
    void set_value(std::size_t index, const digest256& value);
    /// Adds a row and a slot for an object that is not known yet.
    void add_row(std::size_t index, field_element key_hash);

    [[nodiscard]] bool is_current(std::size_t index) const noexcept {
        return rows_[index].was_current && objects_.at(index).changed() <= reviewed_[index / group_size];
    }

    [[nodiscard]] bool covers(const object_type& type) const noexcept;

    object_store& objects_;
    const bool has_sketches_;
    const std::optional<std::vector<std::uint64_t>> types_;
    object_hash hash_;
    std::uint64_t key_check_;
    std::uint64_t scope_ = 0;
    /// A row for each object that was hashed.
    sparse_array<row> rows_;
    /// The number of indices when the present pass began.
    std::size_t indices_ = 0;
    merkle_tree tree_;
    mutable range_sketches sketches_{tree_};
    /// For each group of indices, the change number to which row::was_current refers.
    std::vector<std::uint64_t> reviewed_;
    std::uint64_t work_ = 0;
    /// The index covers all changes up to number `covered_`. The present pass over the objects has reached
    /// `index_`. For the objects before that index, the index covers all changes up to `next_covered_`.
    std::uint64_t covered_ = 0;
    std::uint64_t next_covered_ = 0;
    std::size_t index_ = 0;
    /// Large objects that have not been hashed since their last change.
    std::vector<std::size_t> deferred_;
    std::set<std::size_t> large_;
    std::vector<std::size_t> damaged_keys_;
    /// The number of the last change before the present round.
    std::uint64_t round_began_ = std::numeric_limits<std::uint64_t>::max();
    /// A change number. If a large object has a later change, update() postpones hashing that object.
    std::uint64_t quiet_since_ = std::numeric_limits<std::uint64_t>::max();
    /// Kept between calls to reuse its memory.
    crdt::byte_writer content_{crdt::large_strings::shared};
    /// update() finishes this hash before it begins another one.
    std::optional<content_hasher> partial_;
    /// The unfinished passes of prepare_check() by index, and the damage that is_corrupt() has yet to report.
    std::map<std::size_t, content_hasher> checks_;
    std::set<std::size_t> failed_checks_;
    std::vector<std::string> wrong_joins_;
};

} // namespace phoenix::replication
