// TLS for scenarios whose seeds repeat byte for byte.
#pragma once

#include "../net/test_authority.hpp"

#include <cstdint>

namespace phoenix::simulation {

/// While this object exists, OpenSSL's random numbers come from a seed.
class seeded_tls {
public:
    explicit seeded_tls(std::uint64_t seed);
    seeded_tls(const seeded_tls&) = delete;
    seeded_tls& operator=(const seeded_tls&) = delete;
    ~seeded_tls();

    /// Returns the credentials of node 1 to 5 of the cluster "simulated". They are the same for all seeds.
    [[nodiscard]] static const net::tls_credentials& credentials_of(node_id id);
};

} // namespace phoenix::simulation
