#include <phoenix/crdt/detail/causal_context.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <numeric>
#include <utility>

namespace phoenix::crdt {

template causal_context::entry& detail::one_or_many<causal_context::entry>::grow_many();

using detail::interval;
using detail::no_slot;
using detail::replica_slot;

causal_context::causal_context(const causal_context& other) = default;
causal_context& causal_context::operator=(const causal_context& other) = default;
causal_context& causal_context::operator=(causal_context&& other) noexcept = default;

std::uint64_t causal_context::max(const replica_id& replica) const noexcept {
    const replica_slot slot = find_slot(replica);
    return slot == no_slot ? 0 : entries_[slot].known.max();
}

std::uint64_t causal_context::floor(const replica_id& replica) const noexcept {
    const replica_slot slot = find_slot(replica);
    return slot == no_slot ? 0 : entries_[slot].known.floor();
}

bool causal_context::empty() const noexcept {
    return std::ranges::all_of(entries_, [](const entry& each) { return each.known.empty(); });
}

void causal_context::insert(const replica_id& replica, std::uint64_t first, std::uint64_t last) {
    PHOENIX_ASSERT(1 <= first && first <= last,
                   "dots are numbered from 1, and an interval does not end before it starts", first, last);
    if (last > detail::max_counter) {
        throw_error(errc::limit_exceeded,
                    fmt::format("causal context: expected a counter of at most 2^47 - 1, found {}", last));
    }
    entries_[slot_of(replica)].known.insert(interval{first, last});
}

void causal_context::insert(std::vector<detail::compact_dot> dots, const causal_context& named) {
    // The dots of a single writer are usually in order already.
    if (!std::ranges::is_sorted(dots)) {
        std::ranges::sort(dots);
    }
    causal_context sorted;
    for (auto from = dots.begin(); from != dots.end();) {
        auto to = from + 1;
        while (to != dots.end() && to->word() <= (to - 1)->word() + 1) {
            ++to;
        }
        sorted.insert(named.replica(from->slot()), from->counter(), (to - 1)->counter());
        from = to;
    }
    join(sorted);
}

void causal_context::join(const causal_context& other) {
    if (&other == this) {
        return;
    }
    expect_room(other);
    // First add all slots. If this throws, no dots have been added.
    for (const entry& theirs : other.entries_) {
        if (!theirs.known.empty()) {
            slot_of(theirs.replica);
        }
    }
    for (const entry& theirs : other.entries_) {
        if (!theirs.known.empty()) {
            entries_[slot_of(theirs.replica)].known.join(theirs.known);
        }
    }
}

bool causal_context::includes(const causal_context& other) const noexcept {
    return std::ranges::all_of(other.entries_, [this](const entry& theirs) {
        if (theirs.known.empty()) {
            return true;
        }
        const replica_slot slot = find_slot(theirs.replica);
        return slot != no_slot && entries_[slot].known.includes(theirs.known);
    });
}

causal_context causal_context::without(const causal_context& other) const {
    causal_context rest;
    for (const entry& mine : entries_) {
        const replica_slot slot = other.find_slot(mine.replica);
        auto known = slot == no_slot ? mine.known : mine.known.without(other.entries_[slot].known);
        if (!known.empty()) {
            rest.entries_[rest.add_slot(mine.replica)].known = std::move(known);
        }
    }
    return rest;
}

causal_context causal_context::common_with(const causal_context& other) const {
    causal_context common;
    for (const entry& mine : entries_) {
        const replica_slot slot = other.find_slot(mine.replica);
        if (slot == no_slot) {
            continue;
        }
        auto known = mine.known.common_with(other.entries_[slot].known);
        if (!known.empty()) {
            common.entries_[common.add_slot(mine.replica)].known = std::move(known);
        }
    }
    return common;
}

causal_context causal_context::missing(const dot_vector& watermark) const {
    causal_context all;
    for (const auto& [replica, counter] : watermark) {
        all.insert(replica, 1, std::min(counter, detail::max_counter));
    }
    return all.without(*this);
}

causal_context causal_context::missing(const dot_vector& watermark, const causal_context& other) const {
    causal_context all;
    for (const entry& theirs : other.entries_) {
        if (const std::uint64_t last = std::min(watermark.at(theirs.replica), theirs.known.max()); last > 0) {
            all.insert(theirs.replica, 1, last);
        }
    }
    return all.without(*this).common_with(other);
}

bool causal_context::has_unused(std::span<const std::uint64_t> lowest) const noexcept {
    for (std::size_t slot = 0; slot < entries_.size(); ++slot) {
        if (!entries_[slot].known.empty() && entries_[slot].known.begin()->last < lowest[slot]) {
            return true;
        }
    }
    return false;
}

bool causal_context::drop_unused(const causal_context& earlier, std::span<const std::uint64_t> lowest,
                                 const dot_vector* watermark) noexcept {
    bool has_dropped = false;
    for (entry& mine : entries_) {
        if (const replica_slot slot = earlier.find_slot(mine.replica); slot != no_slot) {
            const std::uint64_t last =
                std::min(lowest.empty() ? detail::max_counter : lowest[slot] - 1,
                         watermark == nullptr ? detail::max_counter : watermark->at(mine.replica));
            has_dropped = mine.known.drop_front(earlier.entries_[slot].known, last) || has_dropped;
        }
    }
    return has_dropped;
}

void causal_context::refuse_more_dots() {
    throw_error(errc::limit_exceeded,
                "expected at most 2^47 - 1 writes of one incarnation: restart the node");
}

detail::slot_array causal_context::sort_slots() const {
    const auto has_dots = [](const entry& each) {
        return !each.known.empty();
    };
    detail::slot_array slots(static_cast<std::size_t>(std::ranges::count_if(entries_, has_dots)));
    replica_slot* next = slots.begin();
    for (std::size_t slot = 0; slot < entries_.size(); ++slot) {
        if (has_dots(entries_[slot])) {
            *next++ = static_cast<replica_slot>(slot);
        }
    }
    if (slots.size() > 1) {
        std::ranges::sort(slots, {}, [this](replica_slot slot) { return entries_[slot].replica; });
    }
    return slots;
}

replica_slot causal_context::find_slot_sorted(const replica_id& replica) const noexcept {
    const auto found = std::ranges::lower_bound(by_replica_, replica, {},
                                                [this](replica_slot slot) { return entries_[slot].replica; });
    return found != by_replica_.end() && entries_[*found].replica == replica ? *found : no_slot;
}

void causal_context::expect_room_for_new(const causal_context& other) const {
    const auto added = std::ranges::count_if(
        other.entries_, [this](const entry& theirs) { return find_slot(theirs.replica) == no_slot; });
    if (entries_.size() + static_cast<std::size_t>(added) > detail::max_replicas) {
        refuse_more_replicas();
    }
}

void causal_context::refuse_more_replicas() {
    throw_error(errc::limit_exceeded, "causal context: expected at most 65535 replicas");
}

replica_slot causal_context::add_slot(const replica_id& replica) {
    if (entries_.size() >= detail::max_replicas) {
        refuse_more_replicas();
    }
    const auto added = static_cast<replica_slot>(entries_.size());
    if (entries_.size() >= most_scanned) {
        by_replica_.reserve(std::bit_ceil(entries_.size() + 1));
    }
    entries_.grow().replica = replica;
    if (entries_.size() == most_scanned + 1) {
        by_replica_.resize(entries_.size());
        std::iota(by_replica_.begin(), by_replica_.end(), replica_slot(0));
        std::ranges::sort(by_replica_, {}, [this](replica_slot slot) { return entries_[slot].replica; });
    } else if (entries_.size() > most_scanned) {
        index_slot(added);
    }
    return added;
}

void causal_context::index_slot(replica_slot slot) {
    const auto replica_of = [this](replica_slot each) {
        return entries_[each].replica;
    };
    by_replica_.insert(std::ranges::lower_bound(by_replica_, replica_of(slot), {}, replica_of), slot);
}

void causal_context::release_empty_slots() noexcept {
    std::erase_if(by_replica_, [this](replica_slot slot) { return entries_[slot].known.empty(); });
}

replica_slot causal_context::reuse_slot(const replica_id& replica) {
    // A released slot keeps its name. Its former owner gets it back, so that no two slots have the same name.
    replica_slot chosen = no_slot;
    for (std::size_t slot = 0; slot < entries_.size(); ++slot) {
        const entry& each = entries_[slot];
        if (each.replica == replica ||
            (chosen == no_slot && each.known.empty() && find_slot_sorted(each.replica) == no_slot)) {
            chosen = static_cast<replica_slot>(slot);
        }
    }
    entries_[chosen].replica = replica;
    index_slot(chosen);
    return chosen;
}

replica_slot causal_context::find_or_add_slot(const replica_id& replica) {
    if (const replica_slot found = find_slot(replica); found != no_slot) {
        return found;
    }
    const bool has_released = entries_.size() > most_scanned && by_replica_.size() < entries_.size();
    return has_released ? reuse_slot(replica) : add_slot(replica);
}

void causal_context::write(byte_writer& out) const {
    if (has_one_writer()) [[likely]] {
        out.write_varint(1);
        return entries_[0].write(out);
    }
    const auto slots = sort_slots();
    out.write_varint(slots.size());
    for (const replica_slot slot : slots) {
        entries_[slot].write(out);
    }
}

void causal_context::entry::write(byte_writer& out) const {
    write_value(out, replica);
    out.write_varint(known.interval_count());
    std::uint64_t before = 0;
    for (const interval& part : known) {
        out.write_varint(part.first - before - 1);
        out.write_varint(part.size() - 1);
        before = part.last + 1;
    }
}

causal_context causal_context::read(byte_reader& in) {
    causal_context made;
    replica_id previous;
    const std::size_t start = in.position();
    const std::size_t replicas = in.read_count(5, "replicas");
    if (replicas > detail::max_replicas) {
        byte_reader::fail_at(start, fmt::format("at most 65535 replicas, found {}", replicas));
    }
    for (std::size_t i = 0; i < replicas; ++i) {
        const std::size_t at = in.position();
        replica_id replica;
        replica.node = node_id(in.read_varint());
        replica.incarnation = in.read_varint();
        if (i > 0 && replica <= previous) {
            byte_reader::fail_at(at, "replicas in ascending order, each once");
        }
        previous = replica;
        detail::dot_intervals& known = made.entries_[made.add_slot(replica)].known;
        const std::size_t parts = in.read_count(2, "intervals of dots");
        if (parts == 0) {
            byte_reader::fail_at(at, "a replica with at least one dot");
        }
        std::uint64_t before = 0;
        for (std::size_t part = 0; part < parts; ++part) {
            // Intervals are stored as gaps and lengths, so they are sorted and disjoint for any input.
            const std::size_t index = in.position();
            const std::uint64_t first =
                before + 1 + in.read_varint(detail::max_counter, "a gap between dots");
            const std::uint64_t last = first + in.read_varint(detail::max_counter, "an interval length");
            if (last > detail::max_counter) {
                byte_reader::fail_at(index, "dot counters of at most 2^47 - 1");
            }
            known.insert(interval{first, last});
            before = last + 1;
        }
    }
    return made;
}

std::size_t causal_context::heap_bytes(heap_meter meter) const {
    return meter(entries_) + meter(by_replica_);
}

} // namespace phoenix::crdt
