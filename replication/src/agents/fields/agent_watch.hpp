// One subscription of agent_service::on_change().
//
// An agent has no record of its own, so the watch remembers which fields of each agent have a value. The tiers only
// tell it where to look, and it reports the difference from what it has reported before. So the subscriber notices
// neither a change of the replica nor a snapshot of the group, except for the changes that these bring.
#pragma once

#include <phoenix/replication/agents/agent.hpp>

#include "agents/fields/field_context.hpp"
#include "agents/fields/watch_list.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::agents::detail {

class agent_watch : public std::enable_shared_from_this<agent_watch> {
public:
    /// Each of `fields` has cells, or is in the tier `consensus`.
    agent_watch(field_context& context, std::vector<const field_definition*> fields,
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

    // --- Cells.
    void follow_cells(std::size_t index);
    void examine_cell(std::size_t index, const object_store& store,
                      const replication::detail::object_patch& patch);

    // --- The group.
    void note(const group_event& event);
    /// Returns nothing for the key of another field.
    [[nodiscard]] std::optional<std::size_t> index_of(std::string_view key) const;
    /// These two return the number of steps that they have taken.
    [[nodiscard]] std::size_t examine_record(std::size_t index, const std::string& key);
    [[nodiscard]] std::size_t search_next_agent();

    void schedule();
    void advance();

    field_context& context_;
    const std::vector<const field_definition*> fields_;
    const std::function<void(const agent_event&)> callback_;
    /// Empty once it has been called.
    std::function<void()> on_loaded_;
    /// Empty once the subscription has ended.
    std::vector<subscription> sources_;
    /// By id: the reported content of each field. At least one of them is not `absent`.
    std::map<std::string, std::vector<fingerprint>, std::less<>> agents_;
    /// The number of fields whose cells have not all been reported yet.
    std::size_t loading_ = 0;

    /// The positions of the fields in the tier `consensus`.
    std::vector<std::size_t> agreed_;
    /// The keys that the group has changed since they were examined; true for those that have expired. Each has a
    /// record or was reported, which bounds their number.
    std::map<std::string, bool, std::less<>> changed_;
    /// The keys take turns, so that busy ones cannot starve the others.
    std::string last_examined_;
    /// The lowest id that has yet to be compared with the group's state; nothing after the last one.
    std::optional<std::string> search_from_;
    bool is_scheduled_ = false;
};

} // namespace phoenix::replication::agents::detail
