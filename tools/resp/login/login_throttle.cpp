#include <resp/login/login_throttle.hpp>

#include <algorithm>

namespace resp {

bool login_throttle::applies_to(const client_source& source, phoenix::net::nanoseconds now) const noexcept {
    const auto found = forgotten_at_.find(source);
    return found != forgotten_at_.end() && found->second - now > (failures_free - 1) * failure_lifetime;
}

void login_throttle::count_failure(const client_source& source, phoenix::net::nanoseconds now) {
    if (!forgotten_at_.contains(source)) {
        if (sources_.size() >= sources_max) {
            forgotten_at_.erase(sources_.front());
            sources_.pop_front();
        }
        sources_.push_back(source);
    }
    phoenix::net::nanoseconds& end = forgotten_at_[source];
    end = std::min(std::max(end, now) + failure_lifetime, now + failures_max * failure_lifetime);
}

} // namespace resp
