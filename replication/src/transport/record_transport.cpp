#include "transport/record_transport.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/replication/detail/close_reason.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cstring>
#include <utility>

namespace phoenix::replication {

static_assert(std::endian::native == std::endian::little, "the header of a record is copied as a number");
static_assert(sealed_bytes_max % record_transport::data_bytes_max == 0, "write() seals whole records");

record_transport::record_transport(std::unique_ptr<transport>&& inner, const record_keys& keys,
                                   std::span<const std::byte> arrived)
    : receiving_(keys.receiving, keys.encrypts), sending_(keys.sending, keys.encrypts),
      inner_(std::move(inner)), received_bytes_(inner_->received_bytes() - arrived.size()),
      arrived_(arrived) {}

void record_transport::reset() noexcept {
    arrived_ = {};
    inner_->reset();
}

// --- Reading.

std::optional<std::span<const std::byte>> record_transport::try_read() {
    for (;;) {
        if (const auto data = next_record()) {
            return data;
        }
        const auto more = inner_->try_read();
        if (!more) {
            return std::nullopt;
        }
        if (more->empty()) {
            return end_of_input();
        }
        arrived_ = *more;
    }
}

std::optional<std::span<const std::byte>> record_transport::next_record() {
    if (arrived_.empty()) {
        return std::nullopt;
    }
    if (gathered_ == 0 && arrived_.size() >= header_bytes) {
        if (const std::size_t size = checked_size(arrived_); size <= arrived_.size()) {
            const std::span<const std::byte> data = verified(arrived_.first(size));
            arrived_ = arrived_.subspan(size);
            return data;
        }
    }
    if (!gather(header_bytes) || !gather(checked_size(buffer_))) {
        return std::nullopt;
    }
    return verified(std::span(buffer_).first(std::exchange(gathered_, 0)));
}

bool record_transport::gather(std::size_t size) {
    const std::size_t taken = std::min(arrived_.size(), size - std::min(size, gathered_));
    if (taken > 0) {
        make_room(size);
        std::memcpy(buffer_.data() + gathered_, arrived_.data(), taken);
        gathered_ += taken;
        arrived_ = arrived_.subspan(taken);
    }
    return gathered_ >= size;
}

void record_transport::make_room(std::size_t size) {
    if (size > buffer_.size()) [[unlikely]] {
        buffer_.resize(size);
    }
}

std::size_t record_transport::checked_size(std::span<const std::byte> record) const {
    std::uint64_t length = 0;
    std::memcpy(&length, record.data(), header_bytes);
    if (length == 0 || length > data_bytes_max) {
        throw session_closed(
            close_reason::altered,
            fmt::format("expected 1 to {} bytes in record {}, found {}: check the network and any proxy",
                        data_bytes_max, next_received_, length));
    }
    return length + overhead_bytes;
}

std::span<const std::byte> record_transport::verified(std::span<const std::byte> record) {
    make_room(record.size());
    const auto data = receiving_.open(next_received_, record, buffer_.data() + header_bytes);
    if (!data) {
        throw session_closed(
            close_reason::altered,
            fmt::format("record {} has a wrong MAC: check the network and any proxy", next_received_));
    }
    ++next_received_;
    received_bytes_ += record.size();
    return *data;
}

std::span<const std::byte> record_transport::end_of_input() const {
    if (gathered_ > 0) {
        net::throw_error(net::errc::end_of_stream, "the connection ended in the middle of a record");
    }
    return {};
}

// --- Writing.

std::size_t record_transport::seal(std::span<const std::byte> data, std::span<std::byte> out) {
    sending_.seal(next_sent_, data, out.data());
    return data.size() + overhead_bytes;
}

bool record_transport::try_write(std::span<const std::byte> data) {
    if (is_within_write_ || data.size() > data_bytes_max) {
        return false;
    }
    if (data.empty()) {
        return true;
    }
    small_record_.resize(std::max(small_record_.size(), data.size() + overhead_bytes));
    // A refused record never leaves this process, so its number can be used again.
    if (!inner_->try_write(std::span(small_record_).first(seal(data, small_record_)))) {
        return false;
    }
    ++next_sent_;
    return true;
}

net::task<> record_transport::write(std::span<const std::byte> data) {
    if (std::exchange(is_within_write_, true)) {
        net::throw_error(net::errc::closed, "write: an earlier write has failed halfway");
    }
    const std::size_t most = std::min(data.size(), sealed_bytes_max);
    const std::size_t capacity = most + (most / data_bytes_max + 1) * overhead_bytes;
    const auto memory = std::make_unique_for_overwrite<std::byte[]>(capacity);
    const std::span<std::byte> records(memory.get(), capacity);
    while (!data.empty()) {
        std::size_t filled = 0;
        for (std::size_t taken = 0; taken < most && !data.empty(); taken += data_bytes_max) {
            const std::span<const std::byte> part = data.first(std::min(data.size(), data_bytes_max));
            filled += seal(part, records.subspan(filled));
            ++next_sent_;
            data = data.subspan(part.size());
        }
        co_await inner_->write(records.first(filled));
        if (!data.empty()) {
            co_await net::next_turn();
        }
    }
    is_within_write_ = false;
}

} // namespace phoenix::replication
