// Checks which records can be read from a journal segment after interrupted writes or damage.
#include <phoenix/replication/detail/storage/segment.hpp>

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(segment_test)

namespace {

using bytes = std::vector<std::byte>;

constexpr std::size_t sector = 512;
constexpr std::size_t segment_bytes = 16 * sector;

void append(bytes& to, std::uint64_t number, std::uint64_t durable, std::size_t size,
            std::uint32_t generation = 0) {
    const std::string text(size, static_cast<char>('a' + number % 26));
    const std::array pieces{std::as_bytes(std::span(text))};
    append_record(to, {record_kind{1}, number, durable, generation}, pieces);
}

/// Returns a segment that begins with record `first`.
bytes begin_segment(std::uint64_t first) {
    bytes made;
    segment_begin begin;
    begin.first = begin.replaces_from = first;
    begin.durable = first - 1;
    append_segment_begin(made, begin);
    return made;
}

/// Returns a segment that is full of stale records. The test then reuses this segment.
bytes reused_segment() {
    bytes old = begin_segment(1);
    for (std::uint64_t number = 1; old.size() + 400 < segment_bytes; ++number) {
        append(old, number, number - 1, 200 + number % 5 * 24);
    }
    old.resize(segment_bytes);
    return old;
}

void write(bytes& disk, std::size_t at, const bytes& data) {
    std::ranges::copy(data, disk.begin() + static_cast<std::ptrdiff_t>(at));
}

struct found {
    std::vector<std::uint64_t> numbers;
    std::vector<record_range> damaged;
};

found read(const bytes& disk, std::uint64_t first) {
    found result;
    segment_begin begin;
    begin.first = first;
    segment_walk walk(disk, begin);
    while (const auto next = walk.next()) {
        result.numbers.push_back(next->number);
    }
    result.damaged = walk.damaged();
    return result;
}

} // namespace

BOOST_AUTO_TEST_CASE(trap_torn_tail_is_cut_without_reporting_damage) {
    // Three records are durable. Eight writes follow without a sync. Each write can be lost or incomplete.
    constexpr std::uint64_t first = 1000;
    constexpr std::uint64_t durable = first + 2;
    constexpr std::size_t writes = 8;
    bytes before = begin_segment(first);
    for (std::uint64_t number = first; number <= durable; ++number) {
        append(before, number, number - 1, 100);
    }
    std::vector<std::pair<std::size_t, bytes>> unsynced;
    std::vector<std::uint64_t> last_of;
    std::size_t end = before.size();
    std::uint64_t number = durable;
    for (std::size_t each = 0; each < writes; ++each) {
        bytes data;
        for (std::size_t count = 0; count <= each % 3; ++count) {
            append(data, ++number, durable, 40 + 90 * each);
        }
        unsynced.emplace_back(end, data);
        last_of.push_back(number);
        end += data.size();
    }
    BOOST_TEST_REQUIRE(end < segment_bytes);
    bytes disk = reused_segment();
    write(disk, 0, before);
    std::size_t checked = 0;
    for (std::size_t arrived = 0; arrived < std::size_t{1} << writes; ++arrived) {
        bytes partial = disk;
        std::size_t whole = 0;
        for (std::size_t each = 0; each < writes; ++each) {
            if ((arrived >> each & 1) != 0) {
                write(partial, unsynced[each].first, unsynced[each].second);
                whole += whole == each ? 1 : 0;
            }
        }
        const std::uint64_t expected_last = whole == 0 ? durable : last_of[whole - 1];
        // Part of the first missing write may have reached the disk. That part can end at any sector boundary.
        for (std::size_t cut = 0; whole < writes; cut += sector) {
            const auto& [at, data] = unsynced[whole];
            const std::size_t taken = cut == 0 ? 0 : std::min(data.size(), cut - at % sector);
            bytes torn = partial;
            write(torn, at, bytes(data.begin(), data.begin() + static_cast<std::ptrdiff_t>(taken)));
            const found seen = read(torn, first);
            BOOST_TEST_REQUIRE(seen.damaged.empty());
            BOOST_TEST_REQUIRE(!seen.numbers.empty());
            BOOST_TEST_REQUIRE(seen.numbers.back() >= expected_last);
            BOOST_TEST_REQUIRE(seen.numbers.size() == seen.numbers.back() - first + 1);
            ++checked;
            if (taken == data.size()) {
                break;
            }
        }
    }
    BOOST_TEST(checked > 500U);
}

BOOST_AUTO_TEST_CASE(records_of_an_earlier_use_are_not_read) {
    // After a restart, new records can get the numbers of stale ones. Here, the stale records 2 and 3 follow the new
    // record 1 without a gap, and only their generation differs.
    bytes disk = begin_segment(1);
    append(disk, 1, 0, 100);
    append(disk, 2, 1, 100, 5);
    append(disk, 3, 2, 100, 5);
    disk.resize(segment_bytes);
    const found seen = read(disk, 1);
    BOOST_TEST(seen.numbers == std::vector<std::uint64_t>{1}, boost::test_tools::per_element());
    BOOST_TEST(seen.damaged.empty());
}

BOOST_AUTO_TEST_CASE(trap_corrupt_middle_is_reported) {
    constexpr std::uint64_t first = 50;
    bytes disk = begin_segment(first);
    std::vector<std::size_t> at;
    for (std::uint64_t number = first; number < first + 10; ++number) {
        at.push_back(disk.size());
        append(disk, number, number - 1, 100);
    }
    disk.resize(segment_bytes);
    // Flip a bit in any record but the last. The later records prove that the damaged one was durable.
    for (std::size_t damaged = 0; damaged + 1 < at.size(); ++damaged) {
        for (const std::size_t offset : {0U, 5U, 17U, 40U}) {
            bytes flipped = disk;
            flipped[at[damaged] + offset] ^= std::byte{4};
            const found seen = read(flipped, first);
            BOOST_TEST(seen.numbers.size() == 9U);
            BOOST_TEST_REQUIRE(seen.damaged.size() == 1U);
            BOOST_TEST(seen.damaged.front().first == first + damaged);
            BOOST_TEST(seen.damaged.front().last == first + damaged);
        }
    }
}

BOOST_AUTO_TEST_CASE(a_segment_of_an_older_format_is_refused) {
    const bytes current = begin_segment(1);
    bytes payload(current.begin() + record_header_bytes, current.end());
    payload.at(0) = std::byte{1};
    const std::array pieces{std::span<const std::byte>(payload)};
    bytes older;
    append_record(older, {record_kind::segment_begin, 1, 0, 0}, pieces);
    const auto names_the_format = [](const std::system_error& e) {
        return std::string_view(e.what()).contains("found 1. Use the release");
    };
    BOOST_CHECK_EXCEPTION(static_cast<void>(read_segment_begin(older)), std::system_error, names_the_format);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
