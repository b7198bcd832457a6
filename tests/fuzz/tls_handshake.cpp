// Alters one flight of a TLS handshake. The input's first byte selects the version and the flight. The rest replaces the
// flight, or is a list of changes to it. A side may throw only std::system_error, and may complete its handshake only
// with the right peer. TLS 1.2 sends certificates in clear text, so changes also reach the code that checks them.
#include <phoenix/config.hpp>
#include <phoenix/net/error.hpp>

#include "../net/tls_side.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <iterator>
#include <span>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

namespace {

using namespace phoenix::net;

/// OpenSSL is not instrumented. So each flight's different error messages count as coverage.
[[gnu::used, gnu::section("__libfuzzer_extra_counters")]] std::uint8_t outcomes[4096];

/// Each change has two bytes for a position, and one that is added there (XOR).
void apply_changes(std::vector<std::byte>& flight, std::span<const std::uint8_t> changes) {
    for (; changes.size() >= 3 && !flight.empty(); changes = changes.subspan(3)) {
        flight[(changes[0] + 256U * changes[1]) % flight.size()] ^= std::byte{changes[2]};
    }
}

} // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    if (size < 2) {
        return 0;
    }
    const std::span<const std::uint8_t> input(data + 1, size - 1);
    const std::size_t altered_flight = data[0] % 4;
    const bool replaces = (data[0] & 0x40) != 0;
    const tls_version version = (data[0] & 0x80) != 0 ? tls_version::v1_2 : tls_version::v1_3;
    testing::tls_side client(true, version);
    testing::tls_side server(false, version);
    std::size_t flight = 0;
    try {
        (void)client.engine.shake_hands();
        for (; flight < (version == tls_version::v1_2 ? 4U : 3U); ++flight) {
            testing::tls_side& to = flight % 2 == 0 ? server : client;
            std::vector<std::byte> bytes = std::exchange((flight % 2 == 0 ? client : server).sent, {});
            if (flight == altered_flight && replaces) {
                bytes.assign(std::as_bytes(input).begin(), std::as_bytes(input).end());
            } else if (flight == altered_flight) {
                apply_changes(bytes, input);
            }
            to.receive(std::move(bytes));
            if (to.engine.shake_hands()) {
                PHOENIX_ASSERT(to.engine.session().peer.value().has_dns_name("fuzz.test"),
                               "the peer is the right one");
                PHOENIX_ASSERT(flight != altered_flight || !replaces,
                               "a forged flight completes no handshake");
            }
            to.engine.throw_if_failed();
        }
    } catch (const std::system_error& e) {
        PHOENIX_ASSERT(e.code().category() == tls_category() || e.code() == errc::end_of_stream,
                       "a bad handshake ends with a documented error", std::string_view(e.what()));
        outcomes[(std::hash<std::string_view>()(e.what()) + flight) % std::size(outcomes)] = 1;
    }
    return 0;
}
