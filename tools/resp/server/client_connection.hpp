// The connection of one Redis client: reads its requests, has them executed, and sends the replies in order.
//
//   client_connection client(all, loop, stream, address, generation);
//   co_await client.talk(senders);
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/tls/any_stream.hpp>
#include <phoenix/net/with_scope.hpp>

#include <resp/commands/command.hpp>
#include <resp/placed/placed_connection.hpp>
#include <resp/server/server_state.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace resp {

class client_connection final : private reply_backlog {
public:
    /// `generation` is that of the TLS context, if any, when the handshake began.
    client_connection(server_state& all, net::loop& here, net::any_stream& peer, const net::endpoint& address,
                      std::uint64_t generation);
    client_connection(const client_connection&) = delete;
    client_connection& operator=(const client_connection&) = delete;
    ~client_connection();

    /// Serves the client until it leaves or is disconnected. The tasks that send its replies run in `senders`.
    net::task<> talk(net::scope& senders);

    /// If memory is short, disconnects the subscribers and stalled clients that leave the most output unread.
    static void shed_output(server_state& all);

private:
    /// Waits for a condition, at most for the given time. The task returns whether the condition holds.
    using timed_wait = std::function<net::task<bool>(net::nanoseconds)>;

    /// The size of the incomplete request, including its announced bytes, and of the MULTI block.
    [[nodiscard]] std::size_t request_bytes() const noexcept;
    /// Waits for memory for a large request or block, and reads more of it. Returns nothing if the client has stalled.
    net::task<std::optional<std::span<const std::byte>>> read_large();
    /// Returns true once the used memory, plus `added`, is at most `bound`; false if that takes too long.
    net::task<bool> wait_for_memory(std::size_t added, std::size_t bound);
    /// Returns true if there is memory to run the current request. Otherwise, writes an error as its reply.
    net::task<bool> admit_large();
    /// Estimates the memory for the copies that running the current request makes; 0 if it is never refused.
    [[nodiscard]] std::size_t bytes_to_copy() const;
    /// Ends the reservation after a request, unless a large block still needs it.
    void release_room();
    /// Frees the incomplete request and the block, since ending the connection may take a long time.
    void free_request();
    /// Frees the client's MULTI block, if any, and lets its EXEC fail.
    void fail_block();
    /// Reads from a client that was refused during loading. Returns no bytes if the client has left or stays silent.
    net::task<std::span<const std::byte>> read_refused();
    /// Waits until the limit for long requests allows this client to handle `bytes` more bytes in the current turn.
    net::task<> wait_for_share(std::size_t bytes);
    /// Executes the requests that have arrived completely. Returns false if the connection must be closed.
    net::task<bool> execute();
    /// Completes a request that the executor has not answered. Returns false if the connection must be closed.
    net::task<bool> finish_request(outcome done);
    /// Adapts the limits to a new login. Returns false if the connection must be closed.
    bool apply_login();
    /// Answers a request that has to wait, after sending earlier replies. Returns false if the connection must be
    /// closed.
    net::task<bool> answer(const outcome& asked);
    /// Answers a request that needs the Raft group.
    net::task<> agree();

    /// Returns null if there are no placed keys.
    [[nodiscard]] placed_connection* placed();

    [[nodiscard]] bool owes_placed_replies() const noexcept {
        return placed_ != nullptr && placed_->owes_replies();
    }

    /// The writer for the reply to the current request.
    [[nodiscard]] reply_writer& next_reply() noexcept {
        return owes_placed_replies() ? placed_->deferred() : reply_;
    }

    /// Writes all replies that `placed_` owes. Returns false if the connection must be closed.
    net::task<bool> write_owed();
    /// Passes input to the parser.
    void feed(std::span<const std::byte> data);
    net::task<> answer_sync(node_id peer);
    /// These answer a WAIT or WAITAOF, and a PHOENIX.REACH. They return false if the client has left.
    net::task<bool> wait_for_copies(const outcome& asked);
    net::task<bool> reach(net::nanoseconds at_most);
    /// Waits for a condition until it holds, but not beyond `due`. Returns false if the client leaves first.
    net::task<bool> wait_while_connected(const timed_wait& wait, net::monotonic_time due);
    /// Like wait_while_connected(), but sends the client's messages meanwhile. Precondition: `reply_` is empty.
    net::task<bool> wait_idly(const timed_wait& wait, net::monotonic_time due);
    /// Waits until the client's writes are durable. Returns false if they may be lost.
    net::task<bool> commit();
    /// Returns 1 if the client's writes become durable on this node within `at_most`, else 0.
    net::task<std::int64_t> commit_within(net::nanoseconds at_most);
    /// Reads ahead until the client has left. Returns false if `ahead_bytes_max` is reached first.
    net::task<bool> has_left();
    [[nodiscard]] bool has_hung_up() const;
    /// Runs a task that reads nothing from the client. If the client leaves meanwhile, its presence entries are
    /// removed. The task goes on, since the client may have closed only its sending side.
    net::task<> watching_presence(net::task<> work);
    net::task<> run_beside_watch(net::task<> work);
    /// Removes the presence entries once the client has left. Ends only if it is cancelled.
    net::task<> watch_presence();

