// The search for one page of agent_service::list().
//
// An agent has no record of its own, so each tier offers the ids in the keys of its fields. The search keeps the lowest
// ones, which makes it independent of the order of the offers, and of duplicates among them.
#pragma once

#include <phoenix/replication/agents/agent.hpp>

#include "agents/fields/cell_home.hpp"
#include "agents/fields/field_context.hpp"
#include "agents/fields/kept_fields.hpp"

#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication::agents::detail {

class agent_search {
public:
    struct query {
        /// The fields of the struct.
        std::vector<const field_definition*> fields;
        std::string prefix;
        std::string cursor;
        std::size_t limit;
        consistency_level wanted;
        net::nanoseconds timeout;
    };

    agent_search(field_context& context, const kept_fields& kept, query asked) noexcept
        : context_(context), kept_(kept), query_(std::move(asked)) {}

    [[nodiscard]] net::task<result<key_page>> run();

private:
    /// Waits until this node's copies meet the level. Throws std::system_error.
    [[nodiscard]] net::task<> prepare();
    [[nodiscard]] net::task<> find_in_store();
    [[nodiscard]] net::task<> offer_cell(std::string key, cell_scan* filter);
    /// Searches the group's state for a consensus field, and the slots for a local one.
    [[nodiscard]] net::task<> find_in_memory(const field_definition* field);
    [[nodiscard]] net::task<> find_in_cache(node_id owner, const field_definition* field);

    /// True if the id is new, and belongs on the page as far as is known.
    [[nodiscard]] bool wants(std::string_view id) const;
    /// True if neither this id nor a higher one belongs on the page.
    [[nodiscard]] bool is_beyond(std::string_view id) const;
    void add(std::string_view id);
    [[nodiscard]] bool needs_group() const;
    /// Counts a step. Returns true if this turn has done enough.
    [[nodiscard]] bool is_turn_over() noexcept;
    /// Throws std::system_error if this node's copies are incomplete afterwards.
    [[nodiscard]] net::task<> next_turn();

    field_context& context_;
    const kept_fields& kept_;
    const query query_;
    /// At most one more than the limit, to show whether another page follows.
    std::set<std::string, std::less<>> ids_;
    std::size_t steps_ = 0;
};

} // namespace phoenix::replication::agents::detail
