// Answers the requests of one peer for objects (object_download.hpp). Not thread-safe.
#pragma once

#include <phoenix/codec/detail/repair_messages.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>

#include "shard/repair/repair_host.hpp"
#include "shard/repair/state_index.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <span>
#include <vector>

namespace phoenix::replication {

class object_server {
public:
    /// The references must outlive the server. Only members can join slices; others get large collections whole.
    object_server(const object_store& objects, state_index& index, repair_host& host,
                  const codec::limits& bounds, bool sends_slices) noexcept
        : objects_(objects), index_(index), host_(host), bounds_(bounds), sends_slices_(sends_slices) {}

    /// Returns as many of the requested objects as fit into a frame. If the first object is larger, the reply has only
    /// a part of it. The index must be up to date at the start. `request` must outlive the task.
    [[nodiscard]] net::task<codec::object_copies> answer(const codec::object_request& request);

    /// Returns the state of which parts remain to be requested; null if there is none, or if it is in slices.
    [[nodiscard]] std::shared_ptr<const std::vector<std::byte>> kept_state() const noexcept {
        return large_ ? large_->state : nullptr;
    }

    void drop_kept_state() noexcept { large_.reset(); }

private:
    /// The encoded state of a large object, kept while the peer requests its parts. The object may change meanwhile.
    struct large_object {
        std::uint64_t key_hash;
        /// Has no state.
        codec::object_copy head;
        std::shared_ptr<const std::vector<std::byte>> state = {};
        /// Takes the place of `state`: see codec::object_copies::is_sliced.
        std::deque<std::byte> slices = {};
    };

    /// Returns null if this node does not have the object.
    [[nodiscard]] const stored_object* find(std::uint64_t key_hash) const;
    /// False if the copy is corrupt, or if some members do not know the latest version of its type.
    [[nodiscard]] bool is_sound(const stored_object& object);
    /// Checks the memory of a large collection, which is_sound() cannot do within one turn.
    [[nodiscard]] net::task<> check_memory(std::uint64_t key_hash);
    /// Returns the part of an object that the peer lacks. `digest` describes the peer's copy, unless it is empty.
    [[nodiscard]] codec::object_copy copy_of(const stored_object& object, std::span<const std::byte> digest);
    /// Encodes a collection in slices, and then waits until the peer has all changes in these, so the collection need
    /// not be quiet. Returns nothing if the collection cannot be sent now.
    [[nodiscard]] net::task<std::optional<large_object>> slice(std::uint64_t key_hash);
    /// Returns a part of `large_`, and drops that object after its last part.
    [[nodiscard]] codec::object_copies take_part(std::uint64_t offset);

    const object_store& objects_;
    state_index& index_;
    repair_host& host_;
    const codec::limits& bounds_;
    const bool sends_slices_;
    std::optional<large_object> large_;
};

} // namespace phoenix::replication
