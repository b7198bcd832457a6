// Later releases of a Raft state machine, whose snapshots have another format.
#include <phoenix/replication/raft/kv_store.hpp>

#include "release_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <map>
#include <memory>
#include <string>
#include <vector>

namespace phoenix::replication::agents::releases {

BOOST_AUTO_TEST_SUITE(machine_releases_test)

struct first_ledger : raft::state_machine {
    std::vector<std::byte> apply(const raft::command& /*next*/) override {
        ++sold;
        return {};
    }

    void snapshot(crdt::byte_writer& out) const override { out.write_varint(sold); }

    void restore(crdt::byte_reader& in) override { sold = in.read_varint(); }

    std::uint64_t sold = 0;
};

struct second_ledger : first_ledger {
    raft::version_range snapshot_versions() const override { return {.oldest = 1, .latest = 2}; }

    void snapshot(crdt::byte_writer& out) const override {
        out.write_varint(sold);
        if (snapshot_version() >= 2) {
            out.write_varint(refunded);
        }
    }

    void restore(crdt::byte_reader& in) override {
        sold = in.read_varint();
        refunded = snapshot_version() >= 2 ? in.read_varint() : 0;
    }

    std::uint64_t refunded = 0;
};

struct third_ledger final : second_ledger {
    raft::version_range snapshot_versions() const override { return {.oldest = 2, .latest = 2}; }
};

/// Appends a number without declaring a version, once it has sold this much.
template <std::uint64_t From>
struct careless_ledger final : first_ledger {
    void snapshot(crdt::byte_writer& out) const override {
        out.write_varint(sold);
        if (sold + 1 > From) {
            out.write_varint(0);
        }
    }

    void restore(crdt::byte_reader& in) override {
        sold = in.read_varint();
        static_cast<void>(in.read_raw(in.remaining()));
    }
};

template <class Feature>
struct feature_store final : raft::kv_store<Feature> {
    feature_store() : raft::kv_store<Feature>("features") {}

    std::vector<std::byte> apply(const raft::command& next) override {
        Feature& dark = this->edit("dark", next.index);
        dark.on = true;
        if constexpr (requires { dark.percent; }) {
            dark.percent -= static_cast<int>(next.data.size());
        }
        return {};
    }
};

struct machine_lab : release_lab {
    explicit machine_lab(bool has_disks = true) : release_lab([](schema&) {}, has_disks) {}

    template <class Machine>
    void run(const std::vector<node_id>& ids) {
        for (const node_id id : ids) {
            at(id).on_start = [this, id](replication::node& self) {
                machines[id] = std::make_shared<Machine>();
                groups.insert_or_assign(id, self.open_group("ledger", machines[id]));
            };
            deploy({id}, at(id).declare);
            propagate();
        }
    }

    void sell(int count) {
        for (; count > 0; --count) {
            BOOST_TEST_REQUIRE(to_string(await(1, groups.at(1).propose({}))) == "ok");
            world.run_for(100ms);
        }
    }

    [[nodiscard]] std::uint64_t sold(node_id id) { return static_cast<first_ledger&>(*machines.at(id)).sold; }

    [[nodiscard]] std::ptrdiff_t losses(node_id id) {
        return std::ranges::count_if(
            at(id).said, [](const std::string& each) { return each.find("cannot be trusted") != each.npos; });
    }

    std::map<node_id, std::shared_ptr<raft::state_machine>> machines;
    std::map<node_id, raft::group> groups;
};

BOOST_AUTO_TEST_CASE(raft_machine_second_release) {
    for (const bool has_disks : {true, false}) {
        machine_lab lab(has_disks);
        lab.run<first_ledger>({1, 2, 3});
        lab.bootstrap();
        lab.run<second_ledger>({3});
        lab.sell(25);
        lab.run<third_ledger>({3});
        BOOST_TEST(lab.at(3).has_said("no conversion"));
        lab.run<first_ledger>({3});
        BOOST_TEST(lab.sold(3) == 25U);
        lab.run<second_ledger>({3, 2, 1});
        BOOST_TEST(lab.machines.at(3)->snapshot_version() == 1U);
        BOOST_TEST(lab.finalize(2) == "ok");
        BOOST_TEST(lab.machines.at(3)->snapshot_version() == 2U);
        lab.run<first_ledger>({3});
        BOOST_TEST(lab.at(3).has_said("was finalized"));
        lab.run<third_ledger>({3});
        lab.sell(25);
        BOOST_TEST(lab.sold(3) == 50U);
        BOOST_TEST(lab.losses(3) == 0);
        BOOST_TEST(!lab.at(3).has_said("not compared"));
    }
}

BOOST_AUTO_TEST_CASE(a_new_group_begins_with_the_oldest_version_of_its_release) {
    machine_lab lab;
    lab.run<third_ledger>({1, 2, 3});
    lab.bootstrap();
    lab.sell(2);
    lab.run<second_ledger>({3});
    BOOST_TEST(lab.sold(3) == 2U);
    BOOST_TEST(lab.machines.at(3)->snapshot_version() == 2U);
}

BOOST_AUTO_TEST_CASE(an_undeclared_snapshot_format_is_reported_and_drops_the_data_at_most_once) {
    machine_lab lab;
    lab.run<first_ledger>({1, 2});
    lab.run<careless_ledger<0>>({3});
    lab.bootstrap();
    lab.sell(30);
    BOOST_TEST(lab.at(3).has_said("must declare a new version"));
    BOOST_TEST(lab.losses(3) == 0);
    // This change does not show in the initial state, so it looks like damage at first.
    lab.run<careless_ledger<1>>({3});
    lab.sell(80);
    BOOST_TEST(lab.losses(3) == 1);
    BOOST_TEST(says(lab.groups.at(3).status().failure, {"snapshot_versions()"}));
}

BOOST_AUTO_TEST_CASE(a_struct_in_a_kv_store_gains_a_member) {
    machine_lab lab;
    lab.run<feature_store<first::feature>>({1, 2, 3});
    lab.bootstrap();
    lab.sell(15);
    lab.run<feature_store<wider::feature>>({3});
    lab.sell(30);
    lab.run<feature_store<first::feature>>({3});
    lab.sell(30);
    BOOST_TEST(lab.losses(3) == 0);
    BOOST_TEST(lab.groups.at(3).status().failure == "");
    lab.run<feature_store<rival::feature>>({3});
    BOOST_TEST(says(lab.at(3).said.back(), {"group ledger", "percent", "priority"}));
}

BOOST_AUTO_TEST_CASE(an_old_release_refuses_a_snapshot_that_sets_an_unknown_member) {
    machine_lab lab;
    lab.run<feature_store<wider::feature>>({1, 2, 3});
    lab.bootstrap();
    BOOST_TEST(to_string(lab.await(1, lab.groups.at(1).propose(crdt::encode(1)))) == "ok");
    lab.sell(30);
    lab.run<feature_store<first::feature>>({3});
    BOOST_TEST(says(lab.groups.at(3).status().failure, {"at most 1 members"}));
    lab.run<feature_store<wider::feature>>({3});
    BOOST_TEST((lab.losses(3) == 0 && lab.groups.at(3).status().failure == ""));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::agents::releases
