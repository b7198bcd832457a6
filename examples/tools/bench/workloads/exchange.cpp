#include <tools/bench/workloads/exchange.hpp>

#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/net/with_scope.hpp>

#include <tools/bench/runner/plan.hpp>

#include <stdexcept>

namespace bench {

namespace {

/// Waits for data, and returns the number of replies in it.
template <class Stream>
net::task<std::uint64_t> read_replies(client_run* run, Stream* peer, requests* all) {
    const std::span<const std::byte> data = co_await peer->read_some();
    if (data.empty()) {
        throw std::runtime_error("the server has closed a connection during the test");
    }
    run->seen.received(data.size());
    co_return all->count_replies(data);
}

template <class Stream>
net::task<> closed_loop(client_run* run, Stream* peer, requests* all) {
    for (;;) {
        const std::span<const std::byte> request = all->next();
        const net::monotonic_time began = run->now();
        co_await peer->write(request);
        run->seen.sent(request.size());
        for (std::uint64_t replies = 0; replies == 0;) {
            replies = co_await read_replies(run, peer, all);
        }
        run->seen.took(run->now() - began);
        run->seen.completed(1);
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
net::task<> read_batch(client_run* run, Stream* peer, requests* all, net::monotonic_time began) {
    for (std::uint64_t left = run->wanted.pipeline; left > 0;) {
        const std::uint64_t replies = co_await read_replies(run, peer, all);
        const net::nanoseconds latency = run->now() - began;
        for (std::uint64_t each = 0; each < replies; ++each) {
            run->seen.took(latency);
        }
        run->seen.completed(replies);
        left -= replies;
    }
}

/// Reads replies while requests are still being sent. Otherwise, a large batch could fill the buffers in both
/// directions, and both sides would wait forever.
template <class Stream>
net::task<> closed_loop_of_batches(client_run* run, Stream* peer, requests* all) {
    for (;;) {
        co_await net::when_all(send_batch(run, peer, all), read_batch(run, peer, all, run->now()));
    }
}

template <class Stream>
net::task<> send_when_due(client_run* run, Stream* peer, requests* all, const schedule* times) {
    for (std::uint64_t message = 0;; ++message) {
        const net::monotonic_time due = times->due(message);
        if (run->now() < due) {
            co_await net::sleep_until(due);
        }
        const std::span<const std::byte> request = all->next();
        co_await peer->write(request);
        run->seen.sent(request.size());
    }
}

template <class Stream>
net::task<> open_loop(net::scope& children, client_run* run, Stream* peer, requests* all,
                      const schedule* times) {
    children.spawn(send_when_due(run, peer, all, times));
    for (std::uint64_t message = 0;;) {
        const std::uint64_t replies = co_await read_replies(run, peer, all);
        const net::monotonic_time now = run->now();
        for (const std::uint64_t end = message + replies; message < end; ++message) {
            run->seen.took(now - times->due(message));
        }
        run->seen.completed(replies);
    }
}

template <class Stream>
net::task<> exchange_over(client_run* run, Stream* peer, requests* all, std::uint64_t number) {
    ++run->ready;
    if (run->wanted.is_open_loop()) {
        const schedule times(run->wanted, number, run->now());
        co_await net::with_scope(&open_loop<Stream>, run, peer, all, &times);
    } else if (run->wanted.pipeline > 1) {
        co_await closed_loop_of_batches(run, peer, all);
    } else {
        co_await closed_loop(run, peer, all);
    }
}

} // namespace

net::task<> exchange(client_run* run, net::stream* peer, requests* all, std::uint64_t number) {
    return exchange_over(run, peer, all, number);
}

net::task<> exchange(client_run* run, resp::client_stream* peer, requests* all, std::uint64_t number) {
    // The plain stream saves a coroutine frame for each read and write.
    return peer->plain() != nullptr ? exchange_over(run, peer->plain(), all, number)
                                    : exchange_over(run, peer, all, number);
}

} // namespace bench
