// Two releases of a program share states: appended members and fields, encoded messages, and conversions.
#include <phoenix/crdt/append_log.hpp>
#include <phoenix/crdt/composite.hpp>
#include <phoenix/crdt/conflict/strategy.hpp>
#include <phoenix/crdt/conflict/versioned.hpp>
#include <phoenix/crdt/convert.hpp>
#include <phoenix/crdt/detail/boxed_store.hpp>
#include <phoenix/crdt/encoded.hpp>
#include <phoenix/crdt/extreme_register.hpp>
#include <phoenix/crdt/grow_set.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/crdt/memberwise.hpp>
#include <phoenix/crdt/mv_register.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/crdt/record.hpp>
#include <phoenix/crdt/sequence.hpp>
#include <phoenix/crdt/strings.hpp>
#include <phoenix/crdt/two_phase_set.hpp>

#include "laws_hold.hpp"
#include "refusal.hpp"
#include "replicas.hpp"

#include <boost/test/unit_test.hpp>

#include <map>
#include <random>
#include <set>
#include <unordered_map>
#include <unordered_set>

namespace phoenix::crdt {

BOOST_AUTO_TEST_SUITE(evolution_test)

namespace {

using testing::alice;
using testing::bob;
using testing::carol;
using testing::is_refused;
using testing::refusal_of;
using testing::says;

struct rule_1 {
    static constexpr bool is_memberwise = true;
    int limit = 0;

    bool operator==(const rule_1&) const = default;
};

struct rule_2 {
    static constexpr bool is_memberwise = true;
    int limit = 0;
    int burst = 100;

    auto operator<=>(const rule_2&) const = default;
};

struct other_rule_2 {
    static constexpr bool is_memberwise = true;
    int limit = 0;
    int burst = 200;

    auto operator<=>(const other_rule_2&) const = default;
};

template <class Rule>
struct plan {
    static constexpr bool is_memberwise = true;
    std::optional<Rule> fallback;
    std::variant<int, Rule> choice;
    std::unordered_map<std::string, Rule> routes;
    std::pair<shared_string, Rule> named;
    std::vector<plan> children = {};
};

/// Reads a list, and ignores all but its first element.
struct tolerant {
    int limit = 0;

    void write(byte_writer& out) const { write_value(out, std::vector{limit}); }

    static tolerant read(byte_reader& in) { return {read_value<std::vector<int>>(in).at(0)}; }
};

/// Like a protobuf message with a map, it never has the same bytes twice.
struct message {
    std::string text;

    bool SerializeToString(std::string* out) const { // NOLINT(readability-identifier-naming)
        static int calls = 0;
        *out = text + '#' + std::to_string(++calls);
        return true;
    }

    bool ParseFromArray(const void* data, int size) { // NOLINT(readability-identifier-naming)
        const std::string_view all(static_cast<const char*>(data), static_cast<std::size_t>(size));
        text = all.substr(0, all.find('#'));
        return text != all;
    }
};

/// A message that is much larger than its encoding.
struct bulky_message : message {
    [[nodiscard]] std::size_t SpaceUsedLong() const { return 5000; } // NOLINT(readability-identifier-naming)
};

struct post_1 {
    pn_counter likes;

    static constexpr auto fields() { return std::tuple(field("likes", &post_1::likes)); }
};

struct post_2 {
    pn_counter likes;
    pn_counter views;

    static constexpr auto fields() {
        return std::tuple(field("likes", &post_2::likes), field("views", &post_2::views));
    }
};

struct post_3 {
    pn_counter views;
    pn_counter shares;

    static constexpr auto fields() {
        return std::tuple(field("views", &post_3::views), field("shares", &post_3::shares));
    }
};

template <class Tag>
struct tagged {
    boxed_store<or_set_store<Tag>> tags;

