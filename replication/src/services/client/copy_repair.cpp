#include "services/client/copy_repair.hpp"

#include <phoenix/replication/detail/identity.hpp>

#include <algorithm>
#include <string>
#include <utility>

namespace phoenix::replication {

copy_repair::copy_repair(client_copy& copy, std::span<const std::byte> key, repair_method method,
                         std::vector<std::uint64_t> types, const codec::limits& frames)
    : copy_(copy), frames_(frames), index_(copy.objects(), key, method, std::move(types)),
      changes_(copy.objects().changes()) {
    if (const auto& partial = copy.partial()) {
        skip(*partial);
    }
}

void copy_repair::skip(const codec::copy_entry& entry) {
    skipped_.insert(index_.key_hash_of(entry.type, entry.key));
}

std::optional<codec::frame> copy_repair::work() {
    constexpr std::size_t hashed_bytes = 64UL * 1024;
    if (!index_.update(hashed_bytes, changes_)) {
        return std::nullopt;
    }
    if (!search_) {
        expected_ = codec::frame_kind::state_digest;
        return codec::encode(codec::state_digest(), frames_);
    }
    if (!differing_.empty()) {
        // This many names, and as many empty copies, fit into the smallest frame.
        const std::size_t count = std::min<std::size_t>(differing_.size(), parts_.empty() ? 16 : 1);
        codec::object_request request{.request = ++requests_, .offset = parts_.size()};
        request.names.assign(differing_.begin(), differing_.begin() + static_cast<std::ptrdiff_t>(count));
        request.digests.resize(count);
        expected_ = codec::frame_kind::object_copies;
        return codec::encode(request, frames_);
    }
    if (const auto request = search_->ask(frames_)) {
        expected_ = codec::frame_kind::merkle_reply;
        return codec::encode(*request, frames_);
    }
    is_done_ = true;
    return std::nullopt;
}

void copy_repair::receive(const codec::received_frame& frame) {
    if (std::exchange(expected_, std::nullopt) != frame.kind()) {
        throw_error(errc::protocol_violation, "expected the answer to the client's last question, found " +
                                                  std::string(codec::to_string(frame.kind())));
    }
    if (!search_) {
        const auto digest = codec::decode<codec::state_digest>(frame, frames_);
        const state_index::totals ours = index_.summary();
        is_comparable_ = digest.scope == ours.scope;
        is_done_ = !is_comparable_ || digest.root == ours.root;
        search_.emplace(index_);
    } else if (frame.kind() == codec::frame_kind::merkle_reply) {
        for (const std::uint64_t key_hash :
             search_->take(codec::decode<codec::merkle_reply>(frame, frames_))) {
            if (!skipped_.contains(field_element(key_hash))) {
                differing_.push_back(key_hash);
            }
        }
    } else {
        receive_copies(codec::decode<codec::object_copies>(frame, frames_));
    }
}

void copy_repair::receive_copies(const codec::object_copies& answer) {
    if (answer.request != requests_ || answer.offset != parts_.size() ||
        answer.copies.size() > differing_.size()) {
        throw_error(errc::protocol_violation,
                    "expected the copies that the client has requested, found others");
    }
    for (const codec::object_copy& theirs : answer.copies) {
        parts_.insert(parts_.end(), theirs.state.begin(), theirs.state.end());
        if (parts_.size() >= answer.total) {
            replace(field_element(differing_.front()), theirs, std::exchange(parts_, {}));
            differing_.pop_front();
        }
    }
}

void copy_repair::replace(field_element key_hash, const codec::object_copy& theirs,
                          std::vector<std::byte> state) {
    if (skipped_.contains(key_hash) || index_.value_hash_of(key_hash).value() == theirs.hash) {
        return;
    }
    if (theirs.hash != 0) {
        copy_.store(
            {codec::copy_action::replace, theirs.type, std::string(key_text(theirs.key)), std::move(state)});
    } else if (const std::optional<std::size_t> index = index_.find(key_hash)) {
        const stored_object& ours = copy_.objects().at(*index);
        copy_.store({codec::copy_action::erase, ours.type().id(), std::string(ours.key())});
    }
    ++replaced_;
}

} // namespace phoenix::replication
