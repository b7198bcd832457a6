#include <phoenix/crdt/detail/deadlines.hpp>

#include <phoenix/crdt/detail/siblings.hpp>
#include <phoenix/crdt/detail/writer_facts.hpp>

#include <algorithm>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

namespace phoenix::crdt::detail {

namespace {

[[nodiscard]] bool is_no_spare(const dot& /*by*/, const deadline_entry& entry) noexcept {
    return entry.kind != deadline_kind::spare;
}

constexpr auto is_deadline = [](const dot& /*by*/, const deadline_entry& entry) noexcept {
    return entry.kind <= deadline_kind::renewal;
};

// The rules, for both forms of the entries.

/// True if the entry is a renewal of content that the restart hides, and had ended by then.
[[nodiscard]] bool is_hidden_by(const deadline_entry& entry, const deadline_entry& restart) noexcept {
    return entry.kind == deadline_kind::renewal && restart.kind == deadline_kind::restart &&
           entry.since < restart.since && entry.time <= restart.time;
}

template <class Entries>
[[nodiscard]] bool is_hidden_among(const Entries& all, const deadline_entry& entry) noexcept {
    return std::ranges::any_of(all, [&](const auto& each) { return is_hidden_by(entry, each.value); });
}

constexpr auto is_any = [](const deadline_entry& /*entry*/) noexcept {
    return true;
};

template <class Entries, class Predicate = decltype(is_any)>
[[nodiscard]] std::uint64_t latest_among(const Entries& all, const Predicate& is_shown = is_any) noexcept {
    std::uint64_t latest = 0;
    bool has_deadline = false;
    for (const auto& each : all) {
        if (each.value.kind <= deadline_kind::renewal && is_shown(each.value)) {
            latest = std::max(latest, each.value.time);
            has_deadline = true;
        }
    }
    if (has_deadline) [[likely]] {
        return latest;
    }
    for (const auto& each : all) {
        if (each.value.kind == deadline_kind::spare) {
            latest = std::max(latest, each.value.time);
            has_deadline = true;
        }
    }
    return has_deadline ? latest : no_expiry;
}

template <class Entries>
[[nodiscard, gnu::noinline]] std::uint64_t latest_in(const deadlines& owner, const Entries& all) noexcept {
    if (!owner.has_restarts()) [[likely]] {
        return latest_among(all);
    }
    return latest_among(all, [&](const deadline_entry& entry) { return !is_hidden_among(all, entry); });
}

/// Returns `since` for a renewal. `restarted` is the time of the latest restart.
template <class Entries, class Predicate = decltype(is_any)>
[[nodiscard]] std::uint64_t first_renewal_among(const Entries& all, std::uint64_t restarted = 0,
                                                const Predicate& is_shown = is_any) {
    std::uint64_t first = no_expiry;
    for (const auto& each : all) {
        if (each.value.kind == deadline_kind::renewal && is_shown(each.value)) {
            first = std::min<std::uint64_t>(first, each.value.since);
        }
    }
    if (first != no_expiry) [[likely]] {
        return first;
    }
    const writer_facts* const facts = writer_facts::current();
    return std::max(facts != nullptr && facts->now ? facts->now() : 0, restarted);
}

/// The type of an entry in a delta of either form.
template <class Delta>
using entry_for =
    std::conditional_t<std::is_same_v<Delta, plain_causal<deadline_entry>>, deadline_entry, general_deadline>;

template <class Entries, class Delta, class Predicate>
void renew_among(Entries& all, const replica_id& here, std::uint64_t time, std::uint64_t since, Delta& delta,
                 const Predicate& is_replaced) {
    // The dots above the clock's floor are not in a batch yet.
    const dot_clock* const clock = dot_clock::of(here);
    const auto is_earlier = [&](const dot& by, const deadline_entry& entry) {
        return entry.kind == deadline_kind::renewal || by.replica != here || by.counter <= clock->floor;
    };
    const bool is_initial = clock != nullptr && !all.any_of(is_earlier) && all.any_of(is_deadline);
    all.replace_if(here, delta, is_replaced,
                   entry_for<Delta>(is_initial ? deadline_entry{deadline_kind::initial, time}
                                               : deadline_entry{deadline_kind::renewal, time, since}));
}

template <class Entries, class Delta>
void leave_spare_among(Entries& all, const replica_id& here, std::uint64_t latest, Delta& delta) {
    const auto is_own_spare = [&](const dot& by, const deadline_entry& entry) {
        return entry.kind == deadline_kind::spare && by.replica == here;
    };
    all.replace_if(here, delta, is_own_spare, entry_for<Delta>(deadline_entry{deadline_kind::spare, latest}));
}

} // namespace

deadline_entry deadline_entry::read(byte_reader& in) {
    const std::size_t at = in.position();
    const std::uint64_t head = in.read_varint();
    // Only the odd kinds have a `since`.
    if (head > 3 && head % 2 == 0) [[unlikely]] {
        byte_reader::fail_at(at, "a kind of deadline");
    }
    return {static_cast<deadline_kind>(head & 3U), in.read_varint() - 1, head >> 2U};
}

bool operator==(const general_deadline& a, const general_deadline& b) noexcept {
    return static_cast<const deadline_entry&>(a) == b && (a.mask == b.mask || *a.mask == *b.mask);
}

void general_deadline::write(byte_writer& out) const {
    deadline_entry::write(out);
    if (mask != nullptr) [[unlikely]] {
        write_value(out, *mask);
    }
}

general_deadline general_deadline::read(byte_reader& in) {
    general_deadline made{deadline_entry::read(in)};
    if (made.kind == deadline_kind::restart) [[unlikely]] {
        made.mask = mask_pointer(read_value<std::vector<std::byte>>(in));
    }
    return made;
}

std::uint64_t deadlines::latest_of_many() const noexcept {
    const auto& all = entries_.store().values();
    // The usual entries are a deadline and a spare.
    if (all.size() == 2) [[likely]] {
        const deadline_entry& first = all.begin()[0].value;
        const deadline_entry& second = all.begin()[1].value;
        if (first.kind == deadline_kind::spare && second.kind <= deadline_kind::renewal) {
            return second.time;
        }
        if (second.kind == deadline_kind::spare && first.kind <= deadline_kind::renewal) {
            return first.time;
        }
    }
    return latest_in(*this, all);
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
        // A node that has nothing from any of the writers never had the object, as when it restores a backup.
        bool knows_a_writer = false;
        entries_.context().for_each_interval(
            [&](const replica_id& writer, std::uint64_t, std::uint64_t last) {
                is_wanted = is_wanted && (writer == by.replica || last <= joined.at(writer));
                knows_a_writer = knows_a_writer || joined.at(writer) > 0;
            });
        return is_wanted && knows_a_writer;
    });
}

