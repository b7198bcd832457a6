#include "sim/disk_file.hpp"

#include <algorithm>
#include <cstring>
#include <iterator>
#include <utility>

namespace phoenix::net::sim {

namespace {

constexpr std::size_t versions_max = 8;
constexpr std::size_t sizes_max = 64;
constexpr std::uint64_t page_bytes = 4'096;

std::uint64_t sectors_of(std::uint64_t bytes) {
    return (bytes + sector_bytes - 1) / sector_bytes;
}

bool is_zero(std::span<const std::byte> data) {
    return data.empty() ||
           (data[0] == std::byte(0) && std::memcmp(data.data(), data.data() + 1, data.size() - 1) == 0);
}

/// Returns an index from `first` to `end - 1`.
std::size_t choose(luck drawn, random_source& random, std::size_t first, std::size_t end) {
    switch (drawn) {
    case luck::nothing:
        return first;
    case luck::everything:
        return end - 1;
    default:
        return first + random.below(end - first);
    }
}

/// Merges two adjacent versions: the newer one stays, but takes the older one's change number. If a synchronization
/// began between the two changes, it then makes the newer data durable, too, as a kernel may do. A version is never
/// merged if it is on the disk or results from a truncation. Returns false if no two adjacent versions can be merged.
template <class Known>
bool forget_one(std::vector<Known>& all) {
    const auto found =
        std::adjacent_find(all.begin() + 1, all.end(),
                           [](const Known& one, const Known& next) { return !one.is_cut && !next.is_cut; });
    if (found == all.end()) {
        return false;
    }
    std::next(found)->change = found->change;
    all.erase(found);
    return true;
}

/// Calls `what(sector, offset in sector, offset in range, bytes)` for each sector of a range, until it returns false.
template <class What>
void for_each_sector(std::uint64_t offset, std::uint64_t bytes, What&& what) {
    for (std::uint64_t done = 0; done < bytes;) {
        const std::uint64_t at = offset + done;
        const std::uint64_t within = at % sector_bytes;
        const std::uint64_t part = std::min(sector_bytes - within, bytes - done);
        if (!what(at / sector_bytes, within, done, part)) {
            return;
        }
        done += part;
    }
}

} // namespace

luck draw_luck(random_source& random) noexcept {
    // In half of the cases, all sectors are kept or all are lost. This would almost never happen if each sector were
    // drawn independently.
    switch (random.below(4)) {
    case 0:
        return luck::nothing;
    case 1:
        return luck::everything;
    default:
        return luck::some;
    }
}

disk_file::disk_file(std::shared_ptr<disk_room> room) : room_(std::move(room)) {}

disk_file::~disk_file() {
    room_->taken -= taken_;
}

void disk_file::read(std::uint64_t offset, std::span<std::byte> out) const {
    std::fill_n(out.data(), out.size(), std::byte(0));
    const std::uint64_t end = offset + out.size();
    for (auto each = sectors_.lower_bound(offset / sector_bytes);
         each != sectors_.end() && each->first * sector_bytes < end; ++each) {
        const std::uint64_t begins = each->first * sector_bytes;
        const std::uint64_t from = std::max(begins, offset);
        std::copy_n(each->second.back().data.data() + (from - begins),
                    std::min(begins + sector_bytes, end) - from, out.data() + (from - offset));
    }
}

disk_file::sector& disk_file::at(std::uint64_t number) {
    const auto [found, is_new] = sectors_.try_emplace(number);
    if (is_new) {
        found->second.reserve(2);
        found->second.emplace_back();
    }
    return found->second;
}

disk_file::version& disk_file::add_version(std::uint64_t number, sector& versions, change_number change) {
    if (!versions.back().is_dropped) {
        if (versions.size() >= versions_max) {
            // Merging fails only if many versions are truncations. This is harmless: add_size() limits truncations.
            static_cast<void>(forget_one(versions));
        }
        versions.push_back(versions.back());
    }
    unsynced_.insert(unsynced_.end(), number);
    version& added = versions.back();
    added.change = change;
    added.is_cut = added.is_dropped = false;
    return added;
}

void disk_file::add_size(known_size next) {
    if (sizes_.size() == sizes_max && !forget_one(sizes_)) {
        // Makes the older half of the size changes durable, as a file system does when its journal is full.
        sync(sizes_[sizes_max / 2].change);
    }
    sizes_.push_back(next);
}

std::size_t disk_file::write(change_number change, std::uint64_t offset, std::span<const std::byte> data) {
    // Journals fill many megabytes of reserved space with zeros, which changes neither the content nor the room.
    if (is_untouched(offset, data.size()) && is_zero(data)) {
        return data.size();
    }
    std::size_t written = 0;
    for_each_sector(offset, data.size(), [&](auto number, auto within, auto done, auto part) {
        sector& versions = at(number);
        if (versions.back().is_hole && !is_reserved(number)) {
            if (!room_->has(1)) {
                return false;
            }
            ++room_->taken;
            ++taken_;
        }
        version& next = add_version(number, versions, change);
        next.is_hole = false;
        std::copy_n(data.data() + done, part, next.data.data() + within);
        written = done + part;
        return true;
    });
    if (written > 0 && offset + written > size()) {
        add_size({.change = change, .bytes = offset + written, .is_written = true});
    }
    return written;
}

void disk_file::resize(change_number change, std::uint64_t bytes) {
    if (bytes == size()) {
        return;
    }
    const bool is_cut = bytes < size();
    add_size({.change = change, .bytes = bytes, .is_cut = is_cut});
    if (!is_cut) {
        return;
    }
    for (auto each = sectors_.lower_bound(bytes / sector_bytes); each != sectors_.end(); ++each) {
        version& next = add_version(each->first, each->second, change);
        next.is_cut = true;
        const std::uint64_t begins = each->first * sector_bytes;
        next.is_hole = next.is_hole || begins >= bytes;
        const std::uint64_t left = begins >= bytes ? 0 : bytes - begins;
        std::fill(next.data.begin() + static_cast<std::ptrdiff_t>(left), next.data.end(), std::byte(0));
    }
    give_reserved_back();
    take_room_anew();
}

bool disk_file::is_reserved(std::uint64_t number) const noexcept {
    return std::ranges::any_of(
        reserved_, [number](const range& each) { return each.first <= number && number < each.end; });
}

bool disk_file::is_untouched(std::uint64_t offset, std::uint64_t bytes) const noexcept {
    const range wanted{offset / sector_bytes, sectors_of(offset + bytes)};
    const auto next = sectors_.lower_bound(wanted.first);
    return offset + bytes <= size() && (next == sectors_.end() || next->first >= wanted.end) &&
           std::ranges::any_of(reserved_, [&](const range& each) {
               return each.first <= wanted.first && wanted.end <= each.end;
           });
}

std::uint64_t disk_file::count_room(std::span<const range> reserved) const {
    std::uint64_t count = 0;
    for (const range& each : reserved) {
        count += each.end - each.first;
    }
    auto next = reserved.begin();
    for (const auto& [number, versions] : sectors_) {
        while (next != reserved.end() && next->end <= number) {
            ++next;
        }
        const bool is_in = next != reserved.end() && next->first <= number;
        count += !is_in && !versions.back().is_hole ? 1 : 0;
    }
    return count;
}

void disk_file::give_reserved_back() {
    const std::uint64_t end = sectors_of(size());
    std::erase_if(reserved_, [end](const range& each) { return each.first >= end; });
    if (!reserved_.empty()) {
        reserved_.back().end = std::min(reserved_.back().end, end);
    }
}

void disk_file::take_room_anew() {
    room_->taken -= taken_;
    taken_ = count_room(reserved_);
    room_->taken += taken_;
}

std::vector<disk_file::range> disk_file::reserved_with(range wanted) const {
    std::vector<range> joined;
    for (const range& each : reserved_) {
        if (each.end < wanted.first || wanted.end < each.first) {
            joined.push_back(each);
        } else {
            wanted = {std::min(wanted.first, each.first), std::max(wanted.end, each.end)};
        }
    }
    joined.push_back(wanted);
    std::ranges::sort(joined, {}, &range::first);
    return joined;
}

bool disk_file::reserve(change_number change, std::uint64_t offset, std::uint64_t bytes) {
    const std::uint64_t first = offset / sector_bytes;
    const std::uint64_t end = sectors_of(offset + bytes);
    // Usually everything fits. If not, a binary search finds the part that does.
    std::uint64_t fits = first;
    std::uint64_t too_far = end + 1;
    for (std::uint64_t tried = end; too_far - fits > 1; tried = fits + (too_far - fits) / 2) {
        const std::uint64_t needs = count_room(reserved_with({first, tried}));
        const bool has_room = needs <= taken_ || room_->has(needs - taken_);
        (has_room ? fits : too_far) = tried;
    }
    if (fits == first) {
        return false;
    }
    reserved_ = reserved_with({first, fits});
    take_room_anew();
    const std::uint64_t reached = std::min(offset + bytes, fits * sector_bytes);
    if (reached > size()) {
        add_size({.change = change, .bytes = reached});
    }
    return fits == end;
}

void disk_file::settle_size(change_number until) {
    const auto later = std::ranges::find_if(sizes_.begin() + 1, sizes_.end(),
                                            [until](const known_size& each) { return each.change > until; });
    sizes_.erase(sizes_.begin(), later - 1);
}

void disk_file::sync(change_number until) {
    settle_size(until);
    for (auto each = unsynced_.begin(); each != unsynced_.end();) {
        const auto found = sectors_.find(*each);
        sector& versions = found->second;
        if (!versions.back().is_dropped) {
            const auto later =
                std::ranges::find_if(versions.begin() + 1, versions.end(),
                                     [until](const version& which) { return which.change > until; });
            versions.erase(versions.begin(), later - 1);
        }
        const bool is_durable = versions.size() == 1;
        if (is_durable && versions.front().is_hole) {
            sectors_.erase(found);
        }
        each = is_durable ? unsynced_.erase(each) : std::next(each);
    }
}

void disk_file::fail_sync(change_number until, random_source& random, disk_statistics& counted) {
    ++failed_syncs_;
    for (auto each = unsynced_.begin(); each != unsynced_.end();) {
        sector& versions = sectors_.find(*each)->second;
        const auto first = versions.begin() + 1;
        const auto later = std::ranges::find_if(
            first, versions.end(), [until](const version& which) { return which.change > until; });
        // Truncations are metadata, like the size, so a failure to write back data does not affect them.
        if (first == later || versions.back().is_dropped ||
            std::any_of(first, later, [](const version& which) { return which.is_cut; })) {
            ++each;
            continue;
        }
        const std::uint64_t drawn = random.below(3);
        if (drawn == 0) {
            versions.erase(versions.begin(), later - 1);
        } else {
            ++counted.dropped_sectors;
            const bool is_newest = later == versions.end();
            // The dropped data stays readable as long as it remains in memory.
            const bool stays_in_memory = is_newest && drawn == 1;
            versions.erase(first, stays_in_memory ? later - 1 : later);
            versions.back().is_dropped = stays_in_memory;
        }
        each = versions.size() == 1 ? unsynced_.erase(each) : std::next(each);
    }
    take_room_anew();
}

disk_file::known_size disk_file::draw_size(luck drawn, random_source& random) const {
    const std::size_t kept = choose(drawn, random, 0, sizes_.size());
    known_size left = sizes_[kept];
    if (kept + 1 < sizes_.size() && sizes_[kept + 1].is_written) {
        const std::uint64_t pages = (sizes_[kept + 1].bytes + page_bytes - 1) / page_bytes;
        const std::uint64_t page = choose(drawn, random, left.bytes / page_bytes, pages);
        left.bytes = std::max(left.bytes, page * page_bytes);
    }
    return left;
}

void disk_file::lose_power(random_source& random, disk_statistics& counted) {
    if (unsynced_.empty() && sizes_.size() == 1) {
        return;
    }
    const luck drawn = draw_luck(random);
    const known_size journaled = draw_size(drawn, random);
    counted.lost_sizes += journaled.change != sizes_.back().change ? 1 : 0;
    sizes_.assign(1, journaled);

    struct of_write {
        bool kept = false;
        bool lost = false;
    };

    std::map<change_number, of_write> writes;
    for (const std::uint64_t number : std::exchange(unsynced_, {})) {
        sector& versions = sectors_.find(number)->second;
        const version newest = versions.back();
        // Keeps one version. It must be at least as new as the last truncation that survived, and older than the first
        // truncation that was undone.
        std::size_t first = 0;
        std::size_t end = newest.is_dropped ? 1 : versions.size();
        for (std::size_t each = 1; each < end; ++each) {
            if (versions[each].is_cut && versions[each].change <= journaled.change) {
                first = each;
            } else if (versions[each].is_cut) {
                end = each;
            }
        }
        const std::size_t left = choose(drawn, random, first, end);
        const bool is_kept = left + 1 == versions.size() && number * sector_bytes < size();
        if (!newest.is_cut) {
            ++(is_kept ? counted.kept_sectors : counted.lost_sectors);
            of_write& of = writes[newest.change];
            (is_kept ? of.kept : of.lost) = true;
        }
        versions.assign(1, version(versions[left]));
    }
    counted.torn_writes += static_cast<std::uint64_t>(
        std::ranges::count_if(writes, [](const auto& each) { return each.second.kept && each.second.lost; }));
    // Data beyond the size may have reached the disk. If the file grows again, that range must read as zeros.
    sectors_.erase(sectors_.lower_bound(sectors_of(size())), sectors_.end());
    if (const auto last = sectors_.find(size() / sector_bytes); last != sectors_.end()) {
        std::ranges::fill(std::span(last->second.front().data).subspan(size() % sector_bytes), std::byte(0));
    }
    give_reserved_back();
    take_room_anew();
}

bool disk_file::flip_bit(std::uint64_t sector, std::uint64_t bit) {
    if (is_untouched(sector * sector_bytes, sector_bytes)) {
        at(sector).front().is_hole = false;
    }
    const auto found = sectors_.find(sector);
    if (found == sectors_.end() || found->second.size() != 1 || found->second.front().is_hole) {
        return false;
    }
    found->second.front().data[bit / 8] ^= std::byte(1) << (bit % 8);
    return true;
}

std::uint64_t disk_file::used_bytes() const noexcept {
    for (auto each = sectors_.rbegin(); each != sectors_.rend(); ++each) {
        const version& current = each->second.back();
        for (std::uint64_t end = sector_bytes; end > 0 && !current.is_hole; --end) {
            if (current.data.at(end - 1) != std::byte{0}) {
                return std::min(size(), each->first * sector_bytes + end);
            }
        }
    }
    return 0;
}

void disk_file::overwrite(std::uint64_t offset, std::span<const std::byte> data) {
    for_each_sector(offset, data.size(), [&](auto number, auto within, auto done, auto part) {
        for (version& each : at(number)) {
            each.is_hole = false;
            std::copy_n(data.data() + done, part, each.data.data() + within);
        }
        return true;
    });
    take_room_anew();
}

} // namespace phoenix::net::sim
