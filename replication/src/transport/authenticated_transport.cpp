#include "transport/authenticated_transport.hpp"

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
static_assert(sealed_bytes_max % authenticated_transport::data_bytes_max == 0, "write() seals whole records");

authenticated_transport::authenticated_transport(std::unique_ptr<transport>&& inner, const record_keys& keys,
                                                 std::span<const std::byte> arrived)
    : receiving_(keys.receiving), sending_(keys.sending), inner_(std::move(inner)),
      received_bytes_(inner_->received_bytes() - arrived.size()), arrived_(arrived) {}

void authenticated_transport::reset() noexcept {
    arrived_ = {};
    inner_->reset();
}

// --- Reading.

std::optional<std::span<const std::byte>> authenticated_transport::try_read() {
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

std::optional<std::span<const std::byte>> authenticated_transport::next_record() {
    if (std::exchange(is_partial_delivered_, false)) {
        partial_.clear();
    }
    if (arrived_.empty()) {
        return std::nullopt;
    }
    if (partial_.empty() && arrived_.size() >= header_bytes) {
        if (const std::size_t size = checked_size(arrived_); size <= arrived_.size()) {
            const std::span<const std::byte> data = verified(arrived_.first(size));
            arrived_ = arrived_.subspan(size);
            return data;
        }
    }
    if (!gather(header_bytes) || !gather(checked_size(partial_))) {
        return std::nullopt;
    }
    const std::span<const std::byte> data = verified(partial_);
    is_partial_delivered_ = true;
    return data;
}

bool authenticated_transport::gather(std::size_t size) {
    const std::size_t taken = std::min(arrived_.size(), size - std::min(size, partial_.size()));
    if (taken > 0) {
        partial_.reserve(size);
        partial_.insert(partial_.end(), arrived_.data(), arrived_.data() + taken);
        arrived_ = arrived_.subspan(taken);
    }
    return partial_.size() >= size;
}

std::size_t authenticated_transport::checked_size(std::span<const std::byte> record) const {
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

std::span<const std::byte> authenticated_transport::verified(std::span<const std::byte> record) {
    const std::span<const std::byte> covered = record.first(record.size() - sizeof(gmac::tag));
    if (!receiving_.verify(next_received_, covered, record.last<sizeof(gmac::tag)>())) {
        throw session_closed(
            close_reason::altered,
            fmt::format("record {} has a wrong MAC: check the network and any proxy", next_received_));
    }
    ++next_received_;
    received_bytes_ += record.size();
    return covered.subspan(header_bytes);
}

std::span<const std::byte> authenticated_transport::end_of_input() const {
    if (!partial_.empty()) {
        net::throw_error(net::errc::end_of_stream, "the connection ended in the middle of a record");
    }
    return {};
}

// --- Writing.

std::size_t authenticated_transport::seal(std::span<const std::byte> data, std::span<std::byte> out) {
    const std::uint64_t length = data.size();
    std::memcpy(out.data(), &length, header_bytes);
    std::memcpy(out.data() + header_bytes, data.data(), data.size());
    const gmac::tag tag = sending_.sign(next_sent_, out.first(header_bytes + data.size()));
    std::memcpy(out.data() + header_bytes + data.size(), tag.data(), tag.size());
    return data.size() + overhead_bytes;
}

bool authenticated_transport::try_write(std::span<const std::byte> data) {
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

net::task<> authenticated_transport::write(std::span<const std::byte> data) {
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
