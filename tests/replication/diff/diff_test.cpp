// Diffs of all built-in types, and the events of nodes. They share a file, since the types take long to compile.
#include <phoenix/crdt/lww_register.hpp>

#include "../../net/random_seed.hpp"
#include "../../support/test_cluster.hpp"
#include "../shared_types.hpp"
#include "editing_trace.hpp"
#include "event_history.hpp"
#include "mirror.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <ctime>
#include <limits>

namespace phoenix::replication::mirrors {

namespace {

using namespace std::chrono_literals;

constexpr crdt::replica_id ann{1, 1};
constexpr crdt::replica_id ben{2, 1};

template <class T>
struct watched {
    void join(const T& delta) { copy.apply(crdt::join_and_diff(state, delta)); }

    void replace(const T& next) {
        copy.apply(crdt::diff_between(state, next));
        state = next;
    }

    T state;
    mirror<T> copy;
};

/// Three replicas that edit and exchange data at random. Each has a shadow, which joins the same data with diffs.
/// Unlike nodes, they also reorder the deltas of one writer.
template <class T>
class history {
public:
    explicit history(random_source& random) : random_(random) {}

    /// Returns the state of a random replica.
    const T& step() {
        const std::size_t index = random_.below(replicas_.size());
        if (random_.one_in(100)) {
            collect();
        } else if (deltas_.empty() || random_.one_in(2)) {
            deltas_.push_back(
                random_edit(replicas_[index], writer(index), random_, {++time_ + random_.below(9), 0}));
            deliver(index, deltas_.back());
        } else {
            deliver(index, random_delta(replicas_[index]));
        }
        return replicas_[index];
    }

private:
    static crdt::replica_id writer(std::size_t index) { return {node_id(index + 1), 1}; }

    T random_delta(const T& receiver) {
        const T& sender = replicas_[random_.below(replicas_.size())];
        if (random_.one_in(12)) {
            return sender;
        }
        if constexpr (crdt::decomposable<T>) {
            if (random_.one_in(12)) {
                return sender.delta_since(receiver.digest());
            }
        }
        T group;
        do {
            group.join(
                deltas_.rbegin()[random_.below(random_.one_in(4) ? deltas_.size() : 8) % deltas_.size()]);
        } while (random_.one_in(2));
        return group;
    }

    void deliver(std::size_t index, const T& delta) {
        replicas_[index].join(delta);
        watched<T>& shadow = shadows_[index];
        shadow.join(delta);
        BOOST_REQUIRE(shadow.state == replicas_[index]);
        BOOST_REQUIRE(shadow.copy.equals(replicas_[index]));
        BOOST_REQUIRE(crdt::join_and_diff(shadow.state, delta).empty());
    }

    void collect() {
        T stable;
        for (const T& each : replicas_) {
            stable.join(each);
        }
        T written;
        for (std::size_t index = 0; index < replicas_.size(); ++index) {
            deliver(index, stable);
            crdt::compact(replicas_[index], stable);
            if constexpr (crdt::collectable<T>) {
                written.join(crdt::collect(replicas_[index], stable, writer(index)));
            }
            BOOST_REQUIRE(crdt::diff_between(stable, replicas_[index]).empty());
            shadows_[index].state = replicas_[index];
        }
        for (std::size_t index = 0; index < replicas_.size(); ++index) {
            deliver(index, written);
        }
        deltas_.clear();
    }

    random_source& random_;
    std::array<T, 3> replicas_;
    std::array<watched<T>, 3> shadows_;
    std::vector<T> deltas_;
    std::uint64_t time_ = 0;
};

template <class T>
event_copy watch_type(node& at, const std::function<void(change_kind)>& count) {
    const auto copies = std::make_shared<std::array<mirror<T>, 2>>();
    const auto apply = [copies, count](const T& value, const change_event<T>& event) {
        count(event.kind);
        mirror<T>& copy = copies->at(event.key == "a" ? 0 : 1);
        copy.apply(event);
        if (!copy.equals(value)) {
            throw std::logic_error("expected an event that leads to the value of " + default_name<T>());
        }
    };
    return {at.on_change_prefix<T>("", apply), [copies, &at](const std::string& key) {
                return copies->at(key == "a" ? 0 : 1).equals(*at.open<T>(key));
            }};
}

template <class T>
void edit_object(node& at, const std::string& key, random_source& random, bool is_corruption) {
    object<T> target = at.open<T>(key);
    const auto edit = [&](T& state, const crdt::replica_id& writer) {
        return random_edit(state, writer, random, at.stamp());
    };
    if (is_corruption) {
        if (detail::end_of(*target) != 0) {
            edit(const_cast<T&>(*target), {99, 1});
        }
        return;
    }
    target.update(edit);
    if constexpr (expirable<stored_type<T>>) {
        if (random.one_in(8)) {
            target.expire_after(random.below(1000) * 1ms);
        }
    }
}

struct two_editors : testing::test_cluster {
    two_editors() {
        add_dialling({2}).types.add<crdt::sequence<char>>();
        add_dialling({1}).types.add<crdt::sequence<char>>();
        world.run_for(1s);
    }

