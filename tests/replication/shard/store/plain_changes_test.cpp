// Direct writes of values give the bytes, results and events of the general way, whether objects are packed or not.
#include <phoenix/replication/object.hpp>
#include <phoenix/replication/types.hpp>

#include "../../../net/random_seed.hpp"
#include "shard/store/change_feed.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <limits>
#include <list>
#include <map>
#include <optional>
#include <random>
#include <set>
#include <stdexcept>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(plain_changes_test)

namespace {

/// A member that counts how often it is encoded.
struct counted_member {
    static constexpr bool is_canonical = true;

    friend bool operator==(const counted_member&, const counted_member&) = default;

    void write(crdt::byte_writer& out) const {
        ++encodings;
        out.write_byte(0);
    }

    [[nodiscard]] static counted_member read(crdt::byte_reader& in) {
        static_cast<void>(in.read_varint(0, "a zero"));
        return {};
    }

    static inline int encodings = 0;
};

struct reading {
    static constexpr bool is_memberwise = true;

    counted_member counted = {};
    std::int64_t sequence = 0;
    std::vector<std::uint16_t> samples = {};

    friend bool operator==(const reading&, const reading&) = default;
};

struct canonical_point {
    static constexpr bool is_memberwise = true;
    static constexpr bool is_canonical = true;

    int x = 0;

    bool operator==(const canonical_point&) const = default;
};

struct later_point {
    static constexpr bool is_memberwise = true;

    int x = 0;
    int y = 0;
};

using sensor = value<reading>;
using sensor_state = stored_type<sensor>;
using plain_delta = std::pair<std::string, std::vector<std::byte>>;

constexpr std::uint64_t start_us = 1'800'000'000'000'000;
constexpr store_options always_packed{.unpacked_objects_min = 0, .unpacked_objects_max = 0};

[[nodiscard]] const type_registry& sensor_types() {
    static const type_registry types = [] {
        type_registry all;
        all.add<sensor>();
        return all;
    }();
    return types;
}

struct sensor_node {
    explicit sensor_node(node_id id, const store_options& options = {})
        : objects(sensor_types(), {id, start_us}, options) {
        objects.set_wall_time(start_us);
    }

    [[nodiscard]] object<sensor> open(const std::string& key) { return {objects, changes, key}; }

    [[nodiscard]] const object_type& type() const { return sensor_types().at<sensor_state>(); }

    /// Does the work of a batch.
    std::vector<plain_delta> take_deltas() {
        std::vector<plain_delta> deltas;
        static_cast<void>(objects.close_dots());
        for (stored_object* const each : objects.sorted_pending()) {
            crdt::byte_writer out;
            objects.write_pending(*each, out);
            deltas.emplace_back(each->key(), out.take());
            objects.settle(*each);
        }
        objects.sweep_pending();
        objects.pack({});
        return deltas;
    }

    void join(const plain_delta& delta) { objects.join(type().id(), delta.first, std::span(delta.second)); }

    void deliver(std::size_t count = SIZE_MAX) {
        changes.check_deadlines();
        changes.deliver([](const std::exception_ptr& failure) { std::rethrow_exception(failure); }, count);
    }

    void deliver_all() {
        for (changes.check_deadlines(); !changes.empty(); changes.check_deadlines()) {
            deliver();
        }
    }

    /// Returns all that the store knows about an object, without unpacking it.
    [[nodiscard]] auto facts(const std::string& key) const {
        const stored_object* const found = objects.find_object(type(), key);
        crdt::byte_writer state;
        crdt::byte_writer content;
        if (found != nullptr) {
            found->write_state(state);
            found->write_content(content);
        }
        return std::tuple(state.take(), content.take(), found != nullptr ? found->deadline() : 0,
                          found != nullptr && found->has_garbage(), found != nullptr && found->is_removed(),
                          found != nullptr && found->is_expired(objects.wall_time()));
    }

    object_store objects;
    change_feed changes{objects};
};

/// One random call of a program, which several nodes can repeat.
struct random_call {
    explicit random_call(std::mt19937_64& random)
        : key(1, static_cast<char>('a' + random() % 3)), choice(random() % 16), lifetime(1 + random() % 60) {
        next.sequence = static_cast<std::int64_t>(random() % 1000);
        next.samples.resize(random() % 24 == 0 ? random() % 600 : random() % 4);
    }

