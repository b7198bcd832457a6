// A ready node never shows a part of a node::batch(). blocks_test.cpp follows the single frames.
#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/replication/accept_clients.hpp>
#include <phoenix/replication/backup.hpp>
#include <phoenix/replication/client.hpp>
#include <phoenix/replication/status.hpp>

#include "../../support/test_cluster.hpp"
#include "sim_client.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <functional>
#include <random>
#include <string>
#include <utility>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(whole_batches_test)

namespace {

using namespace std::chrono_literals;
using net::sim::ending;
using page_text = crdt::lww_register<std::string>;

/// Three nodes with disks. Node 1 writes the same text to both pages of a pair, and node 3 is watched after each event.
class paired_pages : public test_cluster {
public:
    static constexpr std::size_t pairs = 60;
    static constexpr std::size_t page_bytes = 1000;
    /// Limits for one step that are above and below the size of all pages.
    static constexpr std::size_t plenty = 8 * pairs * page_bytes;
    static constexpr std::size_t too_little = pairs * page_bytes / 2;

    explicit paired_pages(std::size_t atomic_bytes_max, std::size_t log_bytes = 32UL * 1024)
        : test_cluster(1, slow_links()) {
        for (test_node& each : add_mesh(3)) {
            each.options.directory = "/data";
            each.options.tuning.durability.journal.segment_bytes = 64UL * 1024;
            each.options.tuning.durability.snapshot_after_bytes = 256UL * 1024;
            each.options.tuning.store.key_bytes_max = 64;
            auto& delta = each.options.tuning.delta;
            delta.frames.key_bytes_max = 64;
            delta.frames.frame_bytes_max = 32U * 1024;
            delta.filled_frame_bytes = 4096;
            delta.transfer_window_bytes = 8192;
            delta.buffer_bytes_max = delta.buffer_bytes_kept = log_bytes;
            delta.atomic_batch_bytes_max = atomic_bytes_max;
            each.types.add<page_text>("page");
        }
        settle();
        for (std::size_t page = 0; page < 2 * pairs; ++page) {
            set(page, "");
        }
        settle();
    }

    void write_pair(bool is_batch = true) {
        std::string text(page_bytes, ' ');
        std::ranges::generate(text, [this] { return static_cast<char>(random_()); });
        const std::size_t pair = writes_++ * 7 % pairs;
        const auto write = [&] {
            set(pair, text);
            set(2 * pairs - 1 - pair, text);
        };
        is_batch ? at(1)->batch(write) : write();
    }

    /// Changes all pages while node 3 is cut off, which then needs a state transfer.
    void leave_behind(bool is_batch = true) {
        partition({3});
        await([this] { return at(3).links() == 0; });
        for (std::size_t pair = 0; pair < pairs; ++pair) {
            write_pair(is_batch);
            world.run_for(20ms);
        }
    }

    void fill_until_snapshot(std::size_t id) {
        const auto snapshots = [&] {
            return at(id)->status().durability->snapshots;
        };
        for (const std::uint64_t before = snapshots(); snapshots() == before; watch(50ms)) {
            BOOST_TEST_REQUIRE((world.elapsed() < 10min));
            at(id)->open<page_text>("filler").update(
                [&](auto held) { held.set(std::string(8000, 'x'), at(id)->stamp()); });
        }
    }

    [[nodiscard]] bool is_whole(std::size_t id) const {
        for (std::size_t pair = 0; pair < pairs; ++pair) {
            if (get(id, pair) != get(id, 2 * pairs - 1 - pair)) {
                return false;
            }
        }
        return true;
    }

    [[nodiscard]] bool is_ready() const { return at(3).has_objects() && !at(3)->is_loading(); }

    [[nodiscard]] std::uint64_t transfers() const {
        return at(3)->status(status_scope::brief).delta.transfers_joined;
    }

    /// Lets time pass, and checks node 3 after each event. Returns true as soon as `is_done` does.
    bool watch(net::nanoseconds length, const std::function<bool()>& is_done = [] { return false; }) {
        return world.run_until(
            [&] {
                was_unready = was_unready || !is_ready();
                const std::uint64_t changes = is_ready() ? detail::node_access::objects(*at(3)).changes() : 0;
                if (std::exchange(checked_, changes) != changes && changes != 0) {
                    BOOST_TEST_REQUIRE(is_whole(3));
                }
                return is_done();
            },
            length);
    }

