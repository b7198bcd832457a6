// Writes, tampers with and reads the records of an established TLS connection. The input is a list of steps. The reader
// must get a prefix of the written data, a clean end only after all of it, and an error only after tampering.
#include <phoenix/config.hpp>

#include "../net/tls_side.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

namespace {

using namespace phoenix::net;

class tampered_connection {
public:
    tampered_connection() {
        for (bool is_done = false; !is_done;) {
            (void)writer_.engine.shake_hands();
            reader_.receive(std::exchange(writer_.sent, {}));
            is_done = reader_.engine.shake_hands();
            if (!is_done) {
                writer_.receive(std::exchange(reader_.sent, {}));
            }
        }
    }

    /// Throws the reader's errors.
    void step(std::uint8_t kind, std::size_t number, std::uint8_t value) {
        std::vector<std::byte>& wire = writer_.sent;
        const auto at = wire.begin() + static_cast<std::ptrdiff_t>(number % (wire.size() + 1));
        const auto end = at + std::min<std::ptrdiff_t>(value, wire.end() - at);
        has_tampered = has_tampered || kind % 8 >= 4;
        switch (kind % 8) {
        case 0:
        case 1:
            return write(number % detail::tls_engine::record_bytes_max + 1, value);
        case 2:
            return deliver(static_cast<std::size_t>(at - wire.begin()), std::size_t{value} * value + 1);
        case 3:
            is_closed_ = true;
            return writer_.engine.close();
        case 4:
            if (at != wire.end()) {
                *at ^= std::byte{value};
            }
            return;
        case 5:
            return void(wire.erase(at, end));
        case 6:
            return void(wire.insert(at, value % 8, std::byte{kind}));
        default:
            return void(std::rotate(wire.begin(), at, wire.end()));
        }
    }

    void deliver(std::size_t count, std::size_t read_bytes) {
        std::vector<std::byte>& wire = writer_.sent;
        const auto end = wire.begin() + static_cast<std::ptrdiff_t>(std::min(count, wire.size()));
        if (end == wire.begin() || !reader_.engine.needs_input()) {
            return;
        }
        reader_.receive({wire.begin(), end});
        wire.erase(wire.begin(), end);
        std::vector<std::byte> out(read_bytes);
        while (const std::size_t filled = reader_.engine.read(out)) {
            PHOENIX_ASSERT(read_ + filled <= written_.size() &&
                               std::ranges::equal(std::span(out).first(filled),
                                                  std::span(written_).subspan(read_, filled)),
                           "the reader gets the data that was written", read_, filled);
            read_ += filled;
        }
        reader_.engine.throw_if_failed();
        PHOENIX_ASSERT(!reader_.engine.has_peer_closed() || (is_closed_ && is_complete()),
                       "a clean end comes after all data", read_, written_.size());
    }

    [[nodiscard]] bool is_complete() const noexcept { return read_ == written_.size(); }

    bool has_tampered = false;

private:
    void write(std::size_t size, std::uint8_t value) {
        if (!is_closed_) {
            written_.insert(written_.end(), size, std::byte{value});
            writer_.engine.write(std::span(written_).last(size));
        }
    }

    testing::tls_side writer_{true, tls_version::v1_3};
    testing::tls_side reader_{false, tls_version::v1_3};
    std::vector<std::byte> written_;
    std::size_t read_ = 0;
    bool is_closed_ = false;
};

} // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    constexpr std::size_t step_bytes = 4;
    constexpr std::size_t steps_max = 64;
    tampered_connection connection;
    try {
        for (std::size_t at = 0; at + step_bytes <= std::min(size, steps_max * step_bytes);
             at += step_bytes) {
            connection.step(data[at], data[at + 1] + 256U * data[at + 2], data[at + 3]);
        }
        connection.deliver(SIZE_MAX, 4096);
        PHOENIX_ASSERT(connection.has_tampered || connection.is_complete(),
                       "without tampering, all data arrives");
    } catch (const std::system_error& e) {
        PHOENIX_ASSERT(connection.has_tampered && e.code().category() == tls_category(),
                       "only tampering causes an error", std::string_view(e.what()));
    }
    return 0;
}