    /// The general way is that of a function which takes the state.
    void apply(sensor_node& node, bool is_general) const {
        object<sensor> target = node.open(key);
        const auto edit = [this](auto editor) {
            choice < 5    ? editor.set(next)
            : choice < 10 ? editor.update([this](reading& it) { it.sequence += next.sequence; })
                          : editor.clear();
        };
        if (choice <= 10 && !is_general) {
            target.update(edit);
        } else if (choice <= 10) {
            target.update([&](sensor& state, const crdt::replica_id& here) {
                sensor delta;
                detail::edit_with_clock(node.objects, state, here, delta, edit);
                return delta;
            });
        } else if (choice == 11) {
            target.remove();
        } else {
            const std::uint64_t time =
                choice == 12 ? sensor_state::never : node.objects.wall_time() + lifetime;
            if (!is_general) {
                target.expire_at(time);
            } else if (node.objects.read<sensor_state>(key).exists(node.objects.wall_time())) {
                node.objects.change<sensor_state>(
                    key, [&](sensor_state& state, const auto& here) { return state.expire_at(here, time); });
            }
        }
    }

    std::string key;
    std::uint64_t choice;
    std::uint64_t lifetime;
    reading next;
};

/// The values that a subscriber knows from events alone.
struct sensor_mirror {
    sensor_mirror(sensor_node& node, std::string name, bool takes_prefix)
        : key(std::move(name)), is_prefix(takes_prefix),
          watching(node.changes.report(detail::events_of<sensor_state>(
              node.type(), key, is_prefix, std::bind_front(&sensor_mirror::apply, this), {}))) {}

    void apply(const sensor& now, const change_event<sensor>& event) {
        BOOST_TEST_REQUIRE(event.key != "z");
        std::optional<reading>& known = values[std::string(event.key)];
        BOOST_TEST_REQUIRE((event.before == known && event.before != event.after));
        BOOST_TEST_REQUIRE((event.kind == change_kind::added) == !known);
        BOOST_TEST_REQUIRE((event.after == (now.empty() ? std::nullopt : std::optional(*now.get()))));
        known = event.after;
    }

    std::string key;
    bool is_prefix;
    std::map<std::string, std::optional<reading>> values;
    subscription watching;
};

} // namespace

BOOST_AUTO_TEST_CASE(direct_and_general_writes_give_equal_bytes_on_random_histories) {
    const std::uint64_t seed = net::testing::random_seed();
    BOOST_TEST_INFO_SCOPE("seed " << seed);
    std::mt19937_64 random(seed);
    std::size_t written_in_place = 0;
    std::size_t joined_in_place = 0;
    for (int history = 0; history < 100; ++history) {
        // Three forms of node 1, and two other writers. A follower makes `general` join in the general way, too.
        sensor_node general(1);
        sensor_node unpacked(1);
        sensor_node packed(1, always_packed);
        std::array<sensor_node, 2> others{sensor_node(2), sensor_node(3)};
        const auto follow = [](sensor_node& node, const detail::patch_callback& callback) {
            subscription made = node.changes.follow(
                {.type = &node.type(), .is_prefix = true, .snapshot = &detail::snapshot_of<sensor_state>},
                callback);
            node.deliver_all();
            return made;
        };
        const subscription slowing = follow(general, [](const auto&) {});
        std::map<std::string, sensor_state> copies;
        const subscription copying =
            history % 2 == 0
                ? subscription()
                : follow(packed, [&](const auto& patch) { detail::apply_patch(copies[patch->key], *patch); });
        std::vector<plain_delta> sent;
        for (std::uint64_t now = start_us; now < start_us + 300; ++now) {
            const random_call call(random);
            const std::uint64_t choice = random() % 8;
            const std::size_t recent =
                sent.size() - 1 - random() % std::clamp<std::size_t>(sent.size(), 1, 6);
            for (sensor_node* const each : {&general, &unpacked, &packed, &others[0], &others[1]}) {
                each->objects.set_wall_time(now);
            }
            if (choice < 3) {
                for (sensor_node* const each : {&general, &unpacked, &packed}) {
                    call.apply(*each, each == &general);
                }
                const stored_object* const found = packed.objects.find_object(packed.type(), call.key);
                written_in_place += found != nullptr && found->is_packed() && found->is_pending() ? 1U : 0U;
            } else if (choice < 5) {
                const std::vector<plain_delta> expected = general.take_deltas();
                BOOST_TEST_REQUIRE((unpacked.take_deltas() == expected && packed.take_deltas() == expected));
                sent.insert(sent.end(), expected.begin(), expected.end());
            } else if (sensor_node& other = others[random() % 2]; choice == 5) {
                if (!sent.empty()) {
                    other.join(sent[recent]);
                }
                call.apply(other, false);
                std::ranges::move(other.take_deltas(), std::back_inserter(sent));
            } else if (!sent.empty()) {
                for (sensor_node* const each : {&general, &unpacked, &packed}) {
                    each->join(sent[recent]);
                }
                joined_in_place += packed.objects.find_object(packed.type(), sent[recent].first)->is_packed();
            }
            packed.deliver_all();
            general.deliver_all();
            for (const std::string key : {"a", "b", "c"}) {
                BOOST_TEST_REQUIRE((unpacked.facts(key) == general.facts(key)), "at " << now - start_us);
                BOOST_TEST_REQUIRE((packed.facts(key) == general.facts(key)), "at " << now - start_us);
                BOOST_TEST_REQUIRE(
                    (!copying.is_active() || copies[key] == general.objects.read<sensor_state>(key)));
            }
        }
    }
    BOOST_TEST(written_in_place > 1000U);
    BOOST_TEST(joined_in_place > 1000U);
}

