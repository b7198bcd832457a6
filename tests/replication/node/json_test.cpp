// The forms in which operators see values.
#include <phoenix/crdt/append_log.hpp>
#include <phoenix/crdt/composite.hpp>
#include <phoenix/crdt/flag.hpp>
#include <phoenix/crdt/mv_register.hpp>
#include <phoenix/crdt/record.hpp>
#include <phoenix/crdt/resettable.hpp>
#include <phoenix/replication/detail/json.hpp>

#include "../shared_types.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <limits>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <system_error>
#include <variant>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(json_test)

namespace {

constexpr crdt::replica_id writer{1, 1};

template <class T>
std::string json(const T& value, std::size_t bytes_max = 1000) {
    detail::json_writer out(bytes_max);
    detail::write_json(out, value);
    return out.take();
}

enum class shade : std::uint8_t { dark = 2 };

struct shelf {
    static constexpr bool is_memberwise = true;
    std::string name;
    std::optional<shade> colour;
    std::chrono::seconds age{0};
    std::vector<shelf> parts;
};

/// Its member `value` must not be taken for a read.
struct sealed {
    [[nodiscard]] int value() const { return 0; }

    void write(crdt::byte_writer& out) const { out.write_string("abc"); }

    [[nodiscard]] static sealed read(crdt::byte_reader& /*in*/) { return {}; }
};

struct highest {
    static constexpr bool is_memberwise = true;
    int tenths = 0;

    [[nodiscard]] double observe() const { return tenths / 10.0; }
};

struct review {
    crdt::pn_counter likes;
    crdt::or_set<std::string> tags;

    static constexpr auto fields() {
        return std::tuple(crdt::field("likes", &review::likes), crdt::field("tags", &review::tags));
    }
};

struct lamp {
    crdt::enable_wins_flag_store on;
    crdt::resettable_counter_store hours;

    static constexpr auto fields() {
        return std::tuple(crdt::field("on", &lamp::on), crdt::field("hours", &lamp::hours));
    }
};

} // namespace

BOOST_AUTO_TEST_CASE(plain_values_give_valid_json_without_loss) {
    BOOST_TEST(json(std::numeric_limits<std::uint64_t>::max()) == "18446744073709551615");
    BOOST_TEST(json(std::vector{0.1, -std::numeric_limits<double>::infinity()}) == R"([0.1,"-inf"])");
    BOOST_TEST(json(0.1F) == "0.1");
    BOOST_TEST(json(std::string("a\"\n\x1b\xc2\x9b")) == R"("a\"\u000a\u001b\u009b")");
    BOOST_TEST(json(std::string("\xff\x01")) == R"({"hex":"0xff01"})");
    BOOST_TEST(json(std::tuple(true, std::variant<std::monostate, int>(), std::pair('a', -1))) ==
               "[true,null,[97,-1]]");
    BOOST_TEST(json(std::map<int, std::set<int>>{{2, {}}, {1, {7}}}) == R"({"1":[7],"2":[]})");
    BOOST_TEST(json(std::map<std::pair<int, int>, int>{{{1, 2}, 3}}) == "[[[1,2],3]]");
}

BOOST_AUTO_TEST_CASE(a_type_of_the_user_shows_its_observed_value_or_its_members_or_its_name_and_size) {
    const shelf top{"top", shade::dark, std::chrono::minutes(1), {{"left", {}, {}, {}}}};
    BOOST_TEST(json(top) == R"({"name":"top","colour":2,"age":60,)"
                            R"("parts":[{"name":"left","colour":null,"age":0,"parts":[]}]})");
    BOOST_TEST(json(highest{15}) == "1.5");
    BOOST_TEST(json(sealed()) == R"({"type":"sealed","bytes":4})");
}

BOOST_AUTO_TEST_CASE(crdts_show_what_their_readers_see) {
    crdt::record<review> tea;
    (void)tea.update(&review::likes, [](auto& likes) { return likes.increment(writer, 3); });
    for (const char* const tag : {"green", "cheap", "old"}) {
        (void)tea.update(&review::tags, [&](auto& tags) { return tags.add(writer, tag); });
    }
    (void)tea.update(&review::tags, [](auto& tags) { return tags.remove(writer, "old"); });
    BOOST_TEST(json(tea) == R"({"likes":3,"tags":["cheap","green"]})");

    crdt::or_map<std::string, crdt::composite_store<lamp>> lamps;
    (void)lamps.update(writer, "hall", [](auto hall) { hall.at(&lamp::hours).increment(2); });
    BOOST_TEST(json(lamps) == R"({"hall":{"on":false,"hours":2}})");

    crdt::lww_map<std::string, int> prices;
    (void)prices.put(writer, "tea", 3, {1, 0});
    BOOST_TEST(json(prices) == R"({"tea":3})");
    BOOST_TEST(json(crdt::mv_register<int>()) == "[]");
    BOOST_TEST(json(crdt::sequence<char>()) == R"("")");
    BOOST_TEST(json(value<std::string>()) == "null");
}

BOOST_AUTO_TEST_CASE(a_text_above_the_limit_is_refused_and_never_cut) {
    BOOST_TEST(json(std::vector{1, 2}, 6) == "[1,2]");
    BOOST_CHECK_THROW(json(std::vector{1, 2}, 5), std::system_error);
    BOOST_CHECK_THROW(json(std::string(100, 'x'), 50), std::system_error);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
