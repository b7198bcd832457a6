#include "keyspace/shard_copy.hpp"

#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include "keyspace/inspection.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>

namespace phoenix::replication::detail {

static_assert(outer_frame_overhead >= codec::envelope_overhead_bytes);
static_assert(outer_frame_overhead >= shard_inspection::overhead_bytes);

void add_counters(const gc_status& gc, const convergence_status& convergence,
                  keyspace_counters& sum) noexcept {
    sum.collected_objects += gc.collected_objects;
    sum.expired_objects += gc.expired_objects;
    sum.repaired_objects += convergence.repaired;
    sum.early_collections += gc.early_collections;
    sum.early_expirations += gc.early_expirations;
    sum.late_renewals += gc.late_renewals;
}

shard_copy::shard_copy(keyspace_state& space, std::unique_ptr<placed_shard> placed, shard_host& host)
    : space_(space), number_(placed->id.number), placed_(std::move(placed)), protocols_{&exchange_} {
    placed_->set_host(&host);
    std::ranges::copy(data_.protocols(), std::back_inserter(protocols_));
    protocols_.push_back(&placed_->calls);
    for (protocol* const each : protocols_) {
        each->set_host([this] { work_.set(); });
        replicator_ = each == &data_.delta() ? each : replicator_;
    }
    data_.life().begin();
}

// --- Tasks.

net::task<> shard_copy::run(std::shared_ptr<shard_copy> self) {
    co_await net::with_scope(&shard_copy::serve, self.get());
    for (std::size_t next = 0; self->data_.objects().dismantle_some(next);) {
        co_await net::next_turn();
    }
}

net::task<> shard_copy::serve(net::scope& children, shard_copy* self) {
    const scope_exit at_end([self] { self->data_.close(); });
    self->data_.start(children);
    while (!self->is_dropped_) {
        // A tick may have done the work before this task resumed.
        if (self->work_.due().is_set()) {
            self->work_.due().reset();
            self->space_.wake_copy(self->number_);
        }
        co_await self->work_.due().wait();
    }
}

void shard_copy::drop() noexcept {
    while (!inspectors_.empty()) {
        end_inspection(inspectors_.begin()->first, "it has moved");
    }
    data_.close();
    watches_.clear();
    companion_ = nullptr;
    placed_->set_host(nullptr);
    is_dropped_ = true;
    work_.set();
}

// --- Members.

void shard_copy::add_member(node_id node) {
    if (const auto row = list_.rows().find(node); row == list_.rows().end()) {
        exchange_.merge({.node = node});
    } else if (!list_.is_known(node)) {
        exchange_.merge(
            {.node = node, .incarnation = row->second.incarnation, .listing = row->second.listing + 1});
    }
}

void shard_copy::remove_member(node_id node) {
    exchange_.remove_member(node, true);
}

void shard_copy::set_standing(node_id node, const codec::member_standing& entry) {
    exchange_.merge({.node = node, .incarnation = list_.rows().at(node).incarnation, .standing = entry});
}

bool shard_copy::is_incomplete() const noexcept {
    return std::ranges::any_of(data_.objects().skipped_types(), [this](std::uint64_t type) {
        return space_.shared.member_types.contains(type);
    });
}

// --- Channels.

void shard_copy::open_channel(net::monotonic_time now, link_id link, const codec::channel_address& address,
                              std::uint64_t incarnation) {
    link_peer peer = space_.shared.links.at(link);
    peer.replica.incarnation = incarnation;
    peer.capabilities.incarnation = incarnation;
    const link_id id{++channels_opened_};
    channels_.emplace(link, channel{id, address, peer.replica});
    try {
        for (protocol* const each : protocols_) {
            each->link_up(now, id, peer);
        }
    } catch (...) {
        close_channel(now, link);
        throw;
    }
}

void shard_copy::close_channel(net::monotonic_time now, link_id link) noexcept {
    if (const auto closed = channels_.extract(link)) {
        const auto& links = data_.progress().links();
        if (const auto peer = links.find(closed.mapped().id); peer != links.end() &&
                                                              data_.objects().pending() == 0 &&
                                                              data_.delta().joined().leq(peer->second.has)) {
            delivered_changes_ = data_.objects().changes();
        }
        data_.life().link_down(closed.mapped().id);
        for (protocol* const each : protocols_) {
            each->link_down(now, closed.mapped().id);
        }
    }
}

void shard_copy::receive(net::monotonic_time now, link_id link, const codec::channel_frames& part) {
    codec::frame_reader reader(data_.delta().options().frames);
    reader.feed(part.frames, [&](const codec::received_frame& frame) {
        const auto found = channels_.find(link);
        if (found == channels_.end() || found->second.address.sender_offer != part.address.receiver_offer ||
            found->second.address.receiver_offer != part.address.sender_offer) {
            return;
        }
        const channel from = found->second;
        work_.add(replication::detail::shard::news_of(frame.kind()));
        if (data_.closer().is_refused(from.id)) [[unlikely]] {
            return;
        }
        const auto owner = std::ranges::find_if(protocols_, [&](const protocol* each) {
            return std::ranges::count(each->kinds(), frame.kind()) > 0;
        });
        if (owner != protocols_.end()) {
            (*owner)->receive(now, from.id, frame);
            data_.frame_received(from.id, from.peer, frame.kind());
        } else if (!codec::is_optional(frame.kind())) {
            throw_error(errc::protocol_violation, fmt::format("expected a frame of a shard, found kind {}",
                                                              static_cast<int>(frame.kind())));
        }
    });
    if (reader.buffered() > 0) {
        throw_error(errc::protocol_violation, "expected whole frames in an envelope, found a partial one");
    }
}

// --- Admin clients.

void shard_copy::inspect(net::monotonic_time now, call_id call, const codec::frame& request) {
    if (!inspectors_.contains(call.link)) {
        link_peer peer;
        peer.replica.node = node_id(codec::admin_node);
        const link_id id{++channels_opened_};
        inspectors_.emplace(call.link, inspector{id});
        data_.repairs().link_up(now, id, peer);
        placed_->calls.link_up(now, id, peer);
    }
    inspector& from = inspectors_.at(call.link);
    if (request.kind() == codec::frame_kind::rpc_request) {
        placed_->calls.receive(now, from.id, request);
    } else {
        data_.repairs().receive(now, from.id, request);
    }
    from.unanswered = call;
    work_.set();
}

void shard_copy::end_inspection(link_id link, const std::string& reason) noexcept {
    if (const auto ended = inspectors_.extract(link)) {
        const net::monotonic_time now = space_.shared.node.loop->now();
        data_.repairs().link_down(now, ended.mapped().id);
        placed_->calls.link_down(now, ended.mapped().id);
        if (const std::optional<call_id> call = ended.mapped().unanswered) {
            space_.shared.calls->fail(*call, result<>::rejected(errc::unavailable, reason));
        }
    }
}

void shard_copy::answer_inspectors(const protocol_output& produced) {
    for (auto next = inspectors_.begin(); next != inspectors_.end();) {
        auto& [link, each] = *next++;
        const auto answer = std::ranges::find(produced.frames, each.id, &protocol_output::outgoing::link);
        const auto failed = std::ranges::find(produced.failed, each.id, &protocol_output::failed_link::link);
        if (failed != produced.failed.end()) {
            end_inspection(link, failed->why);
        } else if (answer != produced.frames.end() && each.unanswered) {
            space_.shared.calls->reply(*each.unanswered, shard_inspection::enclose(answer->frame));
            each.unanswered.reset();
        }
    }
}

// --- The companion.

shard_companion* shard_copy::companion() {
    if (companion_ == nullptr && space_.make_companion) {
        companion_ = space_.make_companion(data_.objects());
    }
    return companion_.get();
}

net::monotonic_time shard_copy::sweep(net::monotonic_time now) {
    // A copy that is loading does not know all members yet.
    if (companion() == nullptr || data_.phase() != codec::node_phase::open) {
        return net::no_deadline;
    }
    const bool is_short = data_.census().is_short();
    if (const net::monotonic_time due = next_sweep_.due(is_short); now < due) {
        return due;
    }
    const std::optional<std::uint64_t> deadline = companion_->sweep(data_.expiry_time(), is_short);
    constexpr net::nanoseconds interval = std::chrono::milliseconds(500);
    next_sweep_.set(now, deadline == 0U ? net::nanoseconds(1) : interval, data_.census().hurried_pause());
    if (!deadline) {
        return net::no_deadline;
    }
    const std::uint64_t time = data_.objects().wall_time();
    if (*deadline <= time) {
        if (is_short && data_.hurry_times() != net::no_deadline) {
            return next_sweep_.hurried;
        }
        data_.request_times(now);
        return next_sweep_.usual;
    }
    // The cluster time may be corrected meanwhile.
    constexpr std::uint64_t rest_max_us = 60'000'000;
    const std::chrono::microseconds rest(std::min(*deadline - time, rest_max_us));
    return std::max(next_sweep_.due(is_short), net::later(now, rest));
}

// --- Ticks.

void shard_copy::tick_protocols(net::monotonic_time now, std::span<protocol* const> ticked) {
    protocol_output& out = space_.shared.out;
    protocol_output& produced = space_.shared.shard_out;
    protocol_output& own = space_.shared.protocol_out;
    const scope_exit clear([&] {
        if (!produced.empty() || !own.empty()) {
            produced.clear();
            own.clear();
        }
    });
    try {
        data_.before_tick();
        for (protocol* const each : ticked) {
            each->tick(now, own);
            if (!own.empty()) {
                collect(own, produced);
            }
        }
        answer_inspectors(produced);
        if (produced.empty()) {
            return;
        }
        for (const auto& [link, each] : channels_) {
            for (protocol_output::outgoing& sent : produced.frames) {
                if (sent.link == each.id) {
                    space_.shared.shard_frames[link].push_back({each.address, std::move(sent.frame)});
                }
            }
            if (const auto failed =
                    std::ranges::find(produced.failed, each.id, &protocol_output::failed_link::link);
                failed != produced.failed.end()) {
                out.fail(link, failed->why, failed->is_violation);
            }
        }
    } catch (const std::exception& e) {
        // Frames may be missing from any channel now.
        for (const auto& [link, each] : channels_) {
            out.fail(link, e.what());
        }
        throw;
    }
    for (protocol_output::log_record& each : produced.records) {
        space_.log(number_, std::move(each));
    }
}

net::monotonic_time shard_copy::tick(net::monotonic_time now, news found) {
    const bool has_progress = includes(found, news::progress);
    if (has_progress) {
        // Some work waits for conditions of the node, such as room on its disk, whose changes wake no idle copy.
        const net::monotonic_time sweep_due = sweep(now);
        progress_due_ = std::min(sweep_due, net::later(now, std::chrono::minutes(1)));
        static_cast<void>(work_.take());
    }
    tick_protocols(now, has_progress ? std::span(protocols_) : std::span(&replicator_, 1));
    // Subscribers are called in a later turn, so that they never see the keyspace in the middle of a tick.
    progress_due_ = std::min(progress_due_, data_.after_tick(found, true));
    if (has_progress) {
        for (const protocol* const each : protocols_) {
            progress_due_ =
                std::min(progress_due_, each != replicator_ ? each->next_tick() : net::no_deadline);
        }
    }
    return std::min(progress_due_, replicator_->next_tick());
}

void shard_copy::collect(protocol_output& own, protocol_output& produced) {
    for (const protocol_output::outgoing& sent : own.frames) {
        exchange_.send_withheld(sent.link, produced);
    }
    produced.take_from(own);
}

} // namespace phoenix::replication::detail
