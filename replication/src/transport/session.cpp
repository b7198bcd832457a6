#include "transport/session.hpp"

#include <phoenix/codec/detail/frame_compression.hpp>
#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/net/background.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/error.hpp>

#include "base/pacing.hpp"
#include "transport/turn_share.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <exception>
#include <utility>
#include <vector>

namespace phoenix::replication {

namespace {

/// After compressing a block of at least this size, the session lets other tasks run.
constexpr std::size_t long_block_bytes = 32 * 1024;

/// Limit on the bytes of large objects that a session transfers per turn of the loop, in each direction. Other frames
/// have no fixed limit: a node can produce megabytes of such frames in one turn, and its links must keep up.
constexpr std::size_t part_bytes_a_turn = 512 * 1024;

[[nodiscard]] bool is_object_part(codec::frame_kind kind) noexcept {
    return kind == codec::frame_kind::batch_part || kind == codec::frame_kind::transfer_part;
}

/// Limit on the frames that share a write. For more bytes, the copy would cost more than the record that it saves.
constexpr std::size_t gathered_bytes_max = 4096;

/// A session that leaves out pings still sends one in this many, to measure the round trip.
constexpr std::uint64_t pings_per_measurement = 8;

/// Minimum size of a sample that shows how well a method compresses.
constexpr std::size_t sample_bytes_min = 16 * 1024;

/// True for the session's own frames, such as pings. They are sent at once, so they never wait for compression.
[[nodiscard]] bool is_urgent(const codec::frame& which) noexcept {
    return which.kind() <= codec::frame_kind::fragment || which.kind() == codec::frame_kind::route;
}

[[nodiscard]] bool allows_throttling(const session_peer& peer) noexcept {
    return (peer.features & codec::feature::throttling) != 0;
}

/// True if a frame_stream has failed to unpack a frame, as opposed to having received damaged bytes.
[[nodiscard]] bool is_decompression_error(const std::error_code& code) noexcept {
    return code == codec::errc::bad_compression || code == codec::errc::unsupported_compression ||
           code == codec::errc::malformed_message;
}

} // namespace

session::session(net::loop& owner, session_id id, frame_stream connection, session_peer peer,
                 link_route route, const session_options& options, route_observer* observer)
    : loop_(owner), id_(id), frames_(std::move(connection)), peer_(std::move(peer)), route_(std::move(route)),
      options_(options), observer_(observer),
      throttle_(allows_throttling(peer_) ? options.bulk_delay : net::nanoseconds(0)),
      fragments_(frames_.limits()), compacts_acks_(options.compression != link_compression::none &&
                                                   (peer_.compressions & codec::compact_acks_bit) != 0),
      compressor_(std::min(options.compression_window_bytes, peer_.compression_window_bytes),
                  codec::compressible_bytes(peer_.frames.frame_bytes_max)),
      choice_(first_choice()), heard_(owner.now()) {
    if (options.compression != link_compression::none) {
        frames_.accept_compressed(options.compression_window_bytes);
    }
}

compression_choice session::first_choice() const {
    return {options_.compression, peer_.compressions & codec::supported_compressions(),
            std::min(options_.compression_window_bytes, peer_.compression_window_bytes)};
}

void session::send(codec::frame frame) {
    if (ending_) {
        return;
    }
    frames_.record_sent(frame);
    if (compacts_acks_ && frame.kind() == codec::frame_kind::ack) {
        frame = compactor_.compact_unless_receipt(std::move(frame), peer_.frames);
    }
    const bool is_control = frame.on() == codec::lane::control;
    queue& lane = is_control ? control_ : bulk_;
    const std::size_t margin = is_control ? options_.control_bytes_max : options_.bulk_bytes_max;
    lane.push(std::move(frame));
    has_output_.set();
    if (lane.bytes > lane.window && lane.bytes - lane.window > margin) {
        end(session_closed(close_reason::too_slow,
                           fmt::format("more than {} bytes of {} frames were left unread",
                                       lane.window + margin, is_control ? "control" : "bulk")));
    }
}

void session::queue::push(codec::frame frame) {
    bytes += frame.bytes().size();
    frames.push_back(std::move(frame));
}

codec::frame session::queue::pop() {
    codec::frame first = std::move(frames.front());
    frames.pop_front();
    bytes -= first.bytes().size();
    popped = first.kind();
    return first;
}

std::size_t session::queued_bulk_bytes(codec::frame_kind kind) const noexcept {
    const std::size_t in_compressor =
        compressor_.last_lane() == codec::lane::bulk ? compressor_.waiting_bytes() : 0;
    std::size_t bytes = bulk_.popped == kind ? fragmented_rest_.size() + in_compressor : 0;
    for (const codec::frame& each : bulk_.frames) {
        bytes += each.kind() == kind ? each.bytes().size() : 0;
    }
    return bytes;
}

void session::end(const session_closed& why) {
    if (ending_) {
        return;
    }
    ending_.emplace(why);
    bulk_ = {};
    fragmented_rest_ = {};
    compressor_.clear();
    control_.push(ending_->bye());
    frames_.record_sent(control_.frames.back());
    has_output_.set();
    is_ending_.set();
}

bool session::is_silent() const noexcept {
    return frames_.connection().received_bytes() == heard_bytes_ &&
           loop_.now() - heard_ - grace() >= options_.ping_interval;
}

session::traffic session::own_traffic() const noexcept {
    const traffic other =
        other_ ? traffic{other_->connection().received_bytes(), other_->connection().sent_bytes()} : relayed_;
    return {other.received_bytes + frames_.connection().received_bytes(),
            other.sent_bytes + frames_.connection().sent_bytes()};
}

void session::move_to(frame_stream direct, link_route route) {
    PHOENIX_ASSERT(route_.relay != 0 && route.relay == 0, "a session moves from a relay to the direct path",
                   route_.relay, route.relay);
    route_ = std::move(route);
    next_output_ = &other_.emplace(std::move(direct)).connection();
    has_direct_.set();
    has_output_.set();
}

net::task<> session::move_output() {
    const codec::frame marker = codec::encode(codec::moved{});
    co_await output_->write(marker.bytes());
    output_ = std::exchange(next_output_, nullptr);
    ping_after_move_ = send_ping(true);
    // The choice compares totals of the connection.
    choice_ = first_choice();
    raw_bytes_ = 0;
    write_time_ = {};
}

net::task<> session::move_input() {
    if (!std::exchange(reads_from_relay_, false)) {
        end(session_closed(close_reason::protocol_violation, "expected a `moved` frame only from a relay"));
        co_return;
    }
    // The peer's frame may have overtaken the end of its handshake.
    co_await has_direct_.wait();
    frames_.swap_connections(*other_);
}

void session::close_relayed_connection() noexcept {
    if (other_ && output_ == &frames_.connection()) {
        relayed_ = {other_->connection().received_bytes(), other_->connection().sent_bytes()};
        other_.reset();
    }
}

void session::throw_end() const {
    throw session_closed(*ending_);
}

net::task<> session::run(session_receiver& receiver) {
    std::exception_ptr failure;
    try {
        co_await net::with_scope(&session::serve, this, &receiver);
    } catch (...) {
        failure = std::current_exception();
    }
    if (net::loop::is_cancellation(failure)) {
        // A stopped coroutine cannot wait, so try_write() copies the frame into the send buffer, if there is room.
        const codec::frame bye =
            session_closed(close_reason::leaving, "the program is stopping the node").bye();
        frames_.record_sent(bye);
        static_cast<void>(output_->try_write(bye.bytes()));
    } else if (ending_) {
        throw_end(); // the peer may have closed the connection for the same reason, before the bye was sent
    }
    std::rethrow_exception(failure);
}

net::task<> session::serve(net::scope& children, session* self, session_receiver* receiver) {
    if (allows_throttling(self->peer_)) {
        self->send_ping(true);
    }
    children.spawn(self->write());
    children.spawn(self->watch(*receiver));
    children.spawn(self->enforce_close_timeout());
    try {
        co_await self->read(*receiver);
    } catch (const std::system_error& e) {
        if (!is_decompression_error(e.code())) {
            throw;
        }
        self->end(session_closed(close_reason::protocol_violation, e.what()));
    }
    // Nothing more can be read, but the bye still has to be written.
    co_await self->enforce_close_timeout();
}

net::task<> session::read(session_receiver& receiver) {
    net::turn_budget budget(loop_, part_bytes_a_turn);
    turn_share share(loop_, receiver.backlog_time_);
    net::background_slice transfer(loop_.background());
    for (;;) {
        std::optional<codec::received_frame> received = frames_.try_read();
        if (!received) {
            if (frames_.has_ended()) {
                net::throw_error(net::errc::end_of_stream, "the peer gave no reason");
            }
            co_await frames_.connection().until_readable();
            continue;
        }
        if (received->kind() == codec::frame_kind::moved) [[unlikely]] {
            co_await move_input();
            continue;
        }
        try {
            received = reassemble(*received);
            if (!received) {
                continue;
            }
            received = expand(*received);
            if (received->kind() == codec::frame_kind::transfer_objects) [[unlikely]] {
                transfer.begin();
            }
            handle(receiver, *received);
        } catch (const session_closed&) {
            throw;
        } catch (const std::exception& e) {
            end(session_closed(close_reason::protocol_violation, e.what()));
        }
        // After a pause, answers may wait behind the backlog, and their deadlines have passed.
        const bool is_limited = !loop_.is_after_pause();
        if (is_limited && is_object_part(received->kind()) && budget.spend(received->header().length))
            [[unlikely]] {
            co_await net::next_turn();
        } else if (is_limited && received->kind() == codec::frame_kind::transfer_objects) [[unlikely]] {
            if (transfer.spend(net::background_slice::steps_for_bytes(received->payload().size()))) {
                co_await net::next_turn();
            } else if (std::exchange(must_yield_, false)) {
                co_await net::yield();
            }
        } else if (is_limited && share.spend(received->payload().size())) [[unlikely]] {
            co_await net::next_turn();
            share.resume();
        } else if (std::exchange(must_yield_, false)) [[unlikely]] {
            co_await net::yield();
        }
    }
}

std::optional<codec::received_frame> session::reassemble(const codec::received_frame& frame) {
    if (frame.kind() != codec::frame_kind::fragment) [[likely]] {
        if (frame.on() == codec::lane::bulk && fragments_.buffered() > 0) {
            throw_error(errc::protocol_violation, "expected the next fragment, found another bulk frame");
        }
        if (frame.kind() == codec::frame_kind::ping) {
            std::span<const std::byte> nothing;
            static_cast<void>(fragments_.next(nothing)); // frees the last reassembled frame
        }
        return frame;
    }
    std::span<const std::byte> data = codec::decode<codec::fragment>(frame.payload(), frames_.limits()).data;
    const std::optional<codec::received_frame> whole = fragments_.next(data);
    if (whole && (!data.empty() || whole->on() != codec::lane::bulk || whole->kind() == frame.kind())) {
        throw_error(errc::protocol_violation,
                    fmt::format("expected fragments of one bulk frame, found kind {} and {} further bytes",
                                static_cast<int>(whole->kind()), data.size()));
    }
    return whole;
}

codec::received_frame session::expand(const codec::received_frame& frame) {
    if (!codec::is_compressed(frame.kind())) [[likely]] {
        return frame;
    }
    if (frame.kind() != codec::frame_kind::compact_ack || options_.compression == link_compression::none) {
        codec::throw_error(codec::errc::unsupported_compression,
                           "expected only the compressions that the welcome lists, found a frame of kind " +
                               std::string(codec::to_string(frame.kind())));
    }
    expanded_ = codec::encode(expander_.expand(frame.payload(), frames_.limits()), frames_.limits());
    return expanded_;
}

void session::handle(session_receiver& receiver, const codec::received_frame& frame) {
    frames_.record_received(frame);
    if (ending_) {
        return;
    }
    if (frame.kind() >= codec::frame_kind::ack) [[likely]] {
        return receiver.received(*this, frame);
    }
    handle_own(receiver, frame);
}

void session::handle_own(session_receiver& receiver, const codec::received_frame& frame) {
    if (frame.kind() == codec::frame_kind::ping) {
        const std::uint64_t token = codec::decode<codec::ping>(frame.payload(), {}).token;
        send(codec::encode(codec::pong{token}));
        if ((token & codec::ping::probe_bit) == 0) {
            has_answered_ = true;
            receiver.ping_received(*this);
        }
    } else if (frame.kind() == codec::frame_kind::pong) {
        const std::uint64_t token = codec::decode<codec::pong>(frame.payload(), {}).token;
        receive_pong(token);
        if ((token & codec::ping::probe_bit) == 0) {
            receiver.pong_received(*this);
        }
    } else if (frame.kind() == codec::frame_kind::bye) {
        auto bye = codec::decode<codec::bye>(frame.payload(), {});
        if (peer_.is_admin_client()) {
            // Only a node may tell this node that it is fenced, or not a member.
            bye.code = static_cast<std::uint16_t>(close_reason::leaving);
            bye.highest_incarnation = 0;
        }
        throw session_closed(bye);
    } else if (frame.kind() == codec::frame_kind::route) {
        const auto message = codec::decode<codec::route>(frame.payload(), {});
        if (observer_ != nullptr) {
            observer_->received(*this, message);
        }
    } else {
        receiver.received(*this, frame);
    }
}

std::uint64_t session::send_ping(bool is_probe) {
    const std::uint64_t number = throttle_.ping_sent(loop_.now());
    send(codec::encode(codec::ping{number | (is_probe ? codec::ping::probe_bit : 0)}));
    return number;
}

void session::receive_pong(std::uint64_t token) {
    const std::uint64_t number = token & ~codec::ping::probe_bit;
    const std::optional<net::monotonic_time> sent = throttle_.pong_received(loop_.now(), number);
    // Later probes come in bursts, so they would make the estimate follow each short delay.
    if (sent && (number == token || number == 1)) {
        round_trip_.add(*sent, loop_.now());
    }
    // The peer has read that ping, and so all that came through the relay. An earlier reset could make the relay drop
    // the rest.
    if (ping_after_move_ != 0 && number >= ping_after_move_) {
        close_relayed_connection();
    }
    if (is_throttled_ || throttle_.wants_ping()) {
        has_output_.set();
    }
}

void session::update_choice() {
    transport_progress progress = connection().progress();
    progress.write_time = write_time_;
    if (throttle_.is_congested() && 2 * progress.round_trip >= throttle_.latest_round_trip()) {
        // The queue is in the network, not at the peer. But the kernel never has a backlog, so its rate may be stale.
        progress.bytes_a_second = 0;
    }
    choice_.observe(loop_.now(), raw_bytes_, progress);
    if (!choice_.wants_sample()) {
        return;
    }
    std::vector<std::byte> sample;
    for (const codec::frame& each : bulk_.frames) {
        if (sample.size() == codec::compressed_block_max) {
            break;
        }
        const codec::frame compressible = codec::compressible(each);
        const std::span<const std::byte> bytes = compressible.bytes();
        const std::size_t taken = std::min(bytes.size(), codec::compressed_block_max - sample.size());
        sample.insert(sample.end(), bytes.begin(), bytes.begin() + static_cast<std::ptrdiff_t>(taken));
    }
    if (sample.size() >= sample_bytes_min) {
        choice_.try_methods(sample, [this] { return loop_.backend().now(); });
    }
}

bool session::has_control() const noexcept {
    return !control_.frames.empty() ||
           (!compressor_.empty() && compressor_.last_lane() == codec::lane::control);
}

bool session::has_bulk() const noexcept {
    return !bulk_.frames.empty() || !fragmented_rest_.empty() ||
           (!compressor_.empty() && compressor_.last_lane() == codec::lane::bulk);
}

codec::frame session::next_control() {
    // Between two blocks, control frames overtake the rest of a large bulk frame.
    const bool is_plain = compressor_.empty() ? choice_.method() == codec::compression::none
                                              : compressor_.last_lane() == codec::lane::bulk;
    if (is_plain || (!control_.frames.empty() && is_urgent(control_.frames.front()))) {
        return control_.pop();
    }
    return compress_block(codec::lane::control);
}

codec::frame session::next_bulk() {
    if (fragmented_rest_.empty()) {
        if (choice_.method() != codec::compression::none || !compressor_.empty()) {
            return compress_block(codec::lane::bulk);
        }
        if (bulk_.frames.front().bytes().size() <= throttle_.frame_bytes_max()) {
            return bulk_.pop();
        }
        fragmented_ = bulk_.pop();
        fragmented_rest_ = fragmented_.bytes();
    }
    return next_fragment();
}

codec::frame session::next_fragment() {
    const std::size_t size = std::min({fragmented_rest_.size(), throttle_.step_bytes(),
                                       peer_.frames.frame_bytes_max - codec::fragment::overhead_bytes});
    codec::frame next = codec::encode(codec::fragment{fragmented_rest_.first(size)});
    fragmented_rest_ = fragmented_rest_.subspan(size);
    if (fragmented_rest_.empty()) {
        fragmented_ = {};
    }
    return next;
}

std::span<const std::byte> session::gather_after(const codec::frame& first) {
    gathered_.clear();
    // Blocks gather their frames by themselves, and no bulk frame may come between fragments.
    const bool is_plain =
        choice_.method() == codec::compression::none && compressor_.empty() && fragmented_rest_.empty();
    for (std::size_t size = first.bytes().size(); is_plain; size = gathered_.size()) {
        const bool is_bulk = control_.frames.empty();
        queue& lane = is_bulk ? bulk_ : control_;
        if (lane.frames.empty() ||
            size + lane.frames.front().bytes().size() >
                std::min(gathered_bytes_max, throttle_.frame_bytes_max()) ||
            (is_bulk && (throttle_.wants_ping() || throttle_.ready_at(loop_.now()) > loop_.now()))) {
            break;
        }
        if (gathered_.empty()) {
            gathered_.assign(first.bytes().begin(), first.bytes().end());
        }
        const codec::frame next = lane.pop();
        gathered_.insert(gathered_.end(), next.bytes().begin(), next.bytes().end());
        raw_bytes_ += next.header().raw_length;
        if (is_bulk) {
            throttle_.sent(next.bytes().size());
        }
    }
    return gathered_.empty() ? first.bytes() : gathered_;
}

codec::frame session::compress_block(codec::lane lane) {
    compressor_.set_block_bytes(std::min(codec::compressible_bytes(peer_.frames.frame_bytes_max),
                                         throttle_.frame_bytes_max() / 8 * 8));
    // If compression has ended, only the frame that is in the compressor is finished.
    const bool has_ended = choice_.method() == codec::compression::none;
    const codec::compression method = has_ended ? compressor_.method() : choice_.method();
    queue& from = lane == codec::lane::control ? control_ : bulk_;
    while (!has_ended && !compressor_.is_full() && !from.frames.empty() && !is_urgent(from.frames.front())) {
        compressor_.add(from.pop());
    }
    // loop::now() does not advance during a turn of the loop, so the time is read from the backend.
    const net::monotonic_time begun = loop_.backend().now();
    codec::frame packed = compressor_.pack(method);
    compression_.time += loop_.backend().now() - begun;
    compression_.raw_bytes += packed.header().raw_length;
    compression_.compressed_bytes += packed.bytes().size();
    return packed;
}

net::task<> session::write() {
    net::turn_budget budget(loop_, part_bytes_a_turn);
    net::event_timer pace(loop_, has_output_);
    bool is_sending_parts = false;
    for (;;) {
        for (;;) {
            if (next_output_ != nullptr) [[unlikely]] {
                co_await move_output();
            }
            if (!ending_ && throttle_.wants_ping()) {
                send_ping(true);
            }
            const bool is_bulk = !has_control();
            if (is_bulk) {
                if (!has_bulk()) {
                    break;
                }
                if (const net::monotonic_time due = throttle_.ready_at(loop_.now()); due > loop_.now()) {
                    pace.set(due);
                    break;
                }
            }
            // A change of the method would have no effect within a fragmented frame, and so would fail its trial.
            if (fragmented_rest_.empty() && choice_.is_due(loop_.now(), raw_bytes_)) {
                update_choice();
            }
            if (!bulk_.frames.empty()) {
                is_sending_parts = is_object_part(bulk_.frames.front().kind());
            }
            const codec::frame next = is_bulk ? next_bulk() : next_control();
            if (is_bulk) {
                throttle_.sent(next.bytes().size());
            }
            if (const std::span<const std::byte> written = gather_after(next);
                !connection().try_write(written)) {
                const net::monotonic_time begun = loop_.now();
                is_blocked_ = true;
                co_await connection().write(written);
                is_blocked_ = false;
                write_time_ += loop_.now() - begun;
            }
            raw_bytes_ += next.header().raw_length;
            // Compressing a long block takes up to a millisecond, so count its bytes twice, and let other tasks run.
            const std::size_t bytes = next.header().raw_length;
            const bool is_long_block = bytes >= long_block_bytes && next.kind() == codec::frame_kind::packed;
            if (is_sending_parts && budget.spend(is_long_block ? 2 * bytes : bytes)) [[unlikely]] {
                co_await net::next_turn();
            } else if (is_long_block) {
                co_await net::yield();
            }
        }
        if (ending_) {
            co_await connection().finish();
            throw_end();
        }
        const net::monotonic_time idle_since = loop_.now();
        is_throttled_ = has_bulk();
        has_output_.reset();
        co_await has_output_.wait();
        if (std::exchange(is_throttled_, false) && throttle_.is_congested()) {
            write_time_ += loop_.now() - idle_since;
        }
    }
}

net::task<> session::watch(session_receiver& receiver) {
    pinged_ = loop_.now();
    for (;;) {
        // With a recovery time, the session checks for silence more often than it sends pings.
        const net::nanoseconds recovery = options_.recovery_time;
        const bool is_hurried = recovery.count() > 0;
        const net::nanoseconds until_ping = options_.ping_interval - (loop_.now() - pinged_);
        const net::nanoseconds pause = is_hurried ? std::min(until_ping, recovery / 20) : until_ping;
        const net::nanoseconds period =
            is_hurried ? std::min(options_.ping_interval, recovery / 5) : options_.ping_interval;
        const net::monotonic_time due = rounded_up(
            net::later(loop_.now(), pause), receiver.has_many_links() ? period / 25 : net::nanoseconds(0));
        co_await net::sleep_until(due);
        const net::monotonic_time now = loop_.now();
        if (const std::uint64_t received = frames_.connection().received_bytes(); received != heard_bytes_) {
            heard_bytes_ = received;
            heard_ = now;
        } else if (observer_ != nullptr && now - heard_ >= options_.ping_interval) {
            observer_->fell_quiet(*this);
        }
        const auto has_waited = [&](net::nanoseconds limit, net::nanoseconds between_pings) {
            return now - heard_ >= receiver.stretch(limit) &&
                   now - heard_ - 4 * round_trip() >= between_pings;
        };
        if (has_waited(options_.silence_max, options_.ping_interval) ||
            (is_hurried && has_waited(recovery * 2 / 5, recovery / 10))) {
            // end() is not used, since a silent peer would not read the reason.
            throw session_closed(close_reason::too_slow,
                                 fmt::format("nothing came from the peer for {} ms",
                                             (now - heard_) / std::chrono::milliseconds(1)));
        }
        // An idle link gets further pings, so that a healthy peer is never silent for long.
        if (!is_hurried || now - pinged_ >= options_.ping_interval ||
            now - std::max(heard_, pinged_) >= recovery / 10) {
            pinged_ = now;
            const bool is_spare = std::exchange(has_answered_, false) &&
                                  side() == handshake::side::acceptor && receiver.has_many_links();
            if (++pings_ % pings_per_measurement == 1 || !is_spare) {
                send_ping(false);
            }
            receiver.ping_sent(*this);
            // Otherwise, one state transfer would leave its buffers on the link for good.
            frames_.shrink();
            fragments_.shrink();
        }
    }
}

net::task<> session::enforce_close_timeout() {
    co_await is_ending_.wait();
    co_await net::sleep_for(options_.close_timeout);
    throw_end();
}

} // namespace phoenix::replication