    [[nodiscard]] object<crdt::sequence<char>> page(std::size_t index) const {
        return at(index + 1)->open<crdt::sequence<char>>("page");
    }
};

/// Builds a state with put(state, number). Returns the least CPU time for the diffs of a round of single edits.
template <class T, class Put, class Remove>
std::clock_t cost_of_edits(std::size_t size, Put put, Remove remove) {
    T state;
    for (std::size_t number = 0; number < size; ++number) {
        put(state, number);
    }
    T shadow = state;
    std::clock_t least = std::numeric_limits<std::clock_t>::max();
    for (int round = 0; round < 8; ++round) {
        std::vector<T> deltas;
        for (std::size_t number = size - 10; number < size; ++number) {
            deltas.insert(deltas.end(), {put(state, number), remove(state, number), put(state, number)});
        }
        const std::clock_t start = std::clock();
        for (const T& each : deltas) {
            (void)crdt::join_and_diff(shadow, each);
        }
        least = std::min(least, std::clock() - start);
    }
    return least + 1;
}

template <class T, class Put, class Remove>
void expect_flat_cost(const char* name, Put put, Remove remove) {
    BOOST_TEST_INFO(name);
    BOOST_TEST(cost_of_edits<T>(20'000, put, remove) < 6 * cost_of_edits<T>(100, put, remove));
}

template <class Set>
void expect_flat_cost_of_set(const char* name) {
    expect_flat_cost<Set>(
        name, [](Set& state, std::size_t number) { return state.add(ann, std::to_string(number)); },
        [](Set& state, std::size_t number) { return state.remove(ann, std::to_string(number)); });
}

struct high_scores {
    std::map<std::string, int> best;

    void join(const high_scores& other) {
        for (const auto& [name, score] : other.best) {
            best[name] = std::max(best[name], score);
        }
    }

    [[nodiscard]] bool leq(const high_scores& other) const {
        high_scores both = other;
        both.join(*this);
        return both == other;
    }

    bool operator==(const high_scores&) const = default;
};

struct observed_scores : high_scores {
    [[nodiscard]] std::map<std::string, int> observe() const { return best; }
};

struct short_note {
    static constexpr bool is_memberwise = true;
    int id = 0;

    bool operator==(const short_note&) const = default;
};

struct long_note {
    static constexpr bool is_memberwise = true;
    int id = 0;
    int rank = 0;
};

struct old_post {
    crdt::pn_counter likes;

    static constexpr auto fields() { return std::tuple(crdt::field("likes", &old_post::likes)); }
};

struct extended_set : crdt::or_set<std::string> {};

struct store_without_hooks : crdt::detail::wrapped_store<store_without_hooks, crdt::detail::dot_set> {
    using operation = int;
};

struct fields_without_hooks {
    crdt::or_map_store<int, store_without_hooks> only;

    static constexpr auto fields() { return std::tuple(crdt::field("only", &fields_without_hooks::only)); }
};

template <class T>
constexpr bool is_copied = std::same_as<crdt::diff<T>, crdt::value_diff<T>>;

static_assert(is_copied<extended_set> && is_copied<crdt::composite<fields_without_hooks>>);

} // namespace

BOOST_AUTO_TEST_SUITE(diffs)

BOOST_AUTO_TEST_CASE_TEMPLATE(a_copy_kept_from_diffs_equals_the_state, T, all_types) {
    const std::uint64_t seed = net::testing::random_seed();
    BOOST_TEST_INFO_SCOPE("PHOENIX_TEST_SEED=" << seed);
    random_source random(seed);
    // The two histories use the same dots for different data.
    std::array unrelated{history<T>(random), history<T>(random)};
    watched<T> replaced;
    for (int step = 0; step < 400; ++step) {
        const T& state = unrelated[random.below(2)].step();
        if (random.one_in(5)) {
            replaced.replace(random.one_in(8) ? T() : state);
            BOOST_REQUIRE(replaced.copy.equals(replaced.state));
        }
    }
}

BOOST_AUTO_TEST_CASE(a_copy_kept_from_events_equals_the_object) {
    const std::uint64_t seed = net::testing::random_seed();
    BOOST_TEST_INFO_SCOPE("PHOENIX_TEST_SEED=" << seed);
    [&]<class... T>(std::type_identity<std::tuple<T...>>) {
        const std::array subjects{event_subject{&watch_type<T>, &edit_object<T>}...};
        run_event_history([](type_registry& types) { (..., types.add<T>()); }, subjects, seed);
    }(std::type_identity<all_types>());
}

BOOST_FIXTURE_TEST_CASE(news_names_no_removal, two_editors) {
    using names = crdt::or_set<std::string>;
    auto backends = at(1)->open<names>("backends");
    backends.update([](auto editor) {
        editor.add("a");
        editor.add("b");
    });
    page(0).update([](auto editor) { editor.insert(0, "Phonix"); });
    world.run_for(1s);
    std::vector<std::string> removed;
    crdt::list_diff<char> typed;
    const subscription first = at(2)->open<names>("backends").on_change([&](const auto&, const auto& event) {
        removed = event.removed;
    });
    const subscription second =
        page(1).on_change([&](const auto&, const auto& event) { typed.splices = event.splices; });
    backends.update([](auto editor) { editor.remove("b"); });
    page(0).update([](auto editor) { editor.insert(3, 'e'); });
    world.run_for(1s);
    BOOST_TEST(removed == std::vector<std::string>{"b"});
    BOOST_REQUIRE(typed.splices.size() == 1U);
    BOOST_TEST(typed.splices[0].position == 3U);
    BOOST_TEST(typed.splices[0].inserted == "e");
}

BOOST_AUTO_TEST_CASE(a_text_kept_from_events_follows_real_editing_traces) {
    using text = crdt::sequence<char>;
    for (const char* name : {"sveltecomponent", "friendsforever"}) {
        BOOST_TEST_INFO_SCOPE(name);
        const editing_trace trace = read_editing_trace(name);
        std::array<text, 2> authors;
        std::array<std::vector<text>, 2> deltas;
        std::array<std::size_t, 2> joined{};
        two_editors lab;
        std::array<mirror<text>, 2> copies;
        std::vector<subscription> watching;
        for (const std::size_t index : {0U, 1U}) {
            watching.push_back(lab.page(index).on_change(
                [&copies, index](const text&, const auto& event) { copies[index].apply(event); }));
        }
        for (const auto& [author, seen, patches] : trace.transactions) {
            while (joined[author] < seen) {
                authors[author].join(deltas[1 - author][joined[author]++]);
            }
            const crdt::replica_id& writer = author == 0 ? ann : ben;
            text& delta = deltas[author].emplace_back();
            for (const auto& [position, erased, inserted] : patches) {
                delta.join(authors[author].erase(writer, position, erased));
                delta.join(authors[author].insert(writer, position, inserted));
            }
            lab.page(author).update([&](text& state, const crdt::replica_id&) {
                state.join(delta);
                return delta;
            });
            if (deltas[author].size() % 8 == 0) {
                lab.world.run_for(100us);
            }
        }
        lab.world.run_for(1s);
        for (const std::size_t index : {0U, 1U}) {
            BOOST_REQUIRE(lab.page(index)->text() == trace.final_text);
            BOOST_TEST(copies[index].equals(*lab.page(index)));
            BOOST_TEST(!lab[index + 1].has_said("callback failed"));
        }

        watched<text> backwards;
        for (const std::vector<text>& all : deltas) {
            std::for_each(all.rbegin(), all.rend(), [&](const text& each) { backwards.join(each); });
        }
        BOOST_TEST(backwards.copy.equals(*lab.page(0)));
    }
}

BOOST_AUTO_TEST_CASE(adjacent_edits_are_one_splice_and_the_rest_is_kept) {
    crdt::sequence<char> text;
    auto shadow = text.insert(ann, 0, "hot tea now");
    text.erase(ben, 4, 3);
    text.insert(ben, 4, "fee");
    text.insert(ann, 4, "cof");
    for (const auto& changes : {crdt::diff_between(shadow, text), crdt::join_and_diff(shadow, text)}) {
        BOOST_REQUIRE(changes.splices.size() == 1U);
        BOOST_TEST(changes.splices[0].position == 4U);
        BOOST_TEST(changes.splices[0].removed == "tea");
        BOOST_TEST(changes.splices[0].inserted == "coffee");
    }
}

BOOST_AUTO_TEST_CASE(an_entry_of_a_log_is_replaced_if_a_replica_id_was_reused) {
    watched<crdt::append_log<std::string>> log;
    for (const char* entry : {"b", "a", "c"}) {
        log.join(crdt::append_log<std::string>().append(ann, entry));
        BOOST_TEST(log.copy.equals(log.state));
    }
}

BOOST_AUTO_TEST_CASE(a_nan_that_stays_is_no_change) {
    crdt::lww_register<double> level;
    level.set(ann, std::numeric_limits<double>::quiet_NaN(), {1, 0});
    BOOST_TEST(crdt::diff_between(level, level).empty());
}

BOOST_AUTO_TEST_CASE(a_deadline_is_joined_but_not_reported) {
    crdt::expiring<counter> hits;
    crdt::expiring<counter> shadow;
    const auto delta = hits.change(ann, 0, [](counter& state) { return state.increment(ann, 3); });
    BOOST_TEST(shadow.join_and_diff(delta).after == 3);
    BOOST_TEST(crdt::join_and_diff(shadow, hits.expire_at(ann, 5)).empty());
    BOOST_TEST(shadow.deadline() == 5U);
    BOOST_TEST(shadow.value().value() == 3);
}

BOOST_AUTO_TEST_CASE(unknown_members_and_fields_are_joined_but_not_reported) {
    using old_log = crdt::append_log<short_note>;
    const auto bytes = crdt::encode(crdt::append_log<long_note>().append(ann, {7, 1}));
    old_log log;
    BOOST_TEST(crdt::join_and_diff(log, crdt::decode<old_log>(bytes)).splices.at(0).inserted.at(0).id == 7);
    BOOST_CHECK(crdt::encode(log) == bytes);
    BOOST_TEST(crdt::diff_between(log, old_log().append(ann, {7})).empty());

    crdt::record<post> newer;
    newer.update(&post::text, [](auto& text) { return text.insert(ann, 0, 'x'); });
    crdt::record<old_post> older;
    BOOST_TEST(crdt::join_and_diff(older, crdt::decode<decltype(older)>(crdt::encode(newer))).empty());
    BOOST_CHECK(crdt::encode(older) == crdt::encode(newer));
}

BOOST_AUTO_TEST_CASE(a_type_without_hooks_reports_both_states) {
    high_scores scores{{{"ann", 1}}};
    const auto changes = crdt::join_and_diff(scores, {{{"ann", 2}}});
    BOOST_TEST(changes.before.best.at("ann") == 1);
    BOOST_TEST(changes.after.best.at("ann") == 2);
    BOOST_TEST(crdt::join_and_diff(scores, changes.before).empty());
}

BOOST_AUTO_TEST_CASE(a_type_that_is_observed_as_a_map_reports_keys) {
    observed_scores scores{{{{"ann", 1}, {"ben", 5}}}};
    const auto changes = crdt::join_and_diff(scores, {{{{"ann", 2}, {"cat", 3}}}});
    BOOST_REQUIRE(changes.changed.size() == 1U && changes.added.size() == 1U);
    BOOST_TEST(changes.changed[0].before == 1);
    BOOST_TEST(changes.added[0].key == "cat");
}

BOOST_AUTO_TEST_CASE(the_cost_of_a_small_delta_does_not_grow_with_the_state) {
    expect_flat_cost_of_set<set<std::string>>("set");
    expect_flat_cost_of_set<crdt::two_phase_set<std::string>>("two_phase_set");
    std::uint64_t time = 0;
    using table = map<std::string, std::string>;
    expect_flat_cost<table>(
        "map",
        [&](table& state, std::size_t number) {
            table delta;
            state.edit(ann, delta, [&](auto editor) {
                table::timed_editor(editor, {}).put(std::to_string(number), std::to_string(++time));
            });
            return delta;
        },
        [](table& state, std::size_t number) {
            return state.apply(ann, table::operations::remove{std::to_string(number)});
        });
    expect_flat_cost<crdt::lww_map<std::string, std::string>>(
        "lww_map",
        [&](auto& state, std::size_t number) {
            return state.put(ann, std::to_string(number), "", {++time, 0});
        },
        [&](auto& state, std::size_t number) {
            return state.remove(ann, std::to_string(number), {++time, 0});
        });
    expect_flat_cost<site>(
        "a large set in a small map",
        [](site& state, std::size_t number) {
            return state.update(ann, "home",
                                [&](auto home) { home.at(&page::tags).add(std::to_string(number)); });
        },
        [](site& state, std::size_t number) {
            return state.update(ann, "home",
                                [&](auto home) { home.at(&page::tags).remove(std::to_string(number)); });
        });
    expect_flat_cost<crdt::sequence<char>>(
        "sequence", [](auto& state, std::size_t number) { return state.insert(ann, number / 2, 'x'); },
        [](auto& state, std::size_t number) { return state.erase(ann, number / 3); });
    expect_flat_cost<crdt::append_log<std::string>>(
        "append_log", [](auto& state, std::size_t) { return state.append(ann, "x"); },
        [](auto& state, std::size_t) { return state.trim(state.size() - 1); });
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::mirrors
