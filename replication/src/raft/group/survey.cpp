#include "raft/group/survey.hpp"

#include <phoenix/net/event.hpp>

#include <fmt/format.h>

#include <optional>
#include <vector>

namespace phoenix::replication::raft {

survey::survey(hosted_group& group) : group_(group), number_(group.context().loop.random() | 1) {
    group_.surveys.push_back(this);
}

survey::~survey() {
    std::erase(group_.surveys, this);
}

void survey::receive(node_id node, const codec::raft_survey& answer) {
    if (answer.number == number_) {
        answers_[node] = answer;
        changed_.set();
    }
}

net::task<> survey::complete(std::string* obstacle) {
    service_context& context = group_.context();
    net::event_timer timer(context.loop, changed_);
    for (std::optional<net::monotonic_time> retry_due;;) {
        co_await context.cluster.until_tick();
        std::erase_if(answers_, [&](const auto& each) {
            // A node without any group has no disk id. Its answer holds until it gets one.
            const codec::raft_hello* const greeting = context.links.greeting_of(node_id(each.first));
            return each.second.disk != (greeting != nullptr ? greeting->disk : 0);
        });
        std::vector<node_id> silent = context.cluster.linked_hosts();
        std::erase_if(silent, [this](node_id node) { return answers_.contains(node); });
        if (silent.empty() || find(&codec::raft_survey::has_group) != 0) {
            co_return;
        }
        if (!retry_due || context.loop.now() >= *retry_due) {
            if (retry_due) {
                *obstacle = fmt::format(
                    "node {} has not said whether it has the group: check that its Raft service runs",
                    silent.front());
            }
            for (const node_id node : silent) {
                context.links.send(
                    node, codec::encode(codec::raft_survey{.group = group_.id(), .number = number_}));
            }
            retry_due = net::later(context.loop.now(), survey_interval);
            timer.set(*retry_due);
        }
        changed_.reset();
        co_await changed_.wait();
    }
}

} // namespace phoenix::replication::raft
