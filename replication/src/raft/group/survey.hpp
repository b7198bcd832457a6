// One round in which a node asks all linked nodes whether they have a group.
//
//   survey peers(group);
//   co_await peers.complete(&obstacle);
//   if (const node_id node = peers.find(&codec::raft_survey::has_group)) { ... }
//
// All answers were given after the survey was constructed. They tell nothing about nodes without a link.
#pragma once

#include <phoenix/codec/detail/generated/raft.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/task.hpp>

#include "raft/group/hosted_group.hpp"

#include <chrono>
#include <cstdint>
#include <map>
#include <string>

namespace phoenix::replication::raft {

/// The pause before a question or a survey is repeated.
inline constexpr net::nanoseconds survey_interval = std::chrono::milliseconds(100);

class survey {
public:
    /// `group` must outlive the survey.
    explicit survey(hosted_group& group);

    survey(const survey&) = delete;
    survey& operator=(const survey&) = delete;
    ~survey();

    /// Waits until all linked nodes with a Raft service have answered, or one of them has the group. The cluster_view
    /// is usable afterwards. Meanwhile, `*obstacle` names a node whose answer is overdue.
    [[nodiscard]] net::task<> complete(std::string* obstacle);

    void receive(node_id node, const codec::raft_survey& answer);

    /// The answers by node. When complete() returns, each is from a directory that is still linked.
    [[nodiscard]] const std::map<std::uint64_t, codec::raft_survey>& answers() const noexcept {
        return answers_;
    }

    /// Returns the lowest node in whose answer `field` is not 0; 0 if there is none.
    template <class Field>
    [[nodiscard]] std::uint64_t find(Field codec::raft_survey::* field) const noexcept {
        for (const auto& [node, answer] : answers_) {
            if (answer.*field != Field()) {
                return node;
            }
        }
        return 0;
    }

private:
    hosted_group& group_;
    const std::uint64_t number_;
    std::map<std::uint64_t, codec::raft_survey> answers_;
    net::event changed_;
};

} // namespace phoenix::replication::raft
