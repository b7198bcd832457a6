#include <phoenix/net/error.hpp>

#include "sim/disk.hpp"
#include "sim_disk_steps.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <functional>
#include <set>
#include <string>
#include <system_error>
#include <vector>

BOOST_AUTO_TEST_SUITE(sim_disk_test)

namespace {

using namespace phoenix::net;
using namespace sim_disk_steps;

} // namespace

BOOST_AUTO_TEST_CASE(a_sector_may_be_corrupted_when_it_is_read) {
    disk its(1);
    descriptor file = durable(its, "/a", sectors(8, 'a'));
    its.behave(with([](disk_plan& options) { options.corrupt_rate = always; }));
    const std::string rotten = content(its, file);
    BOOST_TEST(its.counted().corruptions == 1U);
    its.behave({});
    BOOST_TEST(std::ranges::count(rotten, 'a') == 8 * 512 - 1);
    BOOST_TEST(content(its, file) == rotten);
    its.lose_power();
    BOOST_TEST(content(its, file) == rotten);
}

BOOST_AUTO_TEST_CASE(a_write_may_be_misdirected) {
    std::uint64_t here = 0;
    std::uint64_t there = 0;
    for (std::uint64_t seed = 1; seed <= 50; ++seed) {
        disk its(seed);
        descriptor meant = durable(its, "/a", sectors(8, 'a'));
        descriptor other = durable(its, "/b", sectors(8, 'b'));
        its.behave(with([](disk_plan& options) { options.misdirect_rate = always; }));
        BOOST_TEST(write(its, meant, 1024, sectors(1, 'x')) == 512);
        if (its.counted().misdirections == 0) {
            BOOST_TEST(content(its, meant).substr(1024, 512) == sectors(1, 'x'));
            continue;
        }
        its.lose_power();
        const std::string in_meant = content(its, meant);
        const std::string in_other = content(its, other);
        BOOST_TEST(in_meant.substr(1024, 512) == sectors(1, 'a'));
        const bool is_here = in_meant.contains('x');
        BOOST_TEST((is_here ? in_meant : in_other).find('x') % sector_bytes == 0U);
        BOOST_TEST(std::ranges::count(in_meant + in_other, 'x') == 512);
        ++(is_here ? here : there);
    }
    BOOST_TEST(here > 10U);
    BOOST_TEST(there > 10U);
}

BOOST_AUTO_TEST_CASE(a_misdirected_write_still_extends_the_intended_file) {
    std::uint64_t elsewhere = 0;
    for (std::uint64_t seed = 1; seed <= 50; ++seed) {
        disk its(seed);
        descriptor meant = durable(its, "/a", sectors(1, 'a'));
        durable(its, "/b", sectors(8, 'b'));
        its.behave(with([](disk_plan& options) { options.misdirect_rate = always; }));
        BOOST_TEST(write(its, meant, 512, sectors(1, 'x')) == 512);
        if (its.counted().misdirections == 1) {
            ++elsewhere;
            BOOST_TEST(content(its, meant).substr(512) == std::string(512, '\0'));
        }
    }
    BOOST_TEST(elsewhere > 10U);
}

BOOST_AUTO_TEST_CASE(a_write_that_is_too_large_fills_the_disk_and_the_next_one_fails) {
    disk its(1, with([](disk_plan& options) { options.capacity_bytes = 10 * sector_bytes; }));
    descriptor file = durable(its, "/a", sectors(4, 'a'));
    descriptor other = durable(its, "/b", sectors(4, 'b'));
    BOOST_TEST(write(its, file, 4 * sector_bytes, sectors(3, 'c')) == 2 * 512);
    BOOST_TEST(write(its, file, 6 * sector_bytes, "c") == -ENOSPC);
    BOOST_TEST(its.preallocate(file, 0, 7 * sector_bytes) == -ENOSPC);
    BOOST_TEST(its.counted().full == 2U);
    BOOST_TEST(content(its, file) == sectors(4, 'a') + sectors(2, 'c'));
    // Overwriting needs no space, and truncation frees space.
    BOOST_TEST(write(its, other, 0, sectors(4, 'x')) == 4 * 512);
    BOOST_TEST(its.resize(other, 2 * sector_bytes) == 0);
    BOOST_TEST(its.preallocate(file, 6 * sector_bytes, 2 * sector_bytes) == 0);
    BOOST_TEST(write(its, other, 4 * sector_bytes, "x") == -ENOSPC);
    BOOST_TEST(write(its, file, 6 * sector_bytes, sectors(2, 'c')) == 2 * 512);
}