bool deadlines::has_renewal_of(node_id node) const noexcept {
    return entries_.any_of([&](const dot& by, const deadline_entry& entry) {
        return entry.kind == deadline_kind::renewal && by.replica.node == node;
    });
}

std::vector<restart_view> deadlines::restarts() const {
    std::vector<restart_view> found;
    for (const auto* const each : siblings_by_dot(entries_.store().values(), entries_.context())) {
        if (const general_deadline& restart = each->value; restart.kind == deadline_kind::restart) {
            const auto is_missed = [&](const dot&, const deadline_entry& entry) {
                return entry.kind == deadline_kind::renewal && entry.since < restart.since &&
                       entry.time > restart.time;
            };
            found.push_back({entries_.context().expand(each->under), restart.time, restart.since,
                             *restart.mask, entries_.any_of(is_missed)});
        }
    }
    return found;
}

std::uint64_t deadlines::latest_restart() const noexcept {
    std::uint64_t latest = 0;
    for (const auto& each : entries_.store().values()) {
        latest = std::max(latest, each.value.kind == deadline_kind::restart ? each.value.time : 0);
    }
    return latest;
}

// --- Mutators.

auto deadlines::visible_entries() const {
    std::vector<dot> kept;
    for (const restart_view& restart : restarts()) {
        if (restart.is_void) {
            continue;
        }
        kept.push_back(restart.by);
        for (const auto& each : entries_.store().values()) {
            if (is_hidden_by(each.value, {deadline_kind::restart, restart.time, restart.passed})) {
                kept.push_back(entries_.context().expand(each.under));
            }
        }
    }
    return [kept = std::move(kept)](const dot& by, const deadline_entry&) {
        return !std::ranges::contains(kept, by);
    };
}

std::vector<dot> deadlines::running_renewals() const {
    std::vector<dot> found;
    const writer_facts* const facts = writer_facts::current();
    for (const auto& each : entries_.store().values()) {
        if (each.value.kind == deadline_kind::renewal && facts != nullptr && facts->now &&
            each.value.time > std::max(facts->now(), latest_restart())) {
            found.push_back(entries_.context().expand(each.under));
        }
    }
    return found;
}

void deadlines::start(const replica_id& here, deadlines& delta) {
    const std::vector<dot> kept = running_renewals();
    entries_.replace_if(
        here, delta.entries_,
        [&](const dot& by, const deadline_entry&) { return !std::ranges::contains(kept, by); },
        general_deadline());
}

