#include <phoenix/crdt/detail/deadlines.hpp>

#include <phoenix/crdt/detail/siblings.hpp>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

namespace phoenix::crdt::detail {

namespace {

[[nodiscard]] bool is_no_spare(const dot& /*by*/, const deadline_entry& entry) noexcept {
    return entry.kind != deadline_kind::spare;
}

} // namespace

deadline_entry deadline_entry::read(byte_reader& in) {
    constexpr auto kind_max = static_cast<std::uint64_t>(deadline_kind::spare);
    const auto kind = static_cast<deadline_kind>(in.read_varint(kind_max, "a kind of deadline"));
    return {kind, in.read_varint() - 1};
}

std::uint64_t deadlines::latest_of_many() const noexcept {
    // Any deadline outranks all spares.
    std::pair<bool, std::uint64_t> latest(false, empty() ? no_expiry : 0);
    for (const auto& each : entries_.store().values()) {
        latest = std::max(latest, {each.value.kind != deadline_kind::spare, each.value.time});
    }
    return latest.second;
}

bool deadlines::has_only_spares() const noexcept {
    return !entries_.any_of(is_no_spare);
}

bool deadlines::has_renewal_after(const dot_vector& joined) const {
    return entries_.any_of([&](const dot& by, const deadline_entry& entry) {
        if (entry.kind != deadline_kind::renewal) {
            return false;
        }
        bool is_wanted = true;
        entries_.context().for_each_interval(
            [&](const replica_id& writer, std::uint64_t, std::uint64_t last) {
                is_wanted = is_wanted && (writer == by.replica || last <= joined.at(writer));
            });
        return is_wanted;
    });
}

bool deadlines::has_renewal_of(node_id node) const noexcept {
    return entries_.any_of([&](const dot& by, const deadline_entry& entry) {
        return entry.kind == deadline_kind::renewal && by.replica.node == node;
    });
}

// --- Mutators.

void deadlines::start(const replica_id& here, deadlines& delta) {
    entries_.replace_if(here, delta.entries_, [](const dot&, const deadline_entry&) { return true; }, {});
}

void deadlines::renew(const replica_id& here, std::uint64_t time, deadlines& delta) {
    // The dots above the clock's floor are not in a batch yet.
    const dot_clock* const clock = dot_clock::of(here);
    const auto is_earlier = [&](const dot& by, const deadline_entry& entry) {
        return entry.kind == deadline_kind::renewal || by.replica != here || by.counter <= clock->floor;
    };
    const bool is_initial = clock != nullptr && !has_only_spares() && !entries_.any_of(is_earlier);
    entries_.replace_if(here, delta.entries_, is_no_spare,
                        {is_initial ? deadline_kind::initial : deadline_kind::renewal, time});
}

void deadlines::leave_spare(const replica_id& here, deadlines& delta) {
    const auto is_own_spare = [&](const dot& by, const deadline_entry& entry) {
        return entry.kind == deadline_kind::spare && by.replica == here;
    };
    entries_.replace_if(here, delta.entries_, is_own_spare, {deadline_kind::spare, latest()});
}

void deadlines::clear(const replica_id& here, deadlines& delta) {
    entries_.clear(here, delta.entries_);
}

void deadlines::tidy(const replica_id& here, deadlines& delta) {
    entries_.remove_if(here, delta.entries_, [&](const dot& by, const deadline_entry& entry) {
        return entry.kind != deadline_kind::renewal || by.replica == here;
    });
}

void deadlines::fold(const replica_id& here, const dot_vector& ended, bool shows_nothing, deadlines& delta) {
    std::optional<dot> applying;
    if (!shows_nothing && has_only_spares()) {
        const std::uint64_t time = latest();
        for (const auto& each : entries_.store().values()) {
            if (each.value.time == time) {
                applying = entries_.context().expand(each.under);
            }
        }
    }
    entries_.remove_if(here, delta.entries_, [&](const dot& by, const deadline_entry& entry) {
        return ended.is_closed(by.replica) && (shows_nothing || entry.kind == deadline_kind::spare) &&
               by != applying;
    });
}

// --- The functions of causal.hpp.

deadlines deadlines::with(dotted_values<deadline_entry>&& entries) {
    deadlines made;
    made.entries_ = std::move(entries);
    return made;
}

bool deadlines::has_garbage() const {
    return entries_.has_garbage();
}

void deadlines::collect(const deadlines& stable, const replica_id& here) {
    entries_.collect(stable.entries_, here);
}

void deadlines::forget(const deadlines& earlier, const dot_vector& watermark) {
    entries_.forget(earlier.entries_, watermark);
}

deadlines deadlines::forgotten(const dot_vector& watermark) const {
    return with(entries_.forgotten(watermark));
}

deadlines deadlines::forgotten(const dot_vector& watermark, const deadlines& other) const {
    return with(entries_.forgotten(watermark, other.entries_));
}

void deadlines::join_written(const deadlines& theirs) {
    entries_.join(theirs.entries_);
}

deadlines deadlines::delta_and_merge(const deadlines& theirs) {
    return with(entries_.delta_and_merge(theirs.entries_));
}

bool deadlines::leq(const deadlines& theirs) const {
    return entries_.leq(theirs.entries_);
}

causal_digest deadlines::digest(std::uint64_t seed) const {
    return entries_.digest(seed);
}

deadlines deadlines::delta_since(const causal_digest& theirs) const {
    return with(entries_.delta_since(theirs));
}

std::vector<deadlines> deadlines::decompose() const {
    std::vector<deadlines> parts;
    for (auto& part : entries_.decompose()) {
        parts.push_back(with(std::move(part)));
    }
    return parts;
}

std::size_t deadlines::heap_bytes(heap_meter meter) const {
    return meter(entries_);
}

void deadlines::explain(explanation& facts) const {
    for (const auto* const each : siblings_by_dot(entries_.store().values(), entries_.context())) {
        const auto [kind, time] = each->value;
        facts.add(explanation::verdict::stands, time == no_expiry ? "never" : std::to_string(time),
                  kind == deadline_kind::spare ? "a spare, which applies if no other deadline is left" : "",
                  {entries_.context().expand(each->under)});
    }
    facts.add_gone(entries_.context(), entries_.live());
}

void deadlines::write_written(byte_writer& out) const {
    entries_.write(out);
}

deadlines deadlines::read(byte_reader& in) {
    deadlines made;
    assign_in_place(made.entries_, [&] { return dotted_values<deadline_entry>::read(in); });
    return made;
}

} // namespace phoenix::crdt::detail
