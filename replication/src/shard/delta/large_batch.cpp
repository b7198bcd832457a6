#include "shard/delta/large_batch.hpp"

#include <phoenix/config.hpp>

#include <algorithm>

namespace phoenix::replication {

large_batch::large_batch(std::vector<batch_piece> pieces) : pieces_(std::move(pieces)) {
    for (const batch_piece& each : pieces_) {
        if (const auto* const delta = std::get_if<large_delta>(&each)) {
            piece_bytes_.push_back(delta->bytes());
            part_bytes_ = std::max(part_bytes_, delta->part_bytes());
        } else {
            piece_bytes_.push_back(std::get<codec::frame>(each).bytes().size());
        }
        bytes_ += piece_bytes_.back();
    }
}

bool large_batch::extend_checksums(std::size_t bytes) noexcept {
    while (checked_ < pieces_.size()) {
        if (auto* const delta = std::get_if<large_delta>(&pieces_[checked_])) {
            checked_ += delta->extend_checksum(bytes) ? 1 : 0;
            break;
        }
        ++checked_;
    }
    return checked_ == pieces_.size();
}

bool large_batch::is_intact(std::size_t piece) const noexcept {
    // The length is checked first, since a damaged length could cause a read past the end of the frame.
    const auto* const kept = std::get_if<codec::frame>(&pieces_[piece]);
    return kept == nullptr || (kept->bytes().size() == piece_bytes_[piece] && kept->has_correct_checksum());
}

bool large_batch::are_frames_intact() const noexcept {
    for (std::size_t piece = 0; piece < pieces_.size(); ++piece) {
        if (!is_intact(piece)) {
            return false;
        }
    }
    return true;
}

codec::frame large_batch::reader::next() {
    large_batch& batch = *batch_;
    PHOENIX_ASSERT(!is_done(), "a batch is read only up to its last frame", piece_);
    if (batch.is_damaged_) {
        return {};
    }
    codec::frame made;
    bool ends_piece = true;
    if (auto* const delta = std::get_if<large_delta>(&batch.pieces_[piece_])) {
        made = delta->next_frame(within_);
        ends_piece = within_.offset == delta->delta().size();
    } else if (batch.is_intact(piece_)) {
        made = std::get<codec::frame>(batch.pieces_[piece_]);
    }
    batch.is_damaged_ = made.empty();
    if (ends_piece && !batch.is_damaged_) {
        ++piece_;
        within_ = {};
    }
    return made;
}

std::shared_ptr<large_batch> to_large_batch(std::vector<batch_piece> pieces, batch_frames& frames) {
    if (std::ranges::any_of(pieces,
                            [](const auto& each) { return std::holds_alternative<large_delta>(each); })) {
        return std::make_shared<large_batch>(std::move(pieces));
    }
    for (batch_piece& each : pieces) {
        frames.emplace_back(std::get<codec::frame>(std::move(each)));
    }
    return nullptr;
}

} // namespace phoenix::replication