BOOST_AUTO_TEST_CASE(a_preallocation_that_is_too_large_takes_all_free_space) {
    disk its(1, with([](disk_plan& options) { options.capacity_bytes = 10 * sector_bytes; }));
    descriptor other = durable(its, "/b", "b");
    descriptor file = durable(its, "/a", "a");
    BOOST_TEST(its.preallocate(file, 0, 100 * sector_bytes) == -ENOSPC);
    BOOST_TEST(its.counted().full == 1U);
    // The file has nine sectors now: the sector that it had before, and the eight that were free.
    BOOST_TEST(content(its, file).size() == 9 * sector_bytes);
    BOOST_TEST(write(its, other, sector_bytes, "b") == -ENOSPC);
    BOOST_TEST(write(its, file, 0, sectors(9, 'a')) == 9 * 512);
    BOOST_TEST(its.preallocate(file, 9 * sector_bytes, 1) == -ENOSPC);
    BOOST_TEST(content(its, file) == sectors(9, 'a'));
    BOOST_TEST(its.resize(file, 1) == 0);
    BOOST_TEST(write(its, other, sector_bytes, sectors(8, 'b')) == 8 * 512);
}

BOOST_AUTO_TEST_CASE(file_sizes_are_limited) {
    constexpr std::uint64_t most = (std::uint64_t{1} << 44) - 4'096;
    disk its(1);
    const descriptor file = open(its, "/a");
    BOOST_TEST(its.resize(file, most + 1) == -EFBIG);
    BOOST_TEST(its.preallocate(file, most - 10, 11) == -EFBIG);
    BOOST_TEST(write(its, file, most, "x") == -EFBIG);
    BOOST_TEST(write(its, file, most + 1, "") == 0);
    BOOST_TEST(write(its, file, most - 1, "xy") == 1);
    std::uint64_t size = 0;
    BOOST_TEST(its.size(file, size) == 0);
    BOOST_TEST(size == most);
    BOOST_TEST(its.preallocate(file, most - 10, 10) == 0);
}

BOOST_AUTO_TEST_CASE(a_removed_file_frees_its_space_when_it_is_closed) {
    disk its(1, with([](disk_plan& options) { options.capacity_bytes = 4 * sector_bytes; }));
    {
        descriptor kept = durable(its, "/a", sectors(4, 'a'));
        BOOST_TEST_REQUIRE(its.remove("/a") == 0);
        descriptor refused;
        BOOST_TEST(its.open("/b", writable(), refused) == -ENOSPC);
        BOOST_TEST(content(its, kept) == sectors(4, 'a'));
    }
    BOOST_TEST(write(its, open(its, "/b"), 0, "b") == 1);
}

BOOST_AUTO_TEST_CASE(the_space_of_removed_files_is_available_when_needed) {
    const std::uint64_t all = 4 * sector_bytes;
    disk its(1, with([](disk_plan& options) { options.capacity_bytes = all; }));
    descriptor kept = durable(its, "/kept", "");
    const auto fill_and_remove = [&its] {
        static_cast<void>(durable(its, "/a", sectors(4, 'a')));
        BOOST_TEST_REQUIRE(its.remove("/a") == 0);
    };
    fill_and_remove();
    BOOST_TEST(write(its, kept, 0, sectors(4, 'k')) == 4 * 512);
    BOOST_TEST(its.resize(kept, 0) == 0);
    fill_and_remove();
    BOOST_TEST(its.preallocate(kept, 0, all) == 0);
    BOOST_TEST(its.resize(kept, 0) == 0);
    fill_and_remove();
    BOOST_TEST(its.make_directory("/d") == 0);
}

BOOST_AUTO_TEST_CASE(preallocated_space_is_counted_once) {
    disk its(1, with([](disk_plan& options) { options.capacity_bytes = 10 * sector_bytes; }));
    descriptor file = durable(its, "/a", sectors(8, 'a'));
    BOOST_TEST(its.preallocate(file, 0, sector_bytes) == 0);
    BOOST_TEST(content(its, file) == sectors(8, 'a'));
    BOOST_TEST(its.resize(file, 0) == 0);
    // The file gets five sectors: 0, 1, 4 and 5 by preallocation, and 2 by a write.
    BOOST_TEST(its.preallocate(file, 0, 2 * sector_bytes) == 0);
    BOOST_TEST(its.preallocate(file, 4 * sector_bytes, 2 * sector_bytes) == 0);
    BOOST_TEST(write(its, file, 2 * sector_bytes, sectors(1, 'a')) == 512);
    BOOST_TEST(its.preallocate(file, 0, sector_bytes) == 0);
    descriptor other = open(its, "/b");
    BOOST_TEST(write(its, other, 0, sectors(10, 'b')) == 5 * 512);
    BOOST_TEST(its.resize(other, 4 * sector_bytes) == 0);
    // Of sectors 1 to 4, the file lacks only sector 3. Preallocating that sector uses up the last free space.
    BOOST_TEST(its.preallocate(file, sector_bytes, 4 * sector_bytes) == 0);
    BOOST_TEST(write(its, other, 4 * sector_bytes, "b") == -ENOSPC);
    BOOST_TEST(its.resize(file, sector_bytes) == 0);
    BOOST_TEST(write(its, other, 4 * sector_bytes, sectors(10, 'b')) == 5 * 512);
}

