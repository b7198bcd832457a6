#include "services/client/client_server.hpp"

#include <phoenix/net/background.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/rpc.hpp>
#include <phoenix/replication/status.hpp>

#include "cluster/format_catalog.hpp"
#include "services/client/write_method.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::replication {

namespace {

constexpr std::size_t client_window_min = 16UL * 1024;
constexpr std::size_t client_window_max = 1024UL * 1024;
/// The clients that one tick serves. The others wait for the next one, so that their input is read meanwhile.
constexpr std::size_t served_clients_max = 32;
constexpr net::nanoseconds client_heartbeat = std::chrono::seconds(1);
/// A forwarded write may outlast its client, so its time is limited.
constexpr net::nanoseconds forwarded_timeout_max = std::chrono::seconds(60);

[[nodiscard]] std::size_t waiting_cost(const codec::client_write& write) noexcept {
    constexpr std::size_t task_bytes = 1024;
    return task_bytes + write.key.size() + write.operation.size();
}

[[nodiscard]] bool uses_keyspace(const std::optional<codec::client_subscribe>& subscribed) noexcept {
    return subscribed && !subscribed->keyspace.empty();
}

/// Returns the pause between two announcements of changes. It grows with their cost, which is a frame for each client.
[[nodiscard]] net::nanoseconds pause_for_clients(std::size_t clients) noexcept {
    return std::chrono::microseconds(1000 + 50 * clients);
}

[[nodiscard]] consistency_level requested_level(const codec::client_write& write) noexcept {
    // In the order of codec::client_level.
    const consistency_level levels[] = {consistency_level::local, consistency_level::nodes(write.level_nodes),
                                        consistency_level::others(write.level_nodes),
                                        consistency_level::majority, consistency_level::all};
    const consistency_level wanted = levels[static_cast<std::size_t>(write.level)];
    return write.is_durable ? wanted.durable() : wanted;
}

/// Returns the one of three causes that tells a client what to do about a rejected write.
[[nodiscard]] errc cause_of_refusal(const std::error_code& code) noexcept {
    if (code == error_kind::try_later || code == error_kind::stopped || code == errc::interrupted ||
        code == net::errc::timed_out) {
        // The same write may succeed later, or at another member.
        return errc::unavailable;
    }
    return code == errc::limit_exceeded ? errc::limit_exceeded : errc::invalid_request;
}

/// Replaces the error by one that docs/reference/wire-clients.md lists for writes.
[[nodiscard]] result<> status_for_client(result<> status) noexcept {
    if (status.outcome == outcome::rejected) {
        status.error = cause_of_refusal(status.error);
    } else if (status.outcome != outcome::ok) {
        status.error = status.outcome == outcome::unconfirmed ? errc::level_not_met : errc::interrupted;
    }
    return status;
}

} // namespace

void client_server::set_handler(const object_type& type, write_handler handler) {
    handlers_[type.id()] = std::move(handler);
}

void client_server::add_keyspace(const std::string& name, std::unique_ptr<client_keyspace> keyspace) {
    if (!keyspaces_.try_emplace(name, offered_keyspace{std::move(keyspace)}).second) {
        throw_error(errc::invalid_options, "offering '" + name + "' to clients: expected an unused name");
    }
}

client_keyspace* client_server::find_keyspace(const std::string& name) const {
    const auto found = keyspaces_.find(name);
    return found != keyspaces_.end() ? found->second.keyspace.get() : nullptr;
}

void client_server::add_status(node_status& status) const {
    status.clients = {links_.size(), applied_, rejected_};
}

const object_store& client_server::objects_of(const client_link& link) const {
    return link.selection != nullptr ? link.selection->copy().source()->objects() : objects_;
}

std::span<const codec::frame_kind> client_server::kinds() const noexcept {
    static constexpr codec::frame_kind all[] = {codec::client_subscribe::kind, codec::client_ack::kind};
    return all;
}

void client_server::attach(const node_context& node) {
    loop_ = &node.loop;
    calls_ = node.calls.service();
    serving_ = calls_->serve<codec::client_write>(client_write_method,
                                                  std::bind_front(&client_server::receive_write, this));
}

void client_server::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& peer) {
    if (peer.is_client()) {
        links_.emplace(link, client_link{peer.capabilities, peer.formats});
    }
}

