// The entries of one owner: the original at the owner, or a copy at another node.
//
//   const std::uint64_t id = original.add("lobby", value, ignore);
//   const codec::presence_page page = original.page_for(copy.next_fetch(), 32 * 1024);
//   copy.apply(page, [](presence_event what, const entry_table::record& changed) { ... });
//
// Only the owner changes its entries, and it numbers the changes with versions. A copy asks for the changes after its
// own version, in pages. The owner remembers only its last removals. If a copy needs earlier removals, it is reset: it
// fetches all entries again, and then removes the entries that did not arrive. Entries that still exist therefore never
// disappear. A complete table equals the original as it was at the table's version. Not thread-safe.
//
// Source: R. van Renesse et al., Efficient Reconciliation and Flow Control for Anti-Entropy Protocols (2008).
#pragma once

#include <phoenix/codec/detail/presence_messages.hpp>
#include <phoenix/replication/detail/presence_registry.hpp>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication {

class entry_table {
public:
    using record = std::shared_ptr<const presence_record>;
    /// Called for each changed entry. Must not use the table.
    using observer = std::function<void(presence_event, const record&)>;
    /// The entries of one room, by id.
    using room_entries = std::map<std::uint64_t, record>;

    /// A table remembers this many removals, or as many as it has entries if that is more.
    static constexpr std::size_t removals_min = 1024;

    /// Returns the number of bytes that an entry counts towards the memory limits.
    [[nodiscard]] static constexpr std::size_t bytes_of(std::size_t room, std::size_t value) noexcept {
        constexpr std::size_t overhead = 320;
        return overhead + room + value;
    }

    // --- Changes of the original.

    /// Returns the id of the new entry.
    std::uint64_t add(std::string_view room, std::vector<std::byte> value, const observer& changed);

    /// Precondition: the entry exists.
    void update(std::uint64_t id, std::vector<std::byte> value, const observer& changed);

    /// Does nothing if the entry does not exist. The entry is removed even if this throws std::bad_alloc.
    void remove(std::uint64_t id, const observer& changed);

    // --- Copying.

    /// Returns the request for the changes that this copy lacks.
    [[nodiscard]] codec::presence_fetch next_fetch() const noexcept;

    /// Answers a request to the original with changes of at most `bytes_max`, which must suffice for the largest entry.
    [[nodiscard]] codec::presence_page page_for(const codec::presence_fetch& asked,
                                                std::size_t bytes_max) const;

    /// Applies the answer to next_fetch(). Throws errc::protocol_violation, and changes nothing, if the page does not
    /// match that request.
    void apply(codec::presence_page page, const observer& changed);

    // --- Queries.

    /// False while further pages are known to be missing.
    [[nodiscard]] bool is_complete() const noexcept { return version_ == target_; }

    [[nodiscard]] std::uint64_t version() const noexcept { return version_; }

    [[nodiscard]] std::size_t size() const noexcept { return entries_.size(); }

    [[nodiscard]] std::size_t bytes() const noexcept { return bytes_; }

    /// Returns null if the entry does not exist.
    [[nodiscard]] const presence_record* find(std::uint64_t id) const noexcept;

    /// Contains no empty rooms.
    [[nodiscard]] const std::map<std::string, room_entries, std::less<>>& rooms() const noexcept {
        return rooms_;
    }

private:
    struct slot {
        record current;
        std::uint64_t version = 0;
    };

    /// The version of a change, and the id of its entry.
    using change_key = std::pair<std::uint64_t, std::uint64_t>;

    void put(std::uint64_t version, record made, const observer& changed);
    /// Returns the erased entry, or null.
    record erase(std::uint64_t id) noexcept;
    void remember_removal(std::uint64_t version, std::uint64_t id);
    void check() const noexcept;

    /// These three contain the same entries.
    std::map<std::uint64_t, slot> entries_;
    std::set<change_key> by_version_;
    std::map<std::string, room_entries, std::less<>> rooms_;
    /// Ascending. The original has all removals after `floor_` here, and a copy has none.
    std::deque<change_key> removals_;
    /// The entries that were here before a reset, and have not been fetched again. Empty if the table is complete.
    std::set<std::uint64_t> unconfirmed_;
    std::uint64_t version_ = 0;
    /// The highest version that the original is known to have had. At least `version_` and `floor_`.
    std::uint64_t target_ = 0;
    std::uint64_t floor_ = 0;
    std::size_t bytes_ = 0;
};

} // namespace phoenix::replication
