// The result of one scrape of a node.
#pragma once

#include <phoenix/replication/node.hpp>
#include <phoenix/replication/telemetry.hpp>

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <iterator>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::testing {

class scrape {
public:
    explicit scrape(node& scraped) : all_(scraped.admin().metrics().collect()) {
        BOOST_TEST_REQUIRE(value("phoenix_collector_failures_total") == 0);
    }

    /// Returns the series that have all of `labels`, which must be sorted.
    [[nodiscard]] std::vector<telemetry::series> select(std::string_view name,
                                                        const telemetry::label_set& labels = {}) const {
        std::vector<telemetry::series> found;
        const auto family = std::ranges::find(all_, name, &telemetry::metric_family::name);
        if (family != all_.end()) {
            std::ranges::copy_if(family->series, std::back_inserter(found), [&](const auto& each) {
                return std::ranges::includes(each.labels, labels);
            });
        }
        return found;
    }

    /// Returns -1 unless exactly one series matches.
    [[nodiscard]] double value(std::string_view name, const telemetry::label_set& labels = {}) const {
        const std::vector<telemetry::series> found = select(name, labels);
        return found.size() == 1 ? found.front().value : -1;
    }

    [[nodiscard]] std::string reason(const std::string& peer = "2") const {
        const std::vector<telemetry::series> found = select("phoenix_peer_lag_reason", {{"peer", peer}});
        return found.size() == 1 ? found.front().labels.back().value : "no single reason";
    }

private:
    std::vector<telemetry::metric_family> all_;
};

} // namespace phoenix::replication::testing
