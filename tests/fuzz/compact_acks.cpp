// Expands arbitrary compact acks. Each valid result must survive being compacted and expanded again.
//
// The input is a series of payloads. One byte before each payload gives its size.
#include <phoenix/codec/detail/compact_ack.hpp>
#include <phoenix/codec/error.hpp>

#include <algorithm>
#include <cstdint>
#include <span>
#include <system_error>

namespace {

using namespace phoenix::codec;

constexpr limits bounds{.frame_bytes_max = 1 << 16};

void expect(bool holds) {
    if (!holds) {
        __builtin_trap();
    }
}

class relay {
public:
    void receive(std::span<const std::byte> payload) {
        pass_on(encode(incoming_.expand(payload, bounds), bounds));
    }

private:
    void pass_on(const frame& whole) noexcept {
        const frame sent = compactor_.compact(decode<ack>(whole.payload(), bounds), bounds);
        expect(std::ranges::equal(encode(outgoing_.expand(sent.payload(), bounds)).bytes(), whole.bytes()));
    }

    ack_expander incoming_;
    ack_compactor compactor_;
    ack_expander outgoing_;
};

} // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    relay middle;
    try {
        for (auto rest = std::as_bytes(std::span(data, size)); !rest.empty();) {
            const auto next =
                rest.subspan(1, std::min(std::to_integer<std::size_t>(rest[0]), rest.size() - 1));
            middle.receive(next);
            rest = rest.subspan(1 + next.size());
        }
    } catch (const std::system_error& e) {
        expect(e.code().category() == category());
    }
    return 0;
}
