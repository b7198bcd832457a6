#include <phoenix/replication/raft/core/entry_log.hpp>

#include <algorithm>
#include <iterator>
#include <utility>

namespace phoenix::replication::raft {

entry_log::entry_log(snapshot_point snapshot, std::vector<entry> entries)
    : base_(snapshot.index), base_term_(snapshot.term), snapshot_(std::move(snapshot)) {
    configurations_.push_back({snapshot_.index, snapshot_.members});
    written_ = durable_ = committed_ = applied_ = base_;
    for (entry& each : entries) {
        append(std::move(each));
    }
    written_ = durable_ = last();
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

log_index entry_log::last_within(log_index from, term limit) const noexcept {
    log_index found = std::min(from, last());
    while (found > base_ && at(found).term > limit) {
        found = found.previous();
    }
    return found == base_ && base_term_ > limit ? log_index() : found;
}

log_index entry_log::append(entry added) {
    PHOENIX_ASSERT(added.term >= last_term(), "terms in a log never decrease", added.term.value,
                   last_term().value);
    uncommitted_bytes_ += added.cost();
    entries_.push_back(std::move(added));
    if (entries_.back().kind == entry_kind::configuration) {
        configurations_.push_back({last(), configuration::decode(entries_.back().data)});
    }
    return last();
}

void entry_log::truncate(log_index from) {
    PHOENIX_ASSERT(from > committed_, "a committed entry is never removed", from.value, committed_.value);
    while (last() >= from) {
        uncommitted_bytes_ -= entries_.back().cost();
        entries_.pop_back();
    }
    while (configurations_.back().index >= from) {
        configurations_.pop_back();
    }
    limit_written(last());
    check();
}

void entry_log::limit_written(log_index end) noexcept {
    written_ = std::min(written_, end);
    durable_ = std::min(durable_, end);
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
    while (committed_ < index) {
        committed_ = committed_.next();
        uncommitted_bytes_ -= at(committed_).cost();
    }
}

snapshot_point entry_log::point_at(log_index index) const {
    const entry& last = at(index);
    return {index, last.term, last.time, members_at(index)};
}

index_range entry_log::take_applicable(std::size_t bytes_max) noexcept {
    const log_index end =
        PHOENIX_PLANTED(applied_before_durable) ? committed_ : std::min(committed_, durable_);
    const log_index first = applied_.next();
    for (std::size_t bytes = 0; applied_ < end && bytes < bytes_max;) {
        applied_ = applied_.next();
        bytes += at(applied_).cost();
    }
    return {first, applied_};
}

void entry_log::compact(snapshot_point point, log_index keep_after) {
    PHOENIX_ASSERT(point.index <= applied_, "a snapshot contains only applied entries", point.index.value,
                   applied_.value);
    if (point.index <= snapshot_.index) {
        return;
    }
    const log_index base =
        std::max(base_, spans_recovery() ? point.index : std::min(point.index, keep_after));
    base_term_ = *term_at(base);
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
    if (PHOENIX_PLANTED(snapshot_without_members)) {
        point.members = members();
    }
    const bool continues = term_at(point.index) == point.term;
    const auto gone = continues ? static_cast<std::ptrdiff_t>(point.index.value - base_.value)
                                : static_cast<std::ptrdiff_t>(entries_.size());
    entries_.erase(entries_.begin(), entries_.begin() + gone);
    std::erase_if(configurations_,
                  [&](const placed_configuration& each) { return !continues || each.index <= point.index; });
    configurations_.insert(configurations_.begin(), {point.index, point.members});
    if (!continues) {
        limit_written(point.index);
    }
    base_ = committed_ = applied_ = point.index;
    base_term_ = point.term;
    written_ = std::max(written_, base_);
    durable_ = std::max(durable_, base_);
    snapshot_ = std::move(point);
    uncommitted_bytes_ = 0;
    for (const entry& each : entries_) {
        uncommitted_bytes_ += each.cost();
    }
    check();
}

bool entry_log::spans_recovery() const noexcept {
    return std::ranges::any_of(configurations_, [this](const placed_configuration& each) {
        return !each.members.voters.empty() && each.members.founding != members().founding;
    });
}

const configuration& entry_log::members_at(log_index index) const noexcept {
    const auto after = std::ranges::upper_bound(configurations_, index, {}, &placed_configuration::index);
    PHOENIX_ASSERT(after != configurations_.begin(), "the members before the snapshot are forgotten",
                   index.value, snapshot_.index.value);
    return std::prev(after)->members;
}

void entry_log::check() const noexcept {
    PHOENIX_ASSERT(applied_ <= committed_ && committed_ <= last(), "applied <= committed <= last",
                   applied_.value, committed_.value, last().value);
    PHOENIX_ASSERT(durable_ <= written_ && written_ <= last(), "durable <= written <= last", durable_.value,
                   written_.value, last().value);
    PHOENIX_ASSERT(!configurations_.empty() && configurations_.front().index <= snapshot_.index,
                   "the members at the snapshot are known", snapshot_.index.value);
}

} // namespace phoenix::replication::raft
