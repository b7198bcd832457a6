// The decoders accept the frames of all releases. tests/tools/resp/baseline.py records these frames, and checks their meaning.
#include <phoenix/codec/detail/recording.hpp>

#include "read_again.hpp"

#include <boost/test/unit_test.hpp>

#include <cstddef>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <optional>
#include <span>
#include <vector>

namespace phoenix::codec {

BOOST_AUTO_TEST_SUITE(baseline_test)

namespace {

/// Returns the number of frames in a recording. Throws if one of them is refused.
[[nodiscard]] std::size_t decode_recording(const std::filesystem::path& path) {
    std::ifstream file(path, std::ios::binary);
    const std::vector<char> content(std::istreambuf_iterator<char>(file), {});
    std::span<const std::byte> rest = std::as_bytes(std::span(content));
    recording_reader reader;
    std::size_t count = 0;
    while (const std::optional<recorded_frame> each = reader.next(rest)) {
        const frame& recorded = each->content;
        BOOST_TEST_CHECKPOINT(path << ": frame " << count << " of kind " << to_string(recorded.kind()));
        static_cast<void>(testing::read_again(recorded.kind(), recorded.payload(), {}, {}));
        ++count;
    }
    BOOST_TEST(!reader.is_torn());
    return count;
}

} // namespace

BOOST_AUTO_TEST_CASE(the_frames_of_all_releases_are_accepted) {
    const char* const source = std::getenv("PHOENIX_SOURCE");
    const std::filesystem::path root = source != nullptr ? source : ".";
    std::size_t baselines = 0;
    for (const auto& release : std::filesystem::directory_iterator(root / "tests/compatibility")) {
        if (release.is_directory()) {
            const std::size_t frames = decode_recording(release.path() / "frames.bin");
            BOOST_TEST(frames > 0U);
            ++baselines;
        }
    }
    BOOST_TEST(baselines > 0U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::codec
