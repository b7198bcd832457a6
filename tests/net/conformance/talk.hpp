// Small tasks that the test cases share: they connect pairs of streams, return errors as values, wait for turns
// (iterations) of the loop, and make test data.
#pragma once

#include <phoenix/net/connect.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/when_all.hpp>

#include <boost/test/unit_test.hpp>

#include <coroutine>
#include <cstddef>
#include <cstdint>
#include <source_location>
#include <span>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::net::conformance {

class connection {
public:
    connection(stream client, stream server) : client(std::move(client)), server(std::move(server)) {}

    stream client;
    stream server;
};

[[nodiscard]] task<stream> accept_one(listener& door);
[[nodiscard]] task<> accept_and_drop(listener& door);
/// Connects, and drops the connection.
[[nodiscard]] task<> dial(endpoint where, stream_options options = stream_options());

/// Connects to `door` and accepts the connection. Other clients must not connect at the same time.
[[nodiscard]] task<connection> connect_pair(listener& door, stream_options options = stream_options());

[[nodiscard]] task<std::error_code> code_of(task<> work);

[[nodiscard]] task<> write_all(stream& to, std::span<const std::byte> data);
[[nodiscard]] task<> write_text(stream& to, std::string text);
[[nodiscard]] task<> flush_all(stream& to);
[[nodiscard]] task<> read_once(stream& from);
[[nodiscard]] task<std::string> read_to_end(stream& from);
[[nodiscard]] task<std::string> read_text(stream& from, std::size_t size);
[[nodiscard]] task<> echo(stream peer);
/// Exchanges a greeting over a new connection. Throws on errors, since a child process cannot use BOOST_TEST.
[[nodiscard]] task<> small_talk();

/// An awaitable that resumes its coroutine in the loop's next turn, after the input that has arrived was handled.
/// The loop begins that turn without sleeping. Throws errc::canceled if the task was stopped meanwhile.
class next_turn : private timer, private waitable {
public:
    next_turn() noexcept : timer(&fire), waitable(&stop) {}

    [[nodiscard]] bool await_ready() const noexcept { return false; }

    template <task_promise Promise>
    void await_suspend(std::coroutine_handle<Promise> awaiting) {
        strand_ = &awaiting.promise().current_strand();
        waiting_ = awaiting;
        strand_->wait_for(*this);
        strand_->owner().arm(*this, strand_->owner().now());
    }

    void await_resume() const {
        if (strand_->stop_requested()) {
            throw_error(errc::canceled, "the test was cancelled");
        }
    }

private:
    static void fire(timer& self) noexcept {
        auto& here = static_cast<next_turn&>(self);
        here.strand_->done_waiting();
        here.waiting_.resume();
    }

    // No action is needed, since the wait ends soon anyway.
    static void stop(waitable&) noexcept {}

    strand* strand_ = nullptr;
    std::coroutine_handle<> waiting_;
};

[[nodiscard]] task<> turns(int count);

/// Reports a failure at the caller's line if `found` differs from `expected`.
template <class Expected>
void check_code(std::error_code found, Expected expected,
                std::source_location caller = std::source_location::current()) {
    BOOST_TEST((found == expected), "line " << caller.line() << ": expected "
                                            << make_error_code(expected).message() << ", found " << found
                                            << " " << found.message());
}

/// Returns pseudorandom bytes that depend only on `salt` and the random seed of this test run.
[[nodiscard]] std::vector<std::byte> pattern(std::size_t size, std::uint64_t salt);

/// A checksum that depends on the order of the bytes, but not on how they are split among calls of add(). If
/// size() is not a multiple of eight, value() ignores the last bytes.
class checksum {
public:
    void add(std::span<const std::byte> data) noexcept;

    [[nodiscard]] std::uint64_t value() const noexcept { return value_; }

    [[nodiscard]] std::uint64_t size() const noexcept { return size_; }

private:
    std::uint64_t value_ = 0;
    std::uint64_t size_ = 0;
    std::uint64_t word_ = 0;
};

[[nodiscard]] inline std::span<const std::byte> bytes_of(std::string_view text) noexcept {
    return std::as_bytes(std::span<const char>(text.data(), text.size()));
}

[[nodiscard]] inline std::string text_of(std::span<const std::byte> data) {
    return std::string(reinterpret_cast<const char*>(data.data()), data.size());
}

/// Options with small kernel buffers.
[[nodiscard]] stream_options narrow();
[[nodiscard]] listener_options narrow_listener();

} // namespace phoenix::net::conformance
