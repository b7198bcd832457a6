// The class `mesh` manages the sessions of one node. These tests run meshes on simulated machines.
#include <phoenix/net/connect.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>

#include "transport/mesh.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(mesh_test)

namespace {

using namespace std::chrono_literals;

class mesh_machine final : public mesh_handler {
public:
    mesh_machine(net::sim::world& all, node_id id, std::vector<std::string> peers)
        : dialled(std::move(peers)) {
        who.self = {id, 1000 + id};
        who.cluster = "lab";
        who.secret = "a secret of some length";
        machine_ = &all.add_node([this](net::sim::node& self) { return run(self); });
    }

    [[nodiscard]] mesh* operator->() const noexcept { return running_; }

    [[nodiscard]] net::sim::node& machine() const noexcept { return *machine_; }

    [[nodiscard]] bool is_running() const noexcept { return running_ != nullptr; }

    [[nodiscard]] bool is_linked(node_id node) const {
        return running_ != nullptr && running_->find(node) != nullptr;
    }

    void call(std::function<void()> function) const { machine_->here().post(std::move(function)); }

    handshake_options who;
    session_options options;
    std::vector<std::string> dialled;
    /// The id of the node whose sessions session_up() refuses.
    std::uint64_t unwanted = 0;
    std::size_t up = 0;
    std::size_t down = 0;
    std::uint64_t fenced_by = 0;

private:
    [[nodiscard]] net::task<> run(net::sim::node& self) {
        mesh sessions(self.here(), who, options, *this);
        sessions.listen(net::endpoint::any_v4(7000));
        for (const std::string& each : dialled) {
            sessions.dial(each);
        }
        running_ = &sessions;
        std::exception_ptr end;
        try {
            co_await sessions.run();
        } catch (...) {
            end = std::current_exception();
        }
        running_ = nullptr;
        if (end) {
            std::rethrow_exception(end);
        }
    }

    void received(session& /*from*/, const codec::received_frame& /*frame*/) override {}

    [[nodiscard]] std::uint64_t highest_incarnation(node_id /*node*/) const override { return 0; }

    [[nodiscard]] std::uint64_t kept_time() const override { return 0; }

    void session_up(session& added) override {
        if (added.peer().replica.node == unwanted) {
            throw_error(errc::limit_exceeded, "one node too many");
        }
        ++up;
    }

    void session_down(session& /*gone*/, const std::string& /*why*/) noexcept override { ++down; }

    void fenced(std::uint64_t highest) override { fenced_by = highest; }

    net::sim::node* machine_ = nullptr;
    mesh* running_ = nullptr;
};

struct mesh_lab {
    /// Adds a machine, which starts when the test lets time pass. The addresses are 10.0.0.1, 10.0.0.2 and so on.
    mesh_machine& add(node_id id, std::vector<std::string> peers = {}) {
        return machines.emplace_back(all, id, std::move(peers));
    }

    [[nodiscard]] bool run_until(const std::function<bool()>& holds) { return all.run_until(holds, 30s); }

