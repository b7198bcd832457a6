// The inspection of a directory, and the repair of damaged files.
#include <phoenix/codec/crc32c.hpp>
#include <phoenix/crdt/grow_counter.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/detail/storage/data_directory.hpp>
#include <phoenix/replication/detail/storage/segment.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/inspection.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/state_compression.hpp>

#include "../../../net/temporary_folder.hpp"
#include "../../shared_types.hpp"
#include "shard/persistence/snapshot.hpp"
#include "shard/replicator/replicator.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <random>
#include <string>
#include <system_error>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(inspection_test)

namespace {

[[nodiscard]] std::string make_folder(const net::testing::temporary_folder& in, const std::string& name) {
    std::filesystem::create_directory(in / name);
    return in / name;
}

net::task<> add_hits(node* self, std::uint64_t hits, bool waits, std::uint64_t* counted) {
    if (hits == 0 && !waits) {
        co_return; // stops the node while it reads its directory
    }
    co_await self->until_directory_read();
    // Each change is a batch of its own.
    for (std::uint64_t hit = 0; hit < hits; ++hit) {
        self->open<crdt::grow_counter>("hits").update(
            [](auto& counter, auto& here) { return counter.increment(here); });
        if (waits) {
            co_await or_throw(self->until_durable());
        }
    }
    *counted = self->open<crdt::grow_counter>("hits")->value();
}

/// Runs a node that counts hits. Returns the total that it then has.
std::uint64_t count_hits(const std::string& directory, std::uint64_t hits, bool waits = true) {
    net::loop here;
    node_options options;
    options.id = 1;
    options.cluster = "lab";
    options.secret = "a secret of some length";
    options.directory = directory;
    options.tuning.durability.journal.segment_bytes = 65'536;
    options.tuning.durability.snapshot_after_bytes = 65'536;
    type_registry types;
    types.add<crdt::grow_counter>("counter");
    node self(here, std::move(types), options);
    std::uint64_t counted = 0;
    here.run(net::when_any(self.run(), add_hits(&self, hits, waits, &counted)));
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

/// Writes the snapshot with the id 1.
snapshot_head write_store(const std::string& directory, object_store& objects, codec::compression algorithm) {
    const snapshot_head head{.id = 1, .next_record = 1, .owner = {0, 1, 7}};
    const snapshot_gate gate = []() -> net::task<batch_vector> {
        co_return batch_vector();
    };
    member_list members(1);
    replicator delta(objects, members);
    net::loop loop;
    return loop.run(
        write_snapshot(snapshot_path(directory, 1), head, {}, objects, delta.marks(), {}, algorithm, gate));
}

snapshot_head write_counters(const std::string& directory, std::size_t count,
                             codec::compression algorithm = codec::compression::zlib) {
    type_registry types;
    types.add<crdt::grow_counter>("counter");
    object_store objects(types, {1, 7});
    for (std::size_t index = 0; index < count; ++index) {
        objects.change<crdt::grow_counter>("counter " + std::to_string(index),
                                           [](auto& counter, auto& self) { return counter.increment(self); });
    }
    return write_store(directory, objects, algorithm);
}

[[nodiscard]] std::string file_content(const std::string& path) {
    std::ifstream file(path, std::ios::binary);
    std::string content(std::filesystem::file_size(path), '\0');
    file.read(content.data(), static_cast<std::streamsize>(content.size()));
    return content;
}

/// Changes the payload of the record at `offset`, and corrects the record's checksums.
void rewrite_record(const std::string& path, std::size_t offset, void (*change)(std::vector<std::byte>&)) {
    std::string content = file_content(path);
    const record found = read_record(std::as_bytes(std::span(content)), offset).value();
    std::vector<std::byte> payload(found.payload.begin(), found.payload.end());
    change(payload);
    std::vector<std::byte> encoded;
    append_record(encoded, found, std::array{std::span<const std::byte>(payload)});
    std::memcpy(&content.at(offset), encoded.data(), encoded.size());
    std::ofstream(path, std::ios::binary) << content;
}

/// Changes a record in a snapshot. Checks that all readers refuse it, and change no file.
void expect_unsupported(std::size_t offset, void (*change)(std::vector<std::byte>&),
                        const std::string& reason) {
    const net::testing::temporary_folder here;
    const std::string folder = make_folder(here, "node");
    write_counters(folder, 100);
    count_hits(folder, 1);
    net::loop loop;
    rewrite_record(snapshot_path(folder, 1), offset, change);
    const auto all_files = [&] {
        std::map<std::string, std::string> files;
        for (const auto& each : std::filesystem::recursive_directory_iterator(here / ".")) {
            files[each.path()] = each.is_directory() ? "" : file_content(each.path());
        }
        return files;
    };
    const auto before = all_files();
    const auto is_refusal = [&](const std::system_error& e) {
        return e.code() == errc::unsupported_format && std::string(e.what()).contains(reason);
    };
    BOOST_CHECK_EXCEPTION(count_hits(folder, 1), std::system_error, is_refusal);
    BOOST_CHECK_EXCEPTION(loop.run(repair_directory(folder)), std::system_error, is_refusal);
    BOOST_TEST((all_files() == before));
}

} // namespace

BOOST_AUTO_TEST_CASE(a_crdt_is_compressed_and_restored) {
    using names = crdt::or_set<std::string>;
    names state;
    for (int index = 0; index < 200; ++index) {
        state.add({1, 1}, "a long name with the number " + std::to_string(index));
    }
    const std::size_t size = crdt::encode(state).size();
    BOOST_TEST(replication::compress_state(state, codec::compression::none).size() > size);
    const std::vector<std::byte> compressed = compress_state(state);
    BOOST_TEST(compressed.size() < size / 3);
    BOOST_TEST((decompress_state<names>(compressed, size) == state));
    BOOST_CHECK_THROW(static_cast<void>(decompress_state<names>(compressed, size - 1)), std::system_error);
}

BOOST_AUTO_TEST_CASE(a_snapshot_can_have_any_algorithm) {
    using enum codec::compression;
    for (const codec::compression algorithm : {zlib, none, lz4, snappy, zstd}) {
        if (!codec::is_available(algorithm)) {
            continue;
        }
        const net::testing::temporary_folder here;
        const std::string folder = make_folder(here, "node");
        const snapshot_head head = write_counters(folder, 500, algorithm);
        BOOST_TEST((head.bytes < head.raw_bytes * 3 / 4) == (algorithm != none));
        BOOST_TEST(inspect(folder).objects == 500U);
        count_hits(folder, 2);
        BOOST_TEST(count_hits(folder, 1) == 3U);
    }
}

BOOST_AUTO_TEST_CASE(snapshots_of_an_older_format_are_refused_untouched) {
    const auto make_older = [](std::vector<std::byte>& head) {
        head.at(0) = std::byte{3};
        head.resize(48); // its size in that format
    };
    expect_unsupported(0, make_older, "found 3");
}

BOOST_AUTO_TEST_CASE(a_missing_algorithm_is_not_mistaken_for_damage) {
    const auto use_unknown_algorithm = [](std::vector<std::byte>& state) {
        state.at(4) = std::byte{9};
        const std::uint32_t checksum = codec::crc32c(std::span(state).first(state.size() - 4));
        std::memcpy(&state.at(state.size() - 4), &checksum, 4);
    };
    expect_unsupported(snapshot_head_bytes, use_unknown_algorithm, "found number 9");
}

BOOST_AUTO_TEST_CASE(damage_to_a_block_costs_only_its_item) {
    const net::testing::temporary_folder here;
    net::loop loop;
    net::file_options options;
    options.access = net::file_access::read_write;
    options.creation = net::file_creation::if_missing;
    net::file file = loop.run(net::file::open(here / "blocks", options));
    block_writer writer(file, 0, 1, codec::compression::zlib);
    using sizes = std::vector<std::size_t>;
    std::vector<std::uint64_t> ends;
    for (const std::size_t size : {10, 70'000, 32'768}) {
        const std::vector<std::byte> item(size);
        loop.run(writer.add(item));
        loop.run(writer.flush());
        ends.push_back(writer.end());
    }
    const auto read_damaged = [&](node_id id, on_damage reaction) {
        block_reader reader(file, 0, writer.end(), id, reaction);
        sizes found;
        while (const std::size_t size = loop.run(reader.next()).size()) {
            found.push_back(size);
        }
        BOOST_TEST(!reader.is_intact());
        return found;
    };
    BOOST_TEST(read_damaged(3, on_damage::skip).empty());
    const std::string intact = file_content(here / "blocks");
    for (std::size_t offset = ends[0]; offset < ends[1]; offset += 8) {
        damage(here / "blocks", offset);
        BOOST_TEST((read_damaged(1, on_damage::skip) == sizes{10, 32'768}));
        BOOST_TEST((read_damaged(1, on_damage::stop) == sizes{10}));
        loop.run(file.write_at(0, std::as_bytes(std::span(intact))));
    }
    loop.run(file.resize(ends[1]));
    BOOST_TEST((read_damaged(1, on_damage::skip) == sizes{10, 70'000}));
}

BOOST_AUTO_TEST_CASE(items_and_positions_do_not_depend_on_how_blocks_are_passed_to_the_worker) {
    const net::testing::temporary_folder here;
    net::loop loop;
    net::file_options options;
    options.access = net::file_access::read_write;
    options.creation = net::file_creation::if_missing;
    net::file together = loop.run(net::file::open(here / "together", options));
    net::file singly = loop.run(net::file::open(here / "singly", options));
    block_writer batching(together, 0, 1, codec::compression::zlib);
    block_writer flushing(singly, 0, 1, codec::compression::zlib);
    std::minstd_rand random(1);
    std::vector<std::pair<std::vector<std::byte>, std::uint64_t>> items;
    for (int index = 0; index < 60; ++index) {
        std::vector<std::byte> item(index == 30 ? 2'500'000 : 1 + random() % 100'000);
        if (index % 2 == 1) {
            std::ranges::generate(item, [&] { return static_cast<std::byte>(random()); });
        }
        loop.run(batching.add(item));
        loop.run(flushing.add(item));
        loop.run(flushing.flush());
        items.emplace_back(std::move(item), flushing.end());
    }
    loop.run(batching.flush());
    BOOST_TEST((file_content(here / "together") == file_content(here / "singly")));
    block_reader reader(together, 0, batching.end(), 1, on_damage::stop);
    for (const auto& [item, end] : items) {
        BOOST_TEST(std::ranges::equal(loop.run(reader.next()), item));
        BOOST_TEST(reader.position() == end);
    }
    BOOST_TEST(loop.run(reader.next()).empty());
    BOOST_TEST(reader.is_intact());
}

BOOST_AUTO_TEST_CASE(a_stop_while_the_directory_is_read_loses_no_write) {
    const net::testing::temporary_folder here;
    const std::string folder = make_folder(here, "node");
    BOOST_TEST(count_hits(folder, 0, false) == 0U);
    BOOST_TEST(count_hits(folder, 2) == 2U);
    count_hits(folder, 0, false);
    BOOST_TEST(count_hits(folder, 5, false) == 7U);
    BOOST_TEST(count_hits(folder, 1) == 8U);
}

BOOST_AUTO_TEST_CASE(a_directory_belongs_to_one_process) {
    const net::testing::temporary_folder here;
    const std::string folder = make_folder(here, "node");
    net::loop loop;
    net::file_options options;
    options.access = net::file_access::read_write;
    options.creation = net::file_creation::if_missing;
    net::file lock = loop.run(net::file::open(folder + "/lock", options));
    BOOST_TEST(lock.try_lock());
    BOOST_CHECK_EXCEPTION(count_hits(folder, 1), std::system_error,
                          [](const auto& e) { return e.code() == errc::storage_in_use; });
}

BOOST_AUTO_TEST_CASE(a_raft_directory_is_neither_judged_nor_repaired) {
    const net::testing::temporary_folder here;
    const std::string folder = make_folder(here, "raft");
    std::ofstream(folder + "/disk") << "the id";
    std::ofstream(folder + "/segment-1") << std::string(1000, 'x');
    const auto is_refusal = [](const std::system_error& e) {
        return e.code() == errc::invalid_request;
    };
    BOOST_CHECK_EXCEPTION(inspect(folder), std::system_error, is_refusal);
    BOOST_CHECK_EXCEPTION(net::loop().run(repair_directory(folder)), std::system_error, is_refusal);
    BOOST_TEST(std::filesystem::file_size(folder + "/segment-1") == 1000U);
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
    damage(folder + "/segment-1", content.find_last_not_of('\0') - 6);
    BOOST_TEST(!inspect(folder).is_intact());
}

BOOST_AUTO_TEST_CASE(a_repair_keeps_the_objects_behind_a_damaged_part_of_a_snapshot) {
    const net::testing::temporary_folder here;
    const std::string folder = make_folder(here, "node");
    net::loop loop;
    constexpr std::size_t count = 10'000;
    const snapshot_head head = write_counters(folder, count);
    const directory_report before = inspect(folder);
    BOOST_TEST(before.is_intact());
    BOOST_TEST(before.objects == count);
    damage(snapshot_path(folder, 1), snapshot_head_bytes + head.bytes / 4);
    BOOST_TEST(!loop.run(repair_directory(folder)).is_intact());
    const directory_report after = inspect(folder);
    BOOST_TEST(after.is_intact());
    BOOST_TEST(after.objects > count / 2);
    BOOST_TEST(after.objects < count);
    BOOST_TEST(count_hits(folder, 1) == 1U);
}

BOOST_AUTO_TEST_CASE(a_repair_drops_the_whole_collection_whose_slice_is_damaged) {
    using names = crdt::or_set<std::string>;
    type_registry types;
    types.add<names>("set");
    object_store objects(types, {1, 7});
    for (int index = 0; index < 10'000; ++index) {
        objects.edit<names>(index < 5000 ? "damaged" : "intact",
                            [&](auto set) { set.add(std::string(30, 'x') + std::to_string(index)); });
    }
    const net::testing::temporary_folder here;
    const std::string folder = make_folder(here, "node");
    const snapshot_head head = write_store(folder, objects, codec::compression::none);
    damage(snapshot_path(folder, 1), snapshot_head_bytes + head.bytes / 4);
    net::loop loop;
    BOOST_TEST(loop.run(repair_directory(folder)).objects == 1U);
    const snapshot_head repaired = inspect(folder).snapshot.value();
    object_store loaded(types, {1, 8});
    format_catalog formats;
    BOOST_TEST(
        loop.run(read_snapshot(snapshot_path(folder, repaired.id), repaired, loaded, formats)).is_complete);
    BOOST_TEST((loaded.size() == 1 && loaded.read<names>("intact").size() == 5000));
}

BOOST_AUTO_TEST_CASE(a_repair_sets_a_segment_aside_if_nothing_in_it_can_be_read) {
    const net::testing::temporary_folder here;
    const std::string folder = make_folder(here, "node");
    BOOST_TEST(count_hits(folder, 5) == 5U);
    const std::string segment = folder + "/segment-1";
    std::fstream(segment, std::ios::in | std::ios::out | std::ios::binary)
        << std::string(std::filesystem::file_size(segment), 'x');
    BOOST_TEST(!inspect(folder).is_intact());
    net::loop loop;
    BOOST_TEST(!loop.run(repair_directory(folder)).is_intact());
    BOOST_TEST(inspect(folder).is_intact());
    BOOST_TEST(std::filesystem::exists(folder + "/damaged-segment-1"));
    BOOST_TEST(count_hits(folder, 1) == 1U);
}

BOOST_AUTO_TEST_CASE(a_lost_file_is_named_and_a_repair_goes_on_without_it) {
    for (const std::string name : {"length", "snapshot-1"}) {
        const net::testing::temporary_folder here;
        const std::string folder = make_folder(here, "node");
        write_counters(folder, 10);
        count_hits(folder, 1);
        std::filesystem::remove(folder + "/" + name);
        BOOST_CHECK_EXCEPTION(count_hits(folder, 1), std::system_error, [&](const auto& e) {
            return e.code() == errc::unreadable_data && std::string(e.what()).contains(name);
        });
        BOOST_TEST(!net::loop().run(repair_directory(folder)).is_intact());
        BOOST_TEST(inspect(folder).is_intact());
        BOOST_TEST(count_hits(folder, 1) > 0U);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