void client_server::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    if (const auto found = links_.find(link); found != links_.end()) {
        for (const postponed_write& each : found->second.postponed) {
            postponed_bytes_ -= waiting_cost(each.message);
        }
        links_.erase(found);
    }
    writers_.erase(link);
    states_.dequeue(link);
    if (links_.empty()) {
        ready_.clear();
    }
}

void client_server::receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) {
    const auto found = links_.find(link);
    if (found == links_.end()) {
        throw_error(errc::protocol_violation,
                    fmt::format("expected {} only from a client, found another sender",
                                codec::to_string(frame.kind())));
    }
    client_link& sender = found->second;
    if (frame.kind() == codec::frame_kind::client_subscribe && !sender.subscribed) {
        sender.subscribed = codec::decode<codec::client_subscribe>(frame, frames_);
        if (uses_keyspace(sender.subscribed) && sender.has_written) {
            throw_error(errc::protocol_violation,
                        "expected the subscription to a keyspace before all writes");
        }
    } else if (frame.kind() == codec::frame_kind::client_ack && sender.stream) {
        sender.stream->acknowledge(codec::decode<codec::client_ack>(frame, frames_).frames);
        sender.acknowledged = now;
    } else {
        throw_error(errc::protocol_violation,
                    "expected one subscription and then acknowledgements of objects, found " +
                        std::string(codec::to_string(frame.kind())));
    }
    schedule(link, sender);
}

// --- Writes.

void client_server::receive_write(const rpc_call& call, const codec::client_write& write) {
    const link_id id = call.id.link;
    const auto found = links_.find(id);
    if (found == links_.end()) {
        return calls_->fail(call.id,
                            result<>::rejected(errc::unavailable, "this member is closing the link"));
    }
    client_link& link = found->second;
    link.has_written = true;
    writers_.insert(id);
    schedule(id, link);
    calls_->ignore_cancel(call.id);
    unsent_result& added = link.results.emplace_back(unsent_result{call.id, {}});
    if (!uses_keyspace(link.subscribed)) {
        added.deadline = net::later(loop_->now(), call.timeout);
        if (link.postponed.empty() && applying_.admit(link.ticket, loop_->statistics().turns)) {
            return carry_out(link, write, added);
        }
        return postpone(id, link, {&added, write});
    }
    added.status = admit_write(link, write);
    if (!added.status) {
        ++rejected_;
        return;
    }
    added.is_pending = true;
    added.deadline = net::later(loop_->now(), std::min(call.timeout, forwarded_timeout_max));
    const auto end = std::make_shared<net::event>();
    host_.spawn(forward(std::make_unique<forwarded_write>(
        forwarded_write{id, &added, write, std::exchange(link.last_ends[write.key], end), end})));
    forwarded_bytes_ += waiting_cost(write);
}

void client_server::carry_out(client_link& link, const codec::client_write& write, unsent_result& answer) {
    answer.status = admit_write(link, write);
    if (answer.status) {
        answer.status = host_.expect_members(requested_level(write));
    }
    if (answer.status) {
        answer.status = apply(write);
    }
    if (!answer.status) {
        ++rejected_;
        return;
    }
    ++applied_;
    answer.changes = objects_.changes();
    answer.check = host_.watch_level(*objects_.types().find(write.type), requested_level(write));
    if (link.stream) {
        link.stream->request(answer.changes);
    }
}

void client_server::postpone(link_id id, client_link& link, postponed_write write) {
    if (link.postponed.empty()) {
        host_.spawn(resume_writes(id));
    }
    const postponed_write& added = link.postponed.emplace_back(std::move(write));
    added.answer->is_pending = true;
    postponed_bytes_ += waiting_cost(added.message);
    // A bulk load must neither fail nor fill the memory. Its session is timed, so this slows down the reading.
    while (postponed_bytes_ > bytes_max_ / 2 && !link.postponed.empty()) {
        resume_write(link);
    }
}

