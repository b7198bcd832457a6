// The laws of gc.hpp, and the replicas on which they are checked.
#include <phoenix/crdt/laws.hpp>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <exception>
#include <initializer_list>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

namespace phoenix::crdt::laws::detail {

namespace {

/// Thrown to end a history at the first violation.
struct violation {
    std::string text;
};

struct named_state {
    const char* name;
    const any_state& state;
};

void expect(bool holds, std::string_view what, std::initializer_list<named_state> states) {
    if (!holds) {
        std::string text = fmt::format("  expected: {}\n", what);
        for (const named_state& each : states) {
            text += fmt::format("  {} = {}\n", each.name, each.state.show());
        }
        throw violation{std::move(text)};
    }
}

any_state operator|(any_state a, const any_state& b) {
    a.join(b);
    return a;
}

/// Returns the state as it arrives over a link or from a disk, without its local parts.
any_state sent(const any_state& original) {
    return original.decode(original.encode());
}

/// Positions in the list of all deltas.
using delta_set = std::set<std::size_t>;

/// The wait for an earlier state to become stable.
struct stability_barrier {
    any_state saved;
    /// The deltas in `saved`.
    delta_set had;
    /// The deltas that the other replicas had when they joined `saved`, and whether they have.
    delta_set answers = {};
    bool is_answered = false;
};

struct twinned_replica {
    std::size_t number;
    replica_id id;
    any_state state;
    /// The join of the deltas in `seen`. It never collects.
    any_state twin;
    delta_set seen = {};
    /// The deltas from before its collections. A node never joins these again, since they could undo a removal.
    delta_set settled = {};
    /// The bounds of the objects that this incarnation has forgotten.
    used_numbers used = {};
    std::optional<std::size_t> last_delta = {};
    std::optional<stability_barrier> collection = {};
    std::optional<stability_barrier> fold = {};
};

enum class change_kind : std::uint8_t { mutate, join, remove, collect, forget, retire, prepare, complete };

/// A change that has just been made to the state of a replica.
struct state_change {
    change_kind what;
    const twinned_replica& at;
    const any_state& before;
    /// The delta that was made or joined, or the stable state of a collection.
    const any_state& operand;
};

/// Replicas that treat one object as nodes do (docs/internals/garbage-collection.md).
class gc_cluster {
public:
    using change_check = void (*)(const gc_cluster&, const state_change&);

    /// Calls `check` after each change, unless it is null.
    gc_cluster(const any_subject& subject, std::size_t size, change_check check)
        : of(subject), gc(subject.gc), check_(check) {
        for (std::size_t number = 0; number < size; ++number) {
            replicas.emplace_back(number, replica_number(number), of.bottom(), of.bottom());
            writers.push_back(replica_number(number));
        }
        std::ranges::sort(writers);
    }

    void take(const step& next) {
        twinned_replica& at = replicas[next.replica % replicas.size()];
        random_source random(next.seed, time_min_);
        switch (next.what) {
        case step::kind::mutate:
            return mutate(at, random);
        case step::kind::deliver:
            if (const std::size_t index = random.below(deltas.size());
                !deltas.empty() && !at.settled.contains(index)) {
                deliver(at, index);
            }
            return;
        case step::kind::merge:
            return merge(at, replicas[next.peer % replicas.size()]);
        case step::kind::remove:
            return remove(at);
        case step::kind::restart:
            return restart(at);
        case step::kind::save:
            return save(at);
        case step::kind::confirm:
            save(at);
            confirm(at, at.collection);
            return confirm(at, at.fold);
        case step::kind::collect:
            return collect(at, next.seed % 2 != 0);
        case step::kind::prepare_fold:
            return prepare_fold(at, random);
        case step::kind::complete_fold:
            return complete_fold(at);
        }
    }

    // --- Steps that a law takes after the history. Each is added to `sequel`.

    void finish_pending_steps(random_source& random) {
        for (twinned_replica& each : replicas) {
            if (each.fold) {
                then(random.one_in(3) ? step::kind::restart : step::kind::complete_fold, each);
            }
            if (each.collection) {
                then(step::kind::collect, each, 1);
            }
        }
    }

    void then(step::kind what, const twinned_replica& at, std::uint64_t seed = 0) {
        const step next{what, static_cast<std::uint8_t>(at.number), 0, seed};
        sequel += to_string(history{next});
        take(next);
    }

