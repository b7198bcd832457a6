// The law checker accepts the types of the guides, with its default options.
#include <phoenix/crdt/laws.hpp>

#include "article.hpp"
#include "summaries.hpp"

#include <boost/test/unit_test.hpp>

#include <string>

namespace phoenix::summaries {

BOOST_AUTO_TEST_SUITE(own_laws_test)

namespace {

template <class T>
void expect_all_laws(const crdt::laws::subject<T>& subject) {
    const crdt::laws::report report = crdt::laws::check_all(subject);
    BOOST_TEST(report.all_hold(), crdt::laws::to_string(report));
}

} // namespace

BOOST_AUTO_TEST_CASE(the_laws_hold_for_the_leaderboard) {
    const crdt::laws::subject<top_ten> subject{.mutate = [](auto& top, auto&, auto& random) {
        const auto entry = top_ten::of(std::to_string(random.below(40)), static_cast<int>(random.below(9)));
        top.join(entry);
        return entry;
    }};
    expect_all_laws(subject);
}

BOOST_AUTO_TEST_CASE(the_laws_hold_for_the_sketch) {
    expect_all_laws<hyperloglog>({.mutate = [](auto& seen, auto&, auto& random) {
        const auto visit = hyperloglog::of(std::to_string(random.next()));
        seen.join(visit);
        return visit;
    }});
}

BOOST_AUTO_TEST_CASE(the_laws_hold_for_the_record) {
    expect_all_laws<crdt::record<article>>({.mutate = [](auto& state, auto& writer, auto& random) {
        if (random.one_in(2)) {
            return state.update(&article::likes, [&](auto& likes) { return likes.increment(writer, 1); });
        }
        const std::string tag = std::to_string(random.below(100));
        return state.update(&article::tags, [&](auto& tags) { return tags.add(writer, tag); });
    }});
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::summaries
