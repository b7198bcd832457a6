#include "services/presence/entry_table.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/error.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <limits>

namespace phoenix::replication {

std::uint64_t entry_table::add(std::string_view room, std::vector<std::byte> value, const observer& changed) {
    target_ = ++version_;
    put(version_,
        std::make_shared<presence_record>(presence_record{version_, std::string(room), std::move(value)}),
        changed);
    check();
    return version_;
}

void entry_table::update(std::uint64_t id, std::vector<std::byte> value, const observer& changed) {
    const presence_record* const old = find(id);
    PHOENIX_ASSERT(old != nullptr, "only an existing entry is updated", id);
    target_ = ++version_;
    put(version_, std::make_shared<presence_record>(presence_record{id, old->room, std::move(value)}),
        changed);
    check();
}

void entry_table::remove(std::uint64_t id, const observer& changed) {
    if (const record gone = erase(id)) {
        target_ = ++version_;
        remember_removal(version_, id);
        changed(presence_event::left, gone);
    }
    check();
}

codec::presence_fetch entry_table::next_fetch() const noexcept {
    return {.version = version_, .floor = floor_};
}

codec::presence_page entry_table::page_for(const codec::presence_fetch& asked, std::size_t bytes_max) const {
    codec::presence_page page;
    if (version_ <= asked.version) {
        return page;
    }
    constexpr std::uint64_t any_id = std::numeric_limits<std::uint64_t>::max();
    const std::uint64_t removed_until = std::max(asked.version, asked.floor);
    page.last = page.latest = version_;
    page.is_reset = removed_until < floor_;
    auto entry = by_version_.upper_bound({page.is_reset ? 0 : asked.version, any_id});
    auto removal = page.is_reset ? removals_.end()
                                 : std::ranges::upper_bound(removals_, change_key(removed_until, any_id));
    for (std::size_t bytes = 0; entry != by_version_.end() || removal != removals_.end();) {
        const bool is_removal =
            entry == by_version_.end() || (removal != removals_.end() && *removal < *entry);
        const auto [version, id] = is_removal ? *removal++ : *entry++;
        codec::presence_change change{version, id};
        if (!is_removal) {
            const presence_record& found = *entries_.at(id).current;
            change.room = found.room;
            change.value = found.value;
        }
        bytes += change.bytes();
        if (bytes > bytes_max) {
            page.last = version - 1;
            break;
        }
        page.changes.push_back(std::move(change));
    }
    return page;
}

void entry_table::apply(codec::presence_page page, const observer& changed) {
    const std::uint64_t start = page.is_reset ? 0 : version_;
    const std::uint64_t latest_min = std::max(target_, version_ + 1);
    if (page.latest < latest_min || page.last <= start ||
        (!page.changes.empty() && page.changes.front().version <= start)) {
        throw_error(errc::protocol_violation,
                    fmt::format("presence_page: expected changes after version {} from an owner of at least "
                                "version {}, found changes up to {} from version {}",
                                start, latest_min, page.last, page.latest));
    }
    target_ = page.latest;
    if (page.is_reset) {
        for (const auto& [id, each] : entries_) {
            unconfirmed_.insert(unconfirmed_.end(), id);
        }
        version_ = 0;
        floor_ = page.latest;
    }
    for (codec::presence_change& each : page.changes) {
        if (!each.room.empty()) {
            put(each.version,
                std::make_shared<presence_record>(
                    presence_record{each.id, std::move(each.room), std::move(each.value)}),
                changed);
        } else if (const record gone = erase(each.id)) {
            changed(presence_event::left, gone);
        }
        unconfirmed_.erase(each.id);
    }
    // The removals wait for the last page, because an entry moves to a later page when it is updated.
    for (; page.last == page.latest && !unconfirmed_.empty(); unconfirmed_.erase(unconfirmed_.begin())) {
        if (const record gone = erase(*unconfirmed_.begin())) {
            changed(presence_event::left, gone);
        }
    }
    version_ = page.last;
    check();
}

const presence_record* entry_table::find(std::uint64_t id) const noexcept {
    const auto found = entries_.find(id);
    return found != entries_.end() ? found->second.current.get() : nullptr;
}

void entry_table::put(std::uint64_t version, record made, const observer& changed) {
    // All allocations come first, so that std::bad_alloc leaves the three indexes consistent.
    const std::uint64_t id = made->id;
    std::map<std::uint64_t, slot> new_slot{{id, {made, version}}};
    std::set<change_key> new_key{{version, id}};
    room_entries new_entry{{id, made}};
    std::map<std::string, room_entries, std::less<>> new_room{{made->room, {}}};

    const record old = erase(id);
    entries_.merge(new_slot);
    by_version_.merge(new_key);
    rooms_.merge(new_room);
    rooms_.find(made->room)->second.merge(new_entry);
    bytes_ += bytes_of(made->room.size(), made->value.size());
    if (old == nullptr) {
        changed(presence_event::joined, made);
    } else if (old->value != made->value) {
        changed(presence_event::updated, made);
    }
}

entry_table::record entry_table::erase(std::uint64_t id) noexcept {
    const auto found = entries_.find(id);
    if (found == entries_.end()) {
        return nullptr;
    }
    record gone = std::move(found->second.current);
    by_version_.erase({found->second.version, id});
    entries_.erase(found);
    const auto room = rooms_.find(gone->room);
    room->second.erase(id);
    if (room->second.empty()) {
        rooms_.erase(room);
    }
    bytes_ -= bytes_of(gone->room.size(), gone->value.size());
    return gone;
}

void entry_table::remember_removal(std::uint64_t version, std::uint64_t id) {
    // If there is no memory for the removal, it counts as forgotten.
    const std::uint64_t floor = std::exchange(floor_, version);
    removals_.emplace_back(version, id);
    floor_ = floor;
    while (removals_.size() > std::max(removals_min, entries_.size())) {
        floor_ = std::max(floor_, removals_.front().first);
        removals_.pop_front();
    }
}

void entry_table::check() const noexcept {
    PHOENIX_ASSERT(entries_.size() == by_version_.size(), "each entry is listed under its version",
                   entries_.size(), by_version_.size());
    PHOENIX_ASSERT(entries_.empty() == rooms_.empty() && entries_.empty() == (bytes_ == 0),
                   "only entries occupy rooms and memory", entries_.size(), bytes_);
    PHOENIX_ASSERT(std::max(version_, floor_) <= target_, "a table is not ahead of the original", version_,
                   target_);
    PHOENIX_ASSERT(!is_complete() || unconfirmed_.empty(), "a complete table has only confirmed entries",
                   unconfirmed_.size());
}

} // namespace phoenix::replication