    void collect_everything() {
        sequel += "  all replicas exchange their deltas, collect and retire, until nothing changes\n";
        // A retirement makes new garbage, and so can the collection of a part that another part depends on.
        constexpr int rounds_max = 8;
        bool has_changed = true;
        for (int round = 0; round < rounds_max && has_changed; ++round) {
            const std::size_t made = deltas.size();
            has_changed = false;
            for (twinned_replica& each : replicas) {
                for (const twinned_replica& other : replicas) {
                    catch_up(each, other.seen);
                }
            }
            for (twinned_replica& each : replicas) {
                const any_state before = each.state;
                each.collection.reset();
                collect(each, each.number == 0);
                has_changed = has_changed || each.state != before || deltas.size() > made;
            }
        }
    }

    /// Returns a source whose times are later than all earlier ones.
    [[nodiscard]] random_source later(random_source& random) {
        return random_source(random.next(), time_min_ += time_step);
    }

    // --- Queries.

    /// True if readers cannot tell the states apart.
    [[nodiscard]] bool look_same(const any_state& a, const any_state& b) const {
        return gc.looks_same != nullptr ? gc.looks_same(a, b) : a.content() == b.content();
    }

    /// True if neither readers nor the comparisons between nodes can tell the states apart.
    [[nodiscard]] bool are_alike(const any_state& a, const any_state& b) const {
        return (gc.looks_same == nullptr || gc.looks_same(a, b)) &&
               (!gc.has_content || a.content() == b.content()) && is_removed(a) == is_removed(b);
    }

    [[nodiscard]] bool is_removed(const any_state& checked) const {
        return gc.is_removed != nullptr && gc.is_removed(checked);
    }

    /// True if a delta in the set follows one of the same writer that is missing.
    [[nodiscard]] bool has_gap(const delta_set& seen) const {
        return std::ranges::any_of(seen, [&](std::size_t index) { return !seen.contains(previous_[index]); });
    }

    [[nodiscard]] any_state only(any_state whole, std::span<const replica_id> kept) const {
        gc.keep_only(whole, kept);
        return whole;
    }

    /// Returns the state as a node restores it after it has packed an idle object.
    [[nodiscard]] any_state repacked(const any_state& original) const {
        any_state restored = sent(original);
        if (gc.write_start != nullptr) {
            byte_writer out;
            gc.write_start(out, original);
            byte_reader in(out.bytes());
            gc.read_start(in, restored);
        }
        return restored;
    }

    const any_subject& of;
    const gc_members& gc;
    std::vector<twinned_replica> replicas;
    std::vector<any_state> deltas;
    /// The ids of all incarnations, sorted.
    std::vector<replica_id> writers;
    std::string sequel;

private:
    static constexpr std::uint64_t time_step = std::uint64_t{1} << 32;

    void report(change_kind what, const twinned_replica& at, const any_state& before,
                const any_state& operand) const {
        if (check_ != nullptr) {
            check_(*this, {what, at, before, operand});
        }
    }

    /// Calls `mutator(delta)`, and publishes the delta. Returns false if that is bottom.
    template <class Mutator>
    bool write(twinned_replica& at, change_kind what, Mutator mutator) {
        const any_state before = at.state;
        any_state delta = of.bottom();
        mutator(delta);
        const bool has_written = !delta.is_bottom();
        if (has_written) {
            previous_.push_back(at.last_delta.value_or(deltas.size()));
            at.last_delta = deltas.size();
            at.seen.insert(deltas.size());
            at.twin.join(deltas.emplace_back(sent(delta)));
        }
        report(what, at, before, delta);
        return has_written;
    }

    void mutate(twinned_replica& at, random_source& random) {
        write(at, change_kind::mutate, [&](any_state& delta) { delta = of.mutate(at.state, at.id, random); });
    }

    void remove(twinned_replica& at) {
        if (gc.remove_all != nullptr) {
            write(at, change_kind::remove, [&](any_state& delta) { gc.remove_all(at.state, at.id, delta); });
        }
    }

    void receive(twinned_replica& at, const any_state& theirs, const any_state& for_twin) {
        const any_state before = at.state;
        at.state.join(theirs);
        at.twin.join(for_twin);
        report(change_kind::join, at, before, theirs);
    }

    void deliver(twinned_replica& at, std::size_t index) {
        at.seen.insert(index);
        receive(at, deltas[index], deltas[index]);
    }