    static constexpr auto fields() { return std::tuple(field("tags", &tagged::tags)); }
};

static_assert(std::same_as<value_slot<std::map<int, std::string>>, std::map<int, std::string>>);
static_assert(canonical_value<shared_string> && canonical_value<std::chrono::sys_seconds>);
static_assert(!canonical_value<std::vector<rule_1>> && !canonical_value<tolerant>);

template <class To, class From>
To received(const From& from) {
    return decode<To>(encode(from));
}

/// Returns the older release's copy, and checks that it has the same bytes.
template <class Old, class New>
Old same_in(const New& state) {
    Old old;
    old.join(received<Old>(state));
    BOOST_TEST((encode(old) == encode(state)));
    if constexpr (decomposable<Old>) {
        BOOST_TEST((encode(old.digest()) == encode(state.digest())));
    }
    return old;
}

void raise_limit(rule_1& rule) {
    ++rule.limit;
}

/// Lets the release with the type `Old` edit a value. Returns nothing if it refuses, and checks that this changes nothing.
template <class Old, class New>
std::optional<New> edited_by_old(const New& stored, const auto& edit) {
    auto old = received<kept<Old>>(stored);
    if (is_refused(errc::unknown_members, [&] { old.update(edit); })) {
        BOOST_TEST_REQUIRE(
            (encode(old) == encode(stored) && encode(*old) == encode(*received<kept<Old>>(stored))));
        return std::nullopt;
    }
    return received<New>(old);
}

/// Has elements in each kind of place.
template <class Rule>
struct shelf {
    static constexpr bool is_memberwise = true;
    static constexpr int new_limit_min = 1024;
    static constexpr int list_place_min = 100;

    Rule first = {};
    std::array<Rule, 2> both = {};
    std::variant<int, Rule> choice = Rule();
    std::optional<Rule> spare = Rule();
    std::map<int, Rule> keyed = {{10, {}}, {11, {}}};
    std::vector<Rule> list = {};

    std::map<int, Rule*> places() {
        std::map<int, Rule*> all{{0, &first},
                                 {1, &both[0]},
                                 {2, &both[1]},
                                 {3, std::get_if<1>(&choice)},
                                 {4, spare ? &*spare : nullptr}};
        std::erase_if(all, [](const auto& each) { return each.second == nullptr; });
        for (auto& [key, each] : keyed) {
            all[key] = &each;
        }
        for (std::size_t index = 0; index < list.size(); ++index) {
            all[list_place_min + static_cast<int>(index)] = &list[index];
        }
        return all;
    }