BOOST_AUTO_TEST_CASE(a_preallocation_is_kept_or_undone_by_a_loss_of_power) {
    std::set<std::uint64_t> sizes;
    for (std::uint64_t seed = 1; seed <= 100; ++seed) {
        disk_plan small;
        small.capacity_bytes = 10 * sector_bytes;
        disk its(seed, small);
        descriptor large = open(its, "/a");
        sync_names(its, "/");
        BOOST_TEST(its.preallocate(large, 0, 10 * sector_bytes) == 0);
        its.lose_power();
        std::uint64_t size = 0;
        BOOST_TEST(its.size(large, size) == 0);
        sizes.insert(size);
        descriptor other;
        BOOST_TEST(its.open("/b", writable(), other) == (size == 0 ? 0 : -ENOSPC), "seed " << seed);
    }
    BOOST_TEST(sizes.size() == 2U);
}

BOOST_AUTO_TEST_CASE(directory_operations_may_fail_and_new_names_need_space) {
    disk its(1);
    sync_names(its, "/");
    disk_plan bad;
    bad.name_error_rate = always;
    its.behave(bad);
    descriptor opened;
    std::vector<std::string> names;
    BOOST_TEST(its.open("/a", writable(), opened) == -EIO);
    BOOST_TEST(its.make_directory("/a") == -EIO);
    BOOST_TEST(its.rename("/a", "/b") == -EIO);
    BOOST_TEST(its.remove("/a") == -EIO);
    BOOST_TEST(its.list("/", names) == -EIO);
    BOOST_TEST(its.counted().name_errors == 5U);

    disk_plan small;
    small.capacity_bytes = sector_bytes;
    its.behave(small);
    BOOST_TEST(write(its, open(its, "/a"), 0, "text") == 4);
    BOOST_TEST(its.open("/b", writable(), opened) == -ENOSPC);
    BOOST_TEST(its.make_directory("/b") == -ENOSPC);
    BOOST_TEST(its.open("/a", writable(), opened) == 0);
    BOOST_TEST(its.rename("/a", "/b") == 0);
}

BOOST_AUTO_TEST_CASE(reads_and_writes_may_fail) {
    disk its(3);
    descriptor file = durable(its, "/a", sectors(8, 'a'));
    its.behave(with([](disk_plan& options) { options.read_error_rate = always; }));
    std::array<std::byte, 8> bytes{};
    BOOST_TEST(its.read(file, 0, bytes) == -EIO);
    BOOST_TEST(its.counted().read_errors == 1U);
    its.behave(with([](disk_plan& options) { options.write_error_rate = always; }));
    BOOST_TEST(write(its, file, 0, sectors(8, 'b')) == -EIO);
    BOOST_TEST(its.resize(file, 0) == -EIO);
    BOOST_TEST(its.counted().write_errors == 2U);
    const std::string found = content(its, file);
    const std::size_t written = found.find('a');
    BOOST_TEST(written > 0U);
    BOOST_TEST(found == std::string(written, 'b') + std::string(8 * sector_bytes - written, 'a'));
    its.calm();
    BOOST_TEST(write(its, file, 0, "c") == 1);
}

BOOST_AUTO_TEST_CASE(a_quarter_of_the_random_disks_are_small_and_a_quarter_corrupt_data) {
    int small = 0;
    int damages = 0;
    for (std::uint64_t seed = 1; seed <= 1'000; ++seed) {
        const disk_plan drawn = disk_plan::drawn_from(seed);
        small += drawn.capacity_bytes != 0 ? 1 : 0;
        damages += drawn.corrupt_rate != 0 ? 1 : 0;
        BOOST_TEST((drawn.misdirect_rate == 0 || drawn.corrupt_rate != 0));
    }
    BOOST_TEST(std::abs(small - 250) < 60);
    BOOST_TEST(std::abs(damages - 250) < 60);
}

