// One comparison of a client's copy with the objects of its member. Differing objects are replaced.
//
//   copy_repair repair(copy, key, method, member_types, member);
//   const bool is_comparable = co_await repair.run();
//
// Each comparison hashes the whole copy anew, so it also finds damaged memory. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/generated/client.hpp>
#include <phoenix/codec/detail/repair_messages.hpp>

#include "services/client/client_copy.hpp"
#include "shard/repair/difference_search.hpp"
#include "shard/repair/object_download.hpp"
#include "shard/repair/state_index.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <set>
#include <span>
#include <vector>

namespace phoenix::replication {

class copy_repair {
public:
    /// The ways to ask the member. Each throws if the link ends.
    struct member_calls {
        std::function<net::task<codec::state_digest>()> digest;
        merkle_call merkle;
        objects_call objects;
        std::uint32_t frame_bytes_max;
        /// Called after objects of the copy may have been replaced.
        std::function<void()> changed;
    };

    /// `copy` must be complete, and stay so while this object exists. `types` are the ids that the member reads.
    copy_repair(client_copy& copy, std::span<const std::byte> key, repair_method method,
                std::vector<std::uint64_t> types, member_calls member);

    /// Leaves an object to the member's stream, which has sent a state that may be newer than an answer.
    void skip(const codec::copy_entry& entry);

    /// Returns false if the member hashes other types, or uses another secret or method. Throws std::system_error if an
    /// answer is invalid.
    [[nodiscard]] net::task<bool> run();

    [[nodiscard]] std::uint64_t replaced() const noexcept { return replaced_; }

private:
    /// Waits until the index is up to date. Objects that the member's stream erases change the tree at any time.
    [[nodiscard]] net::task<> until_hashed();
    [[nodiscard]] net::task<> await_turn();
    [[nodiscard]] net::task<codec::merkle_reply> ask_for_hashes(const codec::merkle_request& request);
    void replace(field_element key_hash, codec::object_copy theirs);

    client_copy& copy_;
    const member_calls member_;
    state_index index_;
    /// The index must cover the changes up to this number.
    const std::uint64_t changes_;
    std::set<field_element> skipped_;
    std::uint64_t replaced_ = 0;
};

} // namespace phoenix::replication