    /// Like watch(), while node 1 writes a pair every 20 ms.
    void watch_under_load(const std::function<bool()>& is_done) {
        for (int left = 2000; !watch(20ms, is_done); --left) {
            BOOST_TEST_REQUIRE(left > 0);
            write_pair();
        }
    }

    void watch_until_torn() {
        BOOST_TEST_REQUIRE(watch(1min, [this] { return !is_whole(3); }));
        BOOST_TEST_REQUIRE(!is_ready());
    }

    bool was_unready = false;

private:
    [[nodiscard]] static net::sim::plan slow_links() {
        net::sim::plan plan;
        plan.latency = 2ms;
        plan.tail_rate = 0;
        plan.bytes_per_second = 400'000;
        return plan;
    }

    void set(std::size_t page, const std::string& text) const {
        at(1)->open<page_text>(std::to_string(page)).update([&](auto held) {
            held.set(text, at(1)->stamp());
        });
    }

    [[nodiscard]] std::string get(std::size_t id, std::size_t page) const {
        const auto held = at(id)->open<page_text>(std::to_string(page));
        return held->value().value_or("");
    }

    std::minstd_rand random_;
    std::size_t writes_ = 0;
    /// The number of the last change that watch() has checked; 0 while the node is not ready.
    std::uint64_t checked_ = 0;
};

/// One node that changes all pages in each batch. They fill many frames of a client, and many chunks of a backup.
struct rewritten_pages : test_cluster {
    static constexpr std::size_t pages = 300;

    rewritten_pages() {
        test_node& only = add_mesh(1).front();
        only.options.members = {1};
        only.options.directory = "/data";
        only.types = types();
        only.on_start = accept_client_reads;
        settle();
        rewrite();
    }

    [[nodiscard]] static type_registry types() {
        type_registry made;
        made.add<value<std::string>>("page");
        return made;
    }

    /// Every second batch removes the first page.
    void rewrite() {
        const std::string text(2000, static_cast<char>('a' + ++edition % 26));
        at(1)->batch([&] {
            for (std::size_t page = 0; page < pages; ++page) {
                at(1)->open<value<std::string>>(std::to_string(page)).update([&](auto held) {
                    page == 0 && text[0] % 2 == 0 ? held.clear() : held.set(text);
                });
            }
        });
    }

    /// Returns the letter of all pages.
    template <class Reader>
    static char expect_whole(Reader& reader) {
        const auto letter = [&](std::size_t page) {
            return reader.template open<value<std::string>>(std::to_string(page))->get_or("-")[0];
        };
        const char last = letter(pages - 1);
        BOOST_TEST_REQUIRE(letter(1) == last);
        BOOST_TEST_REQUIRE(letter(0) == (last % 2 == 0 ? '-' : last));
        return last;
    }

    int edition = 0;
};

} // namespace

BOOST_AUTO_TEST_CASE(the_copy_of_a_client_has_whole_batches) {
    rewritten_pages all;
    sim_client reader(all.world, all.types());
    reader.catch_up();
    for (int round = 0; round < 5; ++round) {
        all.rewrite();
        all.await([&] { return all.expect_whole(*reader) == 'a' + all.edition; });
        BOOST_TEST(reader->status().is_current);
    }
}

BOOST_AUTO_TEST_CASE(a_batch_does_not_hold_up_the_client_of_a_keyspace) {
    rewritten_pages all;
    const keyspace& space = all[1]->open_keyspace({.name = "space", .shards = 1, .factor = 1});
    accept_client_writes<value<std::string>>(*all[1], space);
    all.settle();
    client_options options = sim_client::lab_options();
    options.keyspace = "space";
    options.prefixes = {""};
    sim_client reader(all.world, all.types(), options);
    reader.catch_up();
    all.rewrite();
    all.world.run_for(5s);
    BOOST_TEST(reader->status().is_current);
}

