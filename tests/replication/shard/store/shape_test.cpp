#include <phoenix/crdt/composite.hpp>
#include <phoenix/crdt/detail/boxed_store.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/crdt/record.hpp>
#include <phoenix/crdt/strings.hpp>
#include <phoenix/replication/detail/shape.hpp>
#include <phoenix/replication/flatbuffer.hpp>
#include <phoenix/replication/types.hpp>

#include <boost/test/unit_test.hpp>

#include <set>
#include <unordered_map>

namespace phoenix::replication {

BOOST_AUTO_TEST_SUITE(shape_test)

namespace {

using detail::compare_shapes;
using detail::shape_of;

struct flag {
    static constexpr bool is_memberwise = true;
    bool on = false;

    auto operator<=>(const flag&) const = default;
};

struct tree {
    static constexpr bool is_memberwise = true;
    std::byte kind;
    std::vector<tree> children;
    std::unordered_map<std::string, flag> values;
    std::set<flag> keys;
};

struct renamed_flag {
    static constexpr bool is_memberwise = true;
    bool is_enabled = false;
    bool is_public = false;

    static constexpr auto renamed() { return std::tuple(crdt::field("on", &renamed_flag::is_enabled)); }
};

struct post {
    crdt::pn_counter likes;

    static constexpr auto fields() { return std::tuple(crdt::field("likes, total", &post::likes)); }
};

struct page {
    crdt::boxed_store<crdt::or_set_store<std::string>> tags;

    static constexpr auto fields() { return std::tuple(crdt::field("tags", &page::tags)); }
};

/// The code that flatc generates for `table route { weight: ulong; }`.
struct route : private flatbuffers::Table {
    static constexpr flatbuffers::voffset_t weight_field = 4;

    std::uint64_t weight() const { return GetField<std::uint64_t>(weight_field, 0); }