    /// Has the client's messages sent, or disconnects a client that leaves too many unread.
    void message_arrived();
    /// Appends the waiting messages to the replies. Precondition: no reply is incomplete.
    void take_messages();
    void start_forwarding();
    /// Sends messages while the connection is idle.
    net::task<> forward_messages();

    /// Sends the replies, or queues them if the client is not reading. Returns false if too many are queued.
    net::task<bool> flush();
    bool let_replies_wait();

    /// True if the client's next request should wait, so that replies are not made faster than they are sent.
    [[nodiscard]] bool is_ahead() const noexcept {
        return bytes() > all_.options.backlog_bytes_max / 16 ||
               (!empty() && (all_.backlogs.bytes() > all_.options.total_backlog_bytes_max / 2 ||
                             all_.has_large_backlogs()));
    }

    /// The memory of the output that the client has not read, without the values that it shares with the keys.
    [[nodiscard]] std::size_t output_bytes() const noexcept {
        return message_bytes_ + mapped_bytes() + peer_.queued_bytes();
    }

    /// True if waiting cannot stop the output from piling up. Other clients are slowed down by is_ahead() instead.
    [[nodiscard]] bool is_unchecked() const noexcept {
        return state_.has_subscriptions() ||
               (is_sending_ && loop_.now() >= sent_at_ + all_.options.reading_pause_max);
    }

    /// Waits while is_ahead() is true, unless the client stops reading.
    net::task<> wait_for_reader();
    void start_sending();
    net::task<> send_backlog();
    /// Closes the connection after giving the client time to read everything.
    net::task<> close();
    /// Ends the connection's tasks, and drops unread replies. The destructor then resets the connection. Resetting it
    /// here would free the receive buffer, to which the suspended tasks still refer.
    void drop(std::string_view key, const std::string& why);
    /// Calls drop() for the client with the largest backlog.
    void drop_as_largest();
    /// Ends the connection's tasks in a later step of the loop.
    void abort(const char* why);
    /// Like abort(), but also keeps further requests from being executed until then.
    void revoke(const char* why);
    void warn(std::string_view key, const std::string& text) const;

    server_state& all_;
    net::loop& loop_;
    net::any_stream& peer_;
    net::scope* senders_ = nullptr; ///< null unless talk() is running
    client_state state_;
    request_parser requests_;
    reply_writer reply_;
    /// Null until placed() is called.
    std::unique_ptr<placed_connection> placed_;
    time_share::user time_{all_.time};
    /// Empty unless the request in progress, together with the block, is large.
    request_pool::reservation room_{all_.requests};
    /// The time that the client has taken for its last `received_bytes_`, which stay below `progress_bytes`.
    net::nanoseconds receiving_time_{0};
    std::size_t received_bytes_ = 0;
    /// True if the request in progress was refused. The rest of it is dropped as it arrives, so that the connection
    /// stays usable.
    bool is_discarding_ = false;
    std::size_t bytes_to_skip_ = 0;
    /// The size of the value for which the request is discarded; 0 if the reason is a lack of memory.
    std::size_t oversized_bytes_ = 0;
    std::uint64_t sent_bytes_ = 0; ///< bytes of the backlog that were sent
    net::monotonic_time sent_at_;  ///< when the sending of the backlog began, or last made progress
    net::event has_sent_;
    std::size_t message_bytes_ = 0; ///< this client's part of server_state::message_bytes
    /// `reply_` belongs to forward_messages() while that runs. It begins only while talk() reads, or in wait_idly().
    bool is_idle_ = false;
    bool is_forwarding_ = false;
    net::event has_forwarded_;
    bool is_sending_ = false;
    bool is_closing_ = false;
    bool met_loading_ = false; ///< this peer was loading when the last request arrived
    /// Held until the first login.
    std::optional<waiting_room::seat> seat_;
    /// Empty without TLS.
    std::optional<client_certificates::entry> certificate_;
};

} // namespace resp
