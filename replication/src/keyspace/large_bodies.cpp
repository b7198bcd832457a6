#include "keyspace/large_bodies.hpp"

#include "keyspace/request_actions.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <span>

namespace phoenix::replication::detail {

namespace {

constexpr net::nanoseconds body_pause_max = std::chrono::seconds(10);
constexpr std::size_t bodies_max = 1024;

void copy_piece(std::span<const std::byte> rest, const codec::limits& frames, codec::keyspace_reply& reply) {
    const auto piece = rest.first(std::min(rest.size(), large_bodies::piece_bytes(frames)));
    reply.state.assign(piece.begin(), piece.end());
    reply.remaining = rest.size() - piece.size();
}

} // namespace

std::optional<codec::keyspace_reply> large_bodies::receive(net::monotonic_time now, link_id link,
                                                           const codec::limits& frames,
                                                           codec::keyspace_request& request) {
    const bool is_upload = request.action == codec::keyspace_action::upload;
    const bool is_download = request.action == codec::keyspace_action::download;
    if (!is_upload && !is_download && request.offset == 0) {
        return std::nullopt;
    }
    const body_id id(link, request.transfer);
    std::vector<std::byte> bytes;
    if (const auto kept = bodies_.extract(id)) {
        bytes = std::move(kept.mapped().bytes);
    }
    if (is_download ? request.offset >= bytes.size() : request.offset != bytes.size()) {
        return codec::keyspace_reply{.status = codec::reply_status::elsewhere,
                                     .error = "the pieces of a large argument or result took too long"};
    }
    codec::keyspace_reply reply;
    if (is_download) {
        copy_piece(std::span(bytes).subspan(request.offset), frames, reply);
    } else if (auto failure = check_room(bytes.size() + request.argument.size())) {
        return failure;
    } else {
        bytes.insert(bytes.end(), request.argument.begin(), request.argument.end());
    }
    if (!is_upload && !is_download) {
        request.argument = std::move(bytes);
        return std::nullopt;
    }
    if (is_upload || reply.remaining > 0) {
        bodies_[id] = {std::move(bytes), net::later(now, body_pause_max)};
    }
    return reply;
}

void large_bodies::split(net::monotonic_time now, const body_id& id, const codec::limits& frames,
                         codec::keyspace_reply& reply) {
    if (reply.state.size() <= piece_bytes(frames)) {
        return;
    }
    if (auto failure = check_room(reply.state.size())) {
        reply = *std::move(failure);
        return;
    }
    body& kept = bodies_[id];
    kept.bytes.swap(reply.state);
    kept.expiry = net::later(now, body_pause_max);
    copy_piece(kept.bytes, frames, reply);
}

std::optional<codec::keyspace_reply> large_bodies::check_room(std::size_t bytes) const {
    std::size_t total = bytes;
    for (const auto& [id, each] : bodies_) {
        total += each.bytes.size();
    }
    if (total <= bytes_max_ && bodies_.size() < bodies_max) {
        return std::nullopt;
    }
    return failure_reply(bytes > bytes_max_ ? codec::reply_status::refused : codec::reply_status::elsewhere,
                         errc::limit_exceeded,
                         fmt::format("expected at most {} large arguments and results with {} bytes "
                                     "(tuning.keyspaces.large_bytes_max), found {} with {}",
                                     bodies_max, bytes_max_, bodies_.size() + 1, total));
}

void large_bodies::link_down(link_id link) noexcept {
    std::erase_if(bodies_, [link](const auto& each) { return each.first.first == link; });
}

void large_bodies::expire(net::monotonic_time now) noexcept {
    std::erase_if(bodies_, [now](const auto& each) { return each.second.expiry <= now; });
}

net::monotonic_time large_bodies::next_expiry() const noexcept {
    net::monotonic_time next = net::no_deadline;
    for (const auto& [id, each] : bodies_) {
        next = std::min(next, each.expiry);
    }
    return next;
}

} // namespace phoenix::replication::detail
