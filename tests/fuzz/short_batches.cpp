// Expands arbitrary payloads of `short_batch` frames. Each result that is a valid batch must survive being shortened and
// expanded again.
//
// The input is a series of payloads. One byte before each payload gives the payload's size. The target adds the
// correct checksum to each payload.
#include <phoenix/codec/crc32c.hpp>
#include <phoenix/codec/error.hpp>
#include <phoenix/codec/short_frames.hpp>

#include <algorithm>
#include <array>
#include <cstdint>
#include <span>
#include <system_error>
#include <vector>

namespace {

using namespace phoenix::codec;

constexpr limits bounds{.frame_bytes_max = 2048, .key_bytes_max = 256};

void expect(bool holds) {
    if (!holds) {
        __builtin_trap();
    }
}

class relay {
public:
    relay() { pass_on(entries_writer(bounds).finish({.origin = {1, 1}, .first = 1, .last = 1})); }

    void receive(std::span<const std::byte> rest) {
        const std::array<std::uint64_t, 3> next{1, 1, joined_ + 1};
        const std::uint32_t check = crc32c(std::as_bytes(std::span(next)));
        // A separate allocation of the exact size, so that AddressSanitizer detects out-of-bounds reads.
        std::vector<std::byte> payload(2 + rest.size());
        payload[0] = static_cast<std::byte>(check);
        payload[1] = static_cast<std::byte>(check >> 8);
        std::ranges::copy(rest, payload.begin() + 2);
        try {
            pass_on(incoming_.expand(payload));
        } catch (const std::system_error& e) {
            expect(e.code() == errc::malformed_message || e.code() == errc::limit_exceeded);
        }
    }

private:
    void pass_on(const frame& whole) {
        const batch_view batch = batch_view::read(whole.payload(), bounds);
        expect_restored(shortener_.shorten(batch.head(), batch.entries()), whole);
        incoming_.remember(batch);
        outgoing_.remember(batch);
        ++joined_;
    }

    void expect_restored(const frame& shortened, const frame& whole) noexcept {
        expect(shortened.empty() ||
               std::ranges::equal(outgoing_.expand(shortened.payload()).bytes(), whole.bytes()));
    }

    batch_expander incoming_{bounds};
    batch_shortener shortener_;
    batch_expander outgoing_{bounds};
    std::uint64_t joined_ = 0;
};

} // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    relay middle;
    for (auto rest = std::as_bytes(std::span(data, size)); !rest.empty();) {
        const auto next = rest.subspan(1, std::min(std::to_integer<std::size_t>(rest[0]), rest.size() - 1));
        middle.receive(next);
        rest = rest.subspan(1 + next.size());
    }
    return 0;
}
