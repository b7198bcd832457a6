// Sends small records over a connection, for callers that cannot wait.
//
//   outbox<std::uint32_t> numbers;
//   children.spawn(numbers.send_to(&peer));
//   numbers.push(7);
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>

#include <cstddef>
#include <span>
#include <stdexcept>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::bench {

template <class Record>
class outbox {
    static_assert(std::has_unique_object_representations_v<Record>, "records are sent as raw bytes");

public:
    void push(const Record& record) {
        if (records_.size() < records_max) {
            records_.push_back(record);
        }
        has_records_.set();
    }

    /// Sends until it is cancelled, with `pause` between two writes. Throws std::runtime_error after an overflow.
    [[nodiscard]] net::task<> send_to(net::stream* peer, net::nanoseconds pause = {}) {
        for (;;) {
            co_await has_records_.wait();
            has_records_.reset();
            const std::vector<Record> records = std::exchange(records_, {});
            if (records.size() == records_max) {
                throw std::runtime_error("measurements are made faster than they can be sent: lower --rate");
            }
            co_await peer->write(std::as_bytes(std::span(records)));
            if (pause.count() > 0) {
                co_await net::sleep_for(pause);
            }
        }
    }

private:
    static constexpr std::size_t records_max = 4'000'000;

    std::vector<Record> records_;
    net::event has_records_;
};

} // namespace phoenix::bench
