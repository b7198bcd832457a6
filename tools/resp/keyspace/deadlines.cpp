#include <resp/keyspace/deadlines.hpp>

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

namespace resp {

namespace {

using crdt::detail::compact_dot;

/// `never` is the most common time, and is written as 0.
void write_deadline(crdt::byte_writer& out, unix_milliseconds time) {
    out.write_varint(time == never ? 0 : time);
}

[[nodiscard]] unix_milliseconds read_deadline(crdt::byte_reader& in) {
    const unix_milliseconds time = in.read_varint(last_deadline, "a deadline");
    return time == 0 ? never : time;
}

} // namespace

void expiring_text::write(crdt::byte_writer& out) const {
    text.write(out);
    write_deadline(out, deadline);
}

expiring_text expiring_text::read(crdt::byte_reader& in) {
    return {crdt::shared_string::read(in), read_deadline(in)};
}

std::size_t deadline_entry::heap_bytes(crdt::heap_meter /*meter*/) const {
    const auto count = static_cast<std::size_t>(std::ranges::distance(covered));
    return count > 0 ? crdt::heap_meter::block(count * sizeof(crdt::dot_vector::entry)) : 0;
}

void deadline_entry::write(crdt::byte_writer& out) const {
    write_deadline(out, time);
    crdt::write_value(out, is_spare);
    if (!is_spare) {
        covered.write(out);
    }
}

deadline_entry deadline_entry::read(crdt::byte_reader& in) {
    deadline_entry made{read_deadline(in), crdt::read_value<bool>(in)};
    if (!made.is_spare) {
        made.covered = crdt::dot_vector::read(in);
    }
    return made;
}

unix_milliseconds deadline_store::latest(const strings& written) const {
    unix_milliseconds time = 0;
    for (const auto& each : inner_) {
        time = each.value.is_spare ? time : std::max(time, each.value.time);
    }
    if (written.empty()) {
        return time;
    }
    for (const auto& string : written.siblings()) {
        const auto covers = [&](const auto& each) {
            return string.by.counter <= each.value.covered.at(string.by.replica);
        };
        time = std::ranges::any_of(inner_, covers) ? time : std::max(time, string.value.deadline);
    }
    return time;
}

unix_milliseconds deadline_store::latest_spare() const noexcept {
    unix_milliseconds time = 0;
    for (const auto& each : inner_) {
        time = each.value.is_spare ? std::max(time, each.value.time) : time;
    }
    return time == 0 ? never : time;
}

bool deadline_store::renews_key_from(const crdt::dot_vector& joined, unix_milliseconds now) const noexcept {
    return std::ranges::any_of(inner_, [&](const auto& each) {
        return each.value.time > now && !each.value.covered.empty() && each.value.covered.leq(joined);
    });
}

void deadline_store::explain(crdt::explanation& facts, const crdt::causal_context& context) const {
    for (const auto* const each : crdt::detail::siblings_by_dot(inner_, context)) {
        const bool is_never = each->value.time == never;
        const char* const why =
            each->value.is_spare ? "ms since 1970, if no other deadline is left" : "ms since 1970";
        facts.add(crdt::explanation::verdict::stands, is_never ? "never" : std::to_string(each->value.time),
                  is_never ? "" : why, {context.expand(each->under)});
    }
}

template <class Predicate>
void deadline_store::editor::remove_if(Predicate&& is_removed) {
    // Backwards, since an erasure moves the later entries.
    for (std::size_t index = mine_.inner_.size(); index-- > 0;) {
        const auto& each = mine_.inner_.begin()[index];
        if (const compact_dot gone = each.under; is_removed(gone, each.value)) {
            const compact_dot in_delta = edit_.in_delta(gone);
            edit_.supersede(gone);
            edit_.mine.removed.push_back(gone);
            edit_.delta.removed.push_back(in_delta);
            mine_.inner_.erase(gone);
            delta_.inner_.erase(in_delta);
        }
    }
}

template <class Predicate>
void deadline_store::editor::put(deadline_entry entry, Predicate&& is_replaced) {
    deadline_entry copy = entry;
    const compact_dot minted = edit_.mint();
    remove_if(is_replaced);
    mine_.inner_.insert(minted, std::move(copy));
    edit_.mine.added.push_back(minted);
    delta_.inner_.insert(edit_.in_delta(minted), std::move(entry));
    edit_.delta.added.push_back(edit_.in_delta(minted));
}

void deadline_store::editor::renew(unix_milliseconds time, const strings& written) {
    deadline_entry renewal{time};
    for (const auto& [dot, replaced] : mine_.inner_) {
        if (!replaced.is_spare && replaced.covered.empty()) {
            renewal.covered.advance(edit_.context().replica(dot.slot()), dot.counter());
        }
        renewal.covered.merge(replaced.covered);
    }
    if (!written.empty()) {
        for (const auto& each : written.siblings()) {
            renewal.covered.advance(each.by.replica, each.by.counter);
        }
    }
    put(std::move(renewal), [](compact_dot /*dot*/, const deadline_entry& each) { return !each.is_spare; });
}

void deadline_store::editor::leave_spare(unix_milliseconds time) {
    put({time, true}, [this](compact_dot dot, const deadline_entry& each) {
        return each.is_spare && dot.slot() == edit_.here();
    });
}

void deadline_store::editor::clear() {
    remove_if([](compact_dot /*dot*/, const deadline_entry& /*each*/) { return true; });
}

void deadline_store::editor::remove_own() {
    remove_if([this](compact_dot dot, const deadline_entry& /*each*/) { return dot.slot() == edit_.here(); });
}

void deadline_store::editor::remove_closed(const crdt::dot_vector& ended, bool only_spares) {
    remove_if([&](compact_dot dot, const deadline_entry& each) {
        return (each.is_spare || !only_spares) && ended.is_closed(edit_.context().replica(dot.slot()));
    });
}

} // namespace resp
