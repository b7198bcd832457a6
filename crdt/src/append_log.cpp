#include <phoenix/crdt/append_log.hpp>

#include <phoenix/config.hpp>

#include <functional>
#include <queue>
#include <tuple>

namespace phoenix::crdt {

// --- Cursors.

std::uint64_t log_cursor::seen_until(const replica_id& writer, std::uint64_t time) const noexcept {
    const auto found = std::ranges::partition_point(
        runs_, [&](const run& each) { return std::tie(each.writer, each.until) <= std::tie(writer, time); });
    return found != runs_.end() && found->writer == writer && found->after <= time ? found->until : time;
}

void log_cursor::add(run added) {
    const auto first = std::ranges::partition_point(runs_, [&](const run& each) {
        return std::tie(each.writer, each.until) < std::tie(added.writer, added.after);
    });
    auto end = first;
    for (; end != runs_.end() && end->writer == added.writer && end->after <= added.until; ++end) {
        added.after = std::min(added.after, end->after);
        added.until = std::max(added.until, end->until);
    }
    if (end == first) {
        runs_.insert(first, added);
    } else {
        *first = added;
        runs_.erase(first + 1, end);
    }
}

void log_cursor::write(byte_writer& out) const {
    out.write_varint(runs_.size());
    for (const run& each : runs_) {
        write_value(out, each.writer);
        out.write_varint(each.after);
        out.write_varint(each.until);
    }
}

log_cursor log_cursor::read(byte_reader& in) {
    log_cursor made;
    for (std::size_t left = in.read_count(4, "runs of entries"); left > 0; --left) {
        const std::size_t at = in.position();
        const run next{read_value<replica_id>(in), in.read_varint(), in.read_varint()};
        if (next.until <= next.after ||
            (!made.runs_.empty() && std::tie(next.writer, next.after) <=
                                        std::tie(made.runs_.back().writer, made.runs_.back().until))) {
            byte_reader::fail_at(at, "ascending runs of entries that are neither empty nor adjacent");
        }
        made.runs_.push_back(next);
    }
    return made;
}

namespace detail {

// --- Marks.

constinit thread_local mark_retention* mark_retention::current = nullptr;

void log_marks::join(const log_marks& theirs) {
    version_vector noticed;
    const auto keep_valid = [&noticed](const log_marks& from, const log_marks& other) {
        for (const version_vector::entry each : from.noticed_) {
            if (from.trimmed_.at(each.replica) >= other.trimmed_.at(each.replica)) {
                noticed.advance(each.replica, each.counter);
            }
        }
    };
    keep_valid(*this, theirs);
    keep_valid(theirs, *this);
    trimmed_.join(theirs.trimmed_);
    noticed_ = std::move(noticed);
}

bool log_marks::leq(const log_marks& theirs) const {
    return trimmed_.leq(theirs.trimmed_) && std::ranges::all_of(noticed_, [&](version_vector::entry each) {
               return trimmed_.at(each.replica) < theirs.trimmed_.at(each.replica) ||
                      each.counter <= theirs.noticed_.at(each.replica);
           });
}

log_marks log_marks::collect(const version_vector& stable, const version_vector& needed) {
    mark_retention* const retention = mark_retention::current;
    log_marks kept;
    log_marks delta;
    for (const version_vector::entry each : trimmed_) {
        const std::uint64_t before = noticed_.at(each.replica);
        const bool is_garbage = each.counter <= stable.at(each.replica) && needed.at(each.replica) == 0;
        const bool has_retention = retention != nullptr && retention->length > 0;
        if (is_garbage && (before == released || (before == 0 && !has_retention))) {
            continue;
        }
        std::uint64_t noticed = before;
        if (is_garbage && retention != nullptr && retention->length != mark_retention::forever) {
            // The next second, since `now` is rounded down.
            noticed = before != 0 ? before : retention->now + 1;
            if (const std::uint64_t due = noticed + std::min(retention->length, released - noticed);
                due <= retention->now) {
                noticed = released;
            } else {
                retention->next_due = std::min(retention->next_due, due);
            }
        }
        const auto add_to = [&](log_marks& target) {
            target.trimmed_.advance(each.replica, each.counter);
            target.noticed_.advance(each.replica, noticed);
        };
        add_to(kept);
        if (noticed != before) {
            add_to(delta);
        }
    }
    *this = std::move(kept);
    return delta;
}

void log_marks::write(byte_writer& out, std::size_t entries) const {
    write_value(out, trimmed_);
    out.write_varint(noticed_.size() + entries);
    for (const version_vector::entry each : noticed_) {
        write_value(out, log_position(0, each.replica));
        out.write_varint(each.counter);
    }
}

log_marks log_marks::read(byte_reader& in) {
    log_marks made;
    made.trimmed_ = read_value<version_vector>(in);
    return made;
}

void log_marks::read_time(byte_reader& in, const replica_id& writer) {
    const std::size_t at = in.position();
    const std::uint64_t time = in.read_varint();
    if (time == 0 || trimmed_.at(writer) == 0 || noticed_.at(writer) != 0) {
        byte_reader::fail_at(at, "at most one time for each mark");
    }
    noticed_.advance(writer, time);
}

// --- Links.

const log_chains::chain* log_chains::find(const replica_id& writer) const noexcept {
    const auto found = std::ranges::lower_bound(chains_, writer, {}, &chain::writer);
    return found != chains_.end() && found->writer == writer ? &*found : nullptr;
}

void log_chains::erase_empty() noexcept {
    std::erase_if(chains_, [](const chain& each) { return each.times.empty(); });
}

void log_chains::link(const log_position& where, std::uint64_t previous) {
    auto found = std::ranges::lower_bound(chains_, where.second, {}, &chain::writer);
    if (found == chains_.end() || found->writer != where.second) {
        found = chains_.insert(found, chain{where.second, {}});
    }
    found->times.assign(where.first, previous);
}

void log_chains::unlink(const log_position& where) {
    const auto found = std::ranges::find(chains_, where.second, &chain::writer);
    if (found != chains_.end()) {
        found->times.erase_if([&](std::uint64_t time) { return time <= where.first; },
                              [&](std::uint64_t time) { return time == where.first; });
        erase_empty();
    }
}

void log_chains::drop(const version_vector& trimmed) {
    for (chain& each : chains_) {
        const auto is_trimmed = [until = trimmed.at(each.writer)](std::uint64_t time) {
            return time <= until;
        };
        each.times.erase_if(is_trimmed, is_trimmed);
    }
    erase_empty();
}

std::uint64_t log_chains::previous(const log_position& where) const {
    const chain* const own = find(where.second);
    PHOENIX_ASSERT(own != nullptr, "the writer of each entry of a log has a chain");
    const links::iterator found = own->times.find(where.first);
    PHOENIX_ASSERT(found != own->times.end(), "each entry of a log is linked", where.first);
    return found->second;
}

std::uint64_t log_chains::latest(const replica_id& writer) const noexcept {
    const chain* const own = find(writer);
    return own != nullptr ? own->times.last_key() : 0;
}

std::size_t log_chains::heap_bytes(heap_meter meter) const {
    // The list of chunks, and the two blocks of a chunk.
    constexpr std::size_t chain_overhead = 3 * heap_meter::block(sizeof(links));
    return heap_meter::block(chains_.capacity() * sizeof(chain)) +
           meter.extrapolate(chains_.size(), [this](heap_meter, std::size_t index) {
               return chain_overhead + chains_[index].times.size() * sizeof(links::iterator::value_type);
           });
}

// --- Readers.

bool log_chains::pass_trimmed(log_cursor& cursor, const version_vector& trimmed) {
    bool has_gap = false;
    for (const version_vector::entry each : trimmed) {
        if (cursor.seen_until(each.replica, 0) < each.counter) {
            cursor.add({each.replica, 0, each.counter});
            has_gap = true;
        }
    }
    return has_gap;
}

std::vector<log_position> log_chains::pass_unseen(log_cursor& cursor, std::size_t limit) const {
    // The first unseen entry of each chain: its time, the chain, and its link. Chains ascend like their writers.
    using head = std::tuple<std::uint64_t, const chain*, std::uint64_t>;
    std::priority_queue<head, std::vector<head>, std::greater<>> heads;
    const auto offer = [&](const chain& own, std::uint64_t after) {
        while (after < own.times.last_key()) {
            const auto [time, previous] = *own.times.lower_bound(after + 1);
            after = cursor.seen_until(own.writer, time - 1);
            if (after < time) {
                return heads.emplace(time, &own, previous);
            }
        }
    };
    for (const chain& each : chains_) {
        offer(each, 0);
    }
    std::vector<log_position> found;
    while (!heads.empty() && found.size() < limit) {
        const auto [time, own, previous] = heads.top();
        heads.pop();
        found.emplace_back(time, own->writer);
        cursor.add({own->writer, previous, time});
        offer(*own, time);
    }
    return found;
}

version_vector log_chains::seen_by(const log_cursor& cursor) const {
    version_vector seen;
    for (const chain& each : chains_) {
        const std::uint64_t until = std::min(cursor.seen_until(each.writer, 0), each.times.last_key());
        // Only an entry that is here may be trimmed. A made-up cursor could otherwise use up all times.
        if (const links::iterator next = each.times.lower_bound(until); next->first == until) {
            seen.advance(each.writer, until);
        } else if (next != each.times.begin()) {
            seen.advance(each.writer, std::prev(next)->first);
        }
    }
    return seen;
}

version_vector log_chains::evidence_in(const version_vector& trimmed) const {
    version_vector kept;
    // An empty log must become bottom, or a node could never free it.
    for (auto next = trimmed.begin(); next != trimmed.end() && !chains_.empty();) {
        const version_vector::entry each = *next;
        ++next;
        // One number for each node bounds the state. A reader that has missed an earlier incarnation's entries usually
        // has missed those of the later one, too.
        if (next == trimmed.end() || (*next).replica.node != each.replica.node ||
            find(each.replica) != nullptr) {
            kept.advance(each.replica, each.counter);
        }
    }
    return kept;
}

} // namespace detail

} // namespace phoenix::crdt
