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

// The rules, for both forms of the entries.

template <class Entries>
[[nodiscard]] std::uint64_t latest_among(const Entries& all) noexcept {
    std::uint64_t latest = 0;
    bool has_deadline = false;
    for (const auto& each : all) {
        if (each.value.kind != deadline_kind::spare) {
            latest = std::max(latest, each.value.time);
            has_deadline = true;
        }
    }
    if (has_deadline) [[likely]] {
        return latest;
    }
    for (const auto& each : all) {
        latest = std::max(latest, each.value.time);
    }
    return all.empty() ? no_expiry : latest;
}

template <class Entries, class Delta>
void renew_among(Entries& all, const replica_id& here, std::uint64_t time, Delta& delta) {
    // The dots above the clock's floor are not in a batch yet.
    const dot_clock* const clock = dot_clock::of(here);
    const auto is_earlier = [&](const dot& by, const deadline_entry& entry) {
        return entry.kind == deadline_kind::renewal || by.replica != here || by.counter <= clock->floor;
    };
    const auto is_deadline = [](const dot& by, const deadline_entry& entry) {
        return is_no_spare(by, entry);
    };
    const bool is_initial = clock != nullptr && !all.any_of(is_earlier) && all.any_of(is_deadline);
    all.replace_if(here, delta, is_deadline,
                   {is_initial ? deadline_kind::initial : deadline_kind::renewal, time});
}

template <class Entries, class Delta>
void leave_spare_among(Entries& all, const replica_id& here, std::uint64_t latest, Delta& delta) {
    const auto is_own_spare = [&](const dot& by, const deadline_entry& entry) {
        return entry.kind == deadline_kind::spare && by.replica == here;
    };
    all.replace_if(here, delta, is_own_spare, {deadline_kind::spare, latest});
}

} // namespace

deadline_entry deadline_entry::read(byte_reader& in) {
    constexpr auto kind_max = static_cast<std::uint64_t>(deadline_kind::spare);
    const auto kind = static_cast<deadline_kind>(in.read_varint(kind_max, "a kind of deadline"));
    return {kind, in.read_varint() - 1};
}

std::uint64_t deadlines::latest_of_many() const noexcept {
    return latest_among(entries_.store().values());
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
    renew_among(entries_, here, time, delta.entries_);
}

[[gnu::flatten]] void deadlines::renew(const replica_id& here, std::uint64_t time, plain_deadlines& delta) {
    renew_among(entries_, here, time, delta.all);
}

void deadlines::leave_spare(const replica_id& here, deadlines& delta) {
    leave_spare_among(entries_, here, latest(), delta.entries_);
}

[[gnu::flatten]] void deadlines::leave_spare(const replica_id& here, plain_deadlines& delta) {
    leave_spare_among(entries_, here, latest(), delta.all);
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

[[gnu::flatten]] void deadlines::join(const plain_deadlines& theirs) {
    static_cast<void>(entries_.join_register(theirs.all));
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

// --- The plain form.

std::uint64_t plain_deadlines::latest() const noexcept {
    return latest_among(all.entries());
}

bool plain_deadlines::has_only_spares() const noexcept {
    return !all.any_of(is_no_spare);
}

bool plain_deadlines::has_renewal() const noexcept {
    return all.any_of(
        [](const dot&, const deadline_entry& entry) { return entry.kind == deadline_kind::renewal; });
}

void plain_deadlines::renew(const replica_id& here, std::uint64_t time, plain_deadlines& delta) {
    renew_among(all, here, time, delta.all);
}

void plain_deadlines::leave_spare(const replica_id& here, plain_deadlines& delta) {
    leave_spare_among(all, here, latest(), delta.all);
}

bool plain_deadlines::has_garbage() const noexcept {
    return all.has_garbage();
}

void plain_deadlines::join(const plain_deadlines& theirs) {
    all.join(theirs.all);
}

void plain_deadlines::write(byte_writer& out) const {
    if (is_bottom()) {
        return deadlines::write_bottom(out);
    }
    all.write(out, [](byte_writer& to, const deadline_entry& entry) { entry.write(to); });
}

[[gnu::flatten]] bool plain_deadlines::read(byte_reader& in) {
    return all.read(in, [](byte_reader& from) { return deadline_entry::read(from); });
}

} // namespace phoenix::crdt::detail
