#include "raft/group/snapshot_receiver.hpp"

#include <phoenix/net/file.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/error.hpp>

#include "base/failure.hpp"
#include "raft/consensus/input_checks.hpp"
#include "raft/log/log_directory.hpp"
#include "raft/raft_component.hpp"

#include <fmt/format.h>

#include <chrono>
#include <system_error>
#include <utility>

namespace phoenix::replication::raft {

void snapshot_receiver::receive(node_id node, codec::raft_snapshot part) {
    // Enough for the parts that several leaders can have in flight.
    constexpr std::size_t parts_max = 32;
    arrived_part arrived{node, std::move(part)};
    if (parts_.size() == parts_max ||
        member_id(node, arrived.part.from_disk) != group_.core().last_leader()) {
        answer(arrived, 0);
        return;
    }
    if (arrived.part.offset == 0) {
        snapshot_decoder first;
        first.take(arrived.part.data);
        const snapshot_point& point = first.point();
        expect_between("a snapshot with an index", arrived.part.index, arrived.part.index, point.index.value);
        if (point.term > group_.core().vote().term) {
            answer(arrived, 0); // terms come only from steps; the leader tries again after its next request
            return;
        }
    }
    parts_.push_back(std::move(arrived));
    start();
}

bool snapshot_receiver::is_obsolete() const noexcept {
    return incoming_ != log_index() && incoming_ <= group_.core().log().committed();
}

void snapshot_receiver::drop_if_obsolete() {
    if (is_obsolete()) {
        start();
    }
}

void snapshot_receiver::start() {
    if (!std::exchange(is_running_, true)) {
        work_.spawn(run());
    }
}

net::task<> snapshot_receiver::run() {
    while (!parts_.empty()) {
        std::optional<std::uint64_t> offset;
        try {
            offset = co_await take(&parts_.front());
        } catch (const std::system_error& e) {
            rethrow_if_canceled(e);
            group_.context().loop.log(net::log_level::error, raft_component, "raft_snapshot_failed",
                                      fmt::format("receiving a snapshot of group {} from node {}: {}",
                                                  group_.name(), parts_.front().node, e.what()),
                                      {{"group", group_.name()}, {"reason", e.what()}});
        }
        if (!offset) {
            co_await discard();
            // Delay the answer: it makes the sender start over at once, and the disk may still be full.
            co_await net::sleep_for(std::chrono::seconds(1));
        }
        answer(parts_.front(), offset.value_or(0));
        parts_.pop_front();
    }
    if (is_obsolete()) {
        co_await discard();
    }
    is_running_ = false;
    if (!parts_.empty()) {
        start();
    }
}

net::task<std::uint64_t> snapshot_receiver::take(arrived_part* next) {
    codec::raft_snapshot& part = next->part;
    const log_index index(part.index);
    if (index <= group_.core().log().ever_committed()) {
        co_return codec::raft_snapshot_ack::needs_nothing;
    }
    if (index != incoming_) {
        co_await discard();
        incoming_ = index;
    }
    if (!partial_) {
        partial_ = co_await partial_snapshot::open(path(), group_.context().options.snapshot_compression);
    }
    if (part.offset > partial_->size()) {
        // There is a gap: an earlier part was refused, or this sender's records differ from those received so far.
        co_await discard();
        co_return 0;
    }
    if (part.offset == partial_->size() && !partial_->is_complete()) {
        co_await partial_->add(std::move(part.data));
    }
    if (!partial_->is_complete()) {
        co_return partial_->size();
    }
    const member_id from(next->node, part.from_disk);
    co_await store_.install(&*partial_, from, part.session);
    co_await discard();
    co_return codec::raft_snapshot_ack::needs_nothing;
}

net::task<> snapshot_receiver::discard() {
    const std::string file = incoming_ != log_index() ? path() : std::string();
    incoming_ = {};
    partial_.reset();
    if (!file.empty()) {
        // Installing the snapshot may have renamed the file. If the file is still there, the next process removes it.
        co_await failure_of(net::remove_file(file));
    }
}

void snapshot_receiver::answer(const arrived_part& which, std::uint64_t offset) {
    const codec::raft_snapshot& part = which.part;
    group_.context().links.send(which.node, codec::encode(codec::raft_snapshot_ack{part.group, part.from_disk,
                                                                                   part.session, offset}));
}

std::string snapshot_receiver::path() const {
    const std::string& folder = group_.context().options.directory;
    return folder.empty() ? folder
                          : group_file{group_file::kind::incoming, group_.id(), incoming_}.path_in(folder);
}

} // namespace phoenix::replication::raft
