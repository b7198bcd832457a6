#include "agents/fields/agent_watch.hpp"

#include <phoenix/replication/keyspace.hpp>

#include "agents/fields/raft_backend.hpp"
#include "shard/store/change_feed.hpp"

#include <algorithm>
#include <exception>
#include <utility>

namespace phoenix::replication::agents::detail {

namespace {

/// A step is the look at one record of the group, or the hashing of a part of its state.
constexpr std::size_t watch_steps_per_round = 256;
constexpr std::size_t hashed_bytes_per_step = 1024;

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
                         std::function<void(const agent_event&)> callback, std::function<void()> on_loaded)
    : context_(context), fields_(std::move(fields)), callback_(std::move(callback)),
      on_loaded_(std::move(on_loaded)) {}

subscription agent_watch::start() {
    // The watch outlives its subscription if the subscriber ends that in its callback.
    subscription started(
        std::shared_ptr<void>(this, [watch = shared_from_this()](void*) { watch->sources_.clear(); }));
    sources_.push_back(context_.watches.on_group_event([this](const group_event& event) { note(event); }));
    for (std::size_t index = 0; index < fields_.size(); ++index) {
        if (fields_[index]->has_cells()) {
            follow_cells(index);
        } else {
            agreed_.push_back(index);
            search_from_ = "";
        }
    }
    schedule();
    return started;
}

// --- Events.

agent_watch::fingerprint agent_watch::reported(std::size_t index, std::string_view agent) const {
    const auto found = agents_.find(agent);
    return found != agents_.end() ? found->second[index] : absent;
}

void agent_watch::report(std::size_t index, std::string_view key, fingerprint content, bool has_expired) {
    const std::string_view agent = field_slot::agent_in(key);
    if (sources_.empty() || (content != unhashed && content == reported(index, agent))) {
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
        context_.watches.changes().defer(
            [failure = std::current_exception()] { std::rethrow_exception(failure); });
    }
}

// --- Cells.

void agent_watch::follow_cells(std::size_t index) {
    const field_definition& field = *fields_[index];
    keyspace* const space = context_.spaces[field.index];
    // The watch needs no copies. But among the ordinary objects, it shares its patches with the subscribers of fields.
    replication::detail::follow_request request{.type = field.stored,
                                                .key = field_slot::key_of(field.name, {}),
                                                .is_prefix = true,
                                                .wants_expiry = true,
                                                .snapshot = space != nullptr ? &copy_no_cell : &copy_any_cell,
                                                .first = replication::detail::first_state::omitted};
    request.on_loaded = [weak = weak_from_this()] {
        if (const std::shared_ptr<agent_watch> watch = weak.lock()) {
            --watch->loading_;
            watch->schedule();
        }
    };
    const auto examine = [this, index, space](const replication::detail::shared_patch& patch) {
        shared_from_this()->examine_cell(
            index, space != nullptr ? raw_keyspace::of(*space).followed_objects() : context_.store, *patch);
    };
    ++loading_;
    sources_.push_back(space != nullptr ? raw_keyspace::of(*space).follow(std::move(request), examine)
                                        : context_.watches.changes().follow(std::move(request), examine));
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

std::optional<std::size_t> agent_watch::index_of(std::string_view key) const {
    const auto found = std::ranges::find_if(
        agreed_, [&](std::size_t index) { return fields_[index]->name == field_slot::field_in(key); });
    return found != agreed_.end() ? std::optional(*found) : std::nullopt;
}

void agent_watch::note(const group_event& event) {
    using kind = group_event::kind;
    if (event.what == kind::restoring && !agreed_.empty()) {
        changed_.clear();
        search_from_ = "";
    } else if (const std::optional<std::size_t> index = index_of(event.key)) {
        if (event.what == kind::written || reported(*index, field_slot::agent_in(event.key)) != absent) {
            changed_[std::string(event.key)] = event.what == kind::expiring;
        } else {
            changed_.erase(std::string(event.key));
        }
    }
    if (!changed_.empty() || search_from_ || on_loaded_) {
        schedule();
    }
}

std::size_t agent_watch::examine_record(std::size_t index, const std::string& key) {
    const auto change = changed_.extract(key);
    const raft_field* const found = context_.agreed.find(key);
    const std::size_t steps = 1 + (found != nullptr ? found->state.size() / hashed_bytes_per_step : 0);
    report(index, key, found != nullptr ? fingerprint_of_bytes(found->state) : absent,
           change && change.mapped());
    return steps;
}

std::size_t agent_watch::search_next_agent() {
    // The reported agents are searched, too, since a snapshot does not name the fields that it lacks.
    std::optional<std::string> agent;
    if (const auto known = agents_.lower_bound(*search_from_); known != agents_.end()) {
        agent = known->first;
    }
    const auto& records = context_.agreed.records();
    for (const std::size_t index : agreed_) {
        const std::string& name = fields_[index]->name;
        const auto next = records.lower_bound(field_slot::key_of(name, *search_from_));
        if (next != records.end() && field_slot::field_in(next->first) == name &&
            (!agent || field_slot::agent_in(next->first) < *agent)) {
            agent = field_slot::agent_in(next->first);
        }
    }
    if (!agent) {
        search_from_.reset();
        return 1;
    }
    search_from_ = *agent + '\0';
    std::size_t steps = 0;
    for (const std::size_t index : agreed_) {
        steps += examine_record(index, field_slot::key_of(fields_[index]->name, *agent));
    }
    return steps;
}

// --- Rounds.

void agent_watch::schedule() {
    if (!is_scheduled_ && !sources_.empty()) {
        context_.watches.changes().defer([weak = weak_from_this()] {
            if (const std::shared_ptr<agent_watch> watch = weak.lock()) {
                watch->is_scheduled_ = false;
                watch->advance();
            }
        });
        is_scheduled_ = true;
    }
}

void agent_watch::advance() {
    // A copy that is being restored lacks fields that nobody has removed. The upkeep schedules another attempt.
    if (!agreed_.empty() && !has_copy_of(context_.group)) {
        return;
    }
    for (std::size_t steps = 0; steps < watch_steps_per_round && !changed_.empty();) {
        const auto next = changed_.upper_bound(last_examined_);
        last_examined_ = (next != changed_.end() ? next : changed_.begin())->first;
        steps += examine_record(*index_of(last_examined_), last_examined_);
    }
    for (std::size_t steps = 0; steps < watch_steps_per_round && search_from_;) {
        steps += search_next_agent();
    }
    if (!changed_.empty() || search_from_) {
        schedule();
    }
    if (on_loaded_ && !search_from_ && loading_ == 0 && !context_.host.is_loading()) {
        // The last objects that the node has loaded may be in the next round.
        context_.watches.changes().defer(
            [weak = weak_from_this(), notify = std::exchange(on_loaded_, nullptr)] {
                if (const std::shared_ptr<agent_watch> watch = weak.lock();
                    watch != nullptr && !watch->sources_.empty()) {
                    notify();
                }
            });
    }
}

} // namespace phoenix::replication::agents::detail
