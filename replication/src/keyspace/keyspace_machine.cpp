#include "keyspace/keyspace_machine.hpp"

#include <phoenix/config.hpp>

#include "cluster/founding_rules.hpp"
#include "keyspace/rendezvous.hpp"
#include "keyspace/replica_report.hpp"
#include "keyspace/request_actions.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <exception>
#include <span>
#include <string>
#include <vector>

namespace phoenix::replication::detail {

namespace {

constexpr net::monotonic_time at_once{};

[[nodiscard]] std::string describe_layout(std::uint32_t shards, std::uint32_t factor) {
    return fmt::format("{} shards with factor {}", shards, factor);
}

} // namespace

std::string keyspace_state::name_of(std::uint32_t shard) const {
    return fmt::format("shard {} of '{}'", shard, options.name);
}

void keyspace_state::log(std::uint32_t shard, protocol_output::log_record record) const {
    record.level = record.level == net::log_level::info ? net::log_level::debug : record.level;
    record.text = name_of(shard) + ": " + record.text;
    record.fields.insert(record.fields.begin(),
                         {{"keyspace", options.name}, {"shard", std::uint64_t{shard}}});
    shared.out.records.push_back(std::move(record));
}

keyspace_machine::keyspace_machine(service_state& shared, const keyspace_options& options)
    : space_{shared, options, keyspace_id(options.name),
             [this](std::uint32_t shard) {
                 wake(shard);
                 space_.shared.request_tick();
             },
             [this](std::uint32_t shard) {
                 wake_copy(shard);
                 space_.shared.request_tick();
             }} {
    for (std::uint32_t number = 0; number < options.shards; ++number) {
        slots_.emplace_back(space_, number);
    }
}

// --- Input.

void keyspace_machine::reassign(net::monotonic_time now) {
    is_census_due_ = true;
    if (space_.view == 0) {
        space_.record.load();
    }
    for (const node_id node : shared().members) {
        if (shared().has_started && !space_.zones.empty() && node != shared().self.node &&
            !std::ranges::binary_search(members_, node)) {
            newcomers_[node] = net::later(now, shared().options.load_timeout);
        }
    }
    members_ = shared().members;
    const std::vector<node_id> former_candidates = std::exchange(space_.candidates, find_candidates());
    const std::vector<std::uint64_t> former_zones = std::exchange(space_.zones, find_zones());
    if (space_.assigned.empty() || options().is_cache || space_.candidates != former_candidates ||
        space_.zones != former_zones) {
        space_.assigned =
            assign_shards(id(), options().shards, space_.candidates, options().factor, space_.zones);
    }
    if (options().is_cache && !space_.unreachable.empty()) {
        replace_unreachable_shards();
    }
    const std::uint64_t zones = space_.zones.empty() ? 0 : crdt::bytes_hash(space_.zones);
    space_.view = (crdt::bytes_hash(space_.candidates) ^ zones) | 1U;
    for (std::unique_ptr<placed_shard>& each : shared().node.placed->claim(id(), options().shards)) {
        shard_replica& replica = slots_.at(each->id.number).shard;
        replica.restore(now, std::move(each));
    }
    for (slot& each : slots_) {
        each.shard.reassign(now);
    }
}

void keyspace_machine::replace_unreachable_shards() {
    // Shards with a replica left stay in place, so that an absent member does not fill the others.
    const shard_map substitutes = assign_without(space_.unreachable);
    for (std::uint32_t shard = 0; shard < slots_.size(); ++shard) {
        if (std::ranges::includes(space_.unreachable, space_.assigned[shard])) {
            space_.assigned[shard] = substitutes[shard];
        }
    }
}

shard_map keyspace_machine::assign_without(const std::vector<node_id>& absent,
                                           std::vector<node_id> added) const {
    added.append_range(space_.candidates);
    std::ranges::sort(added);
    added.erase(std::ranges::unique(added).begin(), added.end());
    std::vector<node_id> staying;
    std::vector<std::uint64_t> zones;
    for (const node_id node : added) {
        if (!std::ranges::binary_search(absent, node)) {
            staying.push_back(node);
            zones.push_back(zone_of(node));
        }
    }
    return assign_shards(id(), options().shards, staying, options().factor, zones);
}

std::vector<node_id> keyspace_machine::find_candidates() const {
    // A leaving node with copies is left out only while it is linked. So a new replica knows these copies, and loads
    // them.
    std::map<std::uint64_t, bool> is_leaving;
    for (const auto& [node, until] : departed_) {
        is_leaving[node] = true;
    }
    for (const auto& [link, peer] : links_) {
        is_leaving[shared().links.at(link).replica.node] = peer.is_leaving;
    }
    is_leaving[shared().self.node] = shared().is_leaving;
    std::vector<node_id> found = shared().members;
    std::erase_if(found, [&](node_id node) {
        return is_leaving[node] || (newcomers_.contains(node) && zone_of(node) == 0);
    });
    // If all members want to leave, one of them must wait until the others are gone.
    if (found.empty() && !shared().members.empty()) {
        found.push_back(shared().members.front());
    }
    return found;
}

std::uint64_t keyspace_machine::zone_of(node_id node) const {
    const auto& rows = shared().node.members->rows();
    const auto row = rows.find(node);
    return row != rows.end() ? row->second.zone.id : 0;
}

std::vector<std::uint64_t> keyspace_machine::find_zones() const {
    std::vector<std::uint64_t> zones;
    for (std::size_t index = 0; index < space_.candidates.size(); ++index) {
        if (const std::uint64_t zone = zone_of(space_.candidates[index]); zone != 0) {
            zones.resize(space_.candidates.size());
            zones[index] = zone;
        }
    }
    return zones;
}

void keyspace_machine::for_each_copy(const std::function<void(replication::detail::shard&)>& visit) const {
    for (const slot& each : slots_) {
        if (shard_copy* const copy = each.shard.copy()) {
            visit(copy->data());
        }
    }
}

void keyspace_machine::link_up(link_id link) {
    is_census_due_ = true;
    links_[link] = {};
    departed_.erase(shared().links.at(link).replica.node);
    for (slot& each : slots_) {
        each.shard.link_up(link);
    }
}

void keyspace_machine::link_down(net::monotonic_time now, link_id link) noexcept {
    is_census_due_ = true;
    const auto has_freed_copy = [link](const slot& each) {
        return each.shard.peers().at(link).theirs.stage == codec::copy_stage::absent;
    };
    if (const auto closed = links_.find(link);
        closed != links_.end() && closed->second.is_leaving && std::ranges::all_of(slots_, has_freed_copy)) {
        departed_[shared().links.at(link).replica.node] = net::later(now, shared().options.load_timeout);
    }
    links_.erase(link);
    outgoing_.erase(link);
    for (slot& each : slots_) {
        each.shard.link_down(now, link);
    }
}

void keyspace_machine::receive(net::monotonic_time now, link_id link, const codec::keyspace_copies& message) {
    keyspace_link& from = links_.at(link);
    if (message.shards != options().shards || message.factor != options().factor) {
        if (!std::exchange(from.is_mismatched, true)) {
            // The peer may have missed the first greeting, and should report the mistake, too.
            from.is_greeted = false;
            is_census_due_ = true;
            const node_id peer = shared().links.at(link).replica.node;
            space_.shared.out.log(net::log_level::error, "keyspace_mismatch",
                                  fmt::format("keyspace '{}' is not shared with node {}: expected {}, found "
                                              "{}; use the same keyspace_options on all members",
                                              options().name, peer,
                                              describe_layout(options().shards, options().factor),
                                              describe_layout(message.shards, message.factor)),
                                  {{"keyspace", options().name}, {"peer", peer}});
        }
        return;
    }
    if (!std::exchange(from.has_keyspace, true)) {
        // The announcements so far were withheld.
        outgoing_.erase(link);
        for (slot& each : slots_) {
            each.shard.link_up(link);
        }
        is_census_due_ = true;
    }
    for (const codec::announced_copy& each : message.copies) {
        wake(each.shard);
        slots_[each.shard].shard.receive(now, link, each);
    }
    for (const codec::whole_copy& each : message.whole_copies) {
        if (space_.record.merge(each)) {
            wake(each.shard);
            slots_[each.shard].shard.review();
        }
    }
    if (message.view == 0) {
        return;
    }
    is_answer_due_ = std::exchange(from.question, message.question) != message.question || is_answer_due_;
    // An answer to a question that was never asked is a mistake, and must not count for a later one.
    if (message.answer != from.answer && message.answer <= from.asked) {
        from.answer = message.answer;
        from.list = message.list;
        is_census_due_ = true;
    }
    if (message.stored != from.stored && message.stored <= from.asked) {
        from.stored = message.stored;
        is_census_due_ = true;
    }
    if (from.view != message.view || from.is_leaving != message.is_leaving) {
        // A node's row precedes its announcements.
        newcomers_.erase(shared().links.at(link).replica.node);
        from.view = message.view;
        from.is_leaving = message.is_leaving;
        is_census_due_ = true;
    }
}

void keyspace_machine::receive(net::monotonic_time now, link_id link, const codec::channel_frames& part) {
    if (part.address.shard >= slots_.size()) {
        throw_error(errc::protocol_violation,
                    fmt::format("expected a shard below {}, found {}", slots_.size(), part.address.shard));
    }
    const auto shard = static_cast<std::uint32_t>(part.address.shard);
    wake_copy(shard);
    slots_[shard].shard.receive(now, link, part);
}

void keyspace_machine::accept(net::monotonic_time now, const rpc_call& call,
                              codec::keyspace_request request) {
    if (auto refusal = check_routing(options(), request)) {
        return send_reply(shared(), call.id, *std::move(refusal));
    }
    request_server& server = slots_[request.shard].requests;
    server.accept(now, call, std::move(request));
}

void keyspace_machine::abandon_own_requests() noexcept {
    for (slot& each : slots_) {
        each.requests.abandon_own();
    }
}

void keyspace_machine::attach_disk() {
    if (shard_log* const log = shared().node.log) {
        log->add_keyspace(id(), {options().name, options().shards, options().factor > 1, options().is_cache});
        log->on_whole_marks_saved([&shared = space_.shared] { shared.request_tick(); });
    } else if (shared().node.loop != nullptr && options().factor == 1 && !options().is_cache) {
        throw_error(
            errc::invalid_options,
            fmt::format("opening keyspace '{}': expected a node with a directory for factor 1, found "
                        "none, so each restart would lose data. Set node_options::directory, or raise "
                        "the factor, which may exceed the number of nodes. If the objects can be made "
                        "again, set keyspace_options::is_cache",
                        options().name));
    }
}

void keyspace_machine::detach() noexcept {
    for (slot& each : slots_) {
        each.shard.detach();
    }
}

// --- Ticks.

void keyspace_machine::wake(std::uint32_t shard) {
    slots_[shard].found = news::all;
    wake_copy(shard);
}

void keyspace_machine::wake_copy(std::uint32_t shard) {
    if (!slots_[shard].is_woken) {
        woken_.push_back(shard);
        slots_[shard].is_woken = true;
    }
}

void keyspace_machine::schedule(std::uint32_t shard, net::monotonic_time due) {
    net::monotonic_time& scheduled = slots_[shard].due;
    if (due == scheduled) {
        return;
    }
    if (auto timer = timers_.extract({scheduled, shard}); due != net::no_deadline && timer) {
        timer.value().first = due;
        timers_.insert(std::move(timer));
    } else if (due != net::no_deadline) {
        timers_.emplace(due, shard);
    }
    scheduled = due;
}

void keyspace_machine::take_census() {
    space_.awaited.clear();
    space_.unreachable.clear();
    std::map<std::uint64_t, std::uint64_t> views;
    for (const auto& [link, peer] : links_) {
        // A fenced process has the earlier link, so the view of its successor prevails.
        if (peer.view != 0) {
            views[shared().links.at(link).replica.node] = peer.view;
        }
    }
    for (const node_id node : shared().members) {
        if (node != shared().self.node && views[node] != space_.view) {
            space_.awaited.push_back(node);
            if (views[node] == 0) {
                space_.unreachable.push_back(node);
            }
        }
    }
    for (std::uint32_t shard = 0; shard < slots_.size(); ++shard) {
        slots_[shard].shard.review();
        wake(shard);
    }
    is_census_due_ = false;
}

void keyspace_machine::tick(net::monotonic_time now, protocol_output& out) {
    const auto is_over = [now](const auto& each) {
        return each.second <= now;
    };
    const bool has_changed =
        std::erase_if(departed_, is_over) + std::erase_if(newcomers_, is_over) > 0 || is_census_due_;
    if (has_changed) {
        if (space_.view == 0 || find_candidates() != space_.candidates) {
            reassign(now);
        }
        const std::vector<node_id> were_unreachable = space_.unreachable;
        take_census();
        if (options().is_cache && space_.unreachable != were_unreachable) {
            reassign(now);
            take_census();
        }
    }
    for (auto each = timers_.begin(); each != timers_.end() && each->first <= now; ++each) {
        wake_copy(each->second);
    }
    constexpr std::size_t listing_steps_per_tick = 4096;
    space_.listing_steps = listing_steps_per_tick;
    bool has_move_ended = false;
    // A shard that is woken during this loop, after its own tick, waits for the next one.
    for (std::size_t left = woken_.size(); left > 0; --left) {
        const std::uint32_t shard = woken_.front();
        woken_.pop_front();
        const std::size_t moves = space_.moves;
        tick_shard(now, shard);
        has_move_ended = has_move_ended || space_.moves < moves;
    }
    for (std::uint32_t shard = 0; has_move_ended && shard < slots_.size(); ++shard) {
        if (slots_[shard].shard.needs_source()) {
            wake(shard);
        }
    }
    if (has_changed || !outgoing_.empty() || space_.is_question_due || space_.is_record_due ||
        is_answer_due_) {
        send_announcements(out);
    }
    PHOENIX_ASSERT(space_.moves <= shared().options.moves_max, "the number of moves is bounded",
                   space_.moves);
}

void keyspace_machine::tick_shard(net::monotonic_time now, std::uint32_t shard) {
    slot& due = slots_[shard];
    due.is_woken = false;
    try {
        shard_copy* const copy = due.shard.copy();
        const bool has_requests = !due.requests.empty() || (copy != nullptr && !copy->watches().empty());
        const news found = std::exchange(due.found, news::none) | (has_requests ? news::all : news::none);
        const net::monotonic_time requests_due = has_requests ? due.requests.serve(now) : net::no_deadline;
        schedule(shard, std::min(requests_due, due.shard.tick(now, found, !due.requests.empty(), outgoing_)));
        const bool was_throttled = std::exchange(due.is_throttled, due.shard.is_throttled());
        if (due.is_throttled && !was_throttled) {
            ++space_.shared.throttled_shards;
        } else if (was_throttled && !due.is_throttled) {
            --space_.shared.throttled_shards;
            wake(shard); // for the replies that have waited
        }
    } catch (const std::exception& e) {
        due.found = news::all;
        schedule(shard, net::later(now, std::chrono::seconds(1)));
        space_.shared.out.log(net::log_level::error, "shard_failed",
                              fmt::format("shard {} of '{}' failed, and is tried again within a second: {}",
                                          shard, options().name, e.what()),
                              {{"keyspace", options().name}, {"shard", std::uint64_t{shard}}});
    }
    due.ticked.notify();
}

void keyspace_machine::send_announcements(protocol_output& out) {
    is_answer_due_ = false;
    for (auto& [link, peer] : links_) {
        if (!peer.has_keyspace) {
            if (!std::exchange(peer.is_greeted, true)) {
                out.send(link,
                         codec::encode(codec::keyspace_copies{id(), options().shards, options().factor}));
            }
            continue;
        }
        std::span<const codec::announced_copy> rest = outgoing_[link];
        // The entries of other nodes cause no call of their own, or each change would cost a message on every link.
        const std::vector<codec::whole_copy> changed = space_.record.take_changes(peer.record_sent);
        std::span<const codec::whole_copy> entries = changed;
        const std::uint64_t stored = space_.record.is_stored() ? peer.question : peer.announced_stored;
        is_answer_due_ = is_answer_due_ || stored != peer.question;
        while (!rest.empty() || !entries.empty() || peer.announced_stored != stored ||
               peer.announced_view != space_.view || peer.announced_leaving != shared().is_leaving ||
               peer.asked != space_.question || peer.answered != peer.question) {
            const auto page = rest.first(std::min(rest.size(), codec::keyspace_copies::page_size));
            rest = rest.subspan(page.size());
            const auto record =
                entries.first(std::min(entries.size(), codec::keyspace_copies::page_size - page.size()));
            entries = entries.subspan(record.size());
            peer.announced_view = rest.empty() && entries.empty() ? space_.view : 0;
            peer.announced_stored = stored;
            peer.announced_leaving = shared().is_leaving;
            peer.asked = space_.question;
            peer.answered = peer.question;
            out.send(link, codec::encode(codec::keyspace_copies{id(),
                                                                options().shards,
                                                                options().factor,
                                                                peer.announced_view,
                                                                {page.begin(), page.end()},
                                                                peer.announced_leaving,
                                                                peer.asked,
                                                                peer.answered,
                                                                shared().node.members->number(),
                                                                stored,
                                                                {record.begin(), record.end()}}));
        }
    }
    outgoing_.clear();
    space_.is_question_due = space_.is_record_due = false;
}

net::monotonic_time keyspace_machine::next_tick() const noexcept {
    if (is_census_due_ || !woken_.empty() || (is_answer_due_ && space_.record.is_stored())) {
        return at_once;
    }
    net::monotonic_time next = timers_.empty() ? net::no_deadline : timers_.begin()->first;
    for (const auto& [node, until] : departed_) {
        next = std::min(next, until);
    }
    for (const auto& [node, until] : newcomers_) {
        next = std::min(next, until);
    }
    return next;
}

// --- Status.

bool keyspace_machine::delays_stop() const noexcept {
    return std::ranges::any_of(slots_, [](const slot& each) { return !each.requests.empty(); });
}

std::string keyspace_machine::leaving_obstacle() const {
    for (std::uint32_t number = 0; number < slots_.size(); ++number) {
        if (shard(number).is_needed()) {
            return fmt::format("shard {} of '{}' has not moved to other members{}", number, options().name,
                               describe_replicas(number));
        }
    }
    return {};
}

keyspace_inventory keyspace_machine::take_inventory(const inventory_query& query) const {
    // The nodes that wait for this departure become members after it, and take their share.
    std::vector<node_id> waiting;
    for (const auto& [link, peer] : links_) {
        if (const node_id node = shared().links.at(link).replica.node;
            peer.has_keyspace && !shared().node.members->is_member(node)) {
            waiting.push_back(node);
        }
    }
    if (!shared().node.members->is_member(shared().self.node)) {
        waiting.push_back(shared().self.node);
    }
    const shard_map assigned = assign_without(query.departing, std::move(waiting));
    keyspace_inventory found{options().name, id(), options().factor};
    for (std::uint32_t number = 0; number < slots_.size(); ++number) {
        const shard_replica& own = shard(number);
        found.shards.push_back(
            {.is_held = std::ranges::binary_search(own.holders(), query.node) ||
                        space_.record.is_keeper(number, query.node),
             .vouches = own.quorum() != nullptr && own.quorum()->vouches(),
             .counted = own.quorum() != nullptr ? own.quorum()->counted() : std::vector<node_id>(),
             .would_be_replica = std::ranges::binary_search(assigned[number], shared().self.node)});
    }
    return found;
}

void keyspace_machine::expect_node() const {
    if (shared().node.loop == nullptr) {
        throw_error(errc::invalid_options,
                    "using keyspace '" + options().name +
                        "': expected its service to be passed to node_admin::add_service() first");
    }
}

std::string keyspace_machine::describe_unserved(std::uint32_t number) const {
    const shard_replica& own = shard(number);
    const bool awaits_own_copy =
        std::ranges::any_of(own.servers(), [&own](link_id link) { return !own.may_forward(link); });
    return fmt::format("no replica of shard {} was linked, loaded and ready for a request in time{}{}",
                       number, awaits_own_copy ? "; this node waits for the copy from its own disk" : "",
                       describe_replicas(number));
}

std::string keyspace_machine::describe_replicas(std::uint32_t number) const {
    if (shared().node.is_fenced()) {
        // The others only seem absent, so advice about them could make an operator give up healthy data.
        return "; this node is shut out, since it was removed, has outdated data or has a successor: see its "
               "log";
    }
    if (shared().node.members->number() == 0) {
        return fmt::format("; {}", unfounded_advice);
    }
    std::string text = shared().is_restoring ? "; this node is restoring a backup" : "";
    const auto add_nodes = [&text](const char* label, const std::vector<node_id>& nodes) {
        for (const node_id node : nodes) {
            text += (node == nodes.front() ? label : ", ") + std::to_string(node);
        }
    };
    add_nodes("; replicas: ", shard(number).replicas());
    add_nodes("; members that are unreachable, lack the keyspace or have another member list: ",
              space_.awaited);
    if (const std::vector<node_id> absent = shard(number).absent_holders(); !absent.empty()) {
        text += "; " + advice_on_holders(absent);
    } else if (const node_id lost_with = shard(number).lost_with()) {
        text += "; " + advice_on_loss(lost_with);
    }
    return text;
}

keyspace_status keyspace_machine::status() const {
    keyspace_status now{.name = options().name,
                        .has_started = shared().has_started,
                        .awaited = space_.awaited,
                        .counters = space_.counters};
    for (const slot& each : slots_) {
        add_shard_status(space_, each.shard, now);
    }
    std::ranges::sort(now.awaited_holders);
    return now;
}

shard_status keyspace_machine::status(std::uint32_t number) const {
    return status_of(space_, shard(number));
}

void keyspace_machine::add_convergence(convergence_status& sum) const {
    for (const slot& each : slots_) {
        add_shard_convergence(space_, each.shard, sum);
    }
}

} // namespace phoenix::replication::detail
