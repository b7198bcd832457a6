// The settings that the node's own replication domain shares with those of placement.
#include <phoenix/replication/detail/node_impl.hpp>
#include <phoenix/replication/transport/mac.hpp>

#include <span>

namespace phoenix::replication::detail {

digest256 repair_key_of(const std::string& cluster, const std::string& secret) {
    return hmac_sha256(secret, "state index", std::as_bytes(std::span(cluster)));
}

placement::domain_settings node_impl::domain_settings_of(const node_options& options) {
    const auto key = repair_key_of(options.cluster, options.secret);
    placement::domain_settings made{&loop_, types_, options.store, delta_.options(), options.repair};
    made.repair_key.assign(key.begin(), key.end());
    made.cluster_time = [this] {
        return cluster_time();
    };
    made.is_fenced = [this] {
        return is_fenced_;
    };
    return made;
}

} // namespace phoenix::replication::detail