BOOST_AUTO_TEST_CASE(a_backup_has_whole_batches) {
    for (const auto pause : {100us, 300us, 1000us}) {
        rewritten_pages all;
        const auto written = all.spawn(all[1], write_backup(*all[1], "/backup"));
        for (int left = 1000; !written->has_value(); all.world.run_for(pause)) {
            BOOST_TEST_REQUIRE(--left > 0);
            all.rewrite();
        }
        all[1].options.directory = "/restored";
        all[1].options.restore_from = "/backup";
        all.restart(all[1], ending::stopped);
        all.world.run_for(1s);
        all.settle();
        BOOST_TEST(all.expect_whole(*all[1]) != '-');
    }
}

BOOST_AUTO_TEST_CASE(a_ready_node_shows_whole_batches_throughout_a_state_transfer) {
    paired_pages cluster(paired_pages::plenty);
    cluster.leave_behind();
    const std::uint64_t before = cluster.transfers();
    cluster.heal();
    cluster.watch_under_load([&] { return cluster.transfers() > before; });
    cluster.watch(2s);
    BOOST_TEST(!cluster.was_unready);
}

BOOST_AUTO_TEST_CASE(a_node_is_not_ready_until_it_has_all_of_a_large_transfer) {
    paired_pages cluster(paired_pages::too_little);
    cluster.leave_behind();
    cluster.heal();
    test_node& late = cluster[3];
    cluster.watch_under_load([&] { return !cluster.is_ready(); });
    BOOST_TEST(to_string(readiness_probe(late.machine().here(), *late).check()) ==
               "loading: it may have only a part of a node::batch(), and waits for the rest");
    auto hits = late->open<crdt::grow_counter>("hits");
    hits.update([](auto counter) { counter.increment(); });
    cluster.watch_under_load([&] { return cluster.is_ready(); });
    cluster.watch(2s);
    BOOST_TEST(cluster[1]->open<crdt::grow_counter>("hits")->value() == 1U);
}

BOOST_AUTO_TEST_CASE(another_peer_completes_the_batches_of_a_sender_that_has_died) {
    paired_pages cluster(paired_pages::too_little);
    cluster.leave_behind();
    cluster.heal();
    cluster.watch_until_torn();
    const std::size_t sender = cluster[1].has_said("sending a state transfer to node 3") ? 1 : 2;
    cluster.world.kill(cluster.machine(sender));
    cluster.await(cluster[3], cluster[3]->caught_up(), 20s);
    BOOST_TEST(cluster.is_ready());
    BOOST_TEST(cluster.is_whole(3));
}

BOOST_AUTO_TEST_CASE(
    a_batch_that_is_too_large_for_one_step_keeps_its_receivers_unready_even_after_a_restart) {
    paired_pages cluster(paired_pages::too_little, paired_pages::plenty);
    cluster[1]->batch([&] {
        for (std::size_t pair = 0; pair < paired_pages::pairs; ++pair) {
            cluster.write_pair(false);
        }
    });
    cluster.watch_until_torn();
    cluster.partition({3});
    cluster.watch(2s); // the journal gets the first part
    cluster.restart(cluster[3]);
    cluster.watch(2min);
    BOOST_TEST(!cluster.is_whole(3));
    cluster.heal();
    BOOST_TEST(cluster.watch(1min, [&] { return cluster.is_ready(); }));
}

BOOST_AUTO_TEST_CASE(a_snapshot_of_a_broken_transfer_does_not_make_a_node_ready) {
    paired_pages cluster(paired_pages::too_little);
    cluster.leave_behind();
    cluster.heal();
    cluster.watch_until_torn();
    cluster.partition({3});
    cluster.watch(30s);
    cluster.fill_until_snapshot(3);
    cluster.restart(cluster[3]);
    cluster.watch(2min);
    BOOST_TEST(!cluster.is_whole(3));
    cluster.heal();
    BOOST_TEST(cluster.watch(1min, [&] { return cluster.is_ready(); }));
}

BOOST_AUTO_TEST_CASE(a_program_without_batches_stays_ready_even_if_the_sender_has_read_a_snapshot) {
    paired_pages cluster(paired_pages::too_little);
    cluster.leave_behind(false);
    for (const std::size_t id : {1U, 2U}) {
        cluster.fill_until_snapshot(id);
        cluster.restart(cluster[id], ending::stopped);
        cluster.world.run_for(15s);
    }
    const std::uint64_t before = cluster.transfers();
    cluster.heal();
    cluster.await([&] { return cluster.transfers() > before || !cluster.is_ready(); });
    BOOST_TEST(cluster.is_ready());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
