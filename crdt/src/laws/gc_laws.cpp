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
    /// The deltas from before its collections and its watermark. A node never joins these again.
    delta_set settled = {};
    dot_clock clock = {};
    /// The watermark, and the deltas that it covers.
    dot_vector watermark = {};
    delta_set marked = {};
    std::optional<std::size_t> last_delta = {};
    std::optional<stability_barrier> collection = {};
};

/// The origin of a delta, as its batch would name it.
struct delta_origin {
    replica_id writer;
    /// Covers the dots of this delta and of the writer's earlier ones.
    std::uint64_t last_dot;
    /// The position of the writer's previous delta; that of this one if there is none.
    std::size_t previous;
};

enum class change_kind : std::uint8_t { mutate, join, remove, collect, forget, repack, tidy, fold };

/// The ways in which the replicas drop their garbage after a history.
enum class cleanup : std::uint8_t { collect, forget };

/// A change that has just been made to the state of a replica.
struct state_change {
    change_kind what;
    const twinned_replica& at;
    const any_state& before;
    /// The delta that was made or joined, or the earlier state of forget().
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
            replicas.back().clock.writer = replica_number(number);
        }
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
            return merge(at, replicas[next.peer % replicas.size()], random.one_in(2));
        case step::kind::remove:
            return remove(at);
        case step::kind::restart:
            return restart(at);
        case step::kind::save:
            return save(at);
        case step::kind::confirm:
            save(at);
            return confirm(at);
        case step::kind::collect:
            return collect(at);
        case step::kind::tidy:
            return tidy(at);
        case step::kind::forget:
            return forget(at);
        case step::kind::close:
            return restart_and_close(at, random);
        case step::kind::fold:
            if (find_folder() == nullptr) {
                restart_and_close(at, random);
            }
            return fold();
        }
    }

    // --- Steps that a law takes after the history. Each is added to `sequel`.

    void finish_pending_steps() {
        if (const twinned_replica* const folder = find_folder()) {
            then(step::kind::fold, *folder);
        }
        for (twinned_replica& each : replicas) {
            if (each.collection) {
                then(step::kind::collect, each);
            }
        }
    }

    void then(step::kind what, const twinned_replica& at, std::uint64_t seed = 0) {
        const step next{what, static_cast<std::uint8_t>(at.number), 0, seed};
        sequel += to_string(history{next});
        take(next);
    }

    void drop_all_garbage(cleanup way) {
        sequel +=
            fmt::format("  all replicas exchange their deltas, tidy, fold and {}, until nothing changes\n",
                        way == cleanup::collect ? "collect" : "forget");
        // A write that drops garbage makes new garbage, and so can the collection of a part that another depends on.
        constexpr int rounds_max = 8;
        bool has_changed = true;
        for (int round = 0; round < rounds_max && has_changed; ++round) {
            const std::size_t made = deltas.size();
            has_changed = false;
            close(replicas.front());
            fold();
            for (twinned_replica& each : replicas) {
                const any_state before = each.state;
                each.collection.reset();
                tidy(each);
                way == cleanup::collect ? collect(each) : forget(each);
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
        return std::ranges::any_of(
            seen, [&](std::size_t index) { return !seen.contains(origins_[index].previous); });
    }

    [[nodiscard]] any_state forgotten(const twinned_replica& at, const any_state* other) const {
        any_state delta = of.bottom();
        if (!at.watermark.empty()) {
            gc.forgotten(at.state, at.watermark, other, delta);
        }
        return delta;
    }

    /// Returns the state of `from`, as `to` joins it in a transfer. Uses forgotten(watermark) if `is_whole`,
    /// and if that form can stand for the watermark.
    [[nodiscard]] any_state transferred(const twinned_replica& from, const twinned_replica& to,
                                        bool is_whole) const {
        is_whole = is_whole && std::ranges::none_of(from.watermark, [](const dot_vector::entry& each) {
                       return each.counter == dot_vector::closed;
                   });
        const any_state theirs = sent(from.state);
        return theirs | sent(forgotten(from, is_whole ? nullptr : &to.state)) | forgotten(to, &theirs);
    }

    /// Returns the delta of a remove_all() at `at`, without changing the replica.
    [[nodiscard]] any_state try_removal(const twinned_replica& at, any_state state) const {
        dot_clock clock = at.clock;
        const dot_clock::scope writing(clock);
        return of.remove_all(state, at.id);
    }

    const any_subject& of;
    const gc_members& gc;
    std::vector<twinned_replica> replicas;
    std::vector<any_state> deltas;
    std::string sequel;

private:
    static constexpr std::uint64_t time_step = std::uint64_t{1} << 32;
    static constexpr std::uint64_t incarnation_step = 1000;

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
        // Two of three writes follow some to other objects.
        at.clock.last += deltas.size() % 3;
        at.clock.close();
        const dot_clock::scope writing(at.clock);
        mutator(delta);
        const bool has_written = !delta.is_bottom();
        if (has_written) {
            origins_.push_back({at.id, at.clock.close(), at.last_delta.value_or(deltas.size())});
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

    void merge(twinned_replica& at, const twinned_replica& peer, bool is_whole) {
        if (&peer != &at) {
            const any_state theirs = transferred(peer, at, is_whole);
            at.seen.insert(peer.seen.begin(), peer.seen.end());
            raise_watermark(at, peer.watermark, peer.marked);
            receive(at, theirs, peer.twin);
        }
    }

    static void raise_watermark(twinned_replica& at, const dot_vector& dots, const delta_set& covered) {
        at.watermark.merge(dots);
        at.clock.forgotten = at.watermark.at(at.id);
        at.marked.insert(covered.begin(), covered.end());
        at.settled.insert(covered.begin(), covered.end());
    }

    static void restart(twinned_replica& at) {
        at.id.incarnation += incarnation_step;
        at.state = sent(at.state);
        at.clock = {.writer = at.id};
        at.last_delta.reset();
        at.collection.reset();
    }

    void save(twinned_replica& at) {
        if (!at.collection) {
            at.collection = stability_barrier{sent(at.state), at.seen};
            time_min_ += time_step;
        }
    }

    void confirm(twinned_replica& at) {
        if (std::exchange(at.collection->is_answered, true)) {
            return;
        }
        for (twinned_replica& each : replicas) {
            if (&each != &at) {
                catch_up(each, at.collection->had);
                at.collection->answers.insert(each.seen.begin(), each.seen.end());
            }
        }
    }

    /// If a removed object has not changed, a node passes the object itself as the earlier state.
    [[nodiscard]] const any_state& as_earlier(const twinned_replica& at, const any_state& saved) const {
        return is_removed(at.state) && at.state == saved ? at.state : saved;
    }

    void collect(twinned_replica& at) {
        if (gc.collect == nullptr) {
            return;
        }
        save(at);
        confirm(at);
        const stability_barrier& passed = *at.collection;
        for (twinned_replica& each : replicas) {
            catch_up(each, passed.answers);
        }
        at.settled.insert(passed.had.begin(), passed.had.end());
        at.settled.insert(passed.answers.begin(), passed.answers.end());
        write(at, change_kind::collect,
              [&](any_state& delta) { gc.collect(at.state, as_earlier(at, passed.saved), at.id, delta); });
        at.collection.reset();
        repack(at);
    }

    void forget(twinned_replica& at) {
        if (gc.forget == nullptr) {
            return;
        }
        const any_state earlier = at.collection ? at.collection->saved : sent(at.state);
        dot_vector joined = ended_;
        for (const std::size_t index : delta_set(at.seen)) {
            joined.advance(origins_[index].writer, origins_[index].last_dot);
            for (std::size_t each = origins_[index].previous; !at.seen.contains(each);
                 each = origins_[each].previous) {
                deliver(at, each);
            }
        }
        raise_watermark(at, joined, at.seen);
        time_min_ += time_step;
        const any_state before = at.state;
        gc.forget(at.state, as_earlier(at, earlier), at.watermark);
        report(change_kind::forget, at, before, earlier);
        repack(at);
    }

    void repack(twinned_replica& at) {
        const any_state before = at.state;
        // All must work: an object that is freed, one that is packed, and one that stays in use.
        if (before.is_bottom() || deltas.size() % 2 != 0) {
            at.state = sent(before);
        }
        report(change_kind::repack, at, before, before);
    }

    void tidy(twinned_replica& at) {
        if (gc.tidy != nullptr) {
            write(at, change_kind::tidy, [&](any_state& delta) { gc.tidy(at.state, at.id, delta); });
        }
    }

    void restart_and_close(twinned_replica& at, random_source& random) {
        for (std::uint64_t left = 1 + random.below(3); left > 0; --left) {
            mutate(at, random);
            restart(at);
        }
        close(at);
    }

    void close(const twinned_replica& at) {
        for (twinned_replica& each : replicas) {
            for (const twinned_replica& other : replicas) {
                catch_up(each, other.seen);
            }
            if (each.id != replica_number(each.number)) {
                ended_.advance({each.id.node, each.id.incarnation - incarnation_step}, dot_vector::closed);
            }
        }
        folder_ = at.id;
    }

    [[nodiscard]] twinned_replica* find_folder() {
        const auto found = std::ranges::find(replicas, folder_, &twinned_replica::id);
        return found != replicas.end() ? &*found : nullptr;
    }

    void fold() {
        constexpr int folds_max = 100;
        twinned_replica& at = *find_folder();
        const auto fold_once = [&](any_state& delta) {
            gc.fold(at.state, at.id, ended_, delta);
        };
        for (int count = 0; gc.fold != nullptr && write(at, change_kind::fold, fold_once); ++count) {
            expect(count < folds_max, "fold() returns bottom once nothing is left to fold",
                   {{"state", at.state}});
        }
    }

    change_check check_;
    /// For each delta.
    std::vector<delta_origin> origins_;
    /// The closed incarnations, whose writes all replicas have, and the replica that has closed last.
    dot_vector ended_;
    replica_id folder_;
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
    if (made.what != change_kind::collect) {
        return;
    }
    expect(all.are_alike(made.before, made.at.state),
           "collect() changes neither the data that readers see, nor is_removed() or write_content()",
           {{"before", made.before}, {"stable", made.at.collection->saved}, {"after", made.at.state}});
    if (!made.operand.is_bottom()) {
        expect(made.operand.leq(made.at.state), "the state contains the delta that collect() returns",
               {{"delta", made.operand}, {"after", made.at.state}});
        expect_invisible(all, made, "collect()");
    }
}

/// Checks that `to` would look like its twin after a transfer from `from`.
void expect_transfer(const gc_cluster& all, const twinned_replica& from, const twinned_replica& to,
                     bool is_whole, std::string_view what) {
    delta_set both = to.seen;
    both.insert(from.seen.begin(), from.seen.end());
    if (!all.has_gap(both)) {
        const any_state after = to.state | all.transferred(from, to, is_whole);
        const any_state twin = to.twin | from.twin;
        expect(all.are_alike(after, twin), what,
               {{"receiver", to.state}, {"sender", from.state}, {"after", after}, {"twin", twin}});
    }
}

void check_watermark(const gc_cluster& all, const state_change& made) {
    if (made.what != change_kind::forget) {
        return;
    }
    const twinned_replica& at = made.at;
    expect(all.are_alike(made.before, at.state),
           "forget() changes neither the data that readers see, nor is_removed() or write_content()",
           {{"before", made.before}, {"earlier", made.operand}, {"after", at.state}});
    any_state unmarked = made.before;
    all.gc.forget(unmarked, made.before, {});
    expect(unmarked == made.before, "forget() drops nothing outside the watermark, which is empty here",
           {{"before", made.before}, {"after", unmarked}});
    for (const twinned_replica& peer : all.replicas) {
        const any_state removals = all.forgotten(at, &peer.state);
        expect(all.are_alike(removals, all.of.bottom()), "forgotten() returns only removals",
               {{"delta", removals}});
        expect_transfer(
            all, at, peer, false,
            "with forgotten(watermark, other), a replica gets exactly the removals that it has missed");
        expect_transfer(all, at, peer, true,
                        "with forgotten(watermark), a replica gets exactly the removals that it has missed");
        expect_transfer(all, peer, at, false,
                        "with forgotten(watermark, other), an old state brings nothing back");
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
                : ". A write must get its number from the dot_clock, and its timestamp from random.time()";
        expect(false,
               fmt::format("replica {} looks like its twin, which never drops anything{}", at.number, advice),
               {{"before", made.before}, {"after", at.state}, {"twin", at.twin}});
    }
    if (made.what != change_kind::repack) {
        return;
    }
    // A history rarely delivers the one delta that a wrong collection is vulnerable to. So all of them are tried.
    constexpr std::string_view what = "after collect() or forget(), a late delta or state has the same "
                                      "effect as on a twin that drops nothing";
    for (std::size_t index = 0; index < all.deltas.size(); ++index) {
        if (!at.settled.contains(index)) {
            const any_state& late = all.deltas[index];
            delta_set both = at.seen;
            both.insert(index);
            expect(all.has_gap(both) || all.are_alike(at.state | late, at.twin | late), what,
                   {{"collected", at.state}, {"twin", at.twin}, {"late", late}});
        }
    }
    for (const twinned_replica& peer : all.replicas) {
        expect_transfer(all, peer, at, false, what);
    }
}

void check_has_garbage(const gc_cluster& all, const state_change& made) {
    if (made.what == change_kind::collect || made.what == change_kind::forget ||
        made.what == change_kind::tidy) {
        expect(all.gc.has_garbage(made.before) || made.before == made.at.state,
               "has_garbage() is true if collect(), forget() or tidy() drops anything",
               {{"before", made.before}, {"after", made.at.state}});
    }
}

void check_tidy(const gc_cluster& all, const state_change& made) {
    if (made.what == change_kind::tidy) {
        expect_delta(made, "tidy()");
        expect_invisible(all, made, "tidy()");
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

void check_folding(const gc_cluster& all, const state_change& made) {
    if (made.what != change_kind::fold) {
        return;
    }
    expect_delta(made, "fold()");
    const any_state rest = expect_invisible(all, made, "fold()");
    for (const twinned_replica& peer : all.replicas) {
        if (&peer != &made.at && !made.operand.is_bottom()) {
            const any_state removed = rest | all.try_removal(peer, peer.state);
            expect(all.look_same(removed, removed | made.operand),
                   "a fold does not undo a concurrent remove_all()",
                   {{"with the removal", removed}, {"delta of the fold", made.operand}});
        }
    }
}

// --- Checks after the history.

void remove_and_drop(gc_cluster& all, random_source& random, cleanup way) {
    const auto any_replica = [&]() -> const twinned_replica& {
        return all.replicas[random.below(all.replicas.size())];
    };
    all.drop_all_garbage(way);
    if (all.gc.remove_all == nullptr) {
        return;
    }
    // Few histories have a removal that meets a fold, and that leaves nothing but the sum.
    if (all.gc.fold != nullptr && random.one_in(2)) {
        all.then(step::kind::close, any_replica(), random.next());
        all.then(step::kind::remove, any_replica());
        all.finish_pending_steps();
        all.drop_all_garbage(way);
    }
    all.then(step::kind::remove, any_replica());
    all.drop_all_garbage(way);
}

/// Returns one of the ways that must drop all garbage of the type.
[[nodiscard]] cleanup any_cleanup(const gc_cluster& all, random_source& random) {
    return all.gc.forgets_alone && random.one_in(2) ? cleanup::forget : cleanup::collect;
}

void finish_collection(gc_cluster& all, random_source& /*random*/) {
    all.drop_all_garbage(cleanup::collect);
}

void finish_watermark(gc_cluster& all, random_source& random) {
    // Each replica forgets a removal that the others have missed.
    for (const twinned_replica& each : all.replicas) {
        all.then(random.one_in(2) ? step::kind::remove : step::kind::mutate, each, random.next());
        all.then(step::kind::forget, each);
    }
}

void finish_tidy(gc_cluster& all, random_source& random) {
    remove_and_drop(all, random, any_cleanup(all, random));
}

void finish_twin(gc_cluster& all, random_source& random) {
    remove_and_drop(all, random, any_cleanup(all, random));
    for (const twinned_replica& each : all.replicas) {
        all.then(step::kind::mutate, each, random.next());
    }
}

void expect_no_garbage(const gc_cluster& all, std::string_view what) {
    for (const twinned_replica& each : all.replicas) {
        expect(!all.gc.has_garbage(each.state), what, {{"state", each.state}});
    }
}

void expect_bottom(const gc_cluster& all, std::string_view what) {
    for (const twinned_replica& each : all.replicas) {
        expect(each.state.is_bottom(), what, {{"state", each.state}});
    }
}

void finish_has_garbage(gc_cluster& all, random_source& /*random*/) {
    all.drop_all_garbage(cleanup::collect);
    expect_no_garbage(all, "has_garbage() is false if there is nothing left to drop");
}

void finish_forgetting(gc_cluster& all, random_source& random) {
    remove_and_drop(all, random, cleanup::collect);
    expect_bottom(all, "a removed object is bottom once its removal is collected");
}

void finish_forgets_alone(gc_cluster& all, random_source& random) {
    all.drop_all_garbage(cleanup::forget);
    expect_no_garbage(all, "forget() and tidy() drop all garbage of a type that declares forgets_alone");
    if (all.gc.remove_all != nullptr) {
        remove_and_drop(all, random, cleanup::forget);
        expect_bottom(all, "a removed object is bottom once its removal is forgotten");
    }
}

void finish_concurrent_writes(gc_cluster& all, random_source& random) {
    for (const twinned_replica& writer : all.replicas) {
        const twinned_replica& remover = all.replicas[(writer.number + 1) % all.replicas.size()];
        const any_state common = writer.twin | remover.twin;
        const any_state removal = all.try_removal(remover, common);
        any_state written = common;
        random_source later = all.later(random);
        dot_clock clock = writer.clock;
        const dot_clock::scope writing(clock);
        const any_state delta = all.of.mutate(written, writer.id, later);
        // The mutator may have removed data, or changed nothing visible. A whole state as a delta does not tell.
        const bool has_added = !all.is_removed(delta) && !all.is_removed(written) &&
                               !all.look_same(written, common) &&
                               (all.is_removed(common) || !common.leq(delta));
        expect(&remover == &writer || !has_added || !all.is_removed(written | removal),
               "a write survives a remove_all() that has not seen it",
               {{"common state", common}, {"write", delta}, {"removal", removal}});
    }
}

void finish_folding(gc_cluster& all, random_source& random) {
    // A mutator that has many counters, or often resets them, rarely leaves several shares in one counter.
    constexpr int objects_max = 200;
    constexpr int attempts_per_object = 25;
    for (int object = 0; object < objects_max; ++object) {
        gc_cluster alone(all.of, 1, nullptr);
        for (int attempt = 0; attempt < attempts_per_object; ++attempt) {
            alone.take({step::kind::close, 0, 0, random.next()});
            const std::size_t before = alone.deltas.size();
            alone.take({step::kind::fold});
            if (alone.deltas.size() > before) {
                return;
            }
        }
    }
    expect(false, "fold() makes a change after mutations in many incarnations, if these change a counter",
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
    if (gc.forget != nullptr) {
        kinds.insert(kinds.end(), {forget, forget, merge});
    }
    if (gc.tidy != nullptr) {
        kinds.push_back(tidy);
    }
    if (gc.fold != nullptr) {
        kinds.insert(kinds.end(), {close, fold});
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
            all.finish_pending_steps();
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
    return {"gc_members", [lacking](const history&, std::size_t, std::uint64_t) { return lacking; }};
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
    if (gc.collect == nullptr) {
        return all;
    }
    if (gc.looks_same == nullptr && !gc.has_content) {
        return {
            members_law("  expected: a description of the data that readers see, found none: add observe() "
                        "(diff.hpp) to the type")};
    }
    all.push_back(members_law(std::nullopt));
    all.push_back(gc_law(of, "collection", check_collection, finish_collection));
    all.push_back(gc_law(of, "twin", check_twin, finish_twin));
    all.push_back(gc_law(of, "has_garbage", check_has_garbage, finish_has_garbage));
    if (gc.forget != nullptr) {
        all.push_back(gc_law(of, "watermark", check_watermark, finish_watermark));
    }
    if (gc.forgets_alone) {
        all.push_back(gc_law(of, "forgets_alone", nullptr, finish_forgets_alone));
    }
    if (gc.tidy != nullptr) {
        all.push_back(gc_law(of, "tidy", check_tidy, finish_tidy));
    }
    if (gc.remove_all != nullptr) {
        all.push_back(gc_law(of, "remove_all", check_remove_all, nullptr));
        all.push_back(gc_law(of, "concurrent_writes", nullptr, finish_concurrent_writes));
        all.push_back(gc_law(of, "forgetting", nullptr, finish_forgetting));
    }
    if (gc.fold != nullptr) {
        all.push_back(gc_law(of, "folding", check_folding, finish_folding));
    }
    return all;
}

} // namespace phoenix::crdt::laws::detail