void deadlines::restart(const replica_id& here, std::uint64_t now, std::vector<std::byte> mask,
                        deadlines& delta) {
    if (!mask.empty()) {
        // An earlier restart may come from a faster clock. The renewals that it hides must not void this one.
        const general_deadline added{{deadline_kind::restart, std::max(now, latest_restart()), latest()},
                                     mask_pointer(std::move(mask))};
        entries_.replace_if(
            here, delta.entries_, [](const dot&, const deadline_entry&) { return false; }, added);
    }
    const auto is_replaced = [is_visible = visible_entries(),
                              kept = running_renewals()](const dot& by, const deadline_entry& entry) {
        return is_visible(by, entry) && !std::ranges::contains(kept, by);
    };
    entries_.replace_if(here, delta.entries_, is_replaced, general_deadline());
}

void deadlines::drop_restarts(const replica_id& here, std::uint64_t time, deadlines& delta) {
    std::vector<deadline_entry> carried_out;
    for (const restart_view& each : restarts()) {
        if (each.time <= time && !each.is_void) {
            carried_out.push_back({deadline_kind::restart, each.time, each.passed});
        }
    }
    entries_.remove_if(here, delta.entries_, [&](const dot&, const deadline_entry& entry) {
        return (entry.kind == deadline_kind::restart && entry.time <= time) ||
               std::ranges::any_of(carried_out,
                                   [&](const deadline_entry& each) { return is_hidden_by(entry, each); });
    });
}

void deadlines::convert_masks(
    const std::function<std::vector<std::byte>(std::span<const std::byte>)>& convert) {
    for (const auto& each : entries_.store().values()) {
        if (each.value.mask != nullptr) {
            // Safe: the entries are not const objects, and no index depends on their values.
            const_cast<general_deadline&>(each.value).mask = mask_pointer(convert(*each.value.mask));
        }
    }
}

template <class Delta>
[[gnu::noinline]] void deadlines::renew_beside_restarts(const replica_id& here, std::uint64_t time,
                                                        Delta& delta) {
    const auto& all = entries_.store().values();
    const std::uint64_t since = first_renewal_among(
        all, latest_restart(), [&](const deadline_entry& entry) { return !is_hidden_among(all, entry); });
    const auto is_visible = visible_entries();
    renew_among(entries_, here, time, since, delta, [&](const dot& by, const deadline_entry& entry) {
        return is_no_spare(by, entry) && is_visible(by, entry);
    });
}

void deadlines::renew(const replica_id& here, std::uint64_t time, deadlines& delta) {
    if (has_restarts()) [[unlikely]] {
        return renew_beside_restarts(here, time, delta.entries_);
    }
    renew_among(entries_, here, time, first_renewal_among(entries_.store().values()), delta.entries_,
                is_deadline);
}

[[gnu::flatten]] void deadlines::renew(const replica_id& here, std::uint64_t time, plain_deadlines& delta) {
    if (has_restarts()) [[unlikely]] {
        return renew_beside_restarts(here, time, delta.all);
    }
    renew_among(entries_, here, time, first_renewal_among(entries_.store().values()), delta.all, is_deadline);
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

void deadlines::clear_visible(const replica_id& here, deadlines& delta) {
    has_restarts() ? entries_.remove_if(here, delta.entries_, visible_entries()) : clear(here, delta);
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

deadlines deadlines::with(dotted_values<general_deadline>&& entries) {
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
        const deadline_kind kind = each->value.kind;
        const std::uint64_t time = each->value.time;
        facts.add(explanation::verdict::stands, time == no_expiry ? "never" : std::to_string(time),
                  kind == deadline_kind::spare ? "a spare, which applies if no other deadline is left"
                  : kind == deadline_kind::restart
                      ? "a restart, which hides the earlier content unless that was renewed"
                      : "",
                  {entries_.context().expand(each->under)});
    }
    facts.add_gone(entries_.context(), entries_.live());
}

void deadlines::write_written(byte_writer& out) const {
    entries_.write(out);
}

deadlines deadlines::read(byte_reader& in) {
    deadlines made;
    assign_in_place(made.entries_, [&] { return dotted_values<general_deadline>::read(in); });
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
    renew_among(all, here, time, first_renewal_among(all.entries()), delta.all, is_deadline);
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
    bool has_restart = false;
    const auto read_entry = [&](byte_reader& from) {
        const deadline_entry entry = deadline_entry::read(from);
        if (entry.kind == deadline_kind::restart) [[unlikely]] {
            has_restart = true;
            static_cast<void>(from.read_string());
        }
        return entry;
    };
    return all.read(in, read_entry) && !has_restart;
}

} // namespace phoenix::crdt::detail
