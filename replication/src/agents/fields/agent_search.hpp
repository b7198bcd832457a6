// The search for one page of agent_service::list().
//
// An agent has no record of its own, so each tier offers the ids in the keys of its fields. The search keeps the lowest
// ones, which makes it independent of the order of the offers, and of duplicates among them.
#pragma once

#include <phoenix/net/background.hpp>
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
    [[nodiscard]] net::task<> find_in_store();
    [[nodiscard]] net::task<> offer_cell(std::string key, cell_scan* filter);
    [[nodiscard]] net::task<> find_in_slots(const field_definition* field);
    [[nodiscard]] net::task<> find_in_group(const field_definition* field);
    [[nodiscard]] net::task<> find_in_cache(node_id owner, const field_definition* field);

    /// True if neither this id nor a higher one belongs on the page.
    [[nodiscard]] bool is_beyond(std::string_view id) const;
    /// Adds the id in a key, if it belongs on the page as far as is known.
    void offer(std::string_view key);

    field_context& context_;
    const kept_fields& kept_;
    const query query_;
    /// At most one more than the limit, to show whether another page follows.
    std::set<std::string, std::less<>> ids_;
    /// A step is the look at one key.
    net::background_slice slice_{context_.loop.background()};
};

} // namespace phoenix::replication::agents::detail