void client_server::resume_write(client_link& link) {
    const postponed_write next = std::move(link.postponed.front());
    link.postponed.pop_front();
    postponed_bytes_ -= waiting_cost(next.message);
    if (loop_->now() < next.answer->deadline) {
        try {
            carry_out(link, next.message, *next.answer);
        } catch (const std::exception& e) {
            // An exception from a handler must neither stop the node, nor fail the write that has just arrived.
            next.answer->status = result<>::unknown(errc::interrupted, e.what());
        }
    } else {
        next.answer->status = result<>::rejected(errc::unavailable, "earlier writes have used up the time");
        ++rejected_;
    }
    next.answer->is_pending = false;
}

net::task<> client_server::resume_writes(link_id id) {
    for (bool has_more = true; has_more;) {
        co_await net::next_turn();
        const auto found = links_.find(id);
        if (found == links_.end()) {
            co_return;
        }
        client_link& link = found->second;
        while (!link.postponed.empty() && applying_.admit(link.ticket, loop_->statistics().turns)) {
            resume_write(link);
            schedule(id, link);
            request_tick();
        }
        has_more = !link.postponed.empty();
    }
}

result<> client_server::admit_write(client_link& link, const codec::client_write& write) {
    if (!host_.can_serve_clients()) {
        return result<>::rejected(
            errc::unavailable,
            "this member is loading, or is no longer a member: try again, or use another one");
    }
    const object_type* const type = objects_.types().find(write.type);
    if (type == nullptr) {
        return result<>::rejected(
            errc::invalid_request,
            "expected a type and version that this member knows, found " + type_to_string(write.type) +
                ": use the members' name for the type, and upgrade members before their clients");
    }
    const auto written = std::ranges::equal_range(link.formats, format_catalog::name_of_type(type->name()),
                                                  {}, &codec::data_format::name);
    for (const codec::data_format& each : written) {
        if (std::string why = host_.admit_format(each); !why.empty()) {
            return result<>::rejected(errc::invalid_request, std::move(why));
        }
    }
    link.formats.erase(written.begin(), written.end());
    if (uses_keyspace(link.subscribed)) {
        if (!link.stream || objects_.is_frozen()) {
            return result<>::rejected(errc::unavailable,
                                      "this member is loading the client's objects, or is stopping");
        }
        if (forwarded_bytes_ >= bytes_max_ / 2) {
            return result<>::rejected(errc::unavailable,
                                      "too many writes wait for replicas: try again, or raise "
                                      "node_options::clients.client_bytes_max");
        }
    }
    return {};
}

result<> client_server::apply(const codec::client_write& write) {
    const object_type* const type = objects_.types().find(write.type);
    const auto handler = handlers_.find(type->id());
    if (handler == handlers_.end() || !handler->second) {
        return result<>::rejected(errc::invalid_request, "clients can only read the type " +
                                                             quote_key(type->name()) +
                                                             ": call accept_client_writes() on the member");
    }
    net::driver& clock = loop_->backend();
    const scope_exit count_time([&, began = clock.now()] { applying_.spend(clock.now() - began); });
    try {
        objects_.check_change(*type, write.key);
        handler->second(write);
    } catch (const std::system_error& e) {
        return result<>::rejected(cause_of_refusal(e.code()), e.what());
    }
    return {};
}

net::task<> client_server::forward(std::unique_ptr<forwarded_write> write) {
    const scope_exit at_end([&] {
        forwarded_bytes_ -= waiting_cost(write->message);
        write->end->set();
    });
    if (write->previous_end != nullptr) {
        co_await write->previous_end->wait();
    }
    const auto link = links_.find(write->link);
    if (link == links_.end()) {
        co_return;
    }
    const codec::client_write& message = write->message;
    const client_selection& selection = *link->second.selection;
    client_keyspace& keyspace = selection.copy().keyspace();
    const bool is_followed =
        selection.topics().covers(objects_.types().find(message.type)->id(), message.key);
    const consistency_level wanted = requested_level(message);
    const net::nanoseconds timeout = write->answer->deadline - loop_->now();
    result<> status =
        result<>::rejected(errc::unavailable, "earlier writes of the key have used up the time");
    try {
        if (timeout.count() > 0) {
            status = co_await keyspace.write(message, wanted, timeout, is_followed);
        }
    } catch (const std::system_error& e) {
        rethrow_if_canceled(e);
        status = result<>::rejected(e.code(), e.what());
    } catch (const std::exception& e) {
        status = result<>::unknown(errc::interrupted, e.what());
    }
    finish(*write, status);
}

