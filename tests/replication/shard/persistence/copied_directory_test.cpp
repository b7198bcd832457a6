// Starts nodes on copies of a data directory. Only real files can be told from their copies.
#include <phoenix/crdt/grow_counter.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/detail/storage/journal_reader.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/node.hpp>

#include "../../../net/temporary_folder.hpp"
#include "../../shared_types.hpp"
#include "raft/kv/kv_machine.hpp"
#include "shard/persistence/manifest.hpp"
#include "shard/persistence/snapshot.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <system_error>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(copied_directory_test)

namespace {

struct start_report {
    /// The number of starts that the data has seen.
    std::uint64_t starts = 0;
    std::uint64_t disk = 0;
    std::uint64_t group = 0;
    bool has_missed_stamp = false;
};

net::task<> count_start(node* started, raft::group group, start_report* report) {
    co_await started->until_directory_read();
    auto starts = started->open<crdt::grow_counter>("starts");
    starts.update([](auto& counter, auto& here) { return counter.increment(here); });
    co_await or_throw(started->until_durable());
    if (starts->value() == 1) {
        co_await group.force_bootstrap();
    }
    co_await or_throw(group.catch_up());
    *report = {starts->value(), group.status().self.disk, group.status().members.cluster_id};
    // A separated node writes its first snapshot in the background.
    while (started->admin().options().cluster == "trial") {
        const std::optional<snapshot_head> head =
            co_await find_snapshot(started->admin().options().directory);
        if (head) {
            break;
        }
        co_await net::sleep_for(std::chrono::milliseconds(1));
    }
}

start_report start_on(const std::string& directory, const std::string& cluster,
                      copied_data on_copy = copied_data::refuse) {
    bool has_missed_stamp = false;
    net::loop_options logging;
    logging.log.sink = [&has_missed_stamp](const net::log_record& each) {
        has_missed_stamp = has_missed_stamp || each.message.contains("/stamp is missing");
    };
    net::loop here(logging);
    node_options options;
    options.id = 1;
    options.cluster = cluster;
    options.secret = "a secret of some length";
    options.directory = directory;
    options.on_copy = on_copy;
    type_registry types;
    types.add<crdt::grow_counter>("counter");
    node started(here, std::move(types), options);
    const raft::group group = started.open_group("map", std::make_shared<raft::kv_machine>());
    start_report report;
    here.run(net::when_any(started.run(), count_start(&started, group, &report)));
    report.has_missed_stamp = has_missed_stamp;
    return report;
}

[[nodiscard]] auto refusal_with(const char* text) {
    return [text](const std::system_error& e) {
        return e.code() == errc::invalid_options && std::string(e.what()).contains(text);
    };
}

struct original_and_copy {
    original_and_copy() {
        std::filesystem::create_directory(original);
        first = start_on(original, "lab");
        std::filesystem::copy(original, copy, std::filesystem::copy_options::recursive);
    }

    const net::testing::temporary_folder folder;
    const std::string original = folder / "original";
    const std::string copy = folder / "copy";
    start_report first;
};

} // namespace

BOOST_FIXTURE_TEST_CASE(a_copy_starts_only_as_the_moved_node_and_then_keeps_its_vote, original_and_copy) {
    BOOST_CHECK_EXCEPTION(start_on(copy, "lab"), std::system_error, refusal_with("is a copy"));
    const start_report moved = start_on(copy, "lab", copied_data::moved);
    BOOST_TEST(moved.disk == first.disk);
    BOOST_TEST(moved.group == first.group);
    BOOST_TEST(start_on(copy, "lab").starts == 3U);
}

BOOST_FIXTURE_TEST_CASE(a_separate_cluster_needs_a_new_name_and_keeps_it, original_and_copy) {
    BOOST_CHECK_EXCEPTION(start_on(copy, "lab", copied_data::separate), std::system_error,
                          refusal_with("a new name"));
    const start_report separate = start_on(copy, "trial", copied_data::separate);
    BOOST_TEST(separate.starts == 2U);
    BOOST_TEST(separate.group != first.group);
    BOOST_CHECK_EXCEPTION(start_on(copy, "lab"), std::system_error, refusal_with("another cluster"));
    BOOST_TEST(start_on(copy, "trial", copied_data::separate).group == separate.group);

    net::loop here;
    const journal_content before = here.run(read_journal(original, 1, [](const record&) {}));
    const std::optional<snapshot_head> head = here.run(find_snapshot(copy));
    BOOST_TEST(before.owner.cluster != 0U);
    BOOST_TEST(head.value().owner.cluster != before.owner.cluster);
}

BOOST_FIXTURE_TEST_CASE(only_a_separation_forgets_the_keepers_on_other_nodes, original_and_copy) {
    net::loop here;
    const shard_id shard{7, 4, 0};
    const whole_mark_map own{{{shard, node_id(1)}, {1, 1}}};
    whole_mark_map all = own;
    all[{shard, node_id(2)}] = {1, 1};
    const auto marks_after_start = [&](const std::string& directory, copied_data on_copy) {
        manifest stored = here.run(read_manifest(directory));
        stored.whole_marks = all;
        here.run(write_manifest(directory, stored.encode()));
        start_on(directory, "trial", on_copy);
        return here.run(read_manifest(directory)).whole_marks;
    };
    BOOST_TEST((marks_after_start(copy, copied_data::separate) == own));
    // From here on, node 2 is a member of the new cluster.
    BOOST_TEST((marks_after_start(copy, copied_data::separate) == all));
    const std::string moved = folder / "moved";
    std::filesystem::copy(copy, moved, std::filesystem::copy_options::recursive);
    BOOST_TEST((marks_after_start(moved, copied_data::moved) == all));
}

BOOST_FIXTURE_TEST_CASE(the_option_has_no_effect_on_an_original, original_and_copy) {
    BOOST_CHECK_EXCEPTION(start_on(original, "trial", copied_data::separate), std::system_error,
                          refusal_with("another cluster"));
    BOOST_TEST(start_on(original, "lab", copied_data::separate).group == first.group);
    const std::string renamed = folder / "renamed";
    std::filesystem::rename(original, renamed);
    BOOST_TEST(start_on(renamed, "lab").disk == first.disk);
}

BOOST_FIXTURE_TEST_CASE(a_missing_stamp_beside_data_is_logged_once, original_and_copy) {
    BOOST_TEST(!first.has_missed_stamp);
    std::filesystem::remove(original + "/stamp");
    BOOST_TEST(start_on(original, "lab").has_missed_stamp);
    BOOST_TEST(!start_on(original, "lab").has_missed_stamp);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
