#include "keyspace/request_server.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include "keyspace/request_actions.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <exception>
#include <utility>

namespace phoenix::replication::detail {

using codec::keyspace_action;
using codec::reply_status;

namespace {

/// A shard gets these steps even if others have spent keyspace_state::listing_steps, so that they cannot starve it.
constexpr std::size_t listing_steps_min = 64;

/// The limits for a shard's page of a listing.
constexpr std::uint64_t page_keys_max = 16'384;
constexpr std::size_t page_bytes_max = 384UL * 1024;

[[nodiscard]] codec::keyspace_reply moving_reply() {
    return {.status = reply_status::elsewhere, .error = "the shard is moving"};
}

/// Returns the result of `work()`, and charges its time to the turn.
template <class Work>
auto timed(service_state& shared, const Work& work) {
    net::driver& clock = shared.node.loop->backend();
    const scope_exit count_time([&, began = clock.now()] { shared.operating.spend(clock.now() - began); });
    return work();
}

[[nodiscard]] operation_effect carry_out_timed(service_state& shared, shard_copy& copy,
                                               const codec::keyspace_request& request) {
    replication::detail::shard& data = copy.data();
    return timed(shared, [&] {
        return carry_out(shared, data.objects(), data.subscribers().changes(), copy.companion(), request);
    });
}

/// Decides whether a write that has just been carried out must wait for the disk.
[[nodiscard]] operation_effect with_disk_wait(replication::detail::shard& data, operation_effect effect) {
    effect.awaits_disk = data.has_disk() &&
                         (effect.awaits_disk || data.objects().has_strict_changes() || data.is_disk_behind());
    return effect;
}

/// Returns the reply to a request that has thrown.
[[nodiscard]] codec::keyspace_reply reply_to(const std::exception& thrown, bool has_changed_store) {
    return !has_changed_store || dynamic_cast<const refused_edit*>(&thrown) != nullptr
               ? refusal_of(thrown)
               : failure_reply(reply_status::failed, {}, thrown.what());
}

} // namespace

void request_server::accept(net::monotonic_time now, const rpc_call& call, codec::keyspace_request request) {
    const std::uint32_t number = request.shard;
    if (request.action == keyspace_action::watch) {
        space_.wake(number);
        return shard_.serves() ? shard_.copy()->watches().accept(now, call, request)
                               : send_reply(shared_, call.id, moving_reply());
    }
    const auto added = enqueue(now, call.id, std::move(request), call.timeout);
    shared_.calls->on_cancel(call.id, [this, added] { requests_.erase(added); });
    if (auto reply = try_at_once(now, *added)) {
        send(now, *added, *std::move(reply));
        requests_.erase(added);
    } else {
        space_.wake(number);
    }
}

net::task<codec::keyspace_reply> request_server::call(const codec::keyspace_request& request,
                                                      net::monotonic_time deadline, direct_write* made) {
    if (auto* const failure = std::get_if<codec::keyspace_reply>(made)) {
        co_return std::move(*failure);
    }
    if (auto refusal = check_routing(space_.options, request)) {
        co_return *std::move(refusal);
    }
    net::loop& here = *shared_.node.loop;
    own_caller caller;
    const auto added = enqueue(here.now(), &caller, request, deadline - here.now());
    const scope_exit leave([&] {
        if (caller.is_queued) {
            requests_.erase(added);
        }
    });
    if (made != nullptr) {
        added->has_begun = true;
        added->source = shard_.copy()->data().self();
        adopt(*added, std::get<operation_effect>(std::move(*made)));
    } else if (auto reply = try_at_once(here.now(), *added)) {
        co_return *std::move(reply);
    }
    space_.wake(request.shard);
    net::event_timer timer(here, caller.has_ended);
    timer.set(deadline);
    co_await caller.has_ended.wait();
    if (caller.reply) {
        co_return *std::move(caller.reply);
    }
    co_return failure_reply(reply_status::failed, {},
                            caller.is_queued ? "this node has not finished the request in time"
                                             : "this node has stopped before it finished the request");
}

shard_copy* request_server::ready_copy(operation_kind kind) const {
    if (!shared_.is_running || !shard_.serves() || shard_.has_disk_trouble() ||
        (kind != operation_kind::query && shard_.is_throttled()) ||
        (kind == operation_kind::update && !shard_.copy()->data().objects().admits_growth())) {
        return nullptr;
    }
    return shard_.copy();
}

bool request_server::admits_directly(operation_kind kind) {
    return !has_postponed_ && ready_copy(kind) != nullptr &&
           shared_.operating.admit(ticket_, shared_.node.loop->statistics().turns);
}

void request_server::read_directly(const object_type& type, std::string_view key, const value_copier& copy) {
    timed(shared_, [&] {
        if (const stored_object* const found = find_current(shard_.copy()->data().objects(), type, key)) {
            copy(*found);
        }
    });
}

direct_write request_server::write_directly(std::uint64_t operation, std::string_view key,
                                            std::span<const std::byte> argument, const raw_options& extras) {
    replication::detail::shard& data = shard_.copy()->data();
    operation_call input{data.objects(), data.subscribers().changes(), key, argument,
                         std::nullopt,   shard_.copy()->companion()};
    if (extras.lifetime) {
        input.lifetime = clamp_lifetime(*extras.lifetime);
        input.keeps_deadline = extras.keeps_deadline;
    }
    const std::uint64_t before = input.objects.changes();
    try {
        return with_disk_wait(data, timed(shared_, [&] { return run_operation(shared_, operation, input); }));
    } catch (const std::exception& e) {
        return reply_to(e, input.objects.changes() != before);
    }
}

std::optional<acknowledgements> request_server::acknowledge(const direct_write& made) const {
    const operation_effect* const effect = std::get_if<operation_effect>(&made);
    if (effect == nullptr || effect->awaits_disk || shard_.is_throttled()) {
        return std::nullopt;
    }
    shard_quorum::tally found = shard_.count_write({&shared_.self.node, 1}, 0);
    return acknowledgements{std::move(found.nodes), std::move(found.missing)};
}

void request_server::abandon_own() noexcept {
    requests_.remove_if([](const open_request& each) {
        own_caller* const* const own = std::get_if<own_caller*>(&each.caller);
        if (own != nullptr) {
            (*own)->end();
        }
        return own != nullptr;
    });
}

std::list<request_server::open_request>::iterator
request_server::enqueue(net::monotonic_time now, std::variant<call_id, own_caller*> caller,
                        codec::keyspace_request request, net::nanoseconds timeout) {
    // The rest of the caller's time is for the round trip.
    const net::monotonic_time deadline = net::later(now, timeout - timeout / 8);
    const net::monotonic_time begins_by = std::min(deadline, net::later(now, read_retry_interval));
    causal_token awaited = request.token.empty() ? causal_token() : causal_token::parse(request.token);
    return requests_.insert(requests_.end(),
                            {caller, std::move(request), deadline, std::move(awaited), begins_by});
}

std::optional<codec::keyspace_reply> request_server::try_at_once(net::monotonic_time now,
                                                                 open_request& open) {
    if (has_postponed_) {
        open.was_postponed = true;
        return std::nullopt;
    }
    if (auto failure = begin(now, open)) {
        return failure;
    }
    // Tokens, levels and disks need a closed batch. The tick closes one for all writes of this turn.
    const bool needs_batch = !open.request.is_read() && (!open.request.token.empty() || open.awaits_disk);
    if (!open.has_begun || open.request.copies > 0 || needs_batch ||
        open.request.action == keyspace_action::list) {
        return std::nullopt;
    }
    std::size_t budget = 0;
    return finish(now, open, budget);
}

net::monotonic_time request_server::serve(net::monotonic_time now) {
    has_postponed_ = false;
    std::size_t budget = std::max(space_.listing_steps, listing_steps_min);
    // All new writes are applied before a batch is closed, so that they share it.
    requests_.remove_if([&](open_request& each) {
        auto reply = each.has_begun ? std::nullopt : begin(now, each);
        // A postponed read keeps its place in the order, since later writes could otherwise use up each turn.
        if (!reply && each.has_begun && each.was_postponed && each.request.is_read() && !has_postponed_) {
            reply = finish(now, each, budget);
        }
        if (reply) {
            send(now, each, *std::move(reply));
            return true;
        }
        return false;
    });
    net::monotonic_time due =
        shard_.copy() != nullptr ? shard_.copy()->watches().serve(now, shard_.serves()) : net::no_deadline;
    requests_.remove_if([&](open_request& each) {
        auto reply = each.has_begun ? finish(now, each, budget) : std::nullopt;
        if (reply) {
            send(now, each, *std::move(reply));
            return true;
        }
        due = std::min(due, each.has_begun ? each.deadline : each.begins_by);
        return false;
    });
    space_.listing_steps = std::min(space_.listing_steps, budget);
    return budget == 0 || has_postponed_ ? net::later(now, net::nanoseconds(1)) : due;
}

bool request_server::admit(open_request& open) noexcept {
    if (shared_.operating.admit(ticket_, shared_.node.loop->statistics().turns)) {
        return true;
    }
    open.was_postponed = has_postponed_ = true;
    return false;
}

std::optional<codec::keyspace_reply> request_server::begin(net::monotonic_time now, open_request& open) {
    const codec::keyspace_request& request = open.request;
    if (!shard_.serves()) {
        return moving_reply();
    }
    // The caller may not have heard of the trouble yet.
    if (!request.is_read() && shard_.passes_writes_on()) {
        return failure_reply(
            reply_status::elsewhere, errc::unavailable,
            fmt::format("the disk of node {} is full, has failed, is behind or hangs", shared_.self.node));
    }
    replication::detail::shard& data = shard_.copy()->data();
    object_store& objects = data.objects();
    if (request.action == keyspace_action::operate && !objects.admits_growth()) {
        return codec::keyspace_reply{.status = reply_status::full, .error = objects.describe_full_memory()};
    }
    const std::uint64_t before = objects.changes();
    try {
        if (!data.tokens().has_reached(open.awaited)) {
            if (data.tokens().is_outdated(open.awaited)) {
                throw_error(errc::invalid_token,
                            "expected a recent token, found one of retired incarnations");
            }
            if (now < open.begins_by) {
                return std::nullopt;
            }
            return failure_reply(reply_status::elsewhere, net::errc::timed_out,
                                 fmt::format("node {} lacks writes that the token names", shared_.self.node));
        }
        if (!request.is_read() && !admit(open)) {
            if (now < open.deadline) {
                return std::nullopt;
            }
            // Without a reply, the caller could not know that the write was not applied.
            return failure_reply(reply_status::elsewhere, errc::unavailable,
                                 fmt::format("node {} is busy with earlier operations", shared_.self.node));
        }
        open.has_begun = true;
        open.source = data.self();
        if (request.action == keyspace_action::list) {
            auto [after, limit] = crdt::decode<key_listing::query>(request.argument);
            open.listing = key_listing(requested_type(shared_, request.target), request.key, std::move(after),
                                       std::clamp<std::uint64_t>(limit, 1, page_keys_max), page_bytes_max);
        } else if (!request.is_read()) {
            adopt(open, with_disk_wait(data, carry_out_timed(shared_, *shard_.copy(), request)));
        }
        return std::nullopt;
    } catch (const std::exception& e) {
        return reply_to(e, objects.changes() != before);
    }
}

void request_server::adopt(open_request& open, operation_effect effect) {
    open.has_own_delta = effect.has_own_delta;
    open.value = std::move(effect.value);
    open.awaits_disk = effect.awaits_disk;
    // The level may take long, and the argument may be large.
    open.request.argument = std::vector<std::byte>();
}

std::optional<codec::keyspace_reply> request_server::finish(net::monotonic_time now, open_request& open,
                                                            std::size_t& budget) {
    const bool is_read = open.request.is_read();
    if (!is_read) {
        issue_token(open);
    } else if (!shard_.serves() || open.source != shard_.copy()->data().self()) {
        // The copy that met the token may be gone. Unlike a write, a read can be repeated elsewhere.
        return moving_reply();
    }
    codec::keyspace_reply reply = count(open);
    const bool is_met = reply.is_met;
    const bool is_throttled = !is_read && shard_.is_throttled();
    if ((!is_met || is_throttled || open.awaits_disk) && open.deadline > now) {
        return std::nullopt;
    }
    if (is_met && open.awaits_disk) {
        return failure_reply(reply_status::failed, {}, "the write has not reached the disk in time");
    }
    if (is_met && is_read) {
        try {
            if (!read(open, budget)) {
                return std::nullopt;
            }
        } catch (const std::exception& e) {
            return refusal_of(e);
        }
    }
    reply.state = std::move(open.value);
    reply.token = open.token.value_or("");
    return reply;
}

codec::keyspace_reply request_server::count(open_request& open) {
    PHOENIX_ASSERT(open.has_begun && shard_.copy() != nullptr,
                   "a level is counted on the copy that took the request");
    replication::detail::shard& data = shard_.copy()->data();
    const consistency_level count = consistency_level::nodes(open.request.copies);
    const consistency_level wanted = open.request.is_durable ? count.durable() : count;
    const shard_quorum& quorum = *shard_.quorum();
    const bool needs_peers = !quorum.is_met_alone(open.request.copies);
    acknowledgements members{{shared_.self.node}, {}};
    if (open.request.is_read()) {
        if (needs_peers) {
            members = data.reads().count(open.poll);
            data.reads().ask_linked(open.poll);
        }
    } else if (needs_peers || wanted.is_durable() || open.awaits_disk) {
        constexpr consistency_level own_disk = consistency_level::local.durable();
        if (!open.mark) {
            open.mark = data.mark();
            // A delta leaves out any effect that the object had already, so the write also relies on earlier batches.
            open.relied_on = open.has_own_delta ? data.delta().joined() : data.delta().covered();
            if (needs_peers) {
                data.writes().await_reports(open.relied_on);
            }
            data.writes().request_sync(*open.mark, wanted);
            data.writes().request_sync(*open.mark, open.awaits_disk ? own_disk : consistency_level::local);
        }
        members = data.writes().acknowledged(*open.mark, wanted, open.relied_on);
        // If the trouble began after the write, the disk of another replica takes the place of this node's.
        const bool needs_other_disk = (open.awaits_disk || wanted.is_durable()) && shard_.passes_writes_on();
        if (needs_other_disk) {
            data.writes().request_sync(*open.mark, consistency_level::all.durable());
        }
        if (open.awaits_disk) {
            const acknowledgements saved = data.writes().acknowledged(*open.mark, own_disk, open.relied_on);
            open.awaits_disk = needs_other_disk ? saved.nodes.empty() : !own_disk.is_met_by(saved);
        }
    }
    const shard_quorum::tally found = open.request.is_read()
                                          ? quorum.count_read(members.nodes, open.request.copies)
                                          : shard_.count_write(members.nodes, open.request.copies);
    return {.nodes = to_wire(found.nodes), .missing = to_wire(found.missing), .is_met = found.is_met};
}

bool request_server::read(open_request& open, std::size_t& budget) {
    replication::detail::shard& data = shard_.copy()->data();
    if (open.listing) {
        const std::optional<key_listing::page> page = open.listing->advance(data.objects(), budget);
        if (!page) {
            return false;
        }
        open.value = crdt::encode(*page);
    } else {
        if (!admit(open)) {
            return false;
        }
        open.value = carry_out_timed(shared_, *shard_.copy(), open.request).value;
        issue_token(open);
    }
    return true;
}

void request_server::issue_token(open_request& open) {
    if (!open.token && !open.request.token.empty()) {
        open.token = shard_.copy()->data().token().to_string();
    }
}

void request_server::send(net::monotonic_time now, const open_request& open, codec::keyspace_reply reply) {
    if (own_caller* const* const own = std::get_if<own_caller*>(&open.caller)) {
        (*own)->reply = std::move(reply);
        return (*own)->end();
    }
    const call_id call = std::get<call_id>(open.caller);
    if (!reply.state.empty()) {
        shared_.bodies.split(now, {call.link, open.request.transfer}, shared_.calls->limits_for(call.link),
                             reply);
        if (reply.status != reply_status::done && !open.request.is_read()) {
            reply.status = reply_status::failed;
        }
    }
    send_reply(shared_, call, std::move(reply));
}

} // namespace phoenix::replication::detail
