#include "raft/consensus/entry_log.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace phoenix::replication::raft {

entry_log::entry_log(snapshot_point snapshot, std::vector<entry> entries, log_index once_committed)
    : base_(snapshot.index), last_(base_), base_term_(snapshot.term), snapshot_(std::move(snapshot)) {
    configurations_.push_back({snapshot_.index, snapshot_.members});
    // The commit index need not survive a restart (Ongaro, section 3.8): it comes from the next leader. The recorded
    // one only protects its entries from being overwritten.
    written_ = durable_ = committed_ = applied_ = base_;
    for (entry& each : entries) {
        append(std::move(each));
    }
    written_ = durable_ = last();
    once_committed_ = std::min(once_committed, last());
}

std::optional<term> entry_log::term_at(log_index index) const noexcept {
    if (index == base_) {
        return base_term_;
    }
    if (index == log_index()) {
        return term();
    }
    return base_ < index && index <= last() ? std::optional(at(index).term) : std::nullopt;
}

std::optional<std::chrono::microseconds> entry_log::time_at(log_index index) const noexcept {
    if (index == snapshot_.index) {
        return snapshot_.time;
    }
    return base_ < index && index <= last() ? std::optional(at(index).time) : std::nullopt;
}

std::uint16_t entry_log::fingerprint(log_index index) const noexcept {
    const std::optional<std::chrono::microseconds> time = time_at(index);
    if (!time) {
        return 0;
    }
    return static_cast<std::uint16_t>(1 + (index.value + static_cast<std::uint64_t>(time->count())) % 0xFFFF);
}

bool entry_log::rules_out(log_index index, term its_term, log_index certain) const noexcept {
    // Terms never decrease along a log. So even where this log cannot compare two terms, it knows a bound: entries
    // before `base_` have at most its term, and those after `certain` at least the term of that one.
    if (index < base_) {
        return its_term > base_term_;
    }
    return index <= certain ? its_term != term_at(index) : its_term < term_at(certain);
}

log_index entry_log::last_within(log_index from, term limit) const noexcept {
    log_index found = std::min(from, last());
    while (found > base_ && at(found).term > limit) {
        found = found.previous();
    }
    return found == base_ && base_term_ > limit ? log_index() : found;
}

std::vector<entry> entry_log::copy(const index_range& range) const {
    PHOENIX_ASSERT(base_ < range.first && range.last <= last(), "the entries are in memory", base_.value,
                   range.first.value, range.last.value, last().value);
    std::vector<entry> copies;
    if (!range.empty()) {
        copies.reserve(range.last.value - range.first.value + 1);
        auto next = entries_.begin() + static_cast<std::ptrdiff_t>(range.first.value - base_.value - 1);
        for (log_index index = range.first; index <= range.last; index = index.next(), ++next) {
            copies.push_back(next->value);
        }
    }
    return copies;
}

index_range entry_log::prefix(index_range range, std::size_t bytes) const noexcept {
    // A binary search. Invariant: every prefix that ends before `low` costs less than `bytes`.
    for (log_index low = range.first.previous(); low < range.last && cost(range) > bytes;) {
        const log_index middle(low.value + (range.last.value - low.value) / 2);
        if (cost({range.first, middle}) >= bytes) {
            range.last = middle;
        } else {
            low = middle.next();
        }
    }
    return range;
}

log_index entry_log::append(entry added) {
    PHOENIX_ASSERT(added.term >= last_term(), "terms in a log never decrease", added.term.value,
                   last_term().value);
    const std::size_t cost = added.cost();
    const entry& stored = entries_.emplace_back(stored_entry{std::move(added), last_cost_ + cost}).value;
    last_ = last_.next();
    last_cost_ += cost;
    uncommitted_bytes_ += cost;
    // A configuration is active before it is committed (Ongaro, section 4.1). Otherwise, its commit would not tell the
    // leader that a majority has stopped using the previous one.
    if (stored.kind == entry_kind::configuration) {
        configurations_.push_back({last(), configuration::decode(stored.data)});
    }
    return last();
}

void entry_log::truncate(log_index from) {
    PHOENIX_ASSERT(from > ever_committed(), "a committed entry is never removed", from.value,
                   committed_.value, once_committed_.value);
    uncommitted_bytes_ -= cost({from, last()});
    for (; last_ >= from; last_ = last_.previous()) {
        entries_.pop_back();
    }
    last_cost_ = cost_until(last());
    // A configuration that is removed was active, so the member must return to the one before it.
    while (configurations_.back().index >= from) {
        configurations_.pop_back();
    }
    limit_written(last());
    check();
}

void entry_log::limit_written(log_index end) noexcept {
    written_ = std::min(written_, end);
    durable_ = std::min(durable_, end);
    // A pending write still holds the removed entries. When it completes, the entries that have taken their indexes
    // must not count as durable, or they would be acknowledged before they are on disk.
    for (pending_write& each : writes_) {
        each.last = std::min(each.last, end);
    }
}

index_range entry_log::take_unwritten(std::uint64_t write) {
    writes_.push_back({write, last()});
    return {std::exchange(written_, last()).next(), last()};
}

void entry_log::note_durable(std::uint64_t write) noexcept {
    for (; !writes_.empty() && writes_.front().number <= write; writes_.pop_front()) {
        durable_ = std::max(durable_, writes_.front().last);
    }
}

