#include "shard/transfer/backlog_watch.hpp"

#include <algorithm>

namespace phoenix::replication {

namespace {

/// The approximate size of an object in a transfer, without its key and its state.
constexpr std::size_t transferred_entry_bytes = 16;
/// A measurement that has failed is repeated after this time even if the backlog has not grown.
constexpr net::nanoseconds between_measurements = std::chrono::minutes(1);

} // namespace

net::monotonic_time backlog_watch::serve(net::monotonic_time now) {
    if (transfer_.is_active()) {
        measured_.reset();
        return net::no_deadline;
    }
    if (resume_due_ != net::no_deadline) [[unlikely]] {
        if (now < resume_due_ && sender_.is_skipping() && can_transfer()) {
            return resume_due_;
        }
        sender_.skip({});
        resume_due_ = net::no_deadline;
        return now;
    }
    if (!sender_.is_window_full() || !can_transfer()) {
        measured_.reset();
        return net::no_deadline;
    }
    if (!measured_) {
        const batch_log::tail backlog = sender_.backlog();
        if (backlog.bytes <= std::max(sender_.window_limit(), now < retry_due_ ? threshold_ : 0)) {
            return net::no_deadline;
        }
        if (const net::monotonic_time due = net::later(std::max(backlog.oldest, transfer_.withdrawn_at()),
                                                       context_.options.transfer_after);
            now < due) {
            return due;
        }
        threshold_ = 2 * backlog.bytes;
        retry_due_ = net::later(now, between_measurements);
        measured_ = measurement{context_.history.find(to_.has), missing_bytes() / 2};
    }
    measure_some(now);
    return now;
}

bool backlog_watch::can_transfer() const {
    return context_.marks.own().batches.leq(to_.has) && sender_.readable().empty() &&
           context_.objects.skipped_types().empty();
}

std::uint64_t backlog_watch::missing_bytes() const {
    std::uint64_t bytes = 0;
    for (const auto& [origin, batches] : context_.joined.log.by_origin()) {
        const auto missing = context_.joined.log.after(origin, to_.has.at(origin));
        bytes += missing && origin != to_.peer ? missing->bytes : 0;
    }
    return bytes - std::min<std::uint64_t>(bytes, sender_.window().bytes());
}

void backlog_watch::measure_some(net::monotonic_time now) {
    const object_store& objects = context_.objects;
    measurement& sum = *measured_;
    const bool must_be_atomic = transfer_.has_blocks();
    if (must_be_atomic) {
        // The rest is for the objects that change before the transfer begins.
        sum.bytes_max = std::min<std::uint64_t>(sum.bytes_max, transfer_.at_once_bytes_max() / 8 * 7);
    }
    crdt::byte_writer state(crdt::large_strings::shared);
    net::background_slice time = objects.background();
    for (bool has_time = true; has_time; ++sum.index) {
        sum.index = objects.table().find_changed(sum.index, sum.since);
        if (sum.index == no_index) {
            sender_.skip(context_.joined.vector.entries());
            resume_due_ = net::later(now, context_.options.stall_max);
            threshold_ = 0;
            return measured_.reset();
        }
        const stored_object& object = objects.at(sum.index);
        if (!sum.slices && context_.corruption.prepare && !context_.corruption.prepare(object)) {
            return;
        }
        if (!sum.slices && context_.corruption.is_corrupt && context_.corruption.is_corrupt(object)) {
            return measured_.reset();
        }
        if (!sum.slices && object.is_large(crdt::slice_purpose::transfer)) {
            if (must_be_atomic) {
                return measured_.reset();
            }
            sum.slices.emplace(crdt::slice_purpose::transfer);
        }
        state.clear();
        (sum.slices ? *object.slice(*sum.slices) : object).write_state(state);
        sum.bytes += transferred_entry_bytes + object.key().size() + state.size();
        if (sum.bytes > sum.bytes_max) {
            threshold_ = std::max<std::uint64_t>(threshold_, state.size());
            return measured_.reset();
        }
        if (sum.slices && !sum.slices->is_done) {
            return sum.slices->adapt(state.size());
        }
        sum.slices.reset();
        has_time = !time.spend(net::background_slice::steps_for_bytes(state.size()));
    }
}

} // namespace phoenix::replication
