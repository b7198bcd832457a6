#include "seeded_tls.hpp"

#include <phoenix/net/sim/random.hpp>
#include <phoenix/replication/options.hpp>

#include <algorithm>
#include <vector>

#include <openssl/crypto.h>
#include <openssl/rand.h>

namespace phoenix::simulation {

namespace {

net::sim::random_source& openssl_source() {
    static net::sim::random_source only(0);
    return only;
}

int fill_for_openssl(unsigned char* out, int size) {
    std::generate_n(out, size, [] { return static_cast<unsigned char>(openssl_source().next()); });
    return 1;
}

void use_in_openssl(const RAND_METHOD* method) {
    // The replacement of this function can be called only before OpenSSL's first random number.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
    RAND_set_rand_method(method);
#pragma GCC diagnostic pop
}

} // namespace

seeded_tls::seeded_tls(std::uint64_t seed) {
    static const RAND_METHOD method{nullptr, &fill_for_openssl, nullptr,
                                    nullptr, &fill_for_openssl, [] {
                                        return 1; }};
    // The machine's configuration selects algorithms, so a seed would not repeat on another machine.
    OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, nullptr);
    use_in_openssl(&method);
    // The first call issues all certificates, which must not use up random numbers of the seed.
    static_cast<void>(credentials_of(1));
    openssl_source() = net::sim::random_source(seed, "OpenSSL");
}

seeded_tls::~seeded_tls() {
    use_in_openssl(nullptr);
}

const net::tls_credentials& seeded_tls::credentials_of(node_id id) {
    using namespace std::chrono_literals;
    static const std::vector<net::tls_credentials> all = [] {
        // Simulated clocks start at about this time.
        const net::testing::test_authority root("root", net::wall_time(1'600'000'000s) - 500h);
        std::vector<net::tls_credentials> issued;
        for (node_id each = 1; each <= 5; ++each) {
            issued.push_back(root.credentials_for(
                {.names = "URI:" + replication::certified_name("simulated", each), .until = 1000h}));
        }
        return issued;
    }();
    return all.at(id - 1);
}

} // namespace phoenix::simulation
