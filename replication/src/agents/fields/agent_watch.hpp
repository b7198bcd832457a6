// One subscription of agent_service::on_change_prefix().
//
// An agent has no record of its own, so the watch remembers which fields of each agent have a value. The tiers only
// tell it where to look, and it reports the difference from what it has reported before. So the subscriber notices
// neither a change of the replica nor a snapshot of the group, except for the changes that these bring.
#pragma once

#include <phoenix/replication/agents/agent.hpp>

#include "agents/fields/field_context.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::agents::detail {

class agent_watch : public std::enable_shared_from_this<agent_watch> {
public:
    /// Each of `fields` has cells, or is in the tier `consensus`.
    agent_watch(field_context& context, std::vector<const field_definition*> fields, std::string prefix,
                std::function<void(const agent_event&)> callback, std::function<void()> on_loaded);

    /// Call this once. The result may outlive the node.
    [[nodiscard]] subscription start();

private:
    /// A hash of a field's content, or one of the two constants.
    using fingerprint = std::uint64_t;
    static constexpr fingerprint absent = 0;
    static constexpr fingerprint unhashed = 1;

    /// `index` is always a position in `fields_`.
    [[nodiscard]] fingerprint reported(std::size_t index, std::string_view agent) const;
    /// Calls the subscriber, unless it knows this content already.
    void report(std::size_t index, std::string_view key, fingerprint content, bool has_expired);

    void follow_cells(std::size_t index);
    void examine_cell(std::size_t index, const object_store& store,
                      const replication::detail::object_patch& patch);

    void follow_commits(std::size_t index);
    /// Returns a function that notes that one field has been reported for all agents.
    [[nodiscard]] std::function<void()> expect_loading();
    /// Calls `on_loaded_` once all fields are reported, and the node has loaded.
    void check_loaded();
    [[nodiscard]] static net::task<> check_after_loading(std::weak_ptr<agent_watch> weak, field_host* host);

    field_context& context_;
    const std::vector<const field_definition*> fields_;
    const std::string prefix_;
    const std::function<void(const agent_event&)> callback_;
    /// Empty once it has been called.
    std::function<void()> on_loaded_;
    /// Empty once the subscription has ended.
    std::vector<subscription> sources_;
    /// By id: the reported content of each field. At least one of them is not `absent`.
    std::map<std::string, std::vector<fingerprint>, std::less<>> agents_;
    /// The number of fields whose values have not all been reported yet.
    std::size_t loading_ = 0;
};

} // namespace phoenix::replication::agents::detail
