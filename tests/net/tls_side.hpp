// One side of a TLS connection in memory, for the fuzz targets of TLS.
#pragma once

#include "test_authority.hpp"
#include "tls/engine.hpp"

#include <chrono>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace phoenix::net::testing {

class tls_side final : private detail::tls_engine::output {
public:
    /// Speaks only `version`.
    tls_side(bool is_client, tls_version version)
        : engine(setup_for(version), *this, now,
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

    [[nodiscard]] static std::shared_ptr<detail::tls_setup> make_setup(tls_version version) {
        // With TLS 1.2, the handshake itself delivers the ticket, so one input would affect the next.
        const tls_options options{.oldest_version = version,
                                  .protocols = {"fuzz"},
                                  .resumes_sessions = version == tls_version::v1_3,
                                  .records_per_key = 32};
        auto made = std::make_shared<detail::tls_setup>(
            test_authority("root", now).credentials_for({"DNS:fuzz.test"}), options);
        SSL_CTX* const context = SSL_get_SSL_CTX(made->make_client().get());
        SSL_CTX_set_max_proto_version(context, SSL_CTX_get_min_proto_version(context));
        return made;
    }

    [[nodiscard]] static std::shared_ptr<detail::tls_setup> setup_for(tls_version version) {
        static const auto newer = make_setup(tls_version::v1_3);
        static const auto older = make_setup(tls_version::v1_2);
        return version == tls_version::v1_3 ? newer : older;
    }

    void send(std::span<const std::byte> bytes) override {
        sent.insert(sent.end(), bytes.begin(), bytes.end());
    }

    std::vector<std::byte> lent_;
};

} // namespace phoenix::net::testing
