#include "agents/fields/agent_search.hpp"

#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/replication/error.hpp>

#include "agents/cache/cache_service.hpp"
#include "agents/fields/field_cell.hpp"
#include "agents/fields/local_backend.hpp"
#include "agents/fields/raft_backend.hpp"

#include <algorithm>
#include <iterator>

namespace phoenix::replication::agents::detail {

namespace {

/// Adding an id and opening a field count as several steps.
constexpr std::size_t steps_per_id = 4;
constexpr std::size_t steps_per_slot = 16;
/// A page of the kv has the values, too.
constexpr std::size_t items_per_page = 64;

} // namespace

net::task<result<key_page>> agent_search::run() {
    try {
        const net::monotonic_time deadline = net::later(context_.loop.now(), query_.timeout);
        co_await field_cell::until_node_loaded(&context_, deadline);
        // A caller that awaits one small page after the other must not keep the loop either.
        co_await net::next_turn();
        std::vector<net::task<>> requests;
        for (const field_definition* const field : query_.fields) {
            if (field->declared.consistency() == tier::cache) {
                for (const node_id owner : context_.schema.members()) {
                    requests.push_back(find_in_cache(owner, field));
                }
            } else if (field->declared.consistency() == tier::consensus) {
                co_await find_in_group(field);
            } else if (!field->has_cells()) {
                co_await find_in_slots(field);
            }
        }
        co_await find_in_store();
        co_await net::when_all(std::move(requests));
    } catch (const refusal& why) {
        co_return result<>::rejected(why.error, std::string("listing agents: ") + why.what());
    } catch (const std::system_error& e) {
        rethrow_if_canceled(e);
        if (e.code() == errc::invalid_options) {
            throw;
        }
        co_return result<>::rejected(e.code(), std::string("listing agents: ") + e.what());
    }
    key_page page;
    page.keys.reserve(ids_.size());
    while (!ids_.empty() && page.keys.size() < query_.limit) {
        page.keys.push_back(std::move(ids_.extract(ids_.begin()).value()));
        if (slice_.spend(1)) {
            co_await net::next_turn();
        }
    }
    if (!ids_.empty()) {
        page.next = page.keys.back();
    }
    co_return result<key_page>::ok(std::move(page));
}

// --- The tiers.

net::task<> agent_search::find_in_store() {
    cell_search search{
        query_.fields, {.prefix = query_.prefix, .after = query_.cursor}, query_.wanted, query_.timeout, {}};
    search.visit = [this, &search](std::string key) {
        return offer_cell(std::move(key), &search.filter);
    };
    co_await search.run(context_);
}

net::task<> agent_search::offer_cell(std::string key, cell_scan* filter) {
    offer(key);
    if (ids_.size() > query_.limit) {
        filter->before = *ids_.rbegin();
    }
    if (slice_.spend(steps_per_id)) {
        co_await net::next_turn();
    }
}

net::task<> agent_search::find_in_slots(const field_definition* field) {
    const std::string prefix = field_slot::key_of(field->name, query_.prefix);
    std::string from = std::max(prefix, field_slot::key_of(field->name, query_.cursor));
    for (;;) {
        // The maps are walked together, since a slot may pass from one to the other between two turns.
        std::string key;
        const auto look_at = [&](const auto& map) {
            const auto next = map.lower_bound(from);
            if (next != map.end() && (key.empty() || next->first < key)) {
                key = next->first;
            }
        };
        look_at(context_.slots);
        look_at(kept_.entries());
        if (!key.starts_with(prefix) || is_beyond(field_slot::agent_in(key))) {
            co_return;
        }
        if (static_cast<local_backend&>(context_.open(key)->backend()).has_value()) {
            offer(key);
        }
        from = key + '\0';
        if (slice_.spend(steps_per_slot)) {
            co_await net::next_turn();
        }
    }
}

net::task<> agent_search::find_in_group(const field_definition* field) {
    const std::string prefix = field_slot::key_of(field->name, query_.prefix);
    std::optional<raft::kv::cursor> after = raft::kv::cursor{field_slot::key_of(field->name, query_.cursor)};
    // A linearizable read meets every level. This node's copy is then recent enough for the later pages.
    call_options options(query_.wanted.is_local() ? query_.wanted : consistency_level::majority,
                         query_.timeout);
    for (; after && !is_beyond(field_slot::agent_in(after->key)); options.level = consistency_level::local) {
        const auto page = co_await context_.agreed.list(prefix, after, items_per_page, options);
        if (!page) {
            throw refusal(options.level->is_local() ? page.error : errc::level_not_met, page.reason);
        }
        for (const raft::kv::item& each : page.value.items) {
            if (!field->cells->keeps_marks() || !decode_agreed(each.value).has_only_marks) {
                offer(each.key);
            }
        }
        after = page.value.next;
        co_await net::next_turn();
    }
}

net::task<> agent_search::find_in_cache(node_id owner, const field_definition* field) {
    const std::string prefix = field_slot::key_of(field->name, query_.prefix);
    std::string last = field_slot::key_of(field->name, query_.cursor);
    while (!is_beyond(field_slot::agent_in(last))) {
        const std::vector<std::string> keys =
            co_await context_.cache.keys_at(owner, prefix, last, query_.timeout);
        if (keys.empty()) {
            break;
        }
        for (const std::string& key : keys) {
            offer(key);
        }
        last = keys.back();
        co_await net::next_turn();
    }
}

// --- The page.

bool agent_search::is_beyond(std::string_view id) const {
    return ids_.size() > query_.limit && id >= *ids_.rbegin();
}

void agent_search::offer(std::string_view key) {
    const std::string_view id = field_slot::agent_in(key);
    if (id > query_.cursor && id.starts_with(query_.prefix) && !is_beyond(id)) {
        ids_.emplace(id);
    }
    if (ids_.size() > query_.limit + 1) {
        ids_.erase(std::prev(ids_.end()));
    }
}

} // namespace phoenix::replication::agents::detail