BOOST_AUTO_TEST_CASE(a_write_after_clear_in_one_update_keeps_the_deadline) {
    for (const store_options& options : {store_options(), always_packed}) {
        sensor_node node(node_id(1), options);
        object<sensor> target = node.open("a");
        target.update([](auto slot) { slot.set({.sequence = 1, .samples = {7}}); });
        BOOST_TEST(target.expire_after(std::chrono::hours(1)));
        const std::uint64_t deadline = std::get<2>(node.facts("a"));
        node.take_deltas();
        target.update([](auto slot) {
            slot.clear();
            slot.update([](reading& next) { ++next.sequence; });
        });
        BOOST_TEST(std::get<2>(node.facts("a")) == deadline);
        BOOST_TEST((target->get_or({}) == reading{.sequence = 1}));

        const auto clear_and_fail = [](auto slot) {
            slot.clear();
            throw std::runtime_error("after the call");
        };
        BOOST_CHECK_THROW(target.update(clear_and_fail), std::runtime_error);
        BOOST_TEST(target->empty());
    }
}

BOOST_AUTO_TEST_CASE(a_value_with_nan_as_a_key_is_refused_before_anything_changes) {
    using histogram = std::tuple<std::vector<std::map<double, int>>>;
    type_registry types;
    types.add<value<histogram>>("histogram", 1);
    types.add<map<int, std::set<double>>>("sets", 1);
    object_store objects(types, {node_id(1), start_us});
    change_feed changes(objects);
    object<value<histogram>> bins(objects, changes, "bins");
    object<map<int, std::set<double>>> sets(objects, changes, "sets");
    const double nan = std::numeric_limits<double>::quiet_NaN();
    const histogram sound{{{{1.5, 1}}}};
    bins.update([&](auto slot) { slot.set(sound); });
    const auto add_bin = [&](histogram& next) {
        ++std::get<0>(next).emplace_back()[nan];
    };
    BOOST_CHECK_THROW(bins.update([&](auto slot) { slot.update(add_bin); }), std::system_error);
    BOOST_CHECK_THROW(sets.update([&](auto all) { all.put(1, std::set{nan}); }), std::system_error);
    BOOST_TEST((bins->get_or({}) == sound && sets->empty()));
}

BOOST_AUTO_TEST_CASE(a_packed_object_refuses_unknown_members_of_a_canonical_value) {
    const auto encoded = [](const auto& written) {
        crdt::byte_writer out;
        crdt::timestamp{1, 0}.write(out);
        crdt::write_value(out, written);
        return out.take();
    };
    const auto check = [](const std::vector<std::byte>& bytes) {
        crdt::detail::plain_register<canonical_point> form;
        form.writes.add({node_id(1), start_us}, {1, 1}, bytes);
        form.check();
    };
    check(encoded(canonical_point{1}));
    BOOST_CHECK_THROW(check(encoded(later_point{1, 2})), std::system_error);
}

