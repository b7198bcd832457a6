// Writes a recording of random valid frames to standard output. baseline.py takes from it the kinds that its peers do
// not send.
#include <phoenix/codec/detail/recording.hpp>

#include "../../../codec/random_frames.hpp"

#include <iostream>

namespace {

namespace codec = phoenix::codec;

void write(const codec::frame& whole) {
    const auto bytes = whole.bytes();
    std::cout.write(reinterpret_cast<const char*>(bytes.data()), static_cast<std::streamsize>(bytes.size()));
}

} // namespace

int main() {
    codec::testing::random_frames random(1);
    write(encode(codec::recording_start{.node = 1}));
    for (int count = 0; count < 5000; ++count) {
        write(encode(codec::recording_note{.link = 1, .peer = 2}));
        write(codec::testing::some_frame(random));
    }
    return std::cout.flush() ? 0 : 1;
}