BOOST_AUTO_TEST_CASE(invalid_disk_plans_are_refused) {
    const auto words = [](const std::function<void(disk_plan&)>& change) -> std::string {
        try {
            const disk refused(1, with(change));
        } catch (const std::system_error& e) {
            return e.what();
        }
        return "";
    };
    BOOST_TEST(words([](disk_plan&) {}).empty());
    BOOST_TEST(
        words([](disk_plan& options) { options.sync = nanoseconds(-1); }).contains("sim::disk_plan.sync"));
    BOOST_TEST(words([](disk_plan& options) { options.stall_rate = 1'000'001; }).contains("stall_rate"));
    BOOST_TEST(words([](disk_plan& options) {
                   options.capacity_bytes = ~std::uint64_t(0);
               }).contains("capacity_bytes"));
}

BOOST_AUTO_TEST_CASE(paths_are_resolved_as_on_linux) {
    disk its(1);
    BOOST_TEST(its.make_directory("/d") == 0);
    BOOST_TEST(its.make_directory("/d/e/") == 0);
    durable(its, "/f", "f");
    descriptor found;
    BOOST_TEST(its.open("//d/.././f", {}, found) == 0);
    BOOST_TEST(its.open("/../f", {}, found) == 0);
    BOOST_TEST(its.open("f", {}, found) == 0);
    BOOST_TEST(its.open("/f/", {}, found) == -ENOTDIR);
    BOOST_TEST(its.open("/f/x", writable(), found) == -ENOTDIR);
    BOOST_TEST(its.open("/x/y", writable(), found) == -ENOENT);
    BOOST_TEST(its.open("/x/", writable(), found) == -EISDIR);
    BOOST_TEST(its.open("/d/..", writable(), found) == -EISDIR);
    BOOST_TEST(its.open("/" + std::string(256, 'x'), writable(), found) == -ENAMETOOLONG);
    BOOST_TEST(its.open("/d", {}, found) == 0);
    std::array<std::byte, 1> byte{};
    BOOST_TEST(its.read(found, 0, byte) == -EISDIR);
    BOOST_TEST(its.write(found, 0, byte) == -EBADF);
    BOOST_TEST(its.make_directory("/") == -EEXIST);
    BOOST_TEST(its.make_directory("/f") == -EEXIST);
    BOOST_TEST(its.remove("/d") == -EISDIR);
    BOOST_TEST(its.make_directory("/x/y") == -ENOENT);
    BOOST_TEST(its.remove("/x") == -ENOENT);
    BOOST_TEST(its.remove("/x/f") == -ENOENT);
    descriptor only_read = open(its, "/f", {});
    BOOST_TEST(its.resize(only_read, 0) == -EINVAL);
    BOOST_TEST(its.preallocate(only_read, 0, 1) == -EBADF);
    BOOST_TEST(its.preallocate(open(its, "/f"), 0, 0) == -EINVAL);
    BOOST_TEST(its.resize(open(its, "/f"), std::uint64_t{1} << 45) == -EFBIG);
}

BOOST_AUTO_TEST_CASE(invalid_renames_are_refused) {
    disk its(1);
    BOOST_TEST_REQUIRE(its.make_directory("/d") == 0);
    BOOST_TEST_REQUIRE(its.make_directory("/d/e") == 0);
    BOOST_TEST_REQUIRE(its.make_directory("/g") == 0);
    durable(its, "/f", "f");
    BOOST_TEST(its.rename("/f", "/f") == 0);
    BOOST_TEST(its.rename("/d", "/d") == 0);
    BOOST_TEST(its.rename("/x/f", "/y") == -ENOENT);
    BOOST_TEST(its.rename("/f", "/x/f") == -ENOENT);
    BOOST_TEST(its.rename("/g", "/f/") == -ENOTDIR);
    BOOST_TEST(its.rename("/d", "/d/e/d") == -EINVAL);
    BOOST_TEST(its.rename("/f", "/g") == -EISDIR);
    BOOST_TEST(its.rename("/g", "/f") == -ENOTDIR);
    BOOST_TEST(its.rename("/g", "/d") == -ENOTEMPTY);
    BOOST_TEST(its.rename("/f", "/x/") == -ENOTDIR);
    BOOST_TEST(its.rename("/d/.", "/x") == -EBUSY);
    BOOST_TEST(its.rename("/d", "/g") == 0);
    BOOST_TEST(its.rename("/g", "/h") == 0);
    BOOST_TEST((names(its, "/h") == std::vector<std::string>{"e"}));
}

BOOST_AUTO_TEST_SUITE_END()