void entry_log::commit(log_index index) {
    PHOENIX_ASSERT(index <= last(), "only entries in the log are committed", index.value, last().value);
    uncommitted_bytes_ -= cost({committed_.next(), index});
    committed_ = std::max(committed_, index);
}

snapshot_point entry_log::point_at(log_index index) const {
    const entry& last = at(index);
    std::vector<term_start> terms = snapshot_.terms;
    const auto end = entries_.begin() + static_cast<std::ptrdiff_t>(index.value - base_.value);
    for (term latest = snapshot_.term; latest < last.term;) {
        const auto first = std::partition_point(
            entries_.begin(), end, [&](const stored_entry& each) { return each.value.term <= latest; });
        latest = first->value.term;
        if (terms.size() == snapshot_point::terms_max) {
            terms.erase(terms.begin());
        }
        terms.push_back(
            {log_index(base_.value + 1 + static_cast<std::uint64_t>(first - entries_.begin())), latest});
    }
    return {index, last.term, last.time, members_at(index), std::move(terms)};
}

index_range entry_log::take_applicable(std::size_t bytes_max) noexcept {
    const log_index end = std::min(committed_, durable_);
    const index_range taken = prefix({applied_.next(), std::max(applied_, end)}, bytes_max);
    applied_ = taken.last;
    return taken;
}

void entry_log::compact(snapshot_point point, log_index keep_after) {
    PHOENIX_ASSERT(point.index <= applied_, "a snapshot contains only applied entries", point.index.value,
                   applied_.value);
    if (point.index <= snapshot_.index) {
        return;
    }
    PHOENIX_ASSERT(term_at(point.index) == point.term,
                   "a snapshot replaces only the entries that it was made from", point.index.value,
                   point.term.value);
    // After a recovery, no tail is kept: a new member would get the former group's entries instead of the snapshot.
    const log_index base =
        std::max(base_, spans_recovery() ? point.index : std::min(point.index, keep_after));
    base_term_ = *term_at(base);
    base_cost_ = cost_until(base);
    entries_.erase(entries_.begin(),
                   entries_.begin() + static_cast<std::ptrdiff_t>(base.value - base_.value));
    base_ = base;
    snapshot_ = std::move(point);
    const auto kept =
        std::ranges::upper_bound(configurations_, snapshot_.index, {}, &placed_configuration::index);
    configurations_.erase(configurations_.begin(), std::prev(kept));
    check();
}

void entry_log::install(snapshot_point point) {
    PHOENIX_ASSERT(point.index > committed_, "a snapshot is installed only if it is ahead", point.index.value,
                   committed_.value);
    // If the log has the snapshot's last entry, this member may have acknowledged later ones, and must keep them. If
    // not, the later ones belong to a diverged log, even those beyond the snapshot (Raft paper, section 7).
    const bool continues = term_at(point.index) == point.term;
    const auto gone = continues ? static_cast<std::ptrdiff_t>(point.index.value - base_.value)
                                : static_cast<std::ptrdiff_t>(entries_.size());
    base_cost_ = continues ? cost_until(point.index) : last_cost_;
    entries_.erase(entries_.begin(), entries_.begin() + gone);
    last_ = log_index(point.index.value + entries_.size());
    std::erase_if(configurations_,
                  [&](const placed_configuration& each) { return !continues || each.index <= point.index; });
    configurations_.insert(configurations_.begin(), {point.index, point.members});
    if (!continues) {
        limit_written(point.index);
        once_committed_ = {};
    }
    base_ = committed_ = applied_ = point.index;
    base_term_ = point.term;
    written_ = std::max(written_, base_);
    durable_ = std::max(durable_, base_);
    snapshot_ = std::move(point);
    uncommitted_bytes_ = cost({base_.next(), last()});
    check();
}

bool entry_log::spans_recovery() const noexcept {
    return std::ranges::any_of(configurations_, [this](const placed_configuration& each) {
        return !each.members.voters.empty() && each.members.cluster_id != members().cluster_id;
    });
}

const configuration& entry_log::members_at(log_index index) const noexcept {
    const auto after = std::ranges::upper_bound(configurations_, index, {}, &placed_configuration::index);
    PHOENIX_ASSERT(after != configurations_.begin(), "the members before the snapshot are forgotten",
                   index.value, snapshot_.index.value);
    return std::prev(after)->members;
}

void entry_log::check() const noexcept {
    PHOENIX_ASSERT(last_.value == base_.value + entries_.size(), "the log has no gap", base_.value,
                   last_.value, entries_.size());
    PHOENIX_ASSERT(applied_ <= committed_ && committed_ <= last(), "applied <= committed <= last",
                   applied_.value, committed_.value, last().value);
    PHOENIX_ASSERT(durable_ <= written_ && written_ <= last(), "durable <= written <= last", durable_.value,
                   written_.value, last().value);
    PHOENIX_ASSERT(applied_ <= durable_, "applied <= durable", applied_.value, durable_.value);
    PHOENIX_ASSERT(uncommitted_bytes_ == last_cost_ - cost_until(committed_), "the costs add up",
                   uncommitted_bytes_, last_cost_, cost_until(committed_));
    PHOENIX_ASSERT(!configurations_.empty() && configurations_.front().index <= snapshot_.index,
                   "the members at the snapshot are known", snapshot_.index.value);
}

} // namespace phoenix::replication::raft
