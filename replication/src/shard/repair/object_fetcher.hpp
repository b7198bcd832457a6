// Requests objects from a peer by key hash (state_index.hpp), and joins (merges) them into the store.
//
//   object_fetcher fetcher(objects, index);
//   fetcher.add(key_hash, object_fetcher::purpose::exchange);
//   while (const auto request = fetcher.ask(limits, settled)) {
//       ... send the request, and wait for the answer ...
//       fetcher.take(answer);
//   }
//   const std::vector<std::uint64_t> others = fetcher.take_offers();   // the peer lacks all or part of these
//
// Only one request is in flight at a time, so a slow peer delays only itself, and answers need little memory. An object
// that is larger than a frame is requested part by part. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/repair_messages.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>

#include "shard/repair/state_index.hpp"
#include "shard/store/slice_assembly.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <unordered_set>
#include <vector>

namespace phoenix::replication {

class object_fetcher {
public:
    /// Both arguments must outlive the fetcher.
    object_fetcher(object_store& objects, state_index& index) noexcept : objects_(objects), index_(index) {}

    enum class purpose : std::uint8_t {
        exchange, ///< joins the peer's copy, and offers this node's copy if the peer lacks something
        receive,  ///< joins the peer's copy
        refresh,  ///< joins the peer's whole copy, which changes too often to be compared
        replace,  ///< replaces this node's copy, which is damaged, if the peer's copy has the right hash
    };

    /// Queues an object. The argument `correct` is the hash of an undamaged copy, and is needed only for
    /// purpose::replace. Does nothing if the object is already queued. Also does nothing if the queue is full; the next
    /// comparison then finds the object again.
    void add(std::uint64_t key_hash, purpose why, std::uint64_t correct = 0) {
        constexpr std::size_t wanted_max = std::size_t{1} << 20;
        if (wanted_.size() < wanted_max && wanted_keys_.insert(key_hash).second) {
            wanted_.push_back({key_hash, why, correct});
        }
    }

    /// Checks the memory of the large collections in the next request. Call it once per turn until it returns true,
    /// before ask().
    [[nodiscard]] bool prepare();

    /// Returns the next request, or nothing if the queue is empty or the last request has not been answered yet.
    /// The peer must already have all of this node's changes up to number `settled` (object_store::changes).
    [[nodiscard]] std::optional<codec::object_request> ask(const codec::limits& bounds,
                                                           std::uint64_t settled);

    /// Joins the objects in an answer. Returns the key hash of each object, and the hash of the peer's copy. Throws
    /// errc::protocol_violation if the answer does not belong to the last request, and crdt::decode_error if an object
    /// is malformed. Joins made before the error are not undone.
    std::vector<difference> take(const codec::object_copies& answer);

    /// True if the slices of a large collection have arrived. Call join_slice() once per turn, instead of ask().
    [[nodiscard]] bool has_slices() const noexcept { return arrival_.has_value(); }

    /// Handles one slice. Returns nothing before the last one, and otherwise behaves like take().
    std::vector<difference> join_slice();

    /// Returns the key hashes of the fetched objects that the peer lacks in whole or in part.
    [[nodiscard]] std::vector<std::uint64_t> take_offers() noexcept;

    /// True until all objects have arrived.
    [[nodiscard]] bool is_busy() const noexcept { return !wanted_.empty(); }

    /// Number of local objects that were repaired with the peer's copies.
    [[nodiscard]] std::uint64_t repaired() const noexcept { return repaired_; }

private:
    struct wanted_object {
        std::uint64_t key_hash;
        purpose why;
        std::uint64_t correct;
        bool is_checked = false;
    };

    /// The first object in `wanted_`, while its slices are in `parts_`.
    struct arrival {
        std::uint64_t type;
        std::string key;
        std::uint64_t hash;
        /// Takes the slices if they are to be joined.
        slice_assembly slices;
        bool is_corrupt = false;
        bool had_content = false;
        bool has_changed = false;
        /// The position of the next slice in `parts_`.
        std::size_t offset = 0;
        /// Takes the slices if the local copy is to be replaced; otherwise null.
        std::unique_ptr<stored_object> replacement = {};
        /// The pass that checks whether `replacement` contains the local copy.
        crdt::slice_cursor own{crdt::slice_purpose::transfer};
    };

    /// Returns a digest of this node's copy; empty if the whole object is to be requested.
    [[nodiscard]] std::vector<std::byte> digest_of(const wanted_object& wanted);
    /// Stores a part of a large object. Returns true if that part was the last one.
    [[nodiscard]] bool take_part(const codec::object_copies& answer);
    void begin_slices(const codec::object_copy& copy);
    [[nodiscard]] std::vector<std::byte> read_slice();
    /// Returns true once the local copy is replaced, or must stay as it is.
    [[nodiscard]] bool try_replace();
    void expect_requested(const codec::object_copy& copy);
    /// Handles the peer's copy of the first object in `wanted_`.
    [[nodiscard]] difference join(const codec::object_copy& copy);
    /// Like join(), but refuses an object that was not requested. Errors name the type and the key.
    [[nodiscard]] difference join_checked(const codec::object_copy& copy);

    object_store& objects_;
    state_index& index_;
    /// The queue of objects to fetch. The first `asked_` objects are in the unanswered request.
    std::deque<wanted_object> wanted_;
    std::unordered_set<std::uint64_t> wanted_keys_;
    std::size_t asked_ = 0;
    std::uint64_t requests_ = 0;
    /// The peer's copies contain this node's changes up to this change number. An object with a later change must not
    /// be replaced by the peer's copy.
    std::uint64_t settled_ = 0;
    /// The parts of a large object that have arrived so far.
    std::deque<std::byte> parts_;
    std::optional<arrival> arrival_;
    std::vector<std::uint64_t> offers_;
    std::uint64_t repaired_ = 0;
};

} // namespace phoenix::replication