    /// Changes, moves, adds and removes up to four elements.
    void edit_at_random(std::minstd_rand random) {
        const auto any_rule = [&]() -> Rule& {
            const auto all = places();
            return *std::next(all.begin(), random() % all.size())->second;
        };
        for (int left = 1 + static_cast<int>(random() % 4); left > 0; --left) {
            const auto position = list.begin() + random() % (list.size() + 1);
            Rule& one = any_rule();
            const auto step = random() % 10;
            if (step < 2) {
                one.limit ^= 1 + static_cast<int>(random() % 7);
            } else if (step == 2) {
                std::swap(one, any_rule());
            } else if (step == 3) {
                list.insert(position, Rule{new_limit_min * left});
            } else if (step == 4 && position != list.end()) {
                list.erase(position);
            } else if (step == 5 && spare) {
                list.insert(position, *std::exchange(spare, std::nullopt));
            } else if (step == 6 && keyed.contains(10)) {
                keyed[12] = keyed.extract(10).mapped();
            } else if (step == 7) {
                keyed.erase(11);
            } else if (step == 8) {
                keyed.try_emplace(13, Rule{new_limit_min * left});
            } else {
                choice = 0;
            }
        }
    }
};

/// True if an edit looks exactly like an assignment to a member or key, or like no change of a place.
bool is_disguised(shelf<rule_2> before, shelf<rule_2> after) {
    const auto old = before.places();
    return std::ranges::any_of(after.places(), [&](const auto& each) {
        const auto [place, now] = each;
        return old.contains(place) &&
               (old.at(place)->limit == now->limit
                    ? old.at(place)->burst != now->burst
                    : place < before.list_place_min && now->limit >= before.new_limit_min);
    });
}

std::string spelled(int number) {
    return std::to_string(number);
}

std::vector<std::byte> content_of(const auto& state) {
    byte_writer out;
    write_content(out, state);
    return out.take();
}

record<post_2> add_view(record<post_2>& post, const replica_id& here) {
    return post.update(&post_2::views, [&](auto& views) { return views.increment(here, 1); });
}

/// Runs one random history with numbers and with their texts. Conversions must turn the first into the second.
template <class Numbers, class Texts>
void converts_like_a_rewrite(auto change) {
    const std::uint64_t seed = testing::random_seed();
    BOOST_TEST_INFO_SCOPE("PHOENIX_TEST_SEED=" << seed);
    std::mt19937_64 random(seed);
    std::array<Numbers, 2> numbers;
    std::array<Texts, 2> texts;
    Texts joined;
    for (std::uint64_t step = 1; step <= 40; ++step) {
        const std::size_t at = random() % 2;
        const replica_id here = at == 0 ? alice : bob;
        const auto number = static_cast<int>(random() % 10);
        const bool removes = random() % 3 == 0;
        joined.join(convert<Texts>(change(numbers[at], here, number, removes, step), spelled));
        change(texts[at], here, spelled(number), removes, step);
        if (random() % 4 == 0) {
            numbers[at].join(numbers[1 - at]);
            texts[at].join(texts[1 - at]);
        }
        BOOST_REQUIRE(encode(convert<Texts>(numbers[at], spelled)) == encode(texts[at]));
    }
    texts[0].join(texts[1]);
    BOOST_TEST((joined == texts[0]));
}

} // namespace

BOOST_AUTO_TEST_CASE(missing_members_get_defaults_and_unknown_ones_are_never_dropped_silently) {
    BOOST_TEST((encode(rule_2{1, 2}) == testing::bytes_of({1, 2, 2, 2, 4, 0})));
    BOOST_TEST((received<rule_2>(rule_1{7}) == rule_2{7, 100}));
    BOOST_TEST((encode(received<kept<rule_2>>(rule_1{7})) == encode(rule_1{7})));
    BOOST_TEST(says(refusal_of<rule_1>({1, 2, 2, 2, 4, 0}), "at most 1 members, found 2"));
    BOOST_TEST(decode<rule_1>(encode(rule_2{1, 2}), unknown_members::skip).limit == 1);
    BOOST_TEST(says(refusal_of<kept<rule_1>>({1, 1, 2, 2, 4, 0}), "the end"));
    BOOST_TEST(says(refusal_of<rule_2>({1, 2, 1, 2, 0}), "one more byte"));
}

BOOST_AUTO_TEST_CASE(an_unknown_member_at_its_default_is_no_obstacle) {
    BOOST_TEST((encode(rule_2{1}) == testing::bytes_of({1, 2, 3, 2, 200, 1, 1})));
    BOOST_TEST(
        (received<std::vector<rule_1>>(std::vector<rule_2>{{1}, {0}}) == std::vector<rule_1>{{1}, {0}}));
    BOOST_TEST(is_refused(errc::unknown_members,
                          [] { return received<std::vector<rule_1>>(std::vector<rule_2>{{1}, {0, 0}}); }));
    BOOST_TEST(says(refusal_of<rule_1>({1, 2, 2, 2, 4, 3}), "at most 2"));
}

BOOST_AUTO_TEST_CASE(a_changed_default_changes_neither_a_value_nor_the_bytes_of_a_key) {
    BOOST_TEST(received<other_rule_2>(rule_2{1}).burst == 100);
    BOOST_TEST((encode(max_register<rule_2>().set(alice, {1, 100})) ==
                encode(max_register<other_rule_2>().set(alice, {1, 100}))));
}

BOOST_AUTO_TEST_CASE(structs_of_any_size_are_framed) {
    for (const std::size_t size : {std::size_t{116}, std::size_t{119}, std::size_t{120}, large_value_bytes}) {
        const shared_string text(std::string(size - 1, 'x') + 'y');
        const std::tuple sent(text, plan<rule_2>{{}, 1, {}, {text, {1, 2}}}, text);
        byte_writer out(large_strings::shared);
        encode(out, sent);
        BOOST_TEST((encode(decode<std::tuple<shared_string, kept<plan<rule_1>>, shared_string>>(
                        out.split_off())) == encode(sent)));
    }
}

BOOST_AUTO_TEST_CASE(an_edit_keeps_unknown_members_at_any_depth) {
    plan<rule_2> wanted{rule_2{1, 2}, rule_2{30, 4}, {{"a", {50, 6}}, {"c", {70, 8}}}, {{}, {90, 10}}};
    wanted.children = {wanted};
    auto old = received<kept<plan<rule_1>>>(wanted);
    const auto change = [&](auto step) {
        old.update(step);
        step(wanted);
        BOOST_TEST((encode(received<plan<rule_2>>(old)) == encode(wanted)));
    };
    change([](auto& it) { ++it.fallback->limit; });
    change([](auto& it) { ++std::get<1>(it.choice).limit; });
    change([](auto& it) { it.routes.erase("a"); });
    change([](auto& it) { it.routes["b"].limit = 60; });
    change([](auto& it) { ++it.routes["c"].limit; });
    change([](auto& it) { ++it.named.second.limit; });
    change([](auto& it) {
        it.fallback.reset();
        it.choice = 5;
    });
}

BOOST_AUTO_TEST_CASE(a_vector_is_edited_only_if_each_element_is_certain) {
    const auto bursts_after = [](const std::vector<rule_2>& stored, const std::vector<rule_1>& edited) {
        const auto after = edited_by_old<std::vector<rule_1>>(stored, [&](auto& rules) { rules = edited; });
        std::string bursts = after ? "" : "refused";
        for (const rule_2& each : after.value_or(std::vector<rule_2>())) {
            bursts += each.burst == 100 ? "-" : spelled(each.burst);
        }
        return bursts;
    };
    const std::vector<rule_2> tiers{{10, 1}, {20, 2}, {40, 3}};
    BOOST_TEST(bursts_after(tiers, {{10}, {20}, {40}, {80}}) == "123-");
    BOOST_TEST(bursts_after(tiers, {{10}, {20}}) == "12");
    BOOST_TEST(bursts_after(tiers, {}) == "");
    // Each of these may have changed elements in place, or have moved or replaced them.
    BOOST_TEST(bursts_after(tiers, {{20}, {40}, {80}}) == "refused");
    BOOST_TEST(bursts_after(tiers, {{20}, {40}}) == "refused");
    BOOST_TEST(bursts_after(tiers, {{40}, {20}, {10}}) == "refused");
    BOOST_TEST(bursts_after(tiers, {{10}, {20}, {50}}) == "refused");
    BOOST_TEST(bursts_after(tiers, {{10}, {25}, {40}, {80}}) == "refused");
    BOOST_TEST(bursts_after(tiers, {{10}, {20}, {40}, {10}}) == "refused");
    BOOST_TEST(bursts_after({{10, 1}, {10, 2}}, {{10}}) == "refused");
    BOOST_TEST(bursts_after({{10, 1}, {10}}, {{10}, {20}}) == "refused");
    // Equal members may change places, but a new element must not get them.
    BOOST_TEST(bursts_after({{10, 1}, {20, 1}, {40, 1}}, {{40}, {20}}) == "11");
    BOOST_TEST(bursts_after({{10, 1}, {20, 1}}, {{20}, {40}}) == "refused");
    // Members at their defaults restrict nothing.
    BOOST_TEST(bursts_after({{10}, {20}, {40}}, {{20}, {40}, {80}, {10}}) == "----");
    BOOST_TEST(bursts_after({{10, 1}, {20}, {40}}, {{10}, {50}, {20}, {30}}) == "1---");
}

BOOST_AUTO_TEST_CASE(unknown_members_move_with_an_enclosing_element) {
    const std::vector<std::pair<int, rule_2>> stored{{1, {5, 1}}, {2, {5, 2}}};
    BOOST_TEST(!(edited_by_old<std::vector<std::pair<int, rule_1>>>(
        stored, [](auto& rules) { std::swap(rules[0], rules[1]); })));
}

BOOST_AUTO_TEST_CASE(a_copy_does_not_lose_its_unknown_members) {
    const std::map<int, rule_2> stored{{1, {5, 1}}, {2, {6, 2}}};
    for (const int key : {2, 3}) {
        BOOST_TEST(
            !(edited_by_old<std::map<int, rule_1>>(stored, [&](auto& rules) { rules[key] = rules.at(1); })));
    }
}

BOOST_AUTO_TEST_CASE(kept_elements_carry_their_unknown_members_through_any_edit) {
    const auto after = edited_by_old<std::vector<kept<rule_1>>>(std::vector<rule_2>{{1, 1}, {2, 2}, {3, 3}},
                                                                [](auto& rules) {
                                                                    for (kept<rule_1>& each : rules) {
                                                                        each.update(raise_limit);
                                                                    }
                                                                    rules.erase(rules.begin());
                                                                    rules.push_back(rule_1{9});
                                                                    std::ranges::reverse(rules);
                                                                });
    BOOST_TEST((after == std::vector<rule_2>{{9}, {4, 3}, {3, 2}}));
}

// The model is the same edit in the release that knows all members.
BOOST_AUTO_TEST_CASE(an_accepted_edit_keeps_each_unknown_member_with_its_element) {
    const std::uint64_t seed = testing::random_seed();
    BOOST_TEST_INFO_SCOPE("PHOENIX_TEST_SEED=" << seed);
    std::mt19937_64 random(seed);
    int accepted = 0;
    for (int round = 0; round < 3000; ++round) {
        shelf<rule_2> stored;
        stored.list.resize(random() % 5);
        const bool has_only_defaults = round % 10 == 0;
        for (const auto& [place, each] : stored.places()) {
            *each = {static_cast<int>(random() % 8),
                     has_only_defaults || random() % 2 == 0 ? 100 : static_cast<int>(random() % 3)};
        }
        const auto edit = [steps = random()](auto& it) {
            it.edit_at_random(std::minstd_rand(steps));
        };
        shelf<rule_2> wanted = stored;
        edit(wanted);
        const auto after = edited_by_old<shelf<rule_1>>(stored, edit);
        BOOST_TEST_REQUIRE((after || !has_only_defaults));
        if (after && !is_disguised(stored, wanted)) {
            BOOST_TEST_REQUIRE((encode(*after) == encode(wanted)), "round " << round);
            ++accepted;
        }
    }
    BOOST_TEST(accepted > 900);
}

BOOST_AUTO_TEST_CASE(a_class_that_skips_data_keeps_its_bytes_but_cannot_be_edited) {
    auto old = received<kept<std::pair<int, tolerant>>>(std::pair(1, std::vector{100, 20}));
    old.update([](auto& both) { both.first = 2; });
    BOOST_TEST(
        is_refused(errc::unknown_members, [&] { old.update([](auto& both) { both.second.limit = 5; }); }));
    BOOST_TEST(old->second.limit == 100);
    BOOST_TEST((encode(old) == encode(std::pair(2, std::vector{100, 20}))));
}

BOOST_AUTO_TEST_CASE(registers_keep_unknown_members_until_the_value_is_replaced) {
    const auto check = []<template <class> class Register>(Register<rule_2> newer, auto value, auto... time) {
        const auto set = received<typename Register<rule_1>::operation>(typename Register<rule_2>::operation(
            typename Register<rule_2>::operations::set{rule_2{1, 20}, time...}));
        auto old = same_in<Register<rule_1>>(newer.set(alice, {1, 20}, time...));
        BOOST_TEST((Register<rule_1>().apply(alice, set) == old));
        BOOST_TEST((Register<rule_1>().set(alice, {1}, time...) != old));
        Register<rule_1> delta;
        edit(old, bob, delta, [&](auto it) { it.update(raise_limit, time...); });
        newer.join(received<Register<rule_2>>(delta));
        BOOST_TEST((value(newer) == rule_2{2, 20}));
        newer.join(received<Register<rule_2>>(old.set(carol, {2}, time...)));
        BOOST_TEST((value(newer) == rule_2{2, 100}));
        BOOST_TEST((encode(newer) == encode(old)));
    };
    const auto only = [](const auto& it) {
        return *it.value();
    };
    check(causal_register<rule_2>(), only, timestamp{1, 0});
    check(lww_register<rule_2>(), only, timestamp{1, 0});
    check(mv_register<rule_2>(), [](const auto& it) { return it.values().front(); });
}

BOOST_AUTO_TEST_CASE(both_releases_break_a_tie_alike) {
    for (const int burst : {1, 2}) {
        lww_register<rule_2> newer;
        auto old = received<lww_register<rule_1>>(newer.set(alice, {1, burst}, {1, 0}));
        const auto rival = lww_register<rule_2>().set(alice, {1, 3 - burst}, {1, 0});
        newer.join(rival);
        old.join(received<lww_register<rule_1>>(rival));
        BOOST_TEST((encode(old) == encode(newer)));
    }
}

BOOST_AUTO_TEST_CASE(maps_logs_and_sequences_keep_unknown_members) {
    auto map = same_in<lww_map<int, rule_1>>(lww_map<int, rule_2>().put(alice, 7, {1, 20}, {1, 0}));
    lww_map<int, rule_1> delta;
    edit(map, bob, delta, [](auto it) {
        it.update(7, raise_limit, {2, 0});
        it.update(8, raise_limit, {2, 0});
    });
    const auto newer = same_in<lww_map<int, rule_2>>(delta);
    BOOST_TEST((*newer.find(7) == rule_2{2, 20} && *newer.find(8) == rule_2{1, 100}));

    BOOST_TEST(same_in<append_log<rule_1>>(append_log<rule_2>().append(alice, {1, 20})).begin()->limit == 1);

    const auto list = same_in<sequence<rule_1>>(sequence<rule_2>().insert(alice, 0, rule_2{1, 20}));
    BOOST_TEST((list.begin()->limit == 1 && list[0].limit == 1));
    const sequence<rule_2>::operation insert = sequence<rule_2>::operations::insert{0, {rule_2{1, 20}}};
    BOOST_TEST((sequence<rule_1>().apply(alice, received<sequence<rule_1>::operation>(insert)) == list));
}

BOOST_AUTO_TEST_CASE(the_winner_of_a_conflict_keeps_its_unknown_members) {
    const auto settle = [](auto state) {
        const auto found = conflict::resolve(conflict::context_of(state), conflict::last_writer<rule_1>());
        static_cast<void>(conflict::apply(state, carol, found.result(), {3, 0}));
        BOOST_TEST(state.size() == 1U);
        return state;
    };
    auto plain = causal_register<rule_2>().set(alice, {1, 10}, {1, 0});
    plain.join(causal_register<rule_2>().set(bob, {2, 20}, {2, 0}));
    BOOST_TEST(
        received<causal_register<rule_2>>(settle(received<causal_register<rule_1>>(plain))).value()->burst ==
        20);

    using versions = mv_register<conflict::versioned<rule_2>>;
    versions mine;
    versions theirs;
    conflict::set(mine, alice, {1, 10}, {1, 0});
    mine.join(conflict::set(theirs, bob, {2, 20}, {2, 0}));
    const auto settled = received<versions>(settle(received<mv_register<conflict::versioned<rule_1>>>(mine)));
    BOOST_TEST((conflict::value_of(settled) == rule_2{2, 20}));
    BOOST_TEST((conflict::context_of(settled).siblings == conflict::context_of(mine).siblings));
}

BOOST_AUTO_TEST_CASE(a_record_passes_on_fields_that_it_does_not_know) {
    record<post_1> old;
    auto newer = received<record<post_2>>(
        old.update(&post_1::likes, [](auto& likes) { return likes.increment(bob, 1); }));
    BOOST_TEST((encode(old) == encode(newer) && content_of(old) == content_of(newer)));
    const auto content = content_of(old);
    for (const replica_id& writer : {alice, carol, alice}) {
        const auto delta = received<record<post_1>>(add_view(newer, writer));
        BOOST_TEST(!delta.leq(old));
        BOOST_TEST((old.delta_and_merge(delta) == delta));
        BOOST_TEST(old.delta_and_merge(delta).is_bottom());
    }
    BOOST_TEST(old.decompose().size() == 4U);
    BOOST_TEST((content_of(old) == content));
    BOOST_TEST((received<record<post_2>>(received<record<post_1>>(old)) == newer));

    const auto to_newer = old.delta_since(received<record<post_1>::digest_type>(record<post_2>().digest()));
    BOOST_TEST((received<record<post_2>>(to_newer) == newer));
    const auto to_old = newer.delta_since(received<record<post_2>::digest_type>(old.digest()));
    BOOST_TEST((to_old->likes.is_bottom() && to_old->views.value() == 3));
}

BOOST_AUTO_TEST_CASE(a_joined_state_replaces_the_deltas_of_an_unknown_field) {
    record<post_1> old;
    record<post_2> newer;
    for (int count = 0; count < 10; ++count) {
        old.join(received<record<post_1>>(add_view(newer, alice)));
    }
    const auto part = unknown_fields(old);
    old.join(received<record<post_1>>(add_view(newer, bob)));
    drop_unknown_fields(old, part);
    old.join(received<record<post_1>>(received<record<post_2>>(part)));
    BOOST_TEST(old.decompose().size() == 2U);
    BOOST_TEST(received<record<post_2>>(old)->views.value() == 11);
}

BOOST_AUTO_TEST_CASE(a_message_is_encoded_once_and_verified_when_it_is_read) {
    const encoded sent(message{"tea"});
    const auto copy = received<encoded<message>>(sent);
    BOOST_TEST(copy->text == "tea");
    BOOST_TEST((copy == sent && bytes_hash(copy) == bytes_hash(sent) && copy != encoded(*copy)));
    BOOST_TEST(received<encoded<message>>(encoded<message>())->text.empty());
    BOOST_TEST(says(refusal_of<encoded<message>>({1, 1, 'x'}), "a valid message"));
}

BOOST_AUTO_TEST_CASE(the_memory_of_a_message_includes_its_parsed_form) {
    BOOST_TEST(heap_meter()(encoded(bulky_message{{"tea"}})) > 5000U);
    BOOST_TEST(heap_meter()(encoded(message{std::string(1000, 'x')})) > 2000U);
}

BOOST_AUTO_TEST_CASE(times_and_unordered_containers_are_serializable) {
    using namespace std::chrono_literals;
    auto times = std::tuple(-5ms, std::chrono::sys_seconds(17s), 2024y / 2 / 29);
    BOOST_TEST((received<decltype(times)>(times) == times));
    const std::unordered_set<int> numbers{5, 900, -3, 17};
    BOOST_TEST((encode(numbers) == encode(std::set<int>{-3, 5, 17, 900})));
    BOOST_TEST((received<std::unordered_set<int>>(numbers) == numbers));
    BOOST_TEST(says(refusal_of<std::unordered_set<int>>({1, 2, 4, 2}), "ascending"));
}

BOOST_AUTO_TEST_CASE(conversions_preserve_joins) {
    const auto change_set = [](auto& set, auto here, auto value, bool removes, auto) {
        return removes && set.contains(value) ? set.remove(here, value) : set.add(here, value);
    };
    const auto change_register = [](auto& it, auto here, auto value, bool, auto time) {
        return it.set(here, value, {time, 0});
    };
    converts_like_a_rewrite<two_phase_set<int>, two_phase_set<std::string>>(change_set);
    converts_like_a_rewrite<causal_register<int>, causal_register<std::string>>(change_register);
    converts_like_a_rewrite<lww_register<int>, lww_register<std::string>>(change_register);
    converts_like_a_rewrite<expiring<or_set<int>>, expiring<or_set<std::string>>>(
        [&](auto& it, auto here, auto... rest) {
            return it.change(here, 0, [&](auto& set) { return change_set(set, here, rest...); });
        });
    converts_like_a_rewrite<lww_map<int, int>, lww_map<std::string, std::string>>(
        [](auto& map, auto here, auto value, bool removes, auto time) {
            return removes ? map.remove(here, value, {time, 0}) : map.put(here, value, value, {time, 0});
        });
    converts_like_a_rewrite<sequence<int>, sequence<std::string>>(
        [](auto& list, auto here, auto value, bool removes, auto) {
            return removes && !list.empty() ? list.erase(here, 0) : list.insert(here, list.size() / 2, value);
        });
    converts_like_a_rewrite<append_log<int>, append_log<std::string>>(
        [](auto& log, auto here, auto value, bool removes, auto) {
            return removes ? log.trim(3) : log.append(here, value);
        });
    converts_like_a_rewrite<or_map<int, composite_store<tagged<int>>>,
                            or_map<std::string, composite_store<tagged<std::string>>>>(
        []<class Tag>(auto& map, auto here, Tag tag, bool removes, auto) {
            return removes ? map.remove(here, tag)
                           : map.update(here, tag, [&](auto it) { it.at(&tagged<Tag>::tags).add(tag); });
        });
    BOOST_TEST(convert<grow_set<std::string>>(grow_set<int>().add(alice, 4), spelled).contains("4"));
    BOOST_TEST(
        (convert<max_register<std::string>>(max_register<int>().set(alice, 4), spelled).value() == "4"));
}

BOOST_AUTO_TEST_CASE(a_conversion_matches_fields_by_name) {
    record<post_2> post;
    const auto moved = convert<record<post_3>>(add_view(post, alice));
    BOOST_TEST((moved->views.value() == 1 && moved->shares.value() == 0));
    BOOST_TEST(is_refused(errc::invalid_operation,
                          [&] { return convert<record<post_2>>(received<record<post_1>>(post)); }));
}

BOOST_AUTO_TEST_CASE(a_new_field_does_not_inherit_from_the_field_that_had_its_position) {
    record<post_3> post;
    const auto viewed = post.update(&post_3::views, [](auto& views) { return views.increment(alice, 1); });
    BOOST_TEST(convert<record<post_1>>(viewed)->likes.value() == 0);
}

BOOST_AUTO_TEST_CASE(a_conversion_refuses_to_merge_keys_or_to_lose_unknown_members) {
    or_set<int> set;
    set.add(alice, 1);
    set.add(alice, 2);
    BOOST_TEST(is_refused(errc::invalid_operation, [&] {
        return convert<or_set<std::string>>(set, [](int) { return std::string(); });
    }));

    const auto upgraded = [](const lww_map<int, rule_1>& old) {
        return convert<lww_map<int, rule_2>>(old, spelled,
                                             [](const rule_1& rule) { return rule_2{0, rule.limit}; });
    };
    const auto newer = upgraded(lww_map<int, rule_1>().put(alice, 7, {5}, {1, 0}));
    BOOST_TEST(newer.find(7)->burst == 5);
    BOOST_TEST(
        is_refused(errc::invalid_operation, [&] { return upgraded(received<lww_map<int, rule_1>>(newer)); }));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
