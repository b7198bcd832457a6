#include "shard/delta/send_window.hpp"

#include <phoenix/config.hpp>

#include <utility>

namespace phoenix::replication {

void send_window::sent(const crdt::replica_id& origin, std::uint64_t last, std::size_t bytes) {
    auto found = by_origin_.find(origin);
    if (found == by_origin_.end() && spare_) {
        spare_.key() = origin;
        found = by_origin_.insert(std::move(spare_)).position;
    } else if (found == by_origin_.end()) {
        found = by_origin_.try_emplace(origin).first;
    }
    found->second.push_back({last, bytes});
    ++batches_;
    bytes_ += bytes;
    check();
}

bool send_window::confirm(const batch_vector& has) {
    const std::size_t before = batches_;
    for (auto each = by_origin_.begin(); each != by_origin_.end();) {
        const std::uint64_t joined = has.at(each->first);
        auto& flights = each->second;
        while (!flights.empty() && flights.front().last <= joined) {
            bytes_ -= flights.front().bytes;
            flights.pop_front();
            --batches_;
        }
        const auto confirmed = each++;
        if (flights.empty()) {
            spare_ = by_origin_.extract(confirmed);
        }
    }
    check();
    return batches_ < before;
}

void send_window::check() const noexcept {
    PHOENIX_ASSERT(by_origin_.size() <= batches_, "every origin in the window has a batch", by_origin_.size(),
                   batches_);
    PHOENIX_ASSERT(batches_ > 0 || bytes_ == 0, "an empty window counts no bytes", batches_, bytes_);
}

} // namespace phoenix::replication
