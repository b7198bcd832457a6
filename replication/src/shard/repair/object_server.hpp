// Answers the requests of a peer's object_fetcher. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/repair_messages.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>

#include "shard/repair/state_index.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication {

class object_server {
public:
    /// Both arguments must outlive the server.
    object_server(const object_store& objects, state_index& index) noexcept
        : objects_(objects), index_(index) {}

    /// Checks the memory of the requested large collections. Call it once per turn until it returns true, before answer().
    [[nodiscard]] bool prepare(const codec::object_request& request);

    /// Encodes the first requested object in slices, if it is large and the request has no digest for it. Then waits
    /// until the peer has all changes in these slices, so the object need not be quiet. Returns the time for the next
    /// call, or nothing once answer() may follow. Without this call, answer() encodes large objects at once.
    [[nodiscard]] std::optional<net::monotonic_time>
    prepare_slices(const codec::object_request& request, std::uint64_t settled, net::monotonic_time now);

    /// Returns one frame with as many of the requested objects as fit. If the first object is larger than a frame, the
    /// frame contains only a part of that object. An object is left out if it has changed after change number
    /// `settled`. So the peer never gets a change before the batch with that change.
    [[nodiscard]] codec::frame answer(const codec::object_request& request, const codec::limits& bounds,
                                      std::uint64_t settled);

    /// Returns the key hashes of the objects that were sent completely since the last call.
    [[nodiscard]] std::set<field_element> take_sent() noexcept { return std::exchange(sent_, {}); }

    /// Returns the state of which parts remain to be requested; null if there is none.
    [[nodiscard]] std::shared_ptr<const std::vector<std::byte>> kept_state() const noexcept {
        return large_.state;
    }

    void drop_kept_state() noexcept {
        large_ = {};
        slicing_.reset();
    }

private:
    /// The encoded state of a large object, kept while the peer requests its parts. The object may change meanwhile.
    struct large_object {
        std::uint64_t key_hash = 0;
        std::uint64_t type = 0;
        std::string key = {};
        std::shared_ptr<const std::vector<std::byte>> state = {};
        std::uint64_t hash = 0;
        /// Takes the place of `state`: see codec::object_copies::is_sliced.
        std::shared_ptr<std::deque<std::byte>> slices = {};
    };

    /// The progress of prepare_slices(), which fills `large_`.
    struct slicing {
        /// The object's last change before the latest slice.
        std::uint64_t changed;
        net::monotonic_time deadline = {};
        crdt::slice_cursor cursor{crdt::slice_purpose::transfer};
    };

    [[nodiscard]] bool needs_slices(const codec::object_request& request, std::size_t row) const;
    /// Appends a slice to `large_`. Returns false if the object is gone.
    [[nodiscard]] bool add_slice();

    /// Returns null if this node does not have the object, if its copy is corrupt or has changed after `settled`, or if
    /// some members do not know the latest version of its type.
    [[nodiscard]] const stored_object* find(std::uint64_t key_hash, std::uint64_t settled);
    /// Returns the part of an object that the peer lacks. `digest` describes the peer's copy. Returns the whole object
    /// if the digest is empty.
    [[nodiscard]] std::vector<std::byte> copy_of(const stored_object& object,
                                                 std::span<const std::byte> digest) const;
    /// Returns the next part of `large_`.
    [[nodiscard]] codec::frame answer_part(const codec::object_request& request, const codec::limits& bounds);

    const object_store& objects_;
    state_index& index_;
    large_object large_;
    std::optional<slicing> slicing_;
    bool sends_slices_ = false;
    /// The names that prepare() has checked, and that no answer has reached yet.
    std::set<std::uint64_t> checked_;
    std::set<field_element> sent_;
};

} // namespace phoenix::replication
