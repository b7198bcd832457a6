#include "services/pubsub/packet_outbox.hpp"

#include <algorithm>

namespace phoenix::replication {

namespace {

/// A packet is closed at this size, and a message of this size counts as large.
constexpr std::size_t full_packet_bytes = 16UL * 1024;
constexpr std::size_t publication_frame_bytes = 64UL * 1024;

[[nodiscard]] std::size_t queued_size(const shared_packet& packet) noexcept {
    return packet->size() + packet_outbox::packet_overhead_bytes;
}

void write_message(crdt::byte_writer& out, const channel_message& message) {
    const std::size_t before = out.size();
    try {
        out.write_string(message.channel);
        out.write_string(message.payload);
    } catch (...) {
        out.truncate(before);
        throw;
    }
}

} // namespace

void packet_outbox::add(const channel_message& message, shared_packet& large) {
    if (message.payload.size() < full_packet_bytes) [[likely]] {
        write_message(open_, message);
        if (open_.size() >= full_packet_bytes) {
            close_packet();
        }
        return;
    }
    if (large == nullptr) {
        crdt::byte_writer alone;
        write_message(alone, message);
        large = std::make_shared<std::vector<std::byte>>(alone.take());
    }
    if (open_.size() > 0) {
        close_packet();
    }
    bytes_ += queued_size(unsealed_.emplace_back(large));
}

void packet_outbox::close_packet() {
    const std::span<const std::byte> written = open_.bytes();
    unsealed_.push_back(std::make_shared<std::vector<std::byte>>(written.begin(), written.end()));
    bytes_ += queued_size(unsealed_.back());
    open_.clear();
}

std::vector<shared_packet> packet_outbox::take_unsealed() {
    if (open_.size() > 0) {
        close_packet();
    }
    for (const shared_packet& each : unsealed_) {
        bytes_ -= queued_size(each);
    }
    return std::exchange(unsealed_, {});
}

void packet_outbox::seal(std::uint64_t after_batch, std::uint64_t known_version) {
    if (!has_unsealed()) {
        close_packet();
    }
    for (shared_packet& each : take_unsealed()) {
        sealed_.push_back({after_batch, known_version, std::move(each)});
        bytes_ += queued_size(sealed_.back().bytes);
    }
}

codec::frame packet_outbox::take_frame(const codec::limits& frames) {
    const auto& [after_batch, known_version, whole] = sealed_.front();
    const std::size_t room = std::min<std::size_t>(frames.frame_bytes_max, publication_frame_bytes) -
                             codec::publication::overhead_bytes;
    const std::size_t left = whole->size() - sent_;
    const codec::publication piece{.after_batch = after_batch,
                                   .known_version = known_version,
                                   .has_more = left > room,
                                   .bytes = std::span(*whole).subspan(sent_, std::min(room, left))};
    codec::frame made = codec::encode(piece, frames);
    sent_ += piece.bytes.size();
    if (!piece.has_more) {
        bytes_ -= queued_size(whole);
        sent_ = 0;
        sealed_.pop_front();
    }
    return made;
}

} // namespace phoenix::replication
