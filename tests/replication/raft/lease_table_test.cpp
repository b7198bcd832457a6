#include <phoenix/replication/raft/kv_store.hpp>

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_lease_table)

namespace {

using namespace std::chrono_literals;
using keys = std::vector<std::string>;

[[nodiscard]] command at(std::uint64_t index, std::chrono::microseconds time) {
    return {log_index(index), time, {}};
}

} // namespace

BOOST_AUTO_TEST_CASE(a_lease_holds_its_keys_as_long_as_it_is_renewed) {
    lease_table leases;
    const lease_id ann = leases.grant(at(1, 0s), 5s);
    leases.acquire(at(2, 1s), ann, "printer");
    leases.acquire(at(3, 1s), ann, "scanner");
    BOOST_TEST(leases.renew(at(4, 4s), ann));
    BOOST_TEST((leases.next_deadline() == 9s));
    BOOST_TEST(leases.expire(9s - 1us).empty());
    BOOST_TEST(leases.expire(9s) == (keys{"printer", "scanner"}));
    BOOST_TEST(!leases.holder("printer"));
    BOOST_TEST(!leases.renew(at(5, 9s), ann));
    BOOST_TEST(!leases.acquire(at(6, 9s), ann, "printer"));
    BOOST_TEST(!leases.next_deadline());
}

BOOST_AUTO_TEST_CASE(a_key_has_one_holder_and_each_new_one_gets_a_higher_fencing_number) {
    lease_table leases;
    const lease_id ann = leases.grant(at(1, 0s), 5s);
    const lease_id bob = leases.grant(at(1, 0s), 5s);
    BOOST_TEST((leases.acquire(at(2, 0s), ann, "printer") == log_index(2)));
    BOOST_TEST((leases.acquire(at(3, 0s), ann, "printer") == log_index(2)));
    BOOST_TEST(!leases.acquire(at(4, 0s), bob, "printer"));
    BOOST_TEST(!leases.release(bob, "printer"));
    BOOST_TEST(leases.release(ann, "printer"));
    BOOST_TEST((leases.acquire(at(7, 0s), bob, "printer") == log_index(7)));
    // The end of the former holder's lease does not free the key.
    BOOST_TEST(leases.revoke(ann).empty());
    BOOST_TEST((leases.holder("printer")->lease == bob));
}

BOOST_AUTO_TEST_CASE(a_snapshot_keeps_holders_deadlines_and_used_ids) {
    lease_table leases;
    const lease_id ann = leases.grant(at(1, 1s), 5s);
    const lease_id gone = leases.grant(at(2, 1s), std::chrono::microseconds::max());
    leases.acquire(at(3, 1s), ann, "printer");
    BOOST_TEST((leases.next_deadline() == 6s));
    leases.revoke(gone);
    crdt::byte_writer out;
    leases.snapshot(out);
    lease_table copy;
    crdt::byte_reader in(out.bytes());
    copy.restore(in);
    BOOST_TEST(copy.holder("printer")->fencing_number.value == 3U);
    BOOST_TEST((copy.grant(at(4, 2s), 10s) > gone));
    BOOST_TEST(copy.expire(6s) == keys{"printer"});
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