    void catch_up(twinned_replica& at, const delta_set& wanted) {
        for (const std::size_t index : wanted) {
            if (!at.seen.contains(index)) {
                deliver(at, index);
            }
        }
    }

    void merge(twinned_replica& at, const twinned_replica& peer) {
        if (&peer != &at) {
            at.seen.insert(peer.seen.begin(), peer.seen.end());
            receive(at, sent(peer.state), peer.twin);
        }
    }

    void restart(twinned_replica& at) {
        at.id.incarnation += 1000;
        writers.insert(std::ranges::lower_bound(writers, at.id), at.id);
        at.state = sent(at.state);
        at.used = {};
        at.last_delta.reset();
        at.collection.reset();
        at.fold.reset();
    }

    void save(twinned_replica& at) {
        if (!at.collection) {
            at.collection = stability_barrier{sent(at.state), at.seen};
            time_min_ += time_step;
        }
    }

    void confirm(const twinned_replica& at, std::optional<stability_barrier>& barrier) {
        if (!barrier || barrier->is_answered) {
            return;
        }
        barrier->is_answered = true;
        for (twinned_replica& each : replicas) {
            if (&each != &at) {
                catch_up(each, barrier->had);
                barrier->answers.insert(each.seen.begin(), each.seen.end());
            }
        }
    }

    void collect(twinned_replica& at, bool retires) {
        if (gc.collect == nullptr) {
            return;
        }
        save(at);
        confirm(at, at.collection);
        const stability_barrier passed = *std::exchange(at.collection, std::nullopt);
        for (twinned_replica& each : replicas) {
            catch_up(each, passed.answers);
        }
        at.settled.insert(passed.had.begin(), passed.had.end());
        at.settled.insert(passed.answers.begin(), passed.answers.end());
        // If a removed object has not changed, a node passes the object itself as the stable state.
        const any_state& stable = is_removed(at.state) && at.state == passed.saved ? at.state : passed.saved;
        const any_state before = at.state;
        gc.collect(at.state, stable, at.id);
        report(change_kind::collect, at, before, passed.saved);
        if (retires && gc.retire != nullptr) {
            write(at, change_kind::retire,
                  [&](any_state& delta) { gc.retire(at.state, at.id, stable, delta); });
        }
        forget_or_repack(at);
    }

    void forget_or_repack(twinned_replica& at) {
        const any_state before = std::exchange(at.state, of.bottom());
        if (!before.is_bottom()) {
            // Both must work: an object that stays in use, and one that is packed.
            at.state = deltas.size() % 2 == 0 ? before : repacked(before);
        } else if (gc.start != nullptr) {
            at.used.raise(gc.start(before));
            gc.start_above(at.state, at.used);
        }
        report(change_kind::forget, at, before, before);
    }

    void prepare_fold(twinned_replica& at, random_source& random) {
        if (gc.prepare_fold == nullptr) {
            return;
        }
        for (std::uint64_t left = 2 + random.below(2); left > 0; --left) {
            mutate(at, random);
            restart(at);
        }
        if (random.one_in(2)) {
            mutate(at, random);
        }
        // The others can then remove all former shares, but not the new one.
        if (random.one_in(2)) {
            for (twinned_replica& each : replicas) {
                catch_up(each, at.seen);
            }
        }
        if (write(at, change_kind::prepare,
                  [&](any_state& delta) { gc.prepare_fold(at.state, at.id, delta); })) {
            at.fold = stability_barrier{of.bottom(), at.seen};
        }
    }

    void complete_fold(twinned_replica& at) {
        if (at.fold) {
            confirm(at, at.fold);
            catch_up(at, at.fold->answers);
            at.fold.reset();
            write(at, change_kind::complete,
                  [&](any_state& delta) { gc.complete_fold(at.state, at.id, delta); });
        }
    }

