#include "base/batch_vector.hpp"

#include <phoenix/replication/detail/identity.hpp>

#include <algorithm>

namespace phoenix::replication {

namespace {

/// Returns an entry's term in the sum of a summary (docs/reference/wire.md).
[[nodiscard]] std::uint64_t summary_term(const batch_vector::entry& each) noexcept {
    if (batch_vector::is_summary(each.counter)) {
        return each.counter;
    }
    const auto mix = [](std::uint64_t bits) {
        for (int round = 0; round < 3; ++round) {
            bits *= 0x9e3779b97f4a7c15U;
            bits ^= bits >> 32;
        }
        return bits;
    };
    return mix(mix(each.replica.incarnation) + each.counter);
}

} // namespace

batch_vector::batch_vector(const crdt::version_vector& plain) {
    entries_.reserve(plain.size());
    for (const entry& each : plain) {
        if (each.counter < summary_min) [[likely]] {
            entries_.push_back(each);
        } else {
            advance(each.replica, each.counter);
        }
    }
}

batch_vector::operator crdt::version_vector() const {
    crdt::version_vector plain;
    for (const auto& [origin, number] : entries_) {
        plain.advance(origin, number);
    }
    return plain;
}

std::size_t batch_vector::position_of(const crdt::replica_id& origin) const noexcept {
    // Most vectors have a few entries, and most searches are for one of them.
    if (size() <= few) {
        for (std::size_t index = 0; index < size(); ++index) {
            if (entries_[index].replica == origin) {
                return index;
            }
        }
    }
    return static_cast<std::size_t>(std::ranges::lower_bound(*this, origin, {}, &entry::replica) - begin());
}

std::uint64_t batch_vector::number_at(std::size_t index, const crdt::replica_id& origin) const noexcept {
    if (index == size() || entries_[index].replica.node != origin.node) {
        return 0;
    }
    const auto& [next, number] = entries_[index];
    return next == origin ? number : is_summary(number) ? retired : 0;
}

[[gnu::flatten]] std::uint64_t batch_vector::search(const crdt::replica_id& origin) const noexcept {
    return number_at(position_of(origin), origin);
}

void batch_vector::advance(const crdt::replica_id& origin, std::uint64_t number) {
    if (size() <= few && number < summary_min) {
        for (entry& each : entries_) {
            if (each.replica == origin) {
                each.counter = std::max(each.counter, number);
                return;
            }
        }
    }
    const std::size_t index = position_of(origin);
    const std::uint64_t before = number_at(index, origin);
    if (number <= before || number == retired || before == retired) {
        return;
    }
    if (before == 0) {
        if (size() == entries_.capacity()) {
            // Each shard keeps several vectors per link, and all gain an entry when a node restarts. Doubling their
            // capacity would leave up to half of this memory unused.
            entries_.reserve(size() + std::max<std::size_t>(4, size() / 8));
        }
        entries_.insert(begin() + index, {origin, number});
    } else {
        entries_[index].counter = number;
    }
    if (is_summary(number)) [[unlikely]] {
        const std::size_t first = position_of({origin.node, 0});
        const auto replaced = static_cast<std::ptrdiff_t>(index - first);
        entries_.truncate(std::shift_left(entries_.begin() + first, entries_.end(), replaced));
    }
}

void batch_vector::merge(const batch_vector& other) {
    if (empty()) {
        entries_ = other.entries_;
        return;
    }
    for (const auto& [origin, number] : other) {
        advance(origin, number);
    }
}

bool batch_vector::leq(const batch_vector& other) const noexcept {
    std::size_t index = 0;
    for (const auto& [origin, number] : entries_) {
        while (index < other.size() && other.entries_[index].replica < origin) {
            ++index;
        }
        if (number > other.number_at(index, origin) &&
            !(is_summary(number) && number == other.summarize(origin))) {
            return false;
        }
    }
    return true;
}

std::uint64_t batch_vector::summarize(const crdt::replica_id& last) const noexcept {
    const entry* const first = begin() + position_of({last.node, 0});
    const entry* each = first;
    std::uint64_t sum = 0;
    for (; each != end() && each->replica <= last; ++each) {
        sum += summary_term(*each);
    }
    return each == first ? 0 : summary_min + sum % (retired - summary_min);
}

bool batch_vector::contradicts(const entry& summary) const noexcept {
    const std::uint64_t own = summarize(summary.replica);
    return own != 0 && own != summary.counter;
}

void batch_vector::shorten(const entry& summary) {
    if (summarize(summary.replica) != 0) {
        advance(summary.replica, summary.counter);
    }
}

bool batch_vector::operator==(const batch_vector& other) const noexcept {
    return std::ranges::equal(*this, other);
}

std::vector<codec::vector_entry> to_wire(const batch_vector& has) {
    std::vector<codec::vector_entry> entries;
    entries.reserve(has.size());
    for (const auto& [origin, number] : has) {
        entries.push_back({to_wire(origin), number});
    }
    return entries;
}

} // namespace phoenix::replication
