// The functions of node_impl that tell how far the members are behind, and which writes this node has made lately.
#include <phoenix/replication/detail/lag.hpp>
#include <phoenix/replication/detail/node_impl.hpp>

namespace phoenix::replication::detail {

cluster_lag node_impl::lag() const {
    const std::size_t unbatched = objects_.pending() + (delta_.has_unsendable_changes() ? 1 : 0);
    return lag_of_cluster(loop_.now(), delta_, unbatched, repair_.status());
}

std::vector<logged_update> node_impl::recent_updates(std::size_t count) const {
    const net::monotonic_time now = loop_.now();
    return updates_.last(count, objects_.self().node, delta_.joined(), now, clocks_.at(now));
}

} // namespace phoenix::replication::detail
