#include "cluster/founding_rules.hpp"

#include <phoenix/crdt/bytes.hpp>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

namespace phoenix::replication {

namespace {

struct founding_texts {
    [[nodiscard]] std::string operator()(const unfounded::silence& wait) const {
        return fmt::format(
            "waits for {}. If a peer will never come, drop it from the peers, or name the founders in "
            "`members` (--member)",
            wait.addresses);
    }

    [[nodiscard]] std::string operator()(const unfounded::solitude& /*wait*/) const {
        return fmt::format("knows no other node: {}", unfounded_advice);
    }

    [[nodiscard]] std::string operator()(const unfounded::absence& wait) const {
        return fmt::format("waits for a link to node {}. If a founder will never come, correct `members` or "
                           "bootstrap_expect; "
                           "after an upgrade, remove it",
                           fmt::join(wait.nodes, ", "));
    }

    [[nodiscard]] std::string operator()(const unfounded::dissent& wait) const {
        return fmt::format("waits for node {}, which misses a peer, or has other values for `members` or "
                           "bootstrap_expect: see there",
                           fmt::join(wait.nodes, ", "));
    }

    [[nodiscard]] std::string operator()(const unfounded::lower_node& wait) const {
        return fmt::format("waits for node {} to found it: see there", wait.node);
    }
};

} // namespace

std::vector<node_id> founders_of(const founding_facts& facts) {
    std::vector<node_id> founders = facts.members;
    for (node_id node = 1; !are_founders_complete(facts) && node <= facts.bootstrap_expect; ++node) {
        founders.push_back(node);
    }
    if (founders.empty()) {
        return facts.known;
    }
    std::erase_if(founders, [&](node_id node) { return std::ranges::binary_search(facts.removed, node); });
    return founders;
}

std::uint64_t founding_report(const founding_facts& facts) {
    return facts.silent.empty() || are_founders_complete(facts) ? crdt::bytes_hash(founders_of(facts)) | 1U
                                                                : 0;
}

founding_verdict may_found(const founding_facts& facts) {
    const std::uint64_t own = founding_report(facts);
    if (own == 0) {
        return std::unexpected(unfounded::silence{facts.silent});
    }
    const std::vector<node_id> founders = founders_of(facts);
    unfounded::absence absent;
    unfounded::dissent dissenting;
    for (const node_id node : founders) {
        if (const auto report = facts.reports.find(node); report == facts.reports.end()) {
            absent.nodes.push_back(node);
        } else if (report->second != own) {
            dissenting.nodes.push_back(node);
        }
    }
    std::erase(absent.nodes, facts.self);
    if (!absent.nodes.empty()) {
        return std::unexpected(std::move(absent));
    }
    if (!dissenting.nodes.empty()) {
        return std::unexpected(std::move(dissenting));
    }
    // A seed that has lost its disk and is cut off knows as little as the first node of a new cluster.
    const bool is_named = are_founders_complete(facts) || facts.bootstrap_expect != 0;
    if (founders.empty() || (founders.size() == 1 && !is_named && !facts.may_be_alone)) {
        return std::unexpected(unfounded::solitude());
    }
    if (founders.front() != facts.self) {
        return std::unexpected(unfounded::lower_node{founders.front()});
    }
    return {};
}

std::string to_string(const founding_obstacle& obstacle) {
    return std::visit(founding_texts(), obstacle);
}

} // namespace phoenix::replication
