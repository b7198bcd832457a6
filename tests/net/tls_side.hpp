// One side of a TLS connection in memory, for the fuzz targets of TLS.
#pragma once

#include <phoenix/net/tls/detail/engine.hpp>

#include "test_authority.hpp"

#include <chrono>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace phoenix::net::testing {

class tls_side final : private detail::tls_engine::output {
public:
    tls_side(bool is_client, tls_version oldest)
        : engine(setup_for(oldest), *this, now,
                 is_client ? std::optional(detail::tls_engine::target{"fuzz.test", ""}) : std::nullopt) {}

    /// Precondition: the engine needs input.
    void receive(std::vector<std::byte> bytes) {
        lent_ = std::move(bytes);
        engine.receive(lent_);
    }

    /// The bytes for the peer.
    std::vector<std::byte> sent;
    detail::tls_engine engine;

private:
    static constexpr wall_time now{std::chrono::seconds(1'600'000'000)};

    [[nodiscard]] static std::shared_ptr<detail::tls_setup> setup_for(tls_version oldest) {
        static const tls_credentials credentials =
            test_authority("root", now).credentials_for({"DNS:fuzz.test"});
        const auto make = [](tls_version version) {
            return std::make_shared<detail::tls_setup>(
                credentials,
                tls_options{.oldest_version = version, .protocols = {"fuzz"}, .records_per_key = 32});
        };
        static const auto strict = make(tls_version::v1_3);
        static const auto lenient = make(tls_version::v1_2);
        return oldest == tls_version::v1_3 ? strict : lenient;
    }

    void send(std::span<const std::byte> bytes) override {
        sent.insert(sent.end(), bytes.begin(), bytes.end());
    }

    std::vector<std::byte> lent_;
};

} // namespace phoenix::net::testing
