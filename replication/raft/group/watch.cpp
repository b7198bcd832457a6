#include <phoenix/replication/raft/group/watch.hpp>

#include <phoenix/replication/core/error.hpp>
#include <phoenix/replication/raft/group/detail/hosted_group.hpp>

#include <string>
#include <utility>

namespace phoenix::replication::raft {

net::task<change> watch::next() {
    for (;;) {
        co_await group_->until_applied(next_);
        const entry_log& log = group_->core().log();
        if (next_ <= log.base()) {
            throw_error(errc::compacted, "watching group " + group_->name() + " from entry " +
                                             std::to_string(next_.value) + ": the log begins with entry " +
                                             std::to_string(log.base().next().value) +
                                             ": read the state, and watch from there on");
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
