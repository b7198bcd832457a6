// The node's side of its views: subscribes to their objects, and hands the patches of each round to the publisher.
//
// A view whose patches pile up is not fed for a while, and then starts anew from a fresh copy. So a slow publisher
// costs a bounded amount of memory. Use the host only on the node's thread.
#pragma once

#include <phoenix/net/cpu_set.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>

#include "threads/publisher.hpp"

#include <cstddef>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <vector>

namespace phoenix::replication::detail {

inline constexpr std::string_view threads_component = "replication.threads";

class view_host {
public:
    /// `loop` and `owner` must outlive the host. `backlog_max` counts the patches of one view. Construct the host
    /// before its loop runs, while the thread is not pinned yet (loop_options::cpu).
    view_host(net::loop& loop, node& owner, std::shared_ptr<view_domain> domain, std::size_t backlog_max);
    view_host(const view_host&) = delete;
    view_host& operator=(const view_host&) = delete;
    ~view_host();

    /// Feeds a view as long as `readers` exists. Passes on the exceptions of `source`.
    void open(std::shared_ptr<publisher::target> view, std::weak_ptr<const void> readers, view_source source);

    /// Calls `callback`, on any thread, once all open views show the node's present state or a later one.
    void flush(std::function<void()> callback);

    /// Keeps the readers' clock right, and closes and restarts views. Runs until it is cancelled.
    [[nodiscard]] net::task<> run();

    /// Publishes the last changes of a node that has stopped, and fails the views that are not open yet.
    void finish();

private:
    class feeder;

    void end_round();
    void set_clock() noexcept;

    net::loop& loop_;
    node& node_;
    change_feed& changes_;
    const std::shared_ptr<view_domain> domain_;
    const net::cpu_set cpus_ = net::cpu_set::of_this_thread();
    std::size_t backlog_max_;
    std::uint64_t rounds_ = 0;

    /// Started for the first view.
    std::optional<publisher> publisher_;
    publisher::batch outgoing_;
    /// Flushes that wait for views that start anew, and the number of such views.
    std::vector<std::function<void()>> flushes_;
    std::size_t restarting_ = 0;
    std::list<feeder> feeders_;
    net::event has_views_;
    subscription round_end_;
};

} // namespace phoenix::replication::detail