BOOST_AUTO_TEST_CASE(subscribers_that_come_and_go_get_each_change_of_a_value_once) {
    const std::uint64_t seed = net::testing::random_seed();
    BOOST_TEST_INFO_SCOPE("seed " << seed);
    std::mt19937_64 random(seed);
    for (int history = 0; history < 100; ++history) {
        sensor_node node(1, history % 2 == 0 ? always_packed : store_options());
        sensor_node other(2);
        std::list<sensor_mirror> mirrors;
        std::uint64_t now = start_us;
        for (int step = 0; step < 300; ++step) {
            // The clock is sometimes set back, so that expired values return.
            now = random() % 40 == 0 ? now - 30 : now + random() % 4;
            node.objects.set_wall_time(now);
            other.objects.set_wall_time(now);
            const random_call call(random);
            if (const std::uint64_t choice = random() % 16; choice < 6) {
                // This leaves no object, so a new one gets the same index.
                node.objects.join_state(node.type().id(), "z", crdt::encode(sensor_state()));
                call.apply(node, false);
            } else if (choice < 8) {
                call.apply(other, false);
                std::ranges::for_each(other.take_deltas(), std::bind_front(&sensor_node::join, &node));
            } else if (choice < 10) {
                std::ranges::for_each(node.take_deltas(), std::bind_front(&sensor_node::join, &other));
                if (const stored_object* const found = node.objects.find_object(node.type(), call.key)) {
                    node.objects.collect(found->index());
                }
            } else if (choice < 13) {
                node.deliver(random() % 3);
            } else if (choice == 13 && mirrors.size() < 4) {
                const bool is_prefix = random() % 2 == 0;
                mirrors.emplace_back(node, is_prefix && random() % 2 == 0 ? "" : call.key, is_prefix);
            } else if (choice == 13) {
                mirrors.erase(std::next(mirrors.begin(), static_cast<int>(random() % 4)));
            } else if (choice == 14) {
                node.deliver_all();
                for (sensor_mirror& each : mirrors) {
                    if (call.key.starts_with(each.key)) {
                        const reading* const shown = node.open(call.key)->get();
                        BOOST_TEST_REQUIRE(
                            (each.values[call.key] == (shown ? std::optional(*shown) : std::nullopt)));
                    }
                }
            }
        }
    }
}

BOOST_AUTO_TEST_CASE(a_write_encodes_its_value_once_and_a_large_store_keeps_it_packed) {
    for (const bool is_packed : {false, true}) {
        sensor_node writer(1, is_packed ? always_packed : store_options());
        sensor_node reader(2, is_packed ? always_packed : store_options());
        std::array<const void*, 2> events{};
        const subscription first =
            reader.open("a").on_change([&](const sensor&, const auto& event) { events[0] = &event; });
        const subscription second = reader.changes.report(detail::events_of<sensor_state>(
            reader.type(), "", true, [&](const sensor&, const auto& event) { events[1] = &event; }, {}));
        for (std::int64_t round = 1; round <= 4; ++round) {
            counted_member::encodings = 0;
            // Comparisons begin with the last member, and encode only one whose structure they do not know.
            const auto count = static_cast<std::size_t>(round);
            writer.open("a").update([&](auto it) { it.set({.samples = std::vector<std::uint16_t>(count)}); });
            writer.open("a").expire_after(std::chrono::hours(round));
            const bool has_written_in_place = writer.objects.at(0).is_packed();
            std::ranges::for_each(writer.take_deltas(), std::bind_front(&sensor_node::join, &reader));
            reader.deliver_all();
            if (round > 1) {
                BOOST_TEST(counted_member::encodings == 1);
                BOOST_TEST(has_written_in_place == is_packed);
                BOOST_TEST(reader.objects.at(0).is_packed() == is_packed);
                BOOST_TEST((events[0] != nullptr && events[0] == events[1]),
                           "the subscribers share the event");
            }
            events = {};
            reader.take_deltas();
        }
    }
}

BOOST_AUTO_TEST_CASE(a_set_that_is_being_changed_is_packed_only_when_it_is_idle_or_memory_is_short) {
    using names = stored_type<set<std::string>>;
    type_registry types;
    types.add<set<std::string>>();
    object_store objects(types, {1, 1}, {.unpacked_objects_min = 0});
    change_feed changes(objects);
    const auto is_packed_at = [&](int second, bool writes, bool is_short = false) {
        if (writes) {
            object<set<std::string>>(objects, changes, "a").update([](auto all) { all.add("ann"); });
            objects.settle(*objects.sorted_pending().front());
            objects.sweep_pending();
        }
        objects.pack(net::monotonic_time(std::chrono::seconds(second)), !is_short);
        return objects.find_object(types.at<names>(), "a")->is_packed();
    };
    BOOST_TEST(is_packed_at(0, true), "a load leaves nothing unpacked");
    for (int second = 1; second < 10; ++second) {
        BOOST_TEST(!is_packed_at(second, true));
    }
    static_cast<void>(is_packed_at(13, false));
    BOOST_TEST(is_packed_at(16, false));
    for (int second = 17; second < 21; ++second) {
        BOOST_TEST(!is_packed_at(second, true));
    }
    BOOST_TEST(is_packed_at(21, false, true));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
