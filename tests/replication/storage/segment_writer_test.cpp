// A segment can mix direct and buffered writes. The simulator has no direct writes, so this test uses real files.
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sim/random.hpp>

#include "../../net/temporary_folder.hpp"
#include "../from_environment.hpp"
#include "storage/segment_writer.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <cstdint>
#include <fstream>
#include <iterator>
#include <span>
#include <string>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(segment_writer_test)

namespace {

[[nodiscard]] std::string content_of(const std::string& path) {
    std::ifstream in(path, std::ios::binary);
    return {std::istreambuf_iterator<char>(in), {}};
}

/// Fills the file with pieces of random sizes, and returns their bytes.
net::task<std::string> fill(std::string path, std::size_t capacity, std::uint64_t seed) {
    net::sim::random_source random(seed, "pieces");
    segment_writer out = co_await segment_writer::open(path, capacity);
    std::string all;
    while (all.size() < capacity) {
        const std::size_t to_block_end = 4096 - all.size() % 4096;
        const std::array<std::size_t, 4> sizes{1 + random.below(500), to_block_end, 1 + random.below(9000),
                                               random.below(40) == 0 ? std::size_t{600'000} : 8};
        std::string piece(std::min(sizes[random.below(sizes.size())], capacity - all.size()), ' ');
        std::ranges::generate(piece, [&] { return static_cast<char>('a' + random.below(26)); });
        if (random.below(4) == 0) {
            co_await out.append(std::as_bytes(std::span(piece)));
            co_await out.synchronize();
        } else {
            co_await out.append_durably(std::as_bytes(std::span(piece)));
        }
        all += piece;
    }
    co_return all;
}

} // namespace

BOOST_AUTO_TEST_CASE(a_segment_contains_what_was_appended_and_keeps_its_size) {
    const std::uint64_t seed = from_environment("PHOENIX_TEST_SEED", 1);
    BOOST_TEST_INFO_SCOPE("seed " << seed);
    const net::testing::temporary_folder folder;
    const std::string path = folder / "segment";
    net::loop here;
    for (const std::size_t capacity : {4096, 20'001, 1'500'000}) {
        std::ofstream(path, std::ios::binary) << std::string(capacity, '?');
        const std::string written = here.run(fill(path, capacity, seed + capacity));
        BOOST_TEST((content_of(path) == written), "with a capacity of " << capacity);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
