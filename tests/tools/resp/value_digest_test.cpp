// Two copies of a large value exchange a digest and a delta instead of whole values.
#include <phoenix/crdt/laws.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>

#include "../../net/random_seed.hpp"
#include "shard/repair/state_index.hpp"
#include <resp/keyspace/redis_value.hpp>

#include <boost/test/unit_test.hpp>

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace resp {

BOOST_AUTO_TEST_SUITE(value_digest_test)

namespace {

namespace laws = crdt::laws;

const crdt::replica_id first_peer{0x8a6f'21c7, 1'700'000'000'000'000};
const crdt::replica_id second_peer{0x9b70'32d8, 1'700'000'001'000'000};

/// Makes up to 300 changes to a value with up to 100 fields, counters and members.
redis_value change_at_random(redis_value& state, const crdt::replica_id& here, laws::random_source& random) {
    redis_value delta;
    state.edit(here, delta, [&](redis_value::editor& value) {
        for (std::uint64_t left = 1 + random.below(300); left > 0; --left) {
            const std::string name = "f" + std::to_string(random.below(100));
            const crdt::timestamp time{random.below(50), 0};
            switch (random.below(8)) {
            case 0:
                value.add_member(name);
                break;
            case 1:
                value.remove_member(name);
                break;
            case 2:
                (void)value.count_field(name, static_cast<std::int64_t>(random.below(9)) - 4);
                break;
            case 3:
                value.remove_field(name);
                break;
            case 4:
                if (random.one_in(50)) {
                    value.set_string(name, time);
                } else {
                    value.set_deadline(random.one_in(2) ? never : 1 + random.below(9));
                }
                break;
            default:
                value.set_field(name, std::to_string(random.below(9)), time);
                break;
            }
        }
    });
    return delta;
}

struct exchanged {
    std::size_t digest_bytes;
    std::size_t delta_bytes;
};

/// Updates `behind` by sending its digest to `ahead` and joining the returned delta. Returns both message sizes.
exchanged repair(redis_value& behind, const redis_value& ahead) {
    const auto digest = crdt::encode(behind.digest(77));
    const auto delta = crdt::encode(ahead.delta_since(crdt::decode<redis_value::digest_type>(digest)));
    redis_value both = behind;
    both.join(ahead);
    behind.join(crdt::decode<redis_value>(delta));
    BOOST_TEST((crdt::encode(behind) == crdt::encode(both)));
    return {digest.size(), delta.size()};
}

/// Writes each field once, then makes 30,000 writes to random fields, so that the fields' dots are not consecutive.
template <class Write>
void write_10000_fields(redis_value& value, Write&& write) {
    laws::random_source random(1);
    redis_value delta;
    value.edit(first_peer, delta, [&](redis_value::editor& editor) {
        for (std::uint64_t step = 0; step < 40'000; ++step) {
            write(editor, "field:" + std::to_string(step < 10'000 ? step : random.below(10'000)), step);
        }
    });
}

} // namespace

BOOST_AUTO_TEST_CASE(deltas_for_large_values_are_complete) {
    std::vector<laws::law> all =
        laws::decomposition_laws(laws::subject<redis_value>{.mutate = change_at_random});
    std::erase_if(all, [](const laws::law& each) { return each.name != "delta_since"; });
    laws::options options;
    options.cases = 100;
    options.steps_max = 24;
    options.seed = phoenix::net::testing::random_seed();
    const auto report = laws::check(all, options);
    BOOST_TEST(report.laws.size() == 1U);
    BOOST_TEST(report.all_hold(), laws::to_string(report));
}

BOOST_AUTO_TEST_CASE(one_changed_field_of_10000_is_repaired_with_less_than_3_kb) {
    redis_value behind;
    write_10000_fields(behind, [](redis_value::editor& value, std::string_view name, std::uint64_t step) {
        value.set_field(name, "value " + std::to_string(step), {1'700'000'000'000'000 + step, 0});
    });
    redis_value ahead = behind;
    redis_value delta;
    ahead.edit(second_peer, delta, [](redis_value::editor& value) {
        value.set_field("field:77", "changed", {1'800'000'000'000'000, 0});
    });
    const exchanged sizes = repair(behind, ahead);
    BOOST_TEST_MESSAGE("digest " << sizes.digest_bytes << " bytes, delta " << sizes.delta_bytes << " bytes");
    BOOST_TEST(sizes.digest_bytes + sizes.delta_bytes < 3000U);
    BOOST_TEST((behind == ahead));
    // The copies are equal now, so the delta is empty.
    BOOST_TEST(repair(ahead, behind).delta_bytes == crdt::encode(redis_value()).size());
}

BOOST_AUTO_TEST_CASE(one_changed_counter_of_10000_is_repaired_with_less_than_3_kb) {
    redis_value behind;
    write_10000_fields(behind, [](redis_value::editor& value, std::string_view name, std::uint64_t) {
        (void)value.count_field(name, 3);
    });
    redis_value ahead = behind;
    redis_value delta;
    ahead.edit(second_peer, delta, [](redis_value::editor& value) {
        (void)value.count_field("field:77", 1);
        value.remove_field("field:78");
    });
    const exchanged sizes = repair(behind, ahead);
    BOOST_TEST_MESSAGE("digest " << sizes.digest_bytes << " bytes, delta " << sizes.delta_bytes << " bytes");
    BOOST_TEST(sizes.digest_bytes + sizes.delta_bytes < 3000U);
    BOOST_TEST((behind == ahead));
}

BOOST_AUTO_TEST_CASE(trap_ttl_in_digest) {
    replication::type_registry types;
    add_redis_value(types);
    replication::object_store first(types, first_peer);
    replication::object_store second(types, second_peer);
    first.edit<redis_value>("session", [](auto& value) {
        value.set_string("ann", {1, 0});
        value.set_deadline(1'000);
    });
    second.join(types.at<redis_value>().id(), "session", crdt::encode(first.read<redis_value>("session")));
    // Only one of the two clocks has passed the key's deadline.
    first.set_wall_time(999'000);
    second.set_wall_time(1'001'000);
    replication::state_index one(first, {});
    replication::state_index other(second, {});
    BOOST_TEST(one.update());
    BOOST_TEST(other.update());
    BOOST_TEST(one.summary().objects == 1U);
    BOOST_TEST((one.summary() == other.summary()));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace resp
