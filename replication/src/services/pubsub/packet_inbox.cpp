#include "services/pubsub/packet_inbox.hpp"

namespace phoenix::replication {

void packet_inbox::add(net::monotonic_time now, const codec::publication& piece) {
    const position at(piece.head.number, piece.head.offset);
    if (at <= taken_ || held_.contains(at)) {
        return;
    }
    held_.emplace(at, held_piece{{piece.head, {piece.bytes.begin(), piece.bytes.end()}},
                                 net::later(now, options_.wait_max)});
    held_bytes_ += piece.bytes.size() + packet_piece::overhead_bytes;
    active_ = now;
}

bool packet_inbox::is_next(const codec::publication_head& head) const noexcept {
    if (!partial_) {
        return head.offset == 0 && (head.previous <= taken_.first || taken_.first == 0);
    }
    return head.number == partial_->head.number && head.total == partial_->head.total &&
           head.offset == partial_->bytes.size();
}

std::optional<packet_piece> packet_inbox::take(net::monotonic_time now, std::uint64_t joined) {
    while (!held_.empty()) {
        const codec::publication_head head = held_.begin()->second.piece.head;
        const bool has_gap = !is_next(head);
        const bool may_wait = now < due() && held_bytes_ <= options_.backlog_bytes_max;
        // A direct piece overtakes relayed ones when its link is new, unless the origin had no route before.
        const bool may_have_overtaken = head.hops > 0 || head.previous != 0;
        if (may_wait && (head.after_batch > joined || (has_gap && may_have_overtaken))) {
            break;
        }
        packet_piece piece = std::move(held_.extract(held_.begin()).mapped().piece);
        held_bytes_ -= piece.bytes.size() + packet_piece::overhead_bytes;
        taken_ = {head.number, head.offset};
        if (has_gap) {
            ++gaps_;
            partial_.reset();
        }
        if (partial_) {
            partial_->bytes.insert(partial_->bytes.end(), piece.bytes.begin(), piece.bytes.end());
        } else if (head.offset == 0) {
            partial_ = std::move(piece);
            partial_->bytes.reserve(head.total);
        }
        if (partial_ && partial_->bytes.size() == head.total) {
            return std::exchange(partial_, std::nullopt);
        }
    }
    return std::nullopt;
}

net::monotonic_time packet_inbox::due() const noexcept {
    return held_.empty() ? net::no_deadline : held_.begin()->second.due;
}

} // namespace phoenix::replication
