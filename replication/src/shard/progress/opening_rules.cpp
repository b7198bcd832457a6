#include "shard/progress/opening_rules.hpp"

namespace phoenix::replication {

namespace {

[[nodiscard]] opening_verdict judge_damage(const damaged_start& heard) {
    // A write may have been confirmed by this node and any half of the members. With three members, that takes both
    // of the others: the one that answers first may be the one that never got the write.
    const std::size_t members = 1 + heard.witnesses + heard.missing.size();
    if (2 * heard.witnesses >= members) {
        return {};
    }
    return std::unexpected(
        awaited::witnesses{heard.missing, !heard.missing.empty() && heard.in_doubt == heard.missing.size()});
}

[[nodiscard]] opening_verdict judge_emptiness(const empty_start& heard, bool is_refused) {
    if (heard.has_source) {
        return {};
    }
    if (!heard.unfinished.empty()) {
        return std::unexpected(awaited::sources{heard.unfinished});
    }
    if (is_refused) {
        return std::unexpected(awaited::acceptance());
    }
    if (!heard.absent.empty()) {
        return std::unexpected(awaited::absent_nodes{heard.absent});
    }
    if (!heard.undecided.empty()) {
        return std::unexpected(awaited::loading_peers{heard.undecided});
    }
    return {};
}

} // namespace

opening_verdict may_open(const opening_facts& facts) {
    // Not even a lenient node opens, since its readiness must stop a rollout of wrong settings.
    if (facts.is_refused && !facts.is_beside_open) {
        return std::unexpected(awaited::acceptance());
    }
    if (facts.guest) {
        if (2 * facts.guest->sources > facts.guest->members) {
            return {};
        }
        return std::unexpected(awaited::majority{*facts.guest});
    }
    // A node that opens unfounded rejects majorities, so each node first gives the founding its time. An empty node
    // would then still serve nothing in place of the cluster's data, unless there is no sign of a cluster.
    const bool may_be_unfounded =
        facts.starts_leniently || !facts.emptiness || facts.founding == founding_stage::alone;
    if (facts.founding != founding_stage::founded && !(facts.has_waited && may_be_unfounded)) {
        return std::unexpected(awaited::founding());
    }
    if (facts.starts_leniently) {
        return {};
    }
    if (facts.damage) {
        if (opening_verdict verdict = judge_damage(*facts.damage); !verdict) {
            return verdict;
        }
    }
    return facts.emptiness ? judge_emptiness(*facts.emptiness, facts.is_refused) : opening_verdict();
}

} // namespace phoenix::replication
