// Expands arbitrary short forms. Each valid result must survive being shortened and expanded again.
//
// The input is a series of payloads. Two bytes before each payload give its kind and lane, and its size. The target adds
// the correct checksum to each `short_batch`.
#include <phoenix/codec/crc32c.hpp>
#include <phoenix/codec/detail/frame_shortener.hpp>
#include <phoenix/codec/error.hpp>

#include <algorithm>
#include <array>
#include <cstdint>
#include <span>
#include <system_error>
#include <vector>

namespace {

using namespace phoenix::codec;

constexpr limits bounds{.frame_bytes_max = 2048, .key_bytes_max = 256};
constexpr identity sender{1, 1};
constexpr identity receiver{2, 1};

void expect(bool holds) {
    if (!holds) {
        __builtin_trap();
    }
}

/// Throws if a frame is invalid. Returns false if it contains a report that was not laid out by encode().
bool verify(const received_frame& restored) {
    bool is_canonical = true;
    if (restored.kind() == frame_kind::batch) {
        static_cast<void>(batch_view::read(restored.payload(), bounds));
    } else if (restored.kind() == frame_kind::ack) {
        const frame again = encode(decode<ack>(restored.payload(), bounds));
        is_canonical = std::ranges::equal(again.bytes(), restored.bytes());
    } else if (restored.kind() == frame_kind::keyspace_frames) {
        frame_reader(bounds).feed(read_envelope(restored.payload()).frames, [&](const received_frame& each) {
            // The input can lay out a whole batch in any way, too.
            is_canonical = verify(each) && each.kind() != frame_kind::batch && is_canonical;
        });
    }
    return is_canonical;
}

class relay {
public:
    relay() {
        pass_on(incoming_.expand(entries_writer(bounds).finish({.origin = sender, .first = 1, .last = 1})));
    }

    void receive(unsigned choice, std::span<const std::byte> rest) {
        constexpr std::array kinds{frame_kind::short_batch, frame_kind::short_ack, frame_kind::compact_ack,
                                   frame_kind::short_envelope};
        const frame_kind kind = kinds[choice / 2 % kinds.size()];
        std::vector<std::byte> payload;
        if (kind == frame_kind::short_batch) {
            const std::array<std::uint64_t, 3> next{sender.node, sender.incarnation, ++batches_};
            const std::uint32_t check = crc32c(std::as_bytes(std::span(next)));
            payload = {static_cast<std::byte>(check), static_cast<std::byte>(check >> 8)};
        }
        payload.insert(payload.end(), rest.begin(), rest.end());
        const frame arrived = frame::of(kind, static_cast<lane>(choice % 2), payload);
        if (const received_frame restored = incoming_.expand(arrived); verify(restored)) {
            pass_on(restored);
        }
    }

private:
    void pass_on(const received_frame& whole) noexcept {
        const frame sent = shortener_.shorten(whole.share());
        expect(std::ranges::equal(outgoing_.expand(sent).bytes(), whole.bytes()));
    }

    frame_expander incoming_{sender, receiver, bounds};
    frame_shortener shortener_{sender, receiver, bounds.frame_bytes_max};
    frame_expander outgoing_{sender, receiver, bounds};
    std::uint64_t batches_ = 1;
};

} // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    relay middle;
    try {
        for (auto rest = std::as_bytes(std::span(data, size)); rest.size() >= 2;) {
            const auto next =
                rest.subspan(2, std::min(std::to_integer<std::size_t>(rest[1]), rest.size() - 2));
            middle.receive(std::to_integer<unsigned>(rest[0]), next);
            rest = rest.subspan(2 + next.size());
        }
    } catch (const std::system_error& e) {
        expect(e.code().category() == category());
    }
    return 0;
}
