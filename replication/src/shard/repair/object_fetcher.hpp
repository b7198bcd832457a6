// Requests objects from a member by key hash (state_index.hpp), and joins (merges) them into the store.
//
//   fetcher.add(key_hash, object_fetcher::purpose::exchange);
//   while (fetcher.has_wanted()) {
//       const std::vector<object_fetcher::outcome> fetched = co_await fetcher.fetch_some(ask);
//   }
//
// Not thread-safe.
#pragma once

#include <phoenix/codec/detail/repair_messages.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>

#include "shard/repair/object_download.hpp"
#include "shard/repair/repair_host.hpp"
#include "shard/repair/state_index.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <unordered_set>
#include <vector>

namespace phoenix::replication {

class object_fetcher {
public:
    /// The arguments must outlive the fetcher.
    object_fetcher(object_store& objects, state_index& index, repair_host& host,
                   const codec::limits& bounds) noexcept
        : objects_(objects), index_(index), host_(host), bounds_(bounds) {}

    enum class purpose : std::uint8_t {
        exchange, ///< joins the peer's copy, and offers this node's copy if the peer lacks something
        receive,  ///< joins the peer's copy
        refresh,  ///< joins the peer's whole copy, which changes too often to be compared
        replace,  ///< replaces this node's copy, which is damaged, if the peer's copy has the right hash
    };

    /// The result for one object.
    struct outcome {
        difference found;
        /// True if this node's copy has changed.
        bool is_repaired = false;
        /// True if the peer lacks all or part of this node's copy.
        bool needs_offer = false;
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

    [[nodiscard]] bool has_wanted() const noexcept { return !wanted_.empty(); }

    /// Fetches and joins the first few objects of the queue, which must not be empty. The index must be up to date at
    /// the start, and whenever `ask` returns. Throws errc::protocol_violation if the peer sends other objects, and
    /// crdt::decode_error if an object is malformed. Joins made before the error are not undone.
    [[nodiscard]] net::task<std::vector<outcome>> fetch_some(objects_call ask);

private:
    struct wanted_object {
        std::uint64_t key_hash;
        purpose why;
        std::uint64_t correct;
        bool is_checked = false;
    };

    /// Checks the memory of the large collections in the next request.
    [[nodiscard]] net::task<> check_memory();
    [[nodiscard]] codec::object_request next_request();
    /// Returns a digest of this node's copy; empty if the whole object is to be requested.
    [[nodiscard]] std::vector<std::byte> digest_of(const wanted_object& wanted);

    // These handle the peer's copy of the first object in `wanted_`.
    [[nodiscard]] outcome join(const codec::object_copy& copy);
    [[nodiscard]] net::task<outcome> join_slices(const codec::object_copy& copy,
                                                 const std::deque<std::byte>& slices);
    /// Stages the local copy into `replacement`, one slice in each turn. Returns true if that has added anything.
    [[nodiscard]] net::task<bool> lacks_local_changes(unpacked_object& replacement, std::uint64_t type);

    /// False if the peer's copies may have data whose removal this node has forgotten.
    [[nodiscard]] bool may_join() const noexcept {
        return watermark_ && watermark_ == host_.shared_watermark();
    }

    /// Returns the local copy; null if there is none, or if it has changed after `settled_`.
    [[nodiscard]] const stored_object* find_replaceable() const;

    object_store& objects_;
    state_index& index_;
    repair_host& host_;
    const codec::limits& bounds_;
    std::deque<wanted_object> wanted_;
    std::unordered_set<std::uint64_t> wanted_keys_;
    std::uint64_t requests_ = 0;
    /// The peer's copies contain this node's changes up to this change number. An object with a later change must not
    /// be replaced by the peer's copy.
    std::uint64_t settled_ = 0;
    /// The result of repair_host::shared_watermark() before the request. A transfer may bring another one meanwhile.
    std::optional<std::uint64_t> watermark_;
};

} // namespace phoenix::replication