void client_server::finish(const forwarded_write& write, const result<>& status) {
    if (status.outcome != outcome::unknown) {
        ++(status.outcome == outcome::rejected ? rejected_ : applied_);
    }
    const auto found = links_.find(write.link);
    if (found == links_.end()) {
        return;
    }
    client_link& link = found->second;
    if (link.last_ends.at(write.message.key) == write.end) {
        link.last_ends.erase(write.message.key);
    }
    write.answer->is_pending = false;
    write.answer->status = status_for_client(status);
    write.answer->changes = objects_of(link).changes();
    link.stream.value().request(write.answer->changes);
    schedule(write.link, link);
    request_tick();
}

void client_server::send_results(net::monotonic_time now, link_id id, client_link& link) {
    for (auto each = link.results.begin(); each != link.results.end();) {
        if (each->check) {
            if (const std::optional<acknowledgements> too_few = each->check(); !too_few) {
                each->check = nullptr;
            } else if (each->deadline <= now) {
                each->check = nullptr;
                each->status =
                    result<>::unconfirmed(errc::level_not_met, "level not met: " + to_string(*too_few));
            } else {
                timeout_due_ = std::min(timeout_due_, each->deadline);
            }
        }
        const bool is_visible =
            each->changes == 0 || !link.subscribed ||
            (link.stream && link.stream->covers(each->changes) && !link.stream->is_partial());
        const bool is_throttled = host_.is_throttled() && now < each->deadline;
        if (is_throttled) {
            timeout_due_ = std::min(timeout_due_, each->deadline);
        }
        if (each->is_pending || each->check || !is_visible || is_throttled) {
            ++each;
            continue;
        }
        // The entries of this tick still precede the reply: the node sends them before it ticks `calls_`.
        calls_->reply(each->call, codec::rpc_value{}, each->status);
        each = link.results.erase(each);
    }
    if (link.results.empty()) {
        writers_.erase(id);
    }
}

// --- Output.

void client_server::begin_stream(net::monotonic_time now, client_link& link) {
    const codec::client_subscribe& wanted = link.subscribed.value();
    link.acknowledged = now;
    if (wanted.keyspace.empty()) {
        std::shared_ptr<copy_source> source = source_.lock();
        if (source == nullptr) {
            source_ = source = std::make_shared<copy_source>(objects_, bytes_max_ / 2);
        }
        link.stream.emplace(std::move(source), frames_, link.capabilities.types, wanted.whole_states);
        return;
    }
    if (link.selection == nullptr) {
        const auto offered = keyspaces_.find(wanted.keyspace);
        if (offered == keyspaces_.end()) {
            throw_error(errc::invalid_request,
                        "this member has no keyspace " + quote_key(wanted.keyspace) +
                            ": open the keyspace there, or call accept_client_reads() for a field");
        }
        std::shared_ptr<followed_copy> copy = offered->second.copy.lock();
        if (copy == nullptr) {
            offered->second.copy = copy =
                std::make_shared<followed_copy>(*offered->second.keyspace, bytes_max_, [this] {
                    ++keyspace_changes_;
                    request_tick();
                });
        }
        link.selection = std::make_unique<client_selection>(std::move(copy), wanted, link.capabilities);
    }
    if (link.selection->has_loaded()) {
        link.stream.emplace(link.selection->copy().source(), frames_, link.capabilities.types,
                            wanted.whole_states, link.selection->topics());
    }
}

void client_server::limit_keyspaces(net::monotonic_time now, protocol_output& out) {
    for (const auto& offered : keyspaces_) {
        const std::shared_ptr<followed_copy> copy = offered.second.copy.lock();
        const stored_object* const grown = copy != nullptr ? copy->take_excess() : nullptr;
        if (grown == nullptr) {
            continue;
        }
        std::vector<link_id> followers;
        for (const auto& [id, link] : links_) {
            if (link.selection != nullptr && &link.selection->copy() == copy.get() &&
                link.selection->topics().covers(grown->type().id(), grown->key())) {
                followers.push_back(id);
            }
        }
        for (const link_id id : followers) {
            out.fail(id, "the objects that this member's clients follow exceed "
                         "node_options::clients.client_bytes_max: follow fewer, or raise the limit");
            link_down(now, id);
        }
    }
}

