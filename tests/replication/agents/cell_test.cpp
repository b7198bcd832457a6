// A field's cell is removed and forgotten like its state, together with its deadline and the times of its writes.
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/replication/detail/agents/cell.hpp>

#include <boost/test/unit_test.hpp>

#include <string>
#include <vector>

namespace phoenix::replication::agents::cell_tests {

using names = crdt::or_set<std::string>;
using names_cell = detail::cell<names>;

static_assert(crdt::forgets_alone<names_cell> && crdt::forgets_alone<detail::cell<crdt::pn_counter>>);
static_assert(!crdt::forgets_alone<detail::cell<crdt::lww_map<int, int>>>);

constexpr crdt::replica_id ann{1, 1};
constexpr crdt::replica_id bob{2, 1};

/// Adds a name, or removes it, at the time 7. The cell then expires at 100.
names_cell write(names_cell& target, const crdt::replica_id& here, const std::string& name,
                 bool adds = true) {
    names_cell delta;
    target.edit(here, delta, [&](const names_cell::editor& editor) {
        editor.change(0, 100, {here.node, 7}, [&](names& all, names& change) {
            change.join(adds ? all.add(here, name) : all.remove(here, name));
        });
    });
    return delta;
}

[[nodiscard]] crdt::dot_vector dots_up_to(std::uint64_t anns, std::uint64_t bobs) {
    crdt::dot_vector watermark;
    watermark.advance(ann, anns);
    watermark.advance(bob, bobs);
    return watermark;
}

[[nodiscard]] std::vector<std::byte> content_of(const names_cell& cell) {
    crdt::byte_writer out;
    cell.write_content(out);
    return out.take();
}

BOOST_AUTO_TEST_SUITE(cell_test)

BOOST_AUTO_TEST_CASE(a_replica_that_has_missed_a_forgotten_removal_gets_the_same_content) {
    names_cell anns;
    write(anns, ann, "old");
    names_cell bobs = anns;
    anns.remove_all(ann);
    anns.forget(anns, dots_up_to(9, 0));
    BOOST_TEST_REQUIRE(anns.is_bottom());

    const names_cell late = write(bobs, bob, "late");
    bobs.join(anns.forgotten(dots_up_to(9, 0), bobs));
    anns.join(late);
    BOOST_TEST((content_of(anns) == content_of(bobs)));
    BOOST_TEST((bobs.state().size() == 1 && bobs.deadline() == 100));
    BOOST_TEST(bobs.times().to_vector().size() == 1U);
}

BOOST_AUTO_TEST_CASE(a_cell_that_concurrent_removals_have_emptied_is_tidied_and_forgotten) {
    names_cell anns;
    write(anns, ann, "one");
    write(anns, ann, "two");
    names_cell bobs = anns;
    write(anns, ann, "one", false);
    anns.join(write(bobs, bob, "two", false));
    BOOST_TEST((anns.is_removed() && anns.has_garbage()));
    anns.tidy(ann);
    anns.forget(anns, dots_up_to(9, 9));
    BOOST_TEST(anns.is_bottom());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::agents::cell_tests
