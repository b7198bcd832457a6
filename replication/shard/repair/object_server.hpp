// Answers the requests of a peer's object_fetcher. Not thread-safe.
#pragma once

#include <phoenix/codec/frame.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/codec/repair_messages.hpp>
#include <phoenix/replication/shard/repair/state_index.hpp>
#include <phoenix/replication/shard/store/object_store.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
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

    /// Returns one frame with as many of the requested objects as fit. If the first object is larger than a frame, the
    /// frame contains only a part of that object. `bounds` are the limits of the peer. An object is left out if it has
    /// changed after change number `settled`. So the peer never gets a change before the batch with that change.
    [[nodiscard]] codec::frame answer(const codec::object_request& request, const codec::limits& bounds,
                                      std::uint64_t settled);

    /// Returns the key hashes of the objects that were sent completely since the last call.
    [[nodiscard]] std::set<field_element> take_sent() noexcept { return std::exchange(sent_, {}); }

    /// Returns the state of which parts remain to be requested; null if there is none.
    [[nodiscard]] std::shared_ptr<const std::vector<std::byte>> kept_state() const noexcept {
        return large_.state;
    }

    void drop_kept_state() noexcept { large_ = {}; }

private:
    /// The encoded state of a large object, kept while the peer requests its parts. The object may change meanwhile.
    struct large_object {
        std::uint64_t key_hash = 0;
        std::uint64_t type = 0;
        std::string key = {};
        std::shared_ptr<const std::vector<std::byte>> state = {};
        std::uint64_t hash = 0;
    };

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
    /// The names that prepare() has checked, and that no answer has reached yet.
    std::set<std::uint64_t> checked_;
    std::set<field_element> sent_;
};

} // namespace phoenix::replication
