#include <phoenix/replication/detail/write_tracker.hpp>

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>

#include <limits>
#include <system_error>

namespace phoenix::replication::detail {

write_mark write_tracker::mark() {
    const std::uint64_t number = delta_.close_batch(loop_.now());
    delta_.request_reports();
    written_.advance(delta_.self(), number);
    // If some changes cannot be sent, the mark gets the highest possible number, so that no node counts as a holder.
    return {delta_.self(),
            delta_.has_unsendable_changes() ? std::numeric_limits<std::uint64_t>::max() : number};
}

std::size_t write_tracker::holders(const write_mark& mark, copy_kind kind) const {
    crdt::version_vector batches;
    for (const auto& [origin, number] : written_) {
        if (origin < mark.origin) {
            batches.advance(origin, number);
        }
    }
    batches.advance(mark.origin, mark.number);
    return kind == copy_kind::durable ? on_disk_.holders(batches) : delta_.reports().holders(batches);
}

net::task<> write_tracker::until_held(write_mark mark, std::size_t nodes, copy_kind kind) {
    while (holders(mark, kind) < nodes) {
        co_await reported_.wait();
    }
}

net::task<std::size_t> write_tracker::wait_for_holders(write_mark mark, std::size_t nodes,
                                                       net::nanoseconds at_most, copy_kind kind) {
    if (holders(mark, kind) < nodes) {
        try {
            co_await net::with_deadline(until_held(mark, nodes, kind), at_most);
        } catch (const std::system_error& e) {
            if (e.code() != net::errc::timed_out) {
                throw;
            }
        }
    }
    co_return holders(mark, kind);
}

void write_tracker::update() {
    if (const std::uint64_t reports = delta_.reports().peers().changes().count() + on_disk_.changes();
        reports != reports_seen_) {
        reports_seen_ = reports;
        reported_.set();
        reported_.reset();
    }
}

} // namespace phoenix::replication::detail
