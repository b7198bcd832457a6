#include "raft/group/state_audit.hpp"

#include <phoenix/config.hpp>

#include "raft/raft_component.hpp"

#include <fmt/format.h>

#include <utility>

namespace phoenix::replication::raft {

void state_audit::distrust(verdict found, std::string why) {
    PHOENIX_ASSERT(found != verdict::trusted && !why.empty(), "data is dropped only for a stated reason");
    if (is_trusted()) {
        verdict_ = found;
        reason_ = std::move(why);
    }
}

std::string state_audit::describe_contradiction(const consensus& core) const {
    const contradiction& found = *core.contradicted();
    return fmt::format("node {} leads term {} of group {} with a log that contradicts this node's at entry "
                       "{}, although the entries up to {} were committed",
                       found.leader.node, found.term.value, name_, found.index.value,
                       core.log().ever_committed().value);
}

void state_audit::report_contradiction(const consensus& core) {
    const contradiction& found = *core.contradicted();
    if (std::exchange(contradicted_in_, found.term) != found.term) {
        context_.loop.log(net::log_level::error, raft_component, "raft_log_contradicted",
                          describe_contradiction(core) +
                              ". Check whether the disk of a voter was rolled back",
                          {{"node", context_.self.node}, {"group", name_}, {"peer", found.leader.node}});
    }
    if (found.is_confirmed) {
        distrust(verdict::overruled, describe_contradiction(core));
    }
}

bool state_audit::compare(const state_report& next, const applied_state& state, const consensus& core,
                          log_index ignored_until) {
    if (next.encoding != state.encoding() && next.at > ignored_until &&
        std::exchange(other_encoding_, next.encoding) != next.encoding) {
        context_.loop.log(
            net::log_level::warning, raft_component, "raft_encodings_differ",
            fmt::format("group {}: node {} encodes snapshot version {} differently, so the states are not "
                        "compared. Unless a release has only appended members to structs, it must declare a "
                        "new version in state_machine::snapshot_versions()",
                        name_, next.by.node, state.version()),
            {{"node", context_.self.node}, {"group", name_}, {"peer", next.by.node}});
    }
    bool is_curable = true;
    for (const member_id& each : comparison_.add(next, core.log().members())) {
        context_.loop.log(
            net::log_level::error, raft_component, "raft_state_differs",
            fmt::format("group {}: the state of node {} after entry {} differs from that of the majority",
                        name_, each.node, next.at.value),
            {{"node", context_.self.node}, {"group", name_}, {"peer", each.node}});
        if (each != core.self() || !is_trusted()) {
            continue;
        }
        // A fresh copy cures corruption. It does not cure a state machine that is not deterministic, and the node would
        // otherwise drop its data and rejoin for ever.
        if (states_dropped_++ == 0) {
            distrust(verdict::doubted, "its state of group " + name_ + " differs from that of the majority");
        } else {
            is_curable = false;
        }
    }
    if (states_dropped_ > 0 && comparison_.is_confirmed(core.self(), core.log().members())) {
        states_dropped_ = 0;
    }
    return is_curable;
}

} // namespace phoenix::replication::raft
