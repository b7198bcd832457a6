#include "agents/fields/agent_search.hpp"

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/replication/error.hpp>

#include <algorithm>
#include <iterator>

namespace phoenix::replication::agents::detail {

namespace {

/// A step is the look at one key. Adding an id and opening a field count as several.
constexpr std::size_t search_steps_per_turn = 4096;
constexpr std::size_t steps_per_id = 4;
constexpr std::size_t steps_per_slot = 16;

} // namespace

net::task<result<key_page>> agent_search::run() {
    try {
        co_await prepare();
        std::vector<net::task<>> requests;
        for (const field_definition* const field : query_.fields) {
            if (field->declared.consistency() == tier::cache) {
                for (const node_id owner : context_.schema.members()) {
                    requests.push_back(find_in_cache(owner, field));
                }
            } else if (!field->has_cells()) {
                co_await find_in_memory(field);
            }
        }
        co_await find_in_store();
        co_await net::when_all(std::move(requests));
    } catch (const std::system_error& e) {
        rethrow_if_canceled(e);
        co_return result<>::rejected(e.code(), std::string("listing agents: ") + e.what());
    }
    key_page page;
    page.keys.reserve(ids_.size());
    while (!ids_.empty() && page.keys.size() < query_.limit) {
        page.keys.push_back(std::move(ids_.extract(ids_.begin()).value()));
        if (is_turn_over()) {
            co_await net::next_turn();
        }
    }
    if (!ids_.empty()) {
        page.next = page.keys.back();
    }
    co_return result<key_page>::ok(std::move(page));
}

net::task<> agent_search::prepare() {
    try {
        co_await net::with_deadline(context_.host.caught_up(), query_.timeout);
    } catch (const std::system_error& e) {
        if (e.code() != net::errc::timed_out) {
            throw;
        }
        throw_error(errc::not_ready, "this node is still loading");
    }
    if (!query_.wanted.is_local() && needs_group()) {
        const result<> fresh = co_await context_.group.catch_up(query_.timeout);
        if (!fresh) {
            throw_error(errc::level_not_met, fresh.reason);
        }
    }
    // A caller that awaits one small page after the other must not keep the loop either.
    co_await next_turn();
}

// --- The tiers.

bool agent_search::needs_group() const {
    return std::ranges::any_of(query_.fields, [](const field_definition* each) {
        return each->declared.consistency() == tier::consensus;
    });
}

net::task<> agent_search::find_in_store() {
    cell_search search{
        query_.fields, {.prefix = query_.prefix, .after = query_.cursor}, query_.wanted, query_.timeout, {}};
    search.visit = [this, &search](std::string key) {
        return offer_cell(std::move(key), &search.filter);
    };
    co_await search.run(context_);
}

net::task<> agent_search::offer_cell(std::string key, cell_scan* filter) {
    const std::string_view id = field_slot::agent_in(key);
    if (!wants(id)) {
        co_return;
    }
    add(id);
    if (ids_.size() > query_.limit) {
        filter->before = *ids_.rbegin();
    }
    if (is_turn_over()) {
        co_await next_turn();
    }
}

net::task<> agent_search::find_in_memory(const field_definition* field) {
    const std::string prefix = field_slot::key_of(field->name, query_.prefix);
    const bool is_local = field->declared.consistency() == tier::local;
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
        if (is_local) {
            look_at(context_.slots);
            look_at(kept_.entries());
        } else {
            look_at(context_.agreed_copy.records());
        }
        if (!key.starts_with(prefix) || is_beyond(field_slot::agent_in(key))) {
            co_return;
        }
        if (wants(field_slot::agent_in(key)) && (!is_local || context_.open(key)->has_value())) {
            add(field_slot::agent_in(key));
        }
        from = key + '\0';
        steps_ += is_local ? steps_per_slot : steps_per_id;
        if (is_turn_over()) {
            co_await next_turn();
        }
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
            if (wants(field_slot::agent_in(key))) {
                add(field_slot::agent_in(key));
            }
        }
        last = keys.back();
        co_await net::next_turn();
    }
}

// --- The page.

bool agent_search::is_beyond(std::string_view id) const {
    return ids_.size() > query_.limit && id >= *ids_.rbegin();
}

bool agent_search::wants(std::string_view id) const {
    return id > query_.cursor && id.starts_with(query_.prefix) && !is_beyond(id) && !ids_.contains(id);
}

void agent_search::add(std::string_view id) {
    steps_ += steps_per_id;
    ids_.emplace(id);
    if (ids_.size() > query_.limit + 1) {
        ids_.erase(std::prev(ids_.end()));
    }
}

bool agent_search::is_turn_over() noexcept {
    steps_ = steps_ < search_steps_per_turn ? steps_ + 1 : 0;
    return steps_ == 0;
}

net::task<> agent_search::next_turn() {
    co_await net::next_turn();
    if (needs_group()) {
        co_await or_throw(context_.group.catch_up(call_options(consistency_level::local, query_.timeout)));
    }
    if (context_.host.is_loading()) {
        throw_error(errc::not_ready, "this node has begun to load again");
    }
}

} // namespace phoenix::replication::agents::detail
