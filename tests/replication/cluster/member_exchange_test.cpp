// Linked nodes exchange their member lists. The test delivers the frames.
#include <phoenix/replication/error.hpp>

#include "cluster/member_exchange.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <set>
#include <system_error>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(member_exchange_test)

namespace {

constexpr net::monotonic_time now{};

codec::member row(node_id node, std::uint64_t listing = 0) {
    return {.node = node, .incarnation = 1, .listing = listing, .types = {5}};
}

struct member_lab {
    explicit member_lab(node_id node) : self(node), members(node) { exchange.merge(row(node)); }

    void link(node_id node) {
        exchange.link_up(now, link_id{std::uint64_t{node}}, {{node, 1}, 1000, 0, row(node)});
    }

    void receive(const codec::members& message) { exchange.receive(now, link_id{2}, codec::encode(message)); }

    /// Sends all changes to the other node. Returns the number of frames.
    std::size_t send_to(member_lab& other) {
        protocol_output out;
        exchange.tick(now, out);
        for (const protocol_output::outgoing& each : out.frames) {
            other.exchange.receive(now, link_id{std::uint64_t{self}}, each.frame);
        }
        return out.frames.size();
    }

    node_id self;
    member_list members;
    int changes = 0;
    member_exchange exchange{members, {}, 500, [this] { ++changes; }};
};

} // namespace

BOOST_AUTO_TEST_CASE(linked_nodes_end_up_with_the_same_member_list) {
    member_lab first(1);
    member_lab second(2);
    first.exchange.merge(row(3));
    second.exchange.merge(row(4));
    first.link(2);
    second.link(1);
    while (first.send_to(second) + second.send_to(first) > 0) {
    }
    BOOST_TEST(first.members.rows().size() == 4U);
    BOOST_TEST((first.members.rows() == second.members.rows()));
}

BOOST_AUTO_TEST_CASE(a_ban_counts_only_in_the_row_of_a_removed_node_and_then_outlasts_its_link) {
    member_lab first(1);
    first.link(2);
    first.link(3);
    codec::member banned = row(3);
    banned.ban = 1;
    first.receive({{banned}});
    BOOST_TEST((first.members.is_known(3) && !first.members.is_banned(3)));
    banned.listing = 1;
    first.receive({{banned}});
    BOOST_TEST((!first.members.is_known(3) && first.members.is_banned(3)));
}

BOOST_AUTO_TEST_CASE(a_long_list_is_sent_in_pages_and_then_only_its_changes) {
    member_lab first(1);
    member_lab second(2);
    for (node_id node = 3; node < 300; ++node) {
        first.exchange.merge(row(node));
    }
    first.link(2);
    second.link(1);
    BOOST_TEST(first.send_to(second) > 10U);
    BOOST_TEST((first.members.rows() == second.members.rows()));
    BOOST_TEST(first.exchange.remove_member(7));
    BOOST_TEST(first.send_to(second) == 1U);
    BOOST_TEST(!second.members.is_known(7));
}

BOOST_AUTO_TEST_CASE(with_many_links_a_new_one_causes_no_frames_on_the_others_until_the_next_round) {
    member_lab hub(1);
    const auto links_served_at = [&](net::monotonic_time time) {
        protocol_output out;
        hub.exchange.tick(time, out);
        std::set<link_id> served;
        for (const protocol_output::outgoing& each : out.frames) {
            served.insert(each.link);
        }
        return served.size();
    };
    for (node_id node = 2; node < 100; ++node) {
        hub.link(node);
    }
    BOOST_TEST(links_served_at(now) == 98U);
    hub.link(100);
    BOOST_TEST(links_served_at(now) == 1U);

    protocol_output ahead;
    hub.exchange.send_withheld(link_id{2}, ahead);
    BOOST_TEST(ahead.frames.size() == 1U);
    BOOST_TEST_REQUIRE((hub.exchange.next_tick() <= now + std::chrono::seconds(2)));
    BOOST_TEST(links_served_at(hub.exchange.next_tick()) == 97U);
    BOOST_TEST((hub.exchange.next_tick() == net::no_deadline));
}

BOOST_AUTO_TEST_CASE(a_linked_node_cannot_be_forgotten) {
    member_lab node(1);
    node.link(2);
    BOOST_TEST(!node.exchange.remove_member(2));
    // This row says that another node has removed node 2 from the member list.
    node.receive({{row(2, 1)}});
    BOOST_TEST(node.members.is_known(2));
    BOOST_TEST(node.members.rows().at(2).listing == 2U);
}

BOOST_AUTO_TEST_CASE(a_node_that_is_known_only_from_reports_can_be_forgotten) {
    member_lab node(1);
    BOOST_TEST(!node.exchange.remove_member(3));
    BOOST_TEST(node.exchange.remove_member(3, true));
    BOOST_TEST(!node.members.is_known(3));
    BOOST_TEST(!node.exchange.remove_member(3, true));
}

BOOST_AUTO_TEST_CASE(a_forgotten_node_that_links_again_changes_the_list) {
    member_lab node(1);
    node.link(2);
    node.exchange.link_down(now, link_id{2});
    BOOST_TEST(node.exchange.remove_member(2));
    const int before = node.changes;
    node.link(2);
    BOOST_TEST(node.members.is_known(2));
    // The return of node 2 counts as a change, because node 1 may now use only types that node 2 knows.
    BOOST_TEST(node.changes == before + 1);
}

BOOST_AUTO_TEST_CASE(a_list_with_too_many_nodes_is_refused_as_a_whole) {
    member_lab node(1);
    node.link(2);
    codec::members message;
    for (node_id each = 2; each < 600; ++each) {
        message.rows.push_back(row(each, 1));
    }
    BOOST_CHECK_EXCEPTION(node.receive(message), std::system_error,
                          [](const auto& e) { return e.code() == errc::limit_exceeded; });
    BOOST_TEST(node.members.rows().size() == 2U);
    BOOST_TEST(node.members.is_known(2));
}

BOOST_AUTO_TEST_CASE(rows_with_impossible_values_are_refused) {
    std::vector<codec::member> wrong(2, row(3));
    wrong[0].incarnation = ~std::uint64_t{0};
    wrong[1].listing = ~std::uint64_t{0};
    member_lab node(1);
    node.link(2);
    for (const codec::member& each : wrong) {
        BOOST_CHECK_THROW(node.receive({{each}}), std::system_error);
        BOOST_TEST(!node.members.rows().contains(3));
    }
}

BOOST_AUTO_TEST_CASE(a_peer_cannot_make_a_row_grow_without_bound) {
    member_lab node(1);
    node.link(2);
    codec::member more = row(3);
    std::uint64_t next = 1;
    const auto skip_more = [&] {
        more.skipped.clear();
        while (more.skipped.size() < 4000) {
            more.skipped.push_back(next++);
        }
        node.receive({{more}});
    };
    skip_more();
    BOOST_CHECK_THROW(skip_more(), std::system_error);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