    change_check check_;
    /// For each delta, the position of its writer's previous one; its own position if there is none.
    std::vector<std::size_t> previous_;
    /// Rises with each saved state, so that later writes have later timestamps than the removals in that state.
    std::uint64_t time_min_ = 0;
};

// --- Checks after each change.

void expect_delta(const state_change& made, const char* name) {
    expect((made.before | made.operand) == made.at.state,
           fmt::format("before join delta == after, for {}", name),
           {{"before", made.before}, {"delta", made.operand}, {"after", made.at.state}});
}

/// Checks a write that readers must not see, neither here nor together with the writes that are on their way. Returns
/// the join of all other deltas.
any_state expect_invisible(const gc_cluster& all, const state_change& made, const char* name) {
    expect_delta(made, name);
    const std::string what = fmt::format("the delta of {} changes nothing that readers see", name);
    expect(all.look_same(made.before, made.at.state), what,
           {{"before", made.before}, {"after", made.at.state}});
    any_state rest = all.of.bottom();
    for (const any_state& each :
         std::span(all.deltas).first(all.deltas.size() - (made.operand.is_bottom() ? 0 : 1))) {
        rest.join(each);
    }
    expect(all.look_same(rest, rest | made.operand), what,
           {{"all other deltas", rest}, {"delta", made.operand}});
    return rest;
}

void check_collection(const gc_cluster& all, const state_change& made) {
    if (made.what == change_kind::collect) {
        expect(all.are_alike(made.before, made.at.state),
               "collect() changes neither the data that readers see, nor is_removed() or write_content()",
               {{"before", made.before}, {"stable", made.operand}, {"after", made.at.state}});
    }
}

void check_twin(const gc_cluster& all, const state_change& made) {
    const twinned_replica& at = made.at;
    // A delta with a running total may or may not show the increments before it, depending on what the replica still
    // remembers. So the comparison waits for these, which a node joins first anyway.
    if (!all.has_gap(at.seen) && !all.are_alike(at.state, at.twin)) {
        const char* const advice =
            made.what != change_kind::mutate
                ? ""
                : ". A write must get a number above start(), which collect() raises, and "
                  "a timestamp from random.time()";
        expect(false,
               fmt::format("replica {} looks like its twin, which never collects{}", at.number, advice),
               {{"before", made.before}, {"after", at.state}, {"twin", at.twin}});
    }
    if (made.what != change_kind::forget) {
        return;
    }
    // A history rarely delivers the one delta that a wrong collection is vulnerable to. So all of them are tried.
    const auto try_late = [&](const any_state& late, const any_state& for_twin, delta_set both) {
        both.insert(at.seen.begin(), at.seen.end());
        expect(
            all.has_gap(both) || all.are_alike(at.state | late, at.twin | for_twin),
            "after a collection, a late delta or state has the same effect as on a twin that never collects",
            {{"collected", at.state}, {"twin", at.twin}, {"late", late}});
    };
    for (std::size_t index = 0; index < all.deltas.size(); ++index) {
        if (!at.settled.contains(index)) {
            try_late(all.deltas[index], all.deltas[index], {index});
        }
    }
    for (const twinned_replica& peer : all.replicas) {
        try_late(peer.state, peer.twin, peer.seen);
    }
}

void check_has_garbage(const gc_cluster& all, const state_change& made) {
    // A node retires removed objects without asking.
    if (made.what == change_kind::collect ||
        (made.what == change_kind::retire && !all.is_removed(made.before))) {
        expect(all.gc.has_garbage(made.before) || made.before == made.at.state,
               "has_garbage() is true if collect() or retire() drops anything",
               {{"before", made.before}, {"after", made.at.state}});
    }
}

void check_retire(const gc_cluster& all, const state_change& made) {
    if (made.what == change_kind::retire) {
        expect_invisible(all, made, "retire()");
    }
}

void check_remove_all(const gc_cluster& all, const state_change& made) {
    const any_state& after = made.at.state;
    if (made.what == change_kind::remove) {
        expect_delta(made, "remove_all()");
        expect(all.is_removed(after), "is_removed() is true after remove_all()",
               {{"before", made.before}, {"after", after}});
    }
    expect(!all.is_removed(after) || all.look_same(after, all.of.bottom()),
           "readers see nothing if is_removed() is true", {{"state", after}});
    expect(all.is_removed(after) || !after.is_bottom(), "is_removed() is true for bottom", {});
}

[[nodiscard]] bool is_at_least(const used_numbers& a, const used_numbers& b) noexcept {
    return a.dots >= b.dots && a.totals >= b.totals;
}

void check_start(const gc_cluster& all, const state_change& made) {
    expect(is_at_least(all.gc.start(made.at.state), all.gc.start(made.before)),
           "no mutator, join or collection lowers start(), and start_above() restores it",
           {{"before", made.before}, {"after", made.at.state}});
}

void check_folding(const gc_cluster& all, const state_change& made) {
    if (made.what != change_kind::prepare && made.what != change_kind::complete) {
        return;
    }
    const bool completes = made.what == change_kind::complete;
    const any_state rest = expect_invisible(all, made, completes ? "complete_fold()" : "prepare_fold()");
    for (const twinned_replica& peer : all.replicas) {
        if (all.gc.remove_all != nullptr && &peer != &made.at) {
            any_state theirs = peer.state;
            const any_state removed = rest | all.of.remove_all(theirs, peer.id);
            expect(all.look_same(removed, removed | made.operand),
                   "a step of a fold does not undo a concurrent remove_all()",
                   {{"with the removal", removed}, {"delta of the fold", made.operand}});
        }
    }
}

// --- Checks after the history.

void remove_and_collect(gc_cluster& all, random_source& random) {
    const auto any_replica = [&]() -> const twinned_replica& {
        return all.replicas[random.below(all.replicas.size())];
    };
    all.collect_everything();
    if (all.gc.remove_all == nullptr) {
        return;
    }
    // Few histories have a removal that meets a fold, and that leaves nothing but the new share.
    if (all.gc.prepare_fold != nullptr && random.one_in(2)) {
        all.then(step::kind::prepare_fold, any_replica(), random.next());
        all.then(step::kind::remove, any_replica());
        all.finish_pending_steps(random);
        all.collect_everything();
    }
    all.then(step::kind::remove, any_replica());
    all.collect_everything();
}

void finish_collection(gc_cluster& all, random_source& /*random*/) {
    all.collect_everything();
}

void finish_twin(gc_cluster& all, random_source& random) {
    remove_and_collect(all, random);
    for (const twinned_replica& each : all.replicas) {
        all.then(step::kind::mutate, each, random.next());
    }
}

void finish_has_garbage(gc_cluster& all, random_source& /*random*/) {
    all.collect_everything();
    for (const twinned_replica& each : all.replicas) {
        expect(!all.gc.has_garbage(each.state), "has_garbage() is false if there is nothing left to drop",
               {{"state", each.state}});
    }
}

void finish_forgetting(gc_cluster& all, random_source& random) {
    remove_and_collect(all, random);
    for (const twinned_replica& each : all.replicas) {
        expect(each.state.is_bottom(), "a removed object is bottom once its removal is collected",
               {{"state", each.state}});
    }
}

void finish_has_writes_of(gc_cluster& all, random_source& random) {
    const auto expect_writer = [&](any_state state, const replica_id& writer) {
        const std::string call = fmt::format("has_writes_of() is true for node {}", writer.node);
        expect(all.gc.has_writes_of(state, writer), call + ", which has live data", {{"state", state}});
        if (all.gc.remove_all != nullptr) {
            (void)all.of.remove_all(state, replica_number(all.replicas.size()));
            expect(all.gc.has_writes_of(state, writer), call + ", whose data was removed",
                   {{"state", state}});
        }
    };
    for (const twinned_replica& each : all.replicas) {
        for (const replica_id& writer : all.writers) {
            if (all.gc.keep_only != nullptr && !all.is_removed(all.only(each.state, {&writer, 1}))) {
                expect_writer(each.state, writer);
            }
        }
        // Records of removals need not name their writers, so they may count for any replica.
        expect(all.gc.has_garbage(each.state) ||
                   !all.gc.has_writes_of(each.state, replica_number(all.replicas.size())),
               "has_writes_of() is false for a replica that has never written", {{"state", each.state}});
    }
    any_state first = all.of.bottom();
    (void)all.of.mutate(first, all.writers.front(), random);
    if (!all.look_same(first, all.of.bottom())) {
        expect_writer(first, all.writers.front());
    }
}

void finish_concurrent_writes(gc_cluster& all, random_source& random) {
    for (const twinned_replica& writer : all.replicas) {
        const twinned_replica& remover = all.replicas[(writer.number + 1) % all.replicas.size()];
        const any_state common = writer.state | remover.state;
        any_state removed = remover.state | writer.state;
        const any_state removal = all.of.remove_all(removed, remover.id);
        any_state written = common;
        random_source later = all.later(random);
        const any_state delta = all.of.mutate(written, writer.id, later);
        // The mutator may have removed data, or done nothing.
        const bool has_added = !all.is_removed(delta) && !all.is_removed(written) &&
                               !written.leq(common | all.only(written, {}));
        expect(&remover == &writer || !has_added || !all.is_removed(written | removal),
               "a write survives a remove_all() that has not seen it",
               {{"common state", common}, {"write", delta}, {"removal", removal}});
    }
}

void finish_start(gc_cluster& all, random_source& random) {
    for (const twinned_replica& each : all.replicas) {
        const used_numbers before = all.gc.start(each.state);
        const used_numbers wanted{before.dots + 1 + random.below(9), before.totals + 1 + random.below(9)};
        any_state raised = each.state;
        all.gc.start_above(raised, wanted);
        all.gc.start_above(raised, {});
        const used_numbers found = all.gc.start(raised);
        // A type ignores the numbers that it does not use.
        expect(is_at_least(found, {found.dots + before.dots == 0 ? 0 : wanted.dots,
                                   found.totals + before.totals == 0 ? 0 : wanted.totals}),
               "start() returns the highest bounds that start_above() has set", {{"state", raised}});
        expect(raised == each.state && raised.encode() == each.state.encode() &&
                   raised.is_bottom() == each.state.is_bottom() && raised.leq(each.state),
               "the bounds of start() are neither compared nor encoded",
               {{"before start_above()", each.state}, {"after", raised}});
    }
    remove_and_collect(all, random);
}

void expect_split(const gc_cluster& all, const any_state& whole, random_source& random) {
    std::vector<replica_id> some;
    std::vector<replica_id> others;
    for (const replica_id& each : all.writers) {
        (random.one_in(2) ? some : others).push_back(each);
    }
    const any_state part = all.only(whole, some);
    const auto expect_of_part = [&](bool holds, const char* what) {
        expect(holds, what, {{"state", whole}, {"keep_only(some writers)", part}});
    };
    expect_of_part((whole | part) == whole,
                   "keep_only() drops data as if it had never arrived, without removing it");
    expect_of_part(all.is_removed(all.only(part, others)),
                   "keep_only() drops all live data of the other writers");
    expect_of_part(all.are_alike(part | all.only(whole, others), whole),
                   "keep_only() keeps all live data of the writers");
    expect(all.only(whole, all.writers) == whole, "keep_only(all writers) changes nothing",
           {{"state", whole}});

    any_state removed = whole;
    (void)all.of.remove_all(removed, all.writers.back());
    const any_state removals = all.only(removed, some);
    expect(all.is_removed(whole | removals), "keep_only() keeps all removals",
           {{"state", whole}, {"after remove_all()", removed}, {"keep_only(some writers)", removals}});
}

void finish_keep_only(gc_cluster& all, random_source& random) {
    for (const twinned_replica& each : all.replicas) {
        expect_split(all, each.state, random);
    }
    const replica_id writer = all.writers[random.below(all.writers.size())];
    any_state first = all.of.bottom();
    (void)all.of.mutate(first, writer, random);
    expect(all.are_alike(all.only(first, {&writer, 1}), first),
           "keep_only() keeps the data of a listed writer", {{"state of that writer", first}});
}

void finish_folding(gc_cluster& all, random_source& random) {
    // A mutator that has many counters, or often resets them, rarely leaves several shares in one counter.
    constexpr int objects_max = 200;
    constexpr int attempts_per_object = 25;
    for (int object = 0; object < objects_max; ++object) {
        gc_cluster alone(all.of, 1, nullptr);
        const twinned_replica& only = alone.replicas.front();
        for (int attempt = 0; attempt < attempts_per_object && !only.fold; ++attempt) {
            alone.take({step::kind::prepare_fold, 0, 0, random.next()});
        }
        if (only.fold) {
            const any_state prepared = only.state;
            alone.take({step::kind::complete_fold});
            return expect(only.state != prepared,
                          "complete_fold() completes a fold that nothing has disturbed",
                          {{"prepared", prepared}});
        }
    }
    expect(false,
           "prepare_fold() begins a fold after mutations in many incarnations, if these change a counter",
           {});
}

using rights_by_holder = std::map<replica_id, std::uint64_t>;

rights_by_holder rights_in(const gc_cluster& all, const any_state& state) {
    std::vector<held_rights> found;
    all.gc.find_rights(state, found);
    rights_by_holder sums;
    for (const held_rights& each : found) {
        sums[each.holder] += each.amount;
    }
    return sums;
}

void finish_take_over(gc_cluster& all, random_source& /*random*/) {
    any_state before = all.of.bottom();
    for (const twinned_replica& each : all.replicas) {
        before.join(each.twin);
    }
    const rights_by_holder held = rights_in(all, before);
    for (const auto& [ended, amount] : held) {
        const replica_id heir = replica_number(all.replicas.size());
        any_state after = before;
        any_state delta = all.of.bottom();
        all.gc.take_over(after, heir, ended, delta);
        rights_by_holder expected = held;
        expected.erase(ended);
        expected[heir] += amount;
        expect(rights_in(all, after) == expected && (before | delta) == after,
               "take_over() moves exactly the rights of the ended replica, and returns its delta",
               {{"before", before}, {"after", after}, {"delta", delta}});
    }
}

// --- The laws.

std::vector<step::kind> gc_kinds(const gc_members& gc) {
    using enum step::kind;
    std::vector<step::kind> kinds = basic_kinds();
    kinds.push_back(restart);
    if (gc.collect != nullptr) {
        kinds.insert(kinds.end(), {save, confirm, collect, collect});
    }
    if (gc.remove_all != nullptr) {
        kinds.insert(kinds.end(), {remove, remove});
    }
    if (gc.prepare_fold != nullptr) {
        kinds.insert(kinds.end(), {prepare_fold, confirm, complete_fold});
    }
    return kinds;
}

/// A law that calls `check` after each change, and `finish` after the history. Either may be null.
law gc_law(const any_subject& of, const char* name, gc_cluster::change_check check,
           void (*finish)(gc_cluster&, random_source&)) {
    const auto judge = [of, check, finish](const history& steps, std::size_t replicas,
                                           std::uint64_t seed) -> std::optional<std::string> {
        gc_cluster all(of, replicas, check);
        try {
            for (const step& each : steps) {
                all.take(each);
            }
            random_source random(seed);
            all.finish_pending_steps(random);
            if (finish != nullptr) {
                finish(all, random);
            }
            return std::nullopt;
        } catch (const violation& broken) {
            return all.sequel + broken.text;
        } catch (const std::exception& e) {
            return all.sequel + "  threw: " + e.what();
        }
    };
    return {name, judge, gc_kinds(of.gc)};
}

law members_law(std::optional<std::string> lacking) {
    return {"gc_members", [lacking](const history&, std::size_t, std::uint64_t) {
                return lacking;
            }};
}

} // namespace

std::vector<law> gc_laws(const any_subject& of) {
    const gc_members& gc = of.gc;
    if (!gc.missing.empty()) {
        return {members_law(
            fmt::format("  expected: all members of a concept in gc.hpp or none, found no\n    {}\n"
                        "  add or correct these; a node ignores an incomplete concept",
                        fmt::join(gc.missing, "\n    ")))};
    }
    std::vector<law> all;
    if (gc.take_over != nullptr) {
        all.push_back(gc_law(of, "take_over", nullptr, finish_take_over));
    }
    if (gc.collect == nullptr && gc.prepare_fold == nullptr) {
        return all;
    }
    if (gc.looks_same == nullptr && !gc.has_content) {
        return {
            members_law("  expected: a description of the data that readers see, found none: add observe() "
                        "(diff.hpp) to the type")};
    }
    all.push_back(members_law(std::nullopt));
    if (gc.collect != nullptr) {
        all.push_back(gc_law(of, "collection", check_collection, finish_collection));
        all.push_back(gc_law(of, "twin", check_twin, finish_twin));
        all.push_back(gc_law(of, "has_garbage", check_has_garbage, finish_has_garbage));
    }
    if (gc.has_writes_of != nullptr) {
        all.push_back(gc_law(of, "has_writes_of", nullptr, finish_has_writes_of));
    }
    if (gc.retire != nullptr) {
        all.push_back(gc_law(of, "retire", check_retire, remove_and_collect));
    }
    if (gc.remove_all != nullptr) {
        all.push_back(gc_law(of, "remove_all", check_remove_all, nullptr));
        all.push_back(gc_law(of, "concurrent_writes", nullptr, finish_concurrent_writes));
        all.push_back(gc_law(of, "forgetting", nullptr, finish_forgetting));
        all.push_back(gc_law(of, "start", check_start, finish_start));
        all.push_back(gc_law(of, "keep_only", nullptr, finish_keep_only));
    }
    if (gc.prepare_fold != nullptr) {
        all.push_back(gc_law(of, "folding", check_folding, finish_folding));
    }
    return all;
}

} // namespace phoenix::crdt::laws::detail
