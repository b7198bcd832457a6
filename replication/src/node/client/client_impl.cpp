#include "node/client/client_impl.hpp"

#include <phoenix/net/connect.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include "node/node_impl.hpp"
#include "node/upgrade_coordinator.hpp"
#include "services/client/write_method.hpp"
#include "shard/repair/repair_methods.hpp"
#include "transport/backoff.hpp"
#include "transport/secrets.hpp"
#include "transport/socket_transport.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <span>
#include <utility>

namespace phoenix::replication::detail {

namespace {

constexpr std::string_view client_component = "replication.client";

void set_client_level(codec::client_write& message, consistency_level wanted) {
    static_assert(static_cast<int>(consistency_level::kind::all) ==
                  static_cast<int>(codec::client_level::all));
    message.level = static_cast<codec::client_level>(wanted.which());
    message.level_nodes = static_cast<std::uint32_t>(std::min<std::size_t>(wanted.node_count(), UINT32_MAX));
    message.is_durable = wanted.is_durable();
}

} // namespace

handshake_options handshake_of(const client_options& options, const type_registry& types) {
    node_options as_node{.cluster = options.cluster,
                         .secret = clean_client_key(options.secret),
                         .software = "phoenix client",
                         .security = options.security};
    as_node.tuning.session = options.tuning.session;
    return handshake_of(as_node, types, {node_id(codec::client_node), 1});
}

session_options client_session_options(const client_options& options) {
    return {options.links, {}, options.tuning.session};
}

client_impl::client_impl(net::loop& owner, type_registry types, client_options options)
    : loop_(owner), types_(std::move(types)), options_(std::move(options)),
      session_options_(client_session_options(options_)), identity_(handshake_of(options_, types_)),
      credentials_(credentials_of(identity_)),
      handshaker_(owner, identity_, session_options_, *this, counters_, credentials_.get()),
      calls_(owner, identity_.self.node, identity_.frames),
      copy_(types_,
            [this](object_store& complete) {
                complete.set_wall_clock([this] { return cluster_time(); });
                complete.set_packing_alert([this] { tidy_due_.set(); });
                subscribers_.replace_store(complete);
            }),
      subscribers_(owner, copy_.objects(), [] { return false; }, client_component) {
    // The incarnation stays the same, so that a new link replaces one whose end the member has not noticed.
    owner.random_bytes(std::as_writable_bytes(std::span(&identity_.self.incarnation, 1)));
    identity_.self.incarnation |= 1U;
    calls_.set_host([this] { send_calls(); });
}

client_impl::~client_impl() {
    PHOENIX_ASSERT(phase_ != phase::running, "a client is destroyed after its run() has ended");
}

// --- Links.

net::task<> client_impl::run() {
    PHOENIX_ASSERT(phase_ == phase::created, "a client runs once");
    phase_ = phase::running;
    const scope_exit at_end([this] {
        phase_ = phase::ended;
        progress_.notify();
        for (; !queued_.empty(); queued_.pop_front()) {
            if (const auto unsent = queued_.front().lock()) {
                unsent->ended.set();
            }
        }
    });
    co_await net::when_all(keep_link(), subscribers_.run(), tidy_copy());
}

net::task<> client_impl::keep_link() {
    backoff pauses(loop_, session_options_.first_pause, session_options_.longest_pause);
    for (std::uint64_t index = loop_.random();; ++index) {
        const std::uint64_t copies = status_.copies;
        const std::string& name = options_.members[index % options_.members.size()];
        co_await try_name(name);
        if (status_.copies != copies) {
            pauses.reset();
        }
        const net::nanoseconds pause = pauses.next();
        co_await net::sleep_for(pause);
    }
}

net::task<> client_impl::try_name(std::string name) {
    std::vector<net::endpoint> addresses;
    try {
        addresses = co_await net::resolve_address(name);
    } catch (...) {
        record_failure(name, std::current_exception());
    }
    const std::uint64_t first = loop_.random() / 2;
    for (std::size_t index = 0; index < addresses.size(); ++index) {
        const net::endpoint address = addresses[(first + index) % addresses.size()];
        try {
            co_await run_link(address);
        } catch (...) {
            record_failure(address.to_string(), std::current_exception());
        }
    }
}

void client_impl::record_failure(const std::string& address, const std::exception_ptr& failure) {
    if (net::loop::is_cancellation(failure)) {
        std::rethrow_exception(failure);
    }
    // A part of an invalid frame may have been applied.
    subscribers_.notify(false);
    const std::string reason = net::message_of(failure);
    status_.last_failure = address + ": " + reason;
    loop_.log(net::log_level::warning, client_component, "member_unavailable",
              "no link to the member at " + status_.last_failure, {{"address", address}, {"reason", reason}});
}

net::task<> client_impl::run_link(net::endpoint address) {
    std::unique_ptr<transport> connection = co_await net::with_deadline(
        connect_socket(address, session_options_.stream), session_options_.connect_deadline);
    frame_stream stream(std::move(connection), codec::limits());
    const handshaker::admission anyone;
    const greeting met = co_await handshaker_.greet(stream, handshake::side::dialer, 0, anyone);
    if (!met.welcomed) {
        std::rethrow_exception(met.failure);
    }
    session link(loop_, session_id{}, std::move(stream), *met.welcomed,
                 {handshake::side::dialer, address.to_string()}, session_options_);
    copy_.begin();
    link_ = &link;
    const scope_exit at_end([this] { end_link(); });
    frames_ = link.peer().frames;
    calls_.set_limits(frames_);
    calls_.link_up(loop_.now(), member_link, {.replica = link.peer().replica});
    received_frames_ = 0;
    link.set_windows(0, codec::client_write::in_flight_max * frames_.frame_bytes_max);
    const codec::client_subscribe wanted{options_.whole_states, options_.keyspace, options_.keys,
                                         options_.prefixes};
    link.send(codec::encode(wanted, frames_));
    co_await net::with_scope(&client_impl::serve, this);
}

net::task<> client_impl::serve(net::scope& children, client_impl* self) {
    children.spawn(self->expect_objects());
    if (self->options_.keyspace.empty()) {
        children.spawn(self->repair_at_intervals());
    }
    co_await self->link_->run(*self);
}

net::task<> client_impl::expect_objects() {
    co_await net::sleep_for(session_options_.handshake_deadline);
    if (received_frames_ == 0) {
        link_->end(
            session_closed(close_reason::too_slow,
                           "the member sends no objects: it may be loading, or cut off from replicas"));
    }
}

std::vector<codec::data_format> client_impl::offered_formats() const {
    format_catalog own;
    declare_types(own, types_);
    std::vector<codec::data_format> formats = own.offers();
    for (codec::data_format& each : formats) {
        each.stage = codec::format_stage::readable;
    }
    return formats;
}

void client_impl::send_calls() {
    protocol_output out;
    calls_.tick(loop_.now(), out);
    for (protocol_output::outgoing& each : out.frames) {
        link_->send(std::move(each.frame));
    }
}

void client_impl::end_link() noexcept {
    link_ = nullptr;
    calls_.link_down(loop_.now(), member_link);
}

void client_impl::replace_credentials(const net::tls_credentials& credentials) {
    if (credentials_ == nullptr) {
        throw_error(errc::invalid_options, "replacing credentials: expected a client with TLS");
    }
    credentials_->replace(credentials);
}

void client_impl::received(session& /*from*/, const codec::received_frame& frame) {
    const codec::frame_kind kind = frame.kind();
    if (kind == codec::client_objects::kind) {
        receive_objects(codec::decode<codec::client_objects>(frame, frames_));
    } else if (std::ranges::count(calls_.kinds(), kind) > 0) {
        calls_.receive(loop_.now(), member_link, frame);
        send_queued();
    } else if (kind == codec::state_digest::kind && on_digest_) {
        std::exchange(on_digest_, nullptr)(codec::decode<codec::state_digest>(frame, frames_));
    } else if (kind == codec::state_digest::kind || !codec::is_optional(kind)) {
        throw_error(errc::protocol_violation, "expected objects or an answer from the member, found " +
                                                  std::string(codec::to_string(kind)));
    }
    copy_changed();
}

void client_impl::copy_changed() {
    subscribers_.notify(false);
    if (copy_.tidy(loop_.now()) != net::no_deadline) {
        tidy_due_.set();
    }
}

// --- The copy.

net::task<> client_impl::tidy_copy() {
    net::event_timer timer(loop_, tidy_due_);
    for (;;) {
        co_await tidy_due_.wait();
        tidy_due_.reset();
        timer.set(copy_.tidy(loop_.now()));
        co_await net::next_turn();
    }
}

void client_impl::receive_objects(codec::client_objects message) {
    // A delayed frame must not set the time back, or expired objects would reappear. A larger step is a correction.
    const auto delay_max =
        static_cast<std::uint64_t>(session_options_.silence_max / std::chrono::microseconds(1));
    const std::uint64_t now = cluster_time();
    time_floor_us_ = now <= message.time_us + delay_max ? now : 0;
    time_us_ = message.time_us;
    time_received_ = loop_.now();
    if (repair_ != nullptr) {
        for (const codec::copy_entry& entry : message.entries) {
            repair_->skip(entry);
        }
    }
    const bool was_complete = copy_.is_complete();
    const bool was_torn = copy_.is_torn();
    copy_.apply(std::move(message));
    if (was_torn && !copy_.is_torn()) {
        progress_.notify();
    }
    link_->send(codec::encode(codec::client_ack{++received_frames_}));
    if (!was_complete && copy_.is_complete()) {
        ++status_.copies;
        record_unknown_types();
        send_queued();
        progress_.notify();
    }
}

void client_impl::record_unknown_types() {
    unknown_types_.clear();
    const session_peer& member = link_->peer();
    const std::vector<std::uint64_t>& known = member.capabilities.types;
    for (const auto& type : types_.all()) {
        if (!std::ranges::binary_search(known, type->id()) &&
            !std::ranges::binary_search(known, type->previous_id())) {
            unknown_types_.push_back(type.get());
            loop_.log(net::log_level::warning, client_component, "type_unknown_to_member",
                      fmt::format("node {} does not know the type \"{}\", so its objects cannot be read: "
                                  "compare the names and versions of the types",
                                  member.replica.node, type->name()),
                      {{"peer", member.replica.node}, {"type", type->name()}});
        }
    }
}

void client_impl::expect_followed(const object_type& type, const std::string& key) const {
    if (std::ranges::count(unknown_types_, &type) > 0) {
        throw_error(
            errc::unsupported_type,
            fmt::format("reading {}: expected a type that the member knows, found \"{}\": compare the names "
                        "and versions of the types",
                        quote_key(key), type.name()));
    }
    const auto is_prefix = [&](const std::string& each) {
        return key.starts_with(each);
    };
    if (!options_.keyspace.empty() && !std::ranges::contains(options_.keys, key) &&
        std::ranges::none_of(options_.prefixes, is_prefix)) {
        throw_error(
            errc::invalid_request,
            fmt::format("reading an object: expected a key that the client follows, found {}: add it to "
                        "client_options::keys or prefixes",
                        quote_key(key)));
    }
}

std::uint64_t client_impl::cluster_time() const noexcept {
    const auto elapsed =
        static_cast<std::uint64_t>((loop_.now() - time_received_) / std::chrono::microseconds(1));
    return time_us_ != 0 ? std::max(time_us_ + elapsed, time_floor_us_) : 0;
}

net::task<> client_impl::caught_up() {
    while (!is_current() || copy_.is_torn()) {
        if (phase_ == phase::ended) {
            throw_error(errc::stopping, "the client has stopped, so its copy is not current");
        }
        [[maybe_unused]] const bool is_notified = co_await progress_.wait_until(net::no_deadline);
    }
}

net::task<> client_impl::repair_at_intervals() {
    co_await caught_up();
    net::event_timer timer(loop_, repair_due_);
    for (;;) {
        if (const net::nanoseconds interval = options_.repair_interval; interval.count() > 0) {
            // Clients that have connected together must not compare together.
            const net::nanoseconds jitter(loop_.random() % static_cast<std::uint64_t>(interval.count()));
            timer.set(net::later(net::later(loop_.now(), interval / 2), jitter));
        }
        co_await repair_due_.wait();
        repair_due_.reset();
        co_await compare();
    }
}

net::task<codec::state_digest> client_impl::ask_for_digest() {
    codec::state_digest digest;
    net::event answered;
    on_digest_ = [&](codec::state_digest received) {
        digest = std::move(received);
        answered.set();
    };
    const scope_exit at_end([this] { on_digest_ = nullptr; });
    link_->send(codec::encode(codec::state_digest(), frames_));
    co_await answered.wait();
    co_return digest;
}

template <class Reply, class Request>
net::task<Reply> client_impl::ask_member(wire_method method, const Request& request) {
    result<Reply> reply = co_await calls_.call<Reply>(member_link, method, request, net::no_deadline);
    reply.throw_if_failed();
    co_return std::move(reply.value);
}

net::task<> client_impl::compare() {
    const copy_repair::member_calls member{
        .digest = [this] { return ask_for_digest(); },
        .merkle =
            [this](const auto& request) { return ask_member<codec::merkle_reply>(merkle_method, request); },
        .objects =
            [this](const auto& request) { return ask_member<codec::object_copies>(objects_method, request); },
        .frame_bytes_max = frames_.frame_bytes_max,
        .changed = [this] { copy_changed(); }};
    copy_repair repair(copy_, repair_key_of(identity_.cluster, identity_.secret), options_.repair,
                       link_->peer().capabilities.types, member);
    repair_ = &repair;
    for (const codec::copy_entry& entry : copy_.held()) {
        repair.skip(entry);
    }
    const scope_exit at_end([this] { status_.repaired += std::exchange(repair_, nullptr)->replaced(); });
    const bool is_comparable = co_await repair.run();
    if (is_comparable) {
        ++status_.comparisons;
    } else {
        loop_.log(
            net::log_level::warning, client_component, "copy_not_compared",
            "the copy cannot be compared with the member's objects: expected the same secret, repair "
            "method and versions of types, and at most eight selections of types among the member's clients");
    }
}

client_status client_impl::status() const {
    client_status now = status_;
    now.is_current = is_current() && !copy_.is_torn();
    now.objects = copy_.objects().size();
    if (link_ != nullptr) {
        now.member = link_->peer().replica.node;
        now.received_bytes = link_->total().received_bytes;
    }
    return now;
}

// --- Writes.

net::task<result<>> client_impl::write(codec::client_write message, call_options options) {
    const auto pending = std::make_shared<pending_write>();
    pending->message = std::move(message);
    set_client_level(pending->message, level_or_local(options));
    pending->deadline = net::later(loop_.now(), options.timeout);
    net::event_timer timeout(loop_, pending->ended);
    if (phase_ != phase::ended) {
        timeout.set(pending->deadline);
        queued_.push_back(pending);
        send_queued();
        co_await pending->ended.wait();
    }
    if (!pending->is_sent) {
        co_return result<>::rejected(errc::unavailable, describe_obstacle());
    }
    if (!pending->status) {
        // The member answers at the deadline, so its result may still be on the way.
        pending->ended.reset();
        timeout.set(net::later(pending->deadline, session_options_.silence_max));
        co_await pending->ended.wait();
    }
    co_return pending->status.value_or(
        result<>::unknown(net::errc::timed_out, "the member has not answered in time"));
}

void client_impl::send_queued() {
    while (!queued_.empty() && (queued_.front().expired() ||
                                (is_current() && calls_.has_room(member_link, client_write_method)))) {
        const std::shared_ptr<pending_write> next = queued_.front().lock();
        queued_.pop_front();
        if (next == nullptr || next->ended.is_set()) {
            continue;
        }
        next->is_sent = true;
        const codec::client_write message = std::move(next->message);
        const auto timeout =
            std::max<net::nanoseconds>(next->deadline - loop_.now(), std::chrono::milliseconds(1));
        calls_.start<codec::rpc_value>(member_link, client_write_method, message, timeout,
                                       [next](const result<>& status) {
                                           next->status = status;
                                           next->ended.set();
                                       });
    }
}

std::string client_impl::describe_obstacle() const {
    if (phase_ != phase::running) {
        return "the client is not running";
    }
    if (link_ == nullptr) {
        return "the client has no link to a member. " + status_.last_failure;
    }
    return is_current() ? "too many writes await their results" : "the client's copy is not complete yet";
}

} // namespace phoenix::replication::detail