bool client_server::send_objects(net::monotonic_time now, link_id id, client_link& link,
                                 protocol_output& out) {
    if (link.stream && !could_serve_) {
        throw_error(errc::unavailable, "this member's objects may be outdated: connect to another member");
    }
    if (!link.subscribed || !could_serve_) {
        return false;
    }
    if (!link.stream) {
        begin_stream(now, link);
    }
    if (!link.stream) {
        return false;
    }
    if (link.stream->is_within_object() || states_.is_queued(id)) {
        states_.check_progress(now - link.acknowledged);
    }
    const std::size_t window =
        std::clamp(bytes_max_ / 2 / links_.size(), client_window_min, client_window_max);
    if (link.stream->can_send(window)) {
        const auto admit = [&](const copy_source::encoding& state) {
            return states_.admit(id, state, state->size());
        };
        // The stream of a keyspace counts the changes of another store, which has no batches.
        link.stream->set_last_block_change(link.selection == nullptr ? host_.last_block_change() : 0);
        if (std::optional<codec::frame> frame = link.stream->next(window, admit)) {
            out.send(id, std::move(*frame));
        }
        if (!link.stream->is_paused()) {
            states_.dequeue(id); // its object may have shrunk or vanished
        }
    }
    return link.stream->can_send(window);
}

void client_server::schedule(link_id id, client_link& link) {
    if (!link.is_ready) {
        ready_.push_back(id);
        link.is_ready = true;
    }
}

void client_server::schedule_due(net::monotonic_time now) {
    const bool is_heartbeat = heartbeat_due_ <= now;
    if (is_heartbeat || could_serve_ != host_.can_serve_clients() ||
        (changes_seen_ != changes() && changes_due_ <= now)) {
        could_serve_ = host_.can_serve_clients();
        changes_seen_ = changes();
        changes_due_ = net::later(now, pause_for_clients(links_.size()));
        heartbeat_due_ = is_heartbeat ? net::later(now, client_heartbeat) : heartbeat_due_;
        for (auto& [id, link] : links_) {
            if (link.stream) {
                link.stream->request(objects_of(link).changes());
            }
            if (link.stream && is_heartbeat) {
                link.stream->request_frame();
            }
            schedule(id, link);
        }
    }
    if (timeout_due_ <= now || progress_seen_ != host_.level_progress()) {
        timeout_due_ = net::no_deadline;
        progress_seen_ = host_.level_progress();
        for (const link_id id : writers_) {
            schedule(id, links_.at(id));
        }
    }
}

void client_server::tick(net::monotonic_time now, protocol_output& out) {
    if (links_.empty()) {
        return;
    }
    limit_keyspaces(now, out);
    schedule_due(now);
    // A link that has more to send has filled a frame, which counts as background work. Most others need very little.
    constexpr std::size_t steps_per_frame = 1000;
    net::background_slice slice(loop_->background());
    slice.begin();
    bool has_time = true;
    for (std::size_t served = 0; has_time && served < served_clients_max && !ready_.empty(); ++served) {
        const link_id id = ready_.front();
        ready_.pop_front();
        const auto found = links_.find(id);
        if (found == links_.end()) {
            continue;
        }
        client_link& link = found->second;
        link.is_ready = false;
        try {
            if (send_objects(now, id, link, out)) {
                schedule(id, link);
                has_time = !slice.spend(steps_per_frame);
            }
            send_results(now, id, link);
        } catch (const std::exception& e) {
            out.fail(id, e.what());
            link_down(now, id);
        }
    }
    resume_next();
}

void client_server::resume_next() {
    if (const std::optional<link_id> id = states_.next()) {
        if (client_link& link = links_.at(*id); link.stream && link.stream->is_paused()) {
            link.stream->resume();
            schedule(*id, link);
        }
    }
}

net::monotonic_time client_server::next_tick() const noexcept {
    if (links_.empty()) {
        return net::no_deadline;
    }
    if (!ready_.empty()) {
        return {};
    }
    return std::min(
        {heartbeat_due_, timeout_due_, changes_seen_ != changes() ? changes_due_ : net::no_deadline});
}

} // namespace phoenix::replication
