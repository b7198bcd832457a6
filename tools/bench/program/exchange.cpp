#include <bench/program/exchange.hpp>

#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/net/with_scope.hpp>

#include <bench/runner/schedule.hpp>

#include <algorithm>
#include <stdexcept>

namespace phoenix::bench {

namespace {

/// Waits for data, and records the replies in it.
template <class Stream>
net::task<> read_replies(client_run* run, Stream* peer, requests* all, schedule* awaited) {
    const std::span<const std::byte> data = co_await peer->read_some();
    if (data.empty()) {
        throw std::runtime_error("the server has closed a connection during the test");
    }
    run->seen.received(data.size());
    const std::uint64_t replies = all->count_replies(data);
    const net::monotonic_time now = run->now();
    for (std::uint64_t each = 0; each < replies; ++each) {
        run->seen.finish(*awaited, now);
    }
}

template <class Stream>
net::task<> closed_loop(client_run* run, Stream* peer, requests* all, schedule* awaited) {
    for (;;) {
        const std::span<const std::byte> request = all->next();
        awaited->start_at(run->now());
        co_await peer->write(request);
        run->seen.sent(request.size());
        while (!awaited->is_idle()) {
            co_await read_replies(run, peer, all, awaited);
        }
    }
}

template <class Stream>
net::task<> send_batch(client_run* run, Stream* peer, requests* all) {
    for (std::uint64_t left = run->wanted.pipeline; left > 0; --left) {
        const std::span<const std::byte> request = all->next();
        co_await peer->write(request);
        run->seen.sent(request.size());
    }
}

template <class Stream>
net::task<> read_batch(client_run* run, Stream* peer, requests* all, schedule* awaited) {
    while (!awaited->is_idle()) {
        co_await read_replies(run, peer, all, awaited);
    }
}

/// Reads replies while requests are still being sent. Otherwise, a large batch could fill the buffers in both
/// directions, and both sides would wait forever.
template <class Stream>
net::task<> closed_loop_of_batches(client_run* run, Stream* peer, requests* all, schedule* awaited) {
    for (;;) {
        awaited->start_at(run->now());
        co_await net::when_all(send_batch(run, peer, all), read_batch(run, peer, all, awaited));
    }
}

template <class Stream>
net::task<> send_when_due(client_run* run, Stream* peer, requests* all, schedule times) {
    const std::size_t copied_bytes_max = run->here.options().write_block_bytes / 4;
    const std::size_t queued_bytes_max = net::stream_options().write_limit_bytes;
    // The end of the last write that may have waited for the network. Such a wait is not the sender's own lateness.
    net::monotonic_time unblocked = times.start();
    for (;; times.advance()) {
        net::monotonic_time now = run->now();
        if (now < times.due()) {
            co_await net::sleep_until(times.due());
            now = run->now();
        }
        run->seen.sent_late(now - std::max(times.due(), unblocked));
        const std::span<const std::byte> request = all->next();
        const bool may_wait =
            request.size() > copied_bytes_max || peer->queued_bytes() + request.size() > queued_bytes_max;
        co_await peer->write(request);
        run->seen.sent(request.size());
        if (may_wait) {
            unblocked = run->now();
        }
    }
}

template <class Stream>
net::task<> open_loop(net::scope& children, client_run* run, Stream* peer, requests* all, schedule* awaited) {
    children.spawn(send_when_due(run, peer, all, *awaited));
    for (;;) {
        co_await read_replies(run, peer, all, awaited);
    }
}

template <class Stream>
net::task<> exchange_over(client_run* run, Stream* peer, requests* all, std::uint64_t number) {
    ++run->ready;
    schedule* const awaited = &run->seen.track(schedule(run->wanted, number, run->now()));
    if (run->wanted.is_open_loop()) {
        co_await net::with_scope(&open_loop<Stream>, run, peer, all, awaited);
    } else if (run->wanted.pipeline > 1) {
        co_await closed_loop_of_batches(run, peer, all, awaited);
    } else {
        co_await closed_loop(run, peer, all, awaited);
    }
}

} // namespace

net::task<> exchange(client_run* run, net::stream* peer, requests* all, std::uint64_t number) {
    return exchange_over(run, peer, all, number);
}

net::task<> exchange(client_run* run, net::any_stream* peer, requests* all, std::uint64_t number) {
    return exchange_over(run, peer, all, number);
}

} // namespace phoenix::bench
