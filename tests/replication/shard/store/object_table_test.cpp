#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/replication/detail/store/object_table.hpp>

#include "../../shared_types.hpp"

#include <boost/test/unit_test.hpp>

#include <string>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(object_table_test)

BOOST_AUTO_TEST_CASE(places_are_reused_lowest_first_and_searches_skip_the_free_ones) {
    type_registry types;
    types.add<crdt::pn_counter>("counter");
    const object_type& type = types.at<crdt::pn_counter>();
    object_table all;
    for (std::uint64_t i = 0; i < 300; ++i) {
        all.set_changed(all.create(type, std::to_string(i)), i + 1);
    }
    all.set_removed(all.at(200), true);
    for (std::size_t index = 0; index < 300; ++index) {
        if (index != 200 && index != 250) {
            all.erase(all.at(index));
        }
    }
    all.shrink();
    BOOST_TEST(all.indices() == 251U);
    BOOST_TEST(all.find(type, "7") == nullptr);
    BOOST_TEST(all.find(type, "250") == all.find_at(250));
    BOOST_TEST(all.find_present(0) == 250U);
    BOOST_TEST(all.find_removed(0) == 200U);
    BOOST_TEST(all.find_removed(201) == no_index);
    BOOST_TEST(all.find_changed(0, 201) == 250U);
    BOOST_TEST(all.removed_bytes() == type.object_bytes() + 3);
    BOOST_TEST(all.create(type, "new").index() == 0U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
