#include "keyspace/shard_watch.hpp"

#include <phoenix/net/loop.hpp>

#include "cluster/failure_detector.hpp"
#include "keyspace/watch_server.hpp"
#include "transport/protocol_host.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>

namespace phoenix::replication::detail {

shard_watch::shard_watch(const context& given, std::uint32_t shard)
    : context_(given), shared_(given.space.shared()), shard_(shard) {}

shard_watch::~shard_watch() {
    close();
}

// --- Topics.

subscription shard_watch::add(const copy_topic& topic, const std::function<void()>& on_loaded) {
    topic_state& state = topics_[topic];
    if (++state.subscribers == 1) {
        selected_.insert(topic);
        if (link_) {
            unsent_.insert(topic);
        }
    }
    if (state.has_loaded) {
        on_loaded();
        return {};
    }
    return state.waiting.add([on_loaded](std::monostate) { on_loaded(); });
}

void shard_watch::remove(const copy_topic& topic) {
    if (--topics_.at(topic).subscribers == 0) {
        topics_.erase(topic);
        selected_.erase(topic);
        if (link_) {
            unsent_.insert(topic);
        }
        sweep(topic, 0);
    }
}

void shard_watch::sweep(const copy_topic& topic, std::uint64_t number) {
    auto next = arrivals_.lower_bound({topic.type, topic.key});
    while (next != arrivals_.end() && topic.covers(next->first.first, next->first.second)) {
        const auto& [type, key] = next->first;
        if (next->second < number || !selected_.covers(type, key)) {
            copy_reader::store(context_.objects, {codec::copy_action::erase, type, key});
            next = arrivals_.erase(next);
        } else {
            ++next;
        }
    }
}

// --- The stream.

net::monotonic_time shard_watch::advance(net::monotonic_time now) {
    bool has_ended = false;
    for (; !has_ended && !polls_.empty() && polls_.front().reply; polls_.pop_front()) {
        const bool has_passed =
            polls_.front().number >= barrier_poll_ && !polls_.front().reply->value.nodes.empty();
        has_ended = !receive(polls_.front().number, *std::move(polls_.front().reply));
        if (has_passed && !has_ended) {
            pass_barriers();
        }
    }
    for (auto* const barriers : {&unsent_barriers_, &sent_barriers_}) {
        barriers->remove_if([](const auto& each) { return each.expired(); });
    }
    const bool wants_poll =
        polls_.empty() || (polls_.size() == 1 && (!unsent_.empty() || can_send_barriers()));
    if (link_ && (has_ended || ((wants_poll || due_ <= now) && should_leave(now, *link_)))) {
        close();
        constexpr std::size_t doublings_max = 11;
        due_ = net::later(now, std::chrono::milliseconds(1 << std::min(failures_++, doublings_max)));
    }
    if (due_ <= now) {
        // All shards are due at the same moments, so that they share one wake-up.
        const net::nanoseconds interval = read_retry_interval;
        due_ = net::later(now, interval - now.time_since_epoch() % interval);
        if (!link_) {
            link_ = context_.client.choose(context_.space, shard_, failures_ / 2);
        }
    }
    if (link_ && wants_poll) {
        poll(now, *link_);
    }
    return due_;
}

bool shard_watch::should_leave(net::monotonic_time now, link_id link) const {
    const shard_replica& shard = context_.space.shard(shard_);
    if ((!polls_.empty() && polls_.front().deadline <= now) ||
        unsent_.size() / 2 > shared_.options.watches_max) {
        return true;
    }
    if (link == own_link) {
        return !shard.serves();
    }
    const auto peer = shard.peers().find(link);
    if (peer == shard.peers().end() || !peer->second.theirs.serves ||
        (shard.serves() && !shard.passes_writes_on() && failures_ == 0)) {
        return true;
    }
    return shared_.detector->is_suspected(now, peer->second.node) &&
           context_.client.choose(context_.space, shard_, 0).value_or(link) != link;
}

void shard_watch::close() noexcept {
    for (const open_poll& each : polls_) {
        shared_.calls->cancel(each.call);
    }
    polls_.clear();
    link_.reset();
    stream_ = 0;
    unsent_.clear();
    loading_.clear();
    unsent_barriers_.splice(unsent_barriers_.end(), sent_barriers_);
    reader_.reset();
}

void shard_watch::poll(net::monotonic_time now, link_id link) {
    const std::uint64_t number = context_.client.next_number();
    const std::size_t room =
        std::min<std::size_t>(shared_.calls->limits_for(link).frame_bytes_max / 4, 16UL * 1024);
    codec::keyspace_request request{
        .keyspace = context_.space.id(), .action = codec::keyspace_action::watch, .shard = shard_};
    if (stream_ == 0) {
        stream_ = number;
        request.token = seen_.to_string();
        if (request.token.size() > room) {
            request.token = causal_token().to_string();
        }
        for (const auto& [topic, state] : topics_) {
            unsent_.insert(unsent_.end(), topic);
        }
    }
    topic_changes changes;
    constexpr std::size_t topic_overhead = 16;
    for (std::size_t bytes = 0; !unsent_.empty(); unsent_.erase(unsent_.begin())) {
        const copy_topic& topic = *unsent_.begin();
        bytes += topic_overhead + topic.key.size();
        if (bytes > room && !changes.empty()) {
            break;
        }
        const auto found = topics_.find(topic);
        changes.emplace_back(shared_.common_version(*shared_.node.types.find(topic.type)), topic.key,
                             topic.is_prefix, found != topics_.end());
        if (found != topics_.end()) {
            found->second.poll = number;
            loading_.emplace_back(number, topic);
        }
    }
    if (can_send_barriers()) {
        sent_barriers_.swap(unsent_barriers_);
        barrier_poll_ = number;
        causal_token all;
        for (const auto& each : sent_barriers_) {
            all.merge(each.lock()->token);
        }
        request.key = all.to_string();
    }
    request.target = stream_;
    request.argument = crdt::encode(changes);
    open_poll& sent = polls_.emplace_back(open_poll{number, net::later(now, shared_.options.watch_lease)});
    sent.call =
        shared_.calls->start<codec::keyspace_reply>(link, watch_method, request, shared_.options.watch_lease,
                                                    [this, &sent](result<codec::keyspace_reply> reply) {
                                                        sent.reply = std::move(reply);
                                                        context_.work.set();
                                                    });
    if (!unsent_.empty() && polls_.size() == 1) {
        context_.work.set();
    }
}

bool shard_watch::can_send_barriers() const noexcept {
    return !unsent_barriers_.empty() && sent_barriers_.empty() && unsent_.empty();
}

void shard_watch::pass_barriers() {
    for (const auto& each : std::exchange(sent_barriers_, {})) {
        if (const std::shared_ptr<watch_barrier> barrier = each.lock()) {
            barrier->is_passed = true;
            barrier->ended.set();
        }
    }
}

// --- Replies.

bool shard_watch::receive(std::uint64_t number, result<codec::keyspace_reply> reply) {
    if (!reply || reply.value.status != codec::reply_status::done) {
        if (reply ? reply.value.status != codec::reply_status::elsewhere : reply.error != errc::closed) {
            log_failure(reply ? reply.value.error : reply.reason);
        }
        return false;
    }
    if (reply.value.state.empty()) {
        return true;
    }
    try {
        auto message = codec::client_objects::read(reply.value.state, shared_.node.shard.delta.frames);
        if (!reply.value.token.empty()) {
            seen_ = causal_token::parse(reply.value.token);
        }
        reader_.assemble(message);
        for (const codec::copy_entry& entry : message.entries) {
            apply(number, entry);
        }
        if (message.is_complete) {
            finish_loading(number);
        }
        return true;
    } catch (const std::exception& e) {
        log_failure(e.what());
        return false;
    }
}

void shard_watch::apply(std::uint64_t number, const codec::copy_entry& entry) {
    const std::pair name(copy_reader::type_of(context_.objects, entry).id(), entry.key);
    // The replica learns of a removed topic only later. If the topic was added again, the whole state follows.
    if (entry.action == codec::copy_action::join && !arrivals_.contains(name)) {
        return;
    }
    reader_.take(context_.objects, entry);
    if (entry.action == codec::copy_action::erase) {
        arrivals_.erase(name);
    } else if (entry.action != codec::copy_action::stage) {
        arrivals_[name] = number;
        if (!selected_.covers(name.first, name.second)) {
            sweep({name.first, name.second}, 0);
        }
    }
}

void shard_watch::finish_loading(std::uint64_t number) {
    failures_ = 0;
    for (; !loading_.empty() && loading_.front().first <= number; loading_.pop_front()) {
        const auto& [asked, topic] = loading_.front();
        if (const auto found = topics_.find(topic); found != topics_.end() && found->second.poll == asked) {
            sweep(topic, asked);
            if (!std::exchange(found->second.has_loaded, true)) {
                found->second.waiting.call({},
                                           [](const std::exception_ptr& e) { std::rethrow_exception(e); });
            }
        }
    }
}

void shard_watch::log_failure(const std::string& reason) const {
    shared_.node.loop->log(net::log_level::warning, replication::detail::node_component, "watch_restarts",
                           fmt::format("the subscriptions to shard {} of '{}' load their objects again: {}",
                                       shard_, context_.space.options().name, reason));
}

} // namespace phoenix::replication::detail
