#include "agents/fields/agent_watch.hpp"

#include <phoenix/replication/keyspace.hpp>

#include "agents/fields/raft_backend.hpp"
#include "base/failure.hpp"

#include <algorithm>
#include <utility>

namespace phoenix::replication::agents::detail {

namespace {

[[nodiscard]] std::uint64_t fingerprint_of_bytes(std::span<const std::byte> content) noexcept {
    return crdt::hash_bytes(content) | 2U;
}

[[nodiscard]] std::unique_ptr<object_delta> copy_no_cell(const stored_object& /*cell*/) {
    return nullptr;
}

[[nodiscard]] std::unique_ptr<object_delta> copy_any_cell(const stored_object& cell) {
    crdt::byte_writer state;
    cell.write_state(state);
    std::unique_ptr<object_delta> copy = cell.type().create_delta();
    cell.type().create({})->join(state.bytes(), copy.get());
    return copy;
}

} // namespace

agent_watch::agent_watch(field_context& context, std::vector<const field_definition*> fields,
                         std::string prefix, std::function<void(const agent_event&)> callback,
                         std::function<void()> on_loaded)
    : context_(context), fields_(std::move(fields)), prefix_(std::move(prefix)),
      callback_(std::move(callback)), on_loaded_(std::move(on_loaded)) {}

subscription agent_watch::start() {
    // The watch outlives its subscription if the subscriber ends that in its callback.
    subscription started(
        std::shared_ptr<void>(this, [watch = shared_from_this()](void*) { watch->sources_.clear(); }));
    for (std::size_t index = 0; index < fields_.size(); ++index) {
        if (fields_[index]->has_cells()) {
            follow_cells(index);
        } else {
            follow_commits(index);
        }
    }
    return started;
}

// --- Events.

agent_watch::fingerprint agent_watch::reported(std::size_t index, std::string_view agent) const {
    const auto found = agents_.find(agent);
    return found != agents_.end() ? found->second[index] : absent;
}

void agent_watch::report(std::size_t index, std::string_view key, fingerprint content, bool has_expired) {
    const std::string_view agent = field_slot::agent_in(key);
    if (sources_.empty() || !agent.starts_with(prefix_) ||
        (content != unhashed && content == reported(index, agent))) {
        return;
    }
    agent_event event{.agent = agent, .field = fields_[index]->name, .has_value = content != absent};
    if (const keyspace* const space = context_.spaces[fields_[index]->index]) {
        event.token = raw_keyspace::of(*space).watched_token(key);
    }
    const auto [found, is_new] = agents_.try_emplace(std::string(agent), fields_.size(), absent);
    found->second[index] = content;
    if (is_new) {
        event.kind = change_kind::added;
    } else if (std::ranges::all_of(found->second, [](fingerprint each) { return each == absent; })) {
        event.kind = has_expired ? change_kind::expired : change_kind::removed;
        agents_.erase(found);
    }
    try {
        callback_(event);
    } catch (...) {
        context_.report_failure();
    }
}

// --- Cells.

void agent_watch::follow_cells(std::size_t index) {
    const field_definition& field = *fields_[index];
    keyspace* const space = context_.spaces[field.index];
    // The prefix stays out of the request: a keyspace would take it for a whole id, and watch only the shard of that id.
    // The watch needs no copies. But among the ordinary objects, it shares its patches with the subscribers of fields.
    replication::detail::follow_request request{.type = field.stored,
                                                .key = field_slot::key_of(field.name, {}),
                                                .is_prefix = true,
                                                .wants_expiry = true,
                                                .snapshot = space != nullptr ? &copy_no_cell : &copy_any_cell,
                                                .first = replication::detail::first_state::omitted};
    request.on_loaded = expect_loading();
    const auto examine = [this, index, space](const replication::detail::shared_patch& patch) {
        shared_from_this()->examine_cell(
            index, space != nullptr ? raw_keyspace::of(*space).followed_objects() : context_.store, *patch);
    };
    sources_.push_back(space != nullptr ? raw_keyspace::of(*space).follow(std::move(request), examine)
                                        : context_.changes.follow(std::move(request), examine));
}

void agent_watch::examine_cell(std::size_t index, const object_store& store,
                               const replication::detail::object_patch& patch) {
    const stored_object* const cell = store.find_object(*fields_[index]->stored, patch.key);
    const cell_type::summary found =
        cell != nullptr ? fields_[index]->cells->summarize(*cell) : cell_type::summary{0};
    if (found.is_empty || found.deadline <= store.wall_time()) {
        report(index, patch.key, absent, !found.is_empty);
    } else if (patch.is_replacement && !cell->is_large(crdt::slice_purpose::hash)) {
        // A new replica sends all cells again. Hashing after a delta, too, would cost more than the change itself.
        crdt::byte_writer content;
        cell->write_content(content);
        report(index, patch.key, fingerprint_of_bytes(content.bytes()), false);
    } else if (patch.is_replacement || patch.delta != nullptr ||
               reported(index, field_slot::agent_in(patch.key)) == absent) {
        report(index, patch.key, unhashed, false);
    }
}

// --- The group.

void agent_watch::follow_commits(std::size_t index) {
    const auto examine = [this, index](std::span<const raft::kv::event> events) {
        const std::shared_ptr<agent_watch> alive = shared_from_this();
        std::map<std::string_view, const raft::kv::event*> latest;
        for (const raft::kv::event& each : events) {
            latest[each.key] = &each;
        }
        for (const raft::kv::event& each : events) {
            if (latest[each.key] != &each) {
                continue;
            }
            const bool is_gone = each.kind == change_kind::removed || each.kind == change_kind::expired;
            const agreed_field field = is_gone ? agreed_field() : decode_agreed(each.value);
            report(index, each.key,
                   is_gone || field.has_only_marks ? absent : fingerprint_of_bytes(view_of(field.state)),
                   each.kind == change_kind::expired);
        }
    };
    sources_.push_back(context_.agreed.on_change_prefix(field_slot::key_of(fields_[index]->name, prefix_),
                                                        examine, expect_loading()));
}

// --- Loading.

std::function<void()> agent_watch::expect_loading() {
    ++loading_;
    return [weak = weak_from_this()] {
        if (const std::shared_ptr<agent_watch> watch = weak.lock();
            watch != nullptr && --watch->loading_ == 0) {
            watch->check_loaded();
        }
    };
}

void agent_watch::check_loaded() {
    if (!on_loaded_ || sources_.empty()) {
        return;
    }
    if (context_.host.is_loading()) {
        if (context_.tasks != nullptr) {
            context_.tasks->spawn(check_after_loading(weak_from_this(), &context_.host));
        }
        return;
    }
    // The last objects that the node has loaded may be in the next round.
    context_.changes.defer([weak = weak_from_this(), notify = std::exchange(on_loaded_, nullptr)] {
        if (const std::shared_ptr<agent_watch> watch = weak.lock();
            watch != nullptr && !watch->sources_.empty()) {
            notify();
        }
    });
}

net::task<> agent_watch::check_after_loading(std::weak_ptr<agent_watch> weak, field_host* host) {
    const std::string failure = co_await failure_of(host->caught_up());
    if (const std::shared_ptr<agent_watch> watch = weak.lock(); watch != nullptr && failure.empty()) {
        watch->check_loaded();
    }
}

} // namespace phoenix::replication::agents::detail
