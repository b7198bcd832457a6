// Alters one flight of a TLS handshake. The input selects the flight, and then either replaces it or is added to it
// (XOR). A side may throw only std::system_error, and may complete its handshake only with the right peer.
#include <phoenix/config.hpp>
#include <phoenix/net/error.hpp>

#include "../net/tls_side.hpp"

#include <cstddef>
#include <cstdint>
#include <system_error>
#include <utility>

using namespace phoenix::net;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    if (size < 2) {
        return 0;
    }
    const std::span<const std::byte> input = std::as_bytes(std::span(data, size)).subspan(1);
    const int altered_flight = data[0] % 3;
    const bool replaces = (data[0] & 0x40) != 0;
    const tls_version oldest = (data[0] & 0x80) != 0 ? tls_version::v1_2 : tls_version::v1_3;
    testing::tls_side client(true, oldest);
    testing::tls_side server(false, oldest);
    try {
        (void)client.engine.shake_hands();
        for (int flight = 0; flight < 3; ++flight) {
            testing::tls_side& to = flight % 2 == 0 ? server : client;
            std::vector<std::byte> bytes = std::exchange((flight % 2 == 0 ? client : server).sent, {});
            if (flight == altered_flight && replaces) {
                bytes.assign(input.begin(), input.end());
            }
            for (std::size_t at = 0;
                 flight == altered_flight && !replaces && at < std::min(bytes.size(), input.size()); ++at) {
                bytes[at] ^= input[at];
            }
            to.receive(std::move(bytes));
            if (to.engine.shake_hands()) {
                PHOENIX_ASSERT(to.engine.session().peer.value().has_dns_name("fuzz.test"),
                               "the peer is the right one");
                PHOENIX_ASSERT(flight != altered_flight || !replaces,
                               "a forged flight completes no handshake");
            }
        }
    } catch (const std::system_error& e) {
        PHOENIX_ASSERT(e.code().category() == tls_category() || e.code() == errc::end_of_stream,
                       "a bad handshake ends with a documented error", e.what());
    }
    return 0;
}
