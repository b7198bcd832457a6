#include <phoenix/net/sim/random.hpp>

#include "sim/disk.hpp"
#include "sim_disk_steps.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <vector>

BOOST_AUTO_TEST_SUITE(sim_disk_power_test)

namespace {

using namespace phoenix::net;
using namespace sim_disk_steps;

constexpr std::uint64_t page_bytes = 4096;

/// Adds the paths of all files and directories under `below` to `found`. The path `below` must end with a slash.
void add_all(disk& on, const std::string& below, std::vector<std::string>& found) {
    for (const std::string& name : names(on, below)) {
        found.push_back(below + name);
        descriptor directory;
        if (on.open_directory(found.back(), directory) == 0) {
            add_all(on, below + name + "/", found);
        }
    }
}

std::string name_of(const std::string& path) {
    return path.substr(path.rfind('/') + 1);
}

} // namespace

BOOST_AUTO_TEST_CASE(synchronized_data_survives_and_any_other_sector_may_be_lost) {
    for (std::uint64_t seed = 1; seed <= 2'000; ++seed) {
        disk its(seed);
        sim::random_source random(seed);
        descriptor file = durable(its, "/a", "");
        // Each version of the file's contents since the last synchronization.
        std::vector<std::string> seen{""};
        for (std::uint64_t steps = random.below(12); steps > 0; --steps) {
            const std::uint64_t what = random.below(6);
            if (what == 0) {
                BOOST_TEST_REQUIRE(sync(its, file) == 0);
                seen.erase(seen.begin(), seen.end() - 1);
            } else if (what == 1) {
                BOOST_TEST_REQUIRE(its.resize(file, random.below(5'000)) == 0);
            } else {
                const std::string text(random.between(1, 3'000), static_cast<char>('a' + random.below(26)));
                BOOST_TEST_REQUIRE(write(its, file, random.below(4'000), text) ==
                                   static_cast<int>(text.size()));
            }
            seen.push_back(content(its, file));
        }
        its.lose_power();
        const std::string left = content(its, open(its, "/a"));
        BOOST_TEST(std::ranges::any_of(seen,
                                       [&](const auto& each) {
                                           return each.size() == left.size() ||
                                                  (left.size() % page_bytes == 0 &&
                                                   left.size() < each.size());
                                       }),
                   "seed " << seed);
        for (std::size_t at = 0; at < left.size(); at += sector_bytes) {
            const std::size_t bytes = std::min<std::size_t>(sector_bytes, left.size() - at);
            BOOST_TEST(std::ranges::any_of(seen,
                                           [&](std::string each) {
                                               each.resize(std::max(each.size(), at + bytes));
                                               return each.compare(at, bytes, left, at, bytes) == 0;
                                           }),
                       "seed " << seed << " offset " << at);
        }
    }
}

BOOST_AUTO_TEST_CASE(unsynchronized_writes_are_lost_kept_or_torn) {
    std::uint64_t lost = 0;
    std::uint64_t left = 0;
    std::uint64_t torn = 0;
    std::uint64_t counted = 0;
    for (std::uint64_t seed = 1; seed <= 200; ++seed) {
        disk its(seed);
        descriptor file = durable(its, "/a", sectors(8, 'o'));
        BOOST_TEST_REQUIRE(write(its, file, 0, sectors(8, 'n')) == 4096);
        its.lose_power();
        const std::string found = content(its, file);
        lost += found == sectors(8, 'o') ? 1 : 0;
        left += found == sectors(8, 'n') ? 1 : 0;
        torn += found.contains('o') && found.contains('n') ? 1 : 0;
        counted += its.counted().torn_writes;
        BOOST_TEST(its.counted().kept_sectors + its.counted().lost_sectors == 8U);
        BOOST_TEST(its.counted().kept_sectors * sector_bytes ==
                   static_cast<std::uint64_t>(std::ranges::count(found, 'n')));
    }
    BOOST_TEST(lost > 20U);
    BOOST_TEST(left > 20U);
    BOOST_TEST(torn > 50U);
    BOOST_TEST(torn == counted);
}

BOOST_AUTO_TEST_CASE(an_unsynchronized_file_may_have_any_of_its_earlier_sizes) {
    std::set<std::size_t> sizes;
    for (std::uint64_t seed = 1; seed <= 200; ++seed) {
        disk its(seed);
        descriptor file = durable(its, "/a", "0123");
        BOOST_TEST_REQUIRE(write(its, file, 4, "4567") == 4);
        BOOST_TEST_REQUIRE(write(its, file, 8, "89ab") == 4);
        its.lose_power();
        const std::string found = content(its, file);
        BOOST_TEST(found.starts_with("0123"));
        sizes.insert(found.size());
    }
    BOOST_TEST((sizes == std::set<std::size_t>{4, 8, 12}));
}

BOOST_AUTO_TEST_CASE(a_large_write_may_be_cut_at_any_page_but_a_resize_is_atomic) {
    std::set<std::size_t> written;
    std::set<std::size_t> set;
    for (std::uint64_t seed = 1; seed <= 200; ++seed) {
        disk its(seed);
        descriptor file = durable(its, "/a", "0123");
        descriptor other = durable(its, "/b", "0123");
        BOOST_TEST_REQUIRE(write(its, file, 4, std::string(3 * page_bytes, 'x')) == 3 * page_bytes);
        BOOST_TEST_REQUIRE(its.resize(other, 3 * page_bytes) == 0);
        its.lose_power();
        written.insert(content(its, file).size());
        set.insert(content(its, other).size());
    }
    BOOST_TEST((written ==
                std::set<std::size_t>{4, page_bytes, 2 * page_bytes, 3 * page_bytes, 3 * page_bytes + 4}));
    BOOST_TEST((set == std::set<std::size_t>{4, 3 * page_bytes}));
}

BOOST_AUTO_TEST_CASE(data_beyond_the_durable_size_reads_as_zeros) {
    std::uint64_t cut_short = 0;
    for (std::uint64_t seed = 1; seed <= 200; ++seed) {
        disk its(seed);
        descriptor file = durable(its, "/a", "first");
        BOOST_TEST_REQUIRE(write(its, file, 5, std::string(1000, 'x')) == 1000);
        // The failing synchronization may write the data to the disk, but not the new size of the file.
        its.behave(with([](disk_plan& options) { options.sync_error_rate = always; }));
        BOOST_TEST_REQUIRE(sync(its, file) == -EIO);
        its.lose_power();
        const std::string left = content(its, file);
        cut_short += left == "first" ? 1 : 0;
        BOOST_TEST_REQUIRE(its.resize(file, 2000) == 0);
        BOOST_TEST((content(its, file) == left + std::string(2000 - left.size(), '\0')), "seed " << seed);
    }
    BOOST_TEST(cut_short > 50U);
}

BOOST_AUTO_TEST_CASE(truncation_is_atomic) {
    std::uint64_t before = 0;
    std::uint64_t after = 0;
    for (std::uint64_t seed = 1; seed <= 200; ++seed) {
        disk its(seed);
        descriptor file = durable(its, "/a", sectors(4, 'o'));
        BOOST_TEST_REQUIRE(its.resize(file, 0) == 0);
        BOOST_TEST_REQUIRE(write(its, file, 0, sectors(3, 'n')) == 1536);
        its.lose_power();
        const std::string found = content(its, file);
        const bool is_old = found == sectors(4, 'o');
        before += is_old ? 1 : 0;
        after += found.empty() ? 1 : 0;
        BOOST_TEST((is_old || !found.contains('o')), "seed " << seed);
    }
    BOOST_TEST(before > 20U);
    BOOST_TEST(after > 20U);
}

BOOST_AUTO_TEST_CASE(a_synchronization_covers_only_earlier_changes) {
    std::set<std::string> found;
    for (std::uint64_t seed = 1; seed <= 100; ++seed) {
        disk its(seed);
        descriptor file = durable(its, "/a", "1");
        BOOST_TEST_REQUIRE(write(its, file, 0, "2") == 1);
        const sim::change_number began = its.last_change();
        BOOST_TEST_REQUIRE(write(its, file, 0, "3") == 1);
        BOOST_TEST_REQUIRE(its.sync(file, began) == 0);
        its.lose_power();
        found.insert(content(its, file));
    }
    BOOST_TEST((found == std::set<std::string>{"2", "3"}));
}

BOOST_AUTO_TEST_CASE(synchronized_data_survives_any_number_of_concurrent_changes) {
    std::uint64_t lost = 0;
    for (std::uint64_t seed = 1; seed <= 100; ++seed) {
        disk its(seed);
        descriptor file = durable(its, "/a", "");
        descriptor other = durable(its, "/b", "");
        BOOST_TEST_REQUIRE(write(its, file, 0, "promised") == 8);
        const sim::change_number began = its.last_change();
        for (std::uint64_t end = 8; end < 100; ++end) {
            BOOST_TEST_REQUIRE(write(its, file, end, "+") == 1);
            BOOST_TEST_REQUIRE(write(its, other, end - 8, "+") == 1);
        }
        BOOST_TEST_REQUIRE(its.sync(file, began) == 0);
        its.lose_power();
        BOOST_TEST(content(its, file).starts_with("promised"), "seed " << seed);
        lost += content(its, other).empty() ? 1 : 0;
    }
    // All data that was not synchronized may be lost, however much there is.
    BOOST_TEST(lost > 10U);
}

BOOST_AUTO_TEST_CASE(the_oldest_of_many_truncations_become_durable_without_synchronization) {
    for (std::uint64_t seed = 1; seed <= 50; ++seed) {
        disk its(seed);
        descriptor file = durable(its, "/a", "999");
        for (int round = 100; round < 300; ++round) {
            BOOST_TEST_REQUIRE(its.resize(file, 0) == 0);
            BOOST_TEST_REQUIRE(write(its, file, 0, std::to_string(round)) == 3);
        }
        its.lose_power();
        const std::string left = content(its, file);
        BOOST_TEST((left.empty() || left == std::string(3, '\0') || (left >= "200" && left < "300")), left);
    }
}

BOOST_AUTO_TEST_CASE(trap_fsync_failure_of_a_disk) {
    std::set<std::string> read_after;
    std::set<std::string> left_after;
    for (std::uint64_t seed = 1; seed <= 100; ++seed) {
        disk its(seed);
        descriptor file = durable(its, "/a", sectors(1, 'o'));
        BOOST_TEST_REQUIRE(write(its, file, 0, sectors(1, 'n')) == 512);
        its.behave(with([](disk_plan& options) { options.sync_error_rate = always; }));
        BOOST_TEST(sync(its, file) == -EIO);
        BOOST_TEST(its.counted().sync_errors == 1U);
        its.behave({});
        read_after.insert(content(its, file).substr(0, 1));
        // The next synchronization succeeds, even if the failed synchronization has dropped the new data.
        BOOST_TEST(sync(its, file) == 0);
        const bool was_dropped = its.counted().dropped_sectors == 1;
        its.lose_power();
        const std::string left = content(its, file).substr(0, 1);
        BOOST_TEST(left == (was_dropped ? "o" : "n"));
        left_after.insert(left);
    }
    BOOST_TEST((read_after == std::set<std::string>{"n", "o"}));
    BOOST_TEST((left_after == std::set<std::string>{"n", "o"}));
}

BOOST_AUTO_TEST_CASE(data_dropped_by_a_failed_synchronization_never_reappears) {
    std::set<std::string> left;
    for (std::uint64_t seed = 1; seed <= 200; ++seed) {
        disk its(seed);
        descriptor file = durable(its, "/a", "old");
        BOOST_TEST_REQUIRE(write(its, file, 0, "new") == 3);
        its.behave(with([](disk_plan& options) { options.sync_error_rate = always; }));
        BOOST_TEST(sync(its, file) == -EIO);
        BOOST_TEST_REQUIRE(write(its, file, 0, "end") == 3);
        its.lose_power();
        if (its.counted().dropped_sectors == 1) {
            left.insert(content(its, file));
        }
    }
    BOOST_TEST((left == std::set<std::string>{"end", "old"}));
}

BOOST_AUTO_TEST_CASE(a_failed_synchronization_is_reported_once_per_descriptor) {
    disk its(1);
    descriptor one = open(its, "/a");
    descriptor other = open(its, "/a");
    write(its, one, 0, "text");
    disk_plan bad;
    bad.sync_error_rate = always;
    its.behave(bad);
    BOOST_TEST(sync(its, one) == -EIO);
    its.behave({});
    BOOST_TEST(sync(its, one) == 0);
    BOOST_TEST(sync(its, other) == -EIO);
    BOOST_TEST(sync(its, other) == 0);
    descriptor late = open(its, "/a");
    BOOST_TEST(sync(its, late) == 0);
}

BOOST_AUTO_TEST_CASE(data_rewritten_after_a_failed_synchronization_can_become_durable) {
    for (std::uint64_t seed = 1; seed <= 50; ++seed) {
        disk its(seed);
        descriptor file = durable(its, "/a", sectors(4, 'o'));
        BOOST_TEST_REQUIRE(write(its, file, 0, sectors(4, 'n')) == 2048);
        its.behave(with([](disk_plan& options) { options.sync_error_rate = always; }));
        BOOST_TEST(sync(its, file) == -EIO);
        its.behave({});
        BOOST_TEST_REQUIRE(write(its, file, 0, sectors(4, 'n')) == 2048);
        BOOST_TEST(sync(its, file) == 0);
        its.lose_power();
        BOOST_TEST(content(its, file) == sectors(4, 'n'));
    }
}

BOOST_AUTO_TEST_CASE(names_survive_if_their_directory_has_been_synchronized) {
    for (std::uint64_t seed = 1; seed <= 100; ++seed) {
        disk its(seed);
        durable(its, "/a", "a");
        durable(its, "/b", "b");
        BOOST_TEST_REQUIRE(its.make_directory("/below") == 0);
        BOOST_TEST_REQUIRE(its.rename("/a", "/c") == 0);
        BOOST_TEST_REQUIRE(its.remove("/b") == 0);
        BOOST_TEST_REQUIRE(sync(its, open(its, "/below/d")) == 0);
        sync_names(its, "/below");
        sync_names(its, "/");
        its.lose_power();
        BOOST_TEST((names(its, "/") == std::vector<std::string>{"below", "c"}));
        BOOST_TEST((names(its, "/below") == std::vector<std::string>{"d"}));
        BOOST_TEST(content(its, open(its, "/c")) == "a");
        BOOST_TEST(its.counted().lost_names == 0U);
    }
}

BOOST_AUTO_TEST_CASE(synchronizing_a_directory_does_not_cover_later_names_or_other_directories) {
    std::uint64_t later_lost = 0;
    std::uint64_t other_lost = 0;
    for (std::uint64_t seed = 1; seed <= 50; ++seed) {
        disk its(seed);
        BOOST_TEST_REQUIRE(its.make_directory("/d") == 0);
        static_cast<void>(open(its, "/d/other"));
        descriptor root;
        BOOST_TEST_REQUIRE(its.open_directory("/", root) == 0);
        const sim::change_number began = its.last_change();
        static_cast<void>(open(its, "/later"));
        BOOST_TEST_REQUIRE(its.sync(root, began) == 0);
        its.lose_power();
        later_lost += names(its, "/").size() == 1 ? 1 : 0;
        other_lost += names(its, "/d").empty() ? 1 : 0;
    }
    BOOST_TEST(later_lost > 10U);
    BOOST_TEST(other_lost > 10U);
}

BOOST_AUTO_TEST_CASE(names_may_be_lost_after_a_failed_synchronization) {
    std::uint64_t lost = 0;
    for (std::uint64_t seed = 1; seed <= 50; ++seed) {
        disk its(seed, with([](disk_plan& options) { options.sync_error_rate = always; }));
        BOOST_TEST_REQUIRE(its.make_directory("/a") == 0);
        descriptor root;
        BOOST_TEST_REQUIRE(its.open_directory("/", root) == 0);
        BOOST_TEST(sync(its, root) == -EIO);
        its.lose_power();
        lost += names(its, "/").empty() ? 1 : 0;
    }
    BOOST_TEST(lost > 10U);
}

BOOST_AUTO_TEST_CASE(a_name_change_survives_only_if_all_earlier_changes_in_its_directory_survive) {
    std::set<std::vector<std::string>> left;
    std::uint64_t lost = 0;
    std::uint64_t kept = 0;
    for (std::uint64_t seed = 1; seed <= 300; ++seed) {
        disk its(seed);
        durable(its, "/a", "a");
        BOOST_TEST_REQUIRE(its.rename("/a", "/b") == 0);
        static_cast<void>(open(its, "/c"));
        BOOST_TEST_REQUIRE(its.remove("/b") == 0);
        its.lose_power();
        left.insert(names(its, "/"));
        lost += its.counted().lost_names;
        kept += its.counted().kept_names;
        BOOST_TEST(its.counted().lost_names + its.counted().kept_names == 3U);
    }
    BOOST_TEST((left == std::set<std::vector<std::string>>{{"a"}, {"b"}, {"b", "c"}, {"c"}}));
    BOOST_TEST(lost > 100U);
    BOOST_TEST(kept > 100U);
}

BOOST_AUTO_TEST_CASE(directories_are_independent_but_a_move_between_them_is_atomic) {
    std::uint64_t apart = 0;
    for (std::uint64_t seed = 1; seed <= 300; ++seed) {
        disk its(seed);
        BOOST_TEST_REQUIRE(its.make_directory("/one") == 0);
        BOOST_TEST_REQUIRE(its.make_directory("/two") == 0);
        durable(its, "/one/a", "a");
        sync_names(its, "/one");
        static_cast<void>(open(its, "/one/b"));
        static_cast<void>(open(its, "/two/c"));
        BOOST_TEST_REQUIRE(its.rename("/one/a", "/two/a") == 0);
        if (seed % 2 == 0) {
            sync_names(its, "/two");
        }
        its.lose_power();
        const std::vector<std::string> one = names(its, "/one");
        const std::vector<std::string> two = names(its, "/two");
        const bool is_moved = std::ranges::contains(two, std::string("a"));
        BOOST_TEST(is_moved != std::ranges::contains(one, std::string("a")), "seed " << seed);
        // If the move has survived, so have the earlier changes in both directories.
        if (is_moved) {
            BOOST_TEST(one == std::vector<std::string>{"b"}, boost::test_tools::per_element());
            BOOST_TEST(two.size() == 2U);
        }
        BOOST_TEST((is_moved || seed % 2 != 0), "seed " << seed);
        apart += !is_moved && one.size() + two.size() == 2 ? 1 : 0;
    }
    BOOST_TEST(apart > 10U);
}

BOOST_AUTO_TEST_CASE(durable_files_survive_any_sequence_of_moves) {
    for (std::uint64_t seed = 1; seed <= 2'000; ++seed) {
        disk its(seed);
        sim::random_source random(seed);
        for (const char* const each : {"/a", "/b", "/c", "/a/d", "/b/e"}) {
            BOOST_TEST_REQUIRE(its.make_directory(each) == 0);
        }
        const std::set<std::string> files{"1", "2", "3"};
        for (const char* const each : {"/a/d/1", "/b/e/2", "/c/3"}) {
            static_cast<void>(open(its, each));
        }
        for (const char* const each : {"/", "/a", "/b", "/c", "/a/d", "/b/e"}) {
            sync_names(its, each);
        }
        for (int step = 0; step < 8; ++step) {
            std::vector<std::string> all;
            add_all(its, "/", all);
            const std::string& one = all[random.below(all.size())];
            const std::string& other = all[random.below(all.size())];
            // Many of these operations are refused.
            switch (random.below(6)) {
            case 0:
                static_cast<void>(its.make_directory(one + "/new" + std::to_string(step)));
                break;
            case 1:
                if (descriptor directory; its.open_directory(one, directory) == 0) {
                    BOOST_TEST_REQUIRE(sync(its, directory) == 0);
                }
                break;
            case 2:
                if (!files.contains(name_of(one))) {
                    static_cast<void>(its.rename(one, other));
                }
                break;
            default:
                static_cast<void>(its.rename(one, other + "/" + name_of(one)));
            }
        }
        its.lose_power();
        std::vector<std::string> left;
        add_all(its, "/", left);
        for (const std::string& each : files) {
            BOOST_TEST(std::ranges::count(left, each, &name_of) == 1, "seed " << seed << " file " << each);
        }
    }
}

BOOST_AUTO_TEST_CASE(unreachable_files_take_no_space_after_a_loss_of_power) {
    std::uint64_t lost = 0;
    for (std::uint64_t seed = 1; seed <= 50; ++seed) {
        disk its(seed, with([](disk_plan& options) { options.capacity_bytes = 10 * sector_bytes; }));
        BOOST_TEST_REQUIRE(its.make_directory("/d") == 0);
        BOOST_TEST_REQUIRE(write(its, open(its, "/d/a"), 0, sectors(9, 'a')) == 9 * 512);
        // This makes the entries of "/d" durable, but not the entry for "/d" in the root directory.
        sync_names(its, "/d");
        its.lose_power();
        if (names(its, "/").empty()) {
            ++lost;
            BOOST_TEST(write(its, open(its, "/b"), 0, sectors(9, 'b')) == 9 * 512, "seed " << seed);
        }
    }
    BOOST_TEST(lost > 10U);
}

BOOST_AUTO_TEST_CASE(a_name_may_survive_without_the_contents_of_its_file) {
    std::uint64_t empty = 0;
    for (std::uint64_t seed = 1; seed <= 100; ++seed) {
        disk its(seed);
        descriptor file = open(its, "/a");
        BOOST_TEST_REQUIRE(write(its, file, 0, "a") == 1);
        sync_names(its, "/");
        its.lose_power();
        empty += content(its, open(its, "/a", {})) != "a" ? 1 : 0;
    }
    BOOST_TEST(empty > 20U);
    BOOST_TEST(empty < 80U);
}
BOOST_AUTO_TEST_SUITE_END()