    // Declared before `all`, because the meshes use the machines until `all` is destroyed.
    std::list<mesh_machine> machines;
    net::sim::world all{1};
};

/// Opens connections without sending anything.
net::task<> connect_silently(net::endpoint where, std::size_t count, std::vector<net::stream>* open) {
    for (std::size_t each = 0; each < count; ++each) {
        net::stream added = co_await net::connect(where);
        open->push_back(std::move(added));
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(two_nodes_that_dial_each_other_keep_one_session) {
    mesh_lab here;
    mesh_machine& one = here.add(1, {"10.0.0.2:7000"});
    mesh_machine& two = here.add(2, {"10.0.0.1:7000"});
    BOOST_TEST(here.run_until([&] { return one.is_linked(2) && two.is_linked(1); }));
    here.all.run_for(10s);
    BOOST_TEST(one.up - one.down == 1U);
    BOOST_TEST(two.up - two.down == 1U);
    // Both nodes keep the connection that was dialled by the node with the lower id.
    BOOST_TEST((one->find(2)->side() == handshake::side::dialer));
    BOOST_TEST((two->find(1)->side() == handshake::side::acceptor));
    BOOST_TEST(one->counters().refused == 0U);
    BOOST_TEST(one->targets()[0].is_linked);
    BOOST_TEST(two->targets()[0].is_linked);
}

BOOST_AUTO_TEST_CASE(a_working_session_stays_if_the_node_with_the_lower_id_dials_later) {
    mesh_lab here;
    mesh_machine& one = here.add(1);
    mesh_machine& two = here.add(2, {"10.0.0.1:7000"});
    BOOST_TEST(here.run_until([&] { return one.is_linked(2) && two.is_linked(1); }));
    one->dial("10.0.0.2:7000");
    here.all.run_for(10s);
    BOOST_TEST(one.up == 1U);
    BOOST_TEST(two.up == 1U);
    BOOST_TEST((two->find(1)->side() == handshake::side::dialer));
    BOOST_TEST(one->counters().refused == 0U);
    BOOST_TEST(one->targets()[0].is_linked);
}

BOOST_AUTO_TEST_CASE(a_peer_with_another_secret_is_refused_and_listed_in_refusals) {
    mesh_lab here;
    mesh_machine& one = here.add(1);
    mesh_machine& two = here.add(2, {"10.0.0.1:7000"});
    two.who.secret = "another secret of some length";
    here.all.run_for(10s);
    BOOST_TEST(!one.is_linked(2));
    BOOST_TEST_REQUIRE(one->refusals().size() == 1U);
    BOOST_TEST(one->refusals()[0].node == 2U);
    BOOST_TEST(one->refusals()[0].reason.contains("same secret"));
    BOOST_TEST(two->targets()[0].failure.contains("wrong proof"), two->targets()[0].failure);
    BOOST_TEST(one.up == 0U);
    BOOST_TEST(two.up == 0U);
}

BOOST_AUTO_TEST_CASE(a_peer_refused_by_the_mesh_handler_is_told_the_reason) {
    mesh_lab here;
    mesh_machine& one = here.add(1);
    one.unwanted = 2;
    const mesh_machine& two = here.add(2, {"10.0.0.1:7000"});
    BOOST_TEST(here.run_until([&] { return one.is_running() && one->refusals().size() == 1U; }));
    BOOST_TEST(here.run_until([&] { return two.down > 0 && !two.is_linked(1); }));
    const std::string failure = two->targets()[0].failure;
    BOOST_TEST(failure.contains("one node too many"), failure);
    BOOST_TEST(one.up == 0U);
    // Node 2 is removed from refusals() once it has a session.
    one.unwanted = 0;
    BOOST_TEST(here.run_until([&] { return one.is_linked(2) && two.is_linked(1); }));
    BOOST_TEST(one->refusals().empty());
}

BOOST_AUTO_TEST_CASE(silent_strangers_are_evicted_and_do_not_keep_peers_out) {
    mesh_lab here;
    mesh_machine& one = here.add(1);
    one.options.unauthenticated_max = 4;
    one.options.handshake_deadline = 1h;
    net::sim::node& crowd = here.all.add_node();
    std::vector<net::stream> open;
    here.all.run_for(1s);
    crowd.here().spawn(connect_silently(net::endpoint::parse("10.0.0.1:7000"), 10, &open));
    BOOST_TEST(here.run_until([&] { return one.is_running() && one->counters().evicted == 6U; }));
    const mesh_machine& two = here.add(3, {"10.0.0.1:7000"});
    BOOST_TEST(here.run_until([&] { return two.is_linked(1) && one.is_linked(3); }));
    BOOST_TEST(one->counters().evicted == 7U);
    open.clear();
    here.all.run_for(1s);
}

BOOST_AUTO_TEST_CASE(a_cut_link_stays_down_until_it_is_healed) {
    mesh_lab here;
    mesh_machine& one = here.add(1);
    mesh_machine& two = here.add(2, {"10.0.0.1:7000"});
    BOOST_TEST(here.run_until([&] { return one.is_linked(2) && two.is_linked(1); }));
    one.call([&] { one->cut(2); });
    here.all.run_for(10s);
    BOOST_TEST(one->is_cut(2));
    BOOST_TEST(!one.is_linked(2));
    BOOST_TEST(!two.is_linked(1));
    BOOST_TEST(one.down == 1U);
    BOOST_TEST(two->targets()[0].failure.contains("this link is cut"));
    one.call([&] { one->heal(2); });
    BOOST_TEST(here.run_until([&] { return one.is_linked(2) && two.is_linked(1); }));
}

BOOST_AUTO_TEST_CASE(all_sessions_are_reopened_when_a_node_changes_its_incarnation) {
    mesh_lab here;
    mesh_machine& one = here.add(1);
    const mesh_machine& two = here.add(2, {"10.0.0.1:7000"});
    BOOST_TEST(here.run_until([&] { return one.is_linked(2) && two.is_linked(1); }));
    one.call([&] { one->set_self({1, 5000}); });
    BOOST_TEST(here.run_until([&] {
        return one.is_linked(2) && two.is_linked(1) && two->find(1)->peer().replica.incarnation == 5000;
    }));
    BOOST_TEST(one.down == 1U);
    BOOST_TEST(two.down == 1U);
}

BOOST_AUTO_TEST_CASE(a_node_that_dials_itself_opens_no_session) {
    mesh_lab here;
    const mesh_machine& one = here.add(1, {"10.0.0.1:7000"});
    here.all.run_for(5s);
    BOOST_TEST_REQUIRE(one->targets().size() == 1U);
    BOOST_TEST(one->targets()[0].is_self);
    BOOST_TEST(one.up == 0U);
    BOOST_TEST(one->counters().refused == 0U);
    BOOST_TEST(one.fenced_by == 0U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
