#include <phoenix/replication/raft/group/watch.hpp>

#include <phoenix/replication/core/error.hpp>
#include <phoenix/replication/raft/group/detail/hosted_group.hpp>

#include <fmt/format.h>

#include <string>
#include <utility>

namespace phoenix::replication::raft {

net::task<change> watch::next() {
    for (;;) {
        co_await group_->until_applied(next_);
        const entry_log& log = group_->core().log();
        if (next_ <= log.base()) {
            throw_error(errc::compacted, fmt::format("watching group {} from entry {}: the log begins with "
                                                     "entry {}: read the state, and watch from there on",
                                                     group_->name(), next_.value, log.base().next().value));
        }
        const log_index index = std::exchange(next_, next_.next());
        if (group_->has_executed(index)) {
            const entry& found = log.at(index);
            const std::span<const std::byte> data = operation::decode(found.data.bytes()).data;
            change made{index, found.time, {data.begin(), data.end()}};
            co_return made;
        }
    }
}

} // namespace phoenix::replication::raft