    bool Verify(flatbuffers::Verifier& verifier) const { // NOLINT(readability-identifier-naming)
        return VerifyTableStart(verifier) && VerifyField<std::uint64_t>(verifier, weight_field, 8) &&
               verifier.EndTable();
    }
};

using table = crdt::encoded<route>;

} // namespace

BOOST_AUTO_TEST_CASE(a_shape_describes_the_encoding) {
    BOOST_TEST((shape_of<map<std::string, flag>>()) == "map<string,flag{on:bool}>");
    BOOST_TEST((shape_of<crdt::lww_map<int, flag>>()) == "lww_map<int32,flag{on:bool},0>");
    BOOST_TEST((shape_of<std::pair<flag, crdt::shared_string>>()) == "pair<flag(on:bool),string>");
    BOOST_TEST(shape_of<crdt::kept<tree>>() == "tree{kind:uint8,children:vector<^1>,values:std_map<string,"
                                               "flag{on:bool}>,keys:std_set<flag(on:bool)>}");
    BOOST_TEST(shape_of<crdt::record<post>>() == "record<post[likes__total:pn_counter]>");
    BOOST_TEST(shape_of<crdt::composite<page>>() == "composite<page(tags:or_set_store<string>)>");
    BOOST_TEST(shape_of<crdt::expiring<counter>>() == "expiring<counter>");
    BOOST_TEST(shape_of<table>() == "encoded<?route>");
    BOOST_TEST(shape_of<std::chrono::milliseconds>() == "duration<int64,ratio<1,1000>>");
    BOOST_TEST(detail::type_name<std::chrono::sys_seconds>() ==
               "time_point<system_clock,duration<int64,ratio<1,1>>>");
    BOOST_TEST((detail::type_name<std::unordered_map<int, crdt::kept<flag>>>()) == "std::map<int32,flag>");
}

BOOST_AUTO_TEST_CASE(members_may_be_appended_and_structs_renamed) {
    const auto both = compare_shapes("value<a{x:b{i:bool,j:bool}}>", "value<c{x:b{i:bool},z:string}>");
    BOOST_TEST(both.widest == "value<c{x:b{i:bool,j:bool},z:string}>");
    BOOST_TEST(
        (both.is_compatible() && both.expected_has_more && both.found_has_more && !both.fields_differ));
    const auto record = compare_shapes("record<a[x:?one]>", "record<a[x:?two,y:counter]>");
    BOOST_TEST((record.fields_differ && record.found_has_more && !record.expected_has_more));
}

BOOST_AUTO_TEST_CASE(a_member_changes_its_name_only_by_a_declaration) {
    BOOST_TEST(shape_of<crdt::kept<renamed_flag>>() == "renamed_flag{on:bool,is_public:bool}");
    BOOST_TEST(compare_shapes("a{is_trial:bool}", "a{is_admin:bool}").difference.contains("renamed()"));
    BOOST_TEST(!compare_shapes("a{x:bool,y:bool}", "a{y:bool,x:bool}").is_compatible());
    BOOST_TEST(!compare_shapes("a[x:counter]", "a[y:counter]").is_compatible());
    BOOST_TEST(
        !compare_shapes("variant<a{x:bool},b{x:bool}>", "variant<b{x:bool},a{x:bool}>").is_compatible());
    BOOST_TEST(
        compare_shapes("variant<a{x:bool},b{x:bool}>", "variant<a{x:bool},c{x:bool}>").is_compatible());
}

BOOST_AUTO_TEST_CASE(any_other_difference_is_named) {
    BOOST_TEST(
        compare_shapes("a{f:flag{on:bool,percent:int32}}", "a{f:flag{on:bool,percent:string}}").difference ==
        "member 2 of flag: expected percent (int32), found percent (string)");
    BOOST_TEST(compare_shapes("a[x:counter,y:counter]", "a[y:counter]")
                   .difference.starts_with("field 1 of a: expected x (counter), found y (counter)"));
    BOOST_TEST(compare_shapes("set<a(x:bool)>", "set<a(x:bool,y:bool)>").difference ==
               "member 2 of a: expected none, found y (bool); only values and records can gain members");
    BOOST_TEST(compare_shapes("set<int32>", "set<int64>").difference ==
               "expected set<int32>, found set<int64>");
    BOOST_TEST(!compare_shapes("tuple<bool>", "tuple<bool,bool>").is_compatible());
    BOOST_TEST(!compare_shapes("set<bool>", "value<bool>").is_compatible());
}

BOOST_AUTO_TEST_CASE(malformed_shapes_are_incompatible) {
    std::string deep = "a";
    for (int level = 0; level < 64; ++level) {
        deep.insert(0, "a<") += '>';
    }
    for (const char* const text : {"", "a<", "a<b,>", "a{b}", "a{b:c]", "a<b>c", "a\n", deep.c_str()}) {
        BOOST_TEST(!compare_shapes("?any", text).is_compatible(), text);
    }
}

BOOST_AUTO_TEST_CASE(the_default_types_edit_values_in_place) {
    // A flag with a second member.
    const auto newer = [](bool on) {
        return std::array<std::uint8_t, 5>{2, 2, on, 20, 0};
    };
    const auto check = [&]<class State>(State state, auto... key) {
        const auto edit = [&](auto change) {
            State delta;
            state.edit({1, 1}, delta,
                       [&](auto editor) { typename State::timed_editor(editor, {}).update(key..., change); });
            return crdt::encode(delta);
        };
        auto bytes = edit([](flag&) {});
        bytes.resize(bytes.size() - crdt::detail::own_bytes(flag()).size());
        std::ranges::copy(crdt::detail::own_bytes(newer(false)), std::back_inserter(bytes));
        state = crdt::decode<State>(bytes);
        bytes = edit([](flag& known) { known.on = true; });
        BOOST_TEST(std::ranges::equal(std::span(bytes).last(5), crdt::detail::own_bytes(newer(true))));
    };
    check(value<flag>());
    check(map<std::string, flag>(), "dark");
}

BOOST_AUTO_TEST_CASE(a_flatbuffers_table_is_verified_and_read_in_place) {
    flatbuffers::FlatBufferBuilder builder;
    const auto start = builder.StartTable();
    builder.AddElement<std::uint64_t>(route::weight_field, 20, 0);
    auto bytes = crdt::encode(finish_table(builder, flatbuffers::Offset<route>(builder.EndTable(start))));
    const auto copy = crdt::decode<table>(bytes);
    BOOST_TEST(copy->weight() == 20U);
    BOOST_TEST(&*copy == flatbuffers::GetRoot<route>(copy.bytes().data()));
    BOOST_TEST(reinterpret_cast<std::uintptr_t>(copy.bytes().data()) % 32 == 0U);
    BOOST_TEST((crdt::encode(copy) == bytes));
    BOOST_TEST(table()->weight() == 0U);
    bytes[2] = std::byte{200};
    BOOST_CHECK_THROW(static_cast<void>(crdt::decode<table>(bytes)), crdt::decode_error);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication
