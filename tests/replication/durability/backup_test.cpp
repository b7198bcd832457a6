// Backups of a directory, its inspection, and the repair of damaged files.
#include <phoenix/crdt/grow_counter.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/core/error.hpp>
#include <phoenix/replication/durability/backup.hpp>
#include <phoenix/replication/durability/data_directory.hpp>
#include <phoenix/replication/durability/inspection.hpp>
#include <phoenix/replication/journal/segment.hpp>
#include <phoenix/replication/node.hpp>

#include "../../net/temporary_folder.hpp"
#include "cancellation.hpp"

#include <boost/test/unit_test.hpp>

#include <cstdint>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>
#include <system_error>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(backup_test)

namespace {

[[nodiscard]] std::string make_folder(const net::testing::temporary_folder& in, const std::string& name) {
    std::filesystem::create_directory(in / name);
    return in / name;
}

net::task<> add_hits(node* self, std::uint64_t hits, std::uint64_t* counted) {
    // Each change is a batch of its own.
    for (std::uint64_t hit = 0; hit < hits; ++hit) {
        self->open<crdt::grow_counter>("hits").change(
            [](auto& counter, auto& here) { return counter.increment(here); });
        co_await self->until_durable();
    }
    *counted = self->open<crdt::grow_counter>("hits")->value();
}

/// Runs a node that counts hits. Returns the total that it then has.
std::uint64_t count_hits(const std::string& directory, std::uint64_t hits) {
    net::loop here;
    node_options how;
    how.id = 1;
    how.cluster = "lab";
    how.secret = "a secret of some length";
    how.directory = directory;
    how.durability.journal.segment_bytes = 65'536;
    type_registry types;
    types.add<crdt::grow_counter>("counter");
    node self(here, std::move(types), how);
    std::uint64_t counted = 0;
    here.run(net::when_any(self.run(), add_hits(&self, hits, &counted)));
    return counted;
}

/// Overwrites some bytes of a file.
void damage(const std::string& path, std::size_t at) {
    std::fstream file(path, std::ios::in | std::ios::out | std::ios::binary);
    file.seekp(static_cast<std::streamoff>(at));
    file.write("damage", 6);
}

directory_report inspect(const std::string& directory) {
    net::loop here;
    return here.run(inspect_directory(directory, [](const record&) {}));
}

} // namespace

BOOST_AUTO_TEST_CASE(a_backup_can_be_restored_and_the_copy_gets_an_identity_of_its_own) {
    const net::testing::temporary_folder here;
    const std::string original = make_folder(here, "original");
    const std::string copy = make_folder(here, "copy");
    BOOST_TEST(count_hits(original, 3) == 3U);
    net::loop loop;
    BOOST_TEST(loop.run(write_backup(original, here / "backup")).records > 3U);
    loop.run(restore_backup(here / "backup", copy));
    BOOST_TEST(inspect(copy).journal.owner.cluster == inspect(original).journal.owner.cluster);
    const std::uint64_t before = inspect(copy).journal.owner.incarnation;
    BOOST_TEST(count_hits(copy, 1) == 4U);
    BOOST_TEST(inspect(copy).journal.owner.incarnation > before);
    BOOST_CHECK_EXCEPTION(loop.run(restore_backup(here / "backup", copy)), std::system_error,
                          [](const auto& e) { return e.code() == std::errc::directory_not_empty; });
    std::filesystem::resize_file(here / "backup", std::filesystem::file_size(here / "backup") - 100);
    const std::string incomplete = make_folder(here, "incomplete");
    BOOST_CHECK_EXCEPTION(loop.run(restore_backup(here / "backup", incomplete)), std::system_error,
                          [](const auto& e) { return e.code() == errc::unreadable_data; });
}

BOOST_AUTO_TEST_CASE(a_failed_backup_leaves_no_file) {
    const net::testing::temporary_folder here;
    const std::string empty = make_folder(here, "empty");
    net::loop loop;
    BOOST_CHECK_EXCEPTION(loop.run(write_backup(empty, here / "backup")), std::system_error,
                          [](const auto& e) { return e.code() == errc::unreadable_data; });
    BOOST_TEST(!std::filesystem::exists(here / "backup.new"));
}

BOOST_AUTO_TEST_CASE(a_cancelled_backup_or_restore_leaves_no_unfinished_file) {
    const net::testing::temporary_folder here;
    const std::string original = make_folder(here, "original");
    const std::string copy = make_folder(here, "copy");
    count_hits(original, 3);
    net::loop loop;
    loop.run(cancel_once_it_exists(write_backup(original, here / "backup"), here / "backup.new"));
    BOOST_TEST(!std::filesystem::exists(here / "backup.new"));

    loop.run(write_backup(original, here / "backup"));
    loop.run(cancel_once_it_exists(restore_backup(here / "backup", copy), copy + "/restoring-snapshot"));
    BOOST_TEST(!std::filesystem::exists(copy + "/restoring-snapshot"));
}

BOOST_AUTO_TEST_CASE(a_directory_belongs_to_one_process) {
    const net::testing::temporary_folder here;
    const std::string folder = make_folder(here, "node");
    net::loop loop;
    net::file_options how;
    how.access = net::file_access::read_write;
    how.creation = net::file_creation::if_missing;
    net::file lock = loop.run(net::file::open(folder + "/lock", how));
    BOOST_TEST(lock.try_lock());
    BOOST_CHECK_EXCEPTION(count_hits(folder, 1), std::system_error,
                          [](const auto& e) { return e.code() == errc::storage_in_use; });
}

BOOST_AUTO_TEST_CASE(a_repair_drops_only_the_damaged_record) {
    const net::testing::temporary_folder here;
    const std::string folder = make_folder(here, "node");
    BOOST_TEST(count_hits(folder, 5) == 5U);
    constexpr std::size_t middle = 700;
    damage(folder + "/segment-1", middle);
    BOOST_TEST(!inspect(folder).is_intact());
    BOOST_CHECK_EXCEPTION(count_hits(folder, 1), std::system_error,
                          [](const auto& e) { return e.code() == errc::unreadable_data; });
    net::loop loop;
    BOOST_TEST(!loop.run(repair_directory(folder)).is_intact());
    BOOST_TEST(inspect(folder).is_intact());
    // Each record contains the total, so the loss of an earlier record does not change the result.
    BOOST_TEST(count_hits(folder, 1) == 6U);
}

BOOST_AUTO_TEST_CASE(damage_to_the_last_changes_is_noticed_after_a_clean_stop) {
    const net::testing::temporary_folder here;
    const std::string folder = make_folder(here, "node");
    BOOST_TEST(count_hits(folder, 5) == 5U);
    BOOST_TEST(inspect(folder).is_intact());
    std::ifstream file(folder + "/segment-1", std::ios::binary);
    const std::string content(std::istreambuf_iterator<char>(file), {});
    // Damage the last change. It is followed by a record without payload.
    damage(folder + "/segment-1", content.find_last_not_of('\0') - 2 * record_header_bytes);
    BOOST_TEST(!inspect(folder).is_intact());
}

BOOST_AUTO_TEST_CASE(a_repair_keeps_the_objects_behind_a_damaged_part_of_a_snapshot) {
    const net::testing::temporary_folder here;
    const std::string folder = make_folder(here, "node");
    net::loop loop;
    type_registry types;
    types.add<crdt::grow_counter>("counter");
    object_store objects(types, {1, 7});
    constexpr std::size_t count = 10'000;
    for (std::size_t index = 0; index < count; ++index) {
        objects.change<crdt::grow_counter>("counter " + std::to_string(index),
                                           [](auto& counter, auto& self) { return counter.increment(self); });
    }
    snapshot_head head{.id = 1, .next_record = 1, .owner = {0, 1, 7}};
    const snapshot_gate gate = []() -> net::task<crdt::version_vector> {
        co_return crdt::version_vector();
    };
    loop.run(write_snapshot(snapshot_path(folder, 1), head, {}, objects, {}, gate));
    const directory_report before = inspect(folder);
    BOOST_TEST(before.is_intact());
    BOOST_TEST(before.objects == count);
    constexpr std::size_t middle = 100'000;
    damage(snapshot_path(folder, 1), middle);
    BOOST_TEST(!loop.run(repair_directory(folder)).is_intact());
    const directory_report after = inspect(folder);
    BOOST_TEST(after.is_intact());
    BOOST_TEST(after.objects > count / 2);
    BOOST_TEST(after.objects < count);
    BOOST_TEST(count_hits(folder, 1) == 1U);
}

BOOST_AUTO_TEST_CASE(a_repair_sets_a_segment_aside_if_nothing_in_it_can_be_read) {
    const net::testing::temporary_folder here;
    const std::string folder = make_folder(here, "node");
    BOOST_TEST(count_hits(folder, 5) == 5U);
    const std::string segment = folder + "/segment-1";
    {
        // Overwrite the whole segment, except for the bytes at the end of its first record that mark it complete.
        std::fstream file(segment, std::ios::in | std::ios::out | std::ios::binary);
        file << std::string(segment_begin_bytes - sizeof(std::uint64_t), 'x');
        file.seekp(segment_begin_bytes);
        file << std::string(std::filesystem::file_size(segment) - segment_begin_bytes, 'x');
    }
    BOOST_TEST(!inspect(folder).is_intact());
    net::loop loop;
    BOOST_TEST(!loop.run(repair_directory(folder)).is_intact());
    BOOST_TEST(inspect(folder).is_intact());
    BOOST_TEST(std::filesystem::exists(folder + "/damaged-segment-1"));
    BOOST_TEST(count_hits(folder, 1) == 1U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
