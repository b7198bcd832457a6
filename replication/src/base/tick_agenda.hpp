// The news for which a node, or a copy of a shard, needs a tick. A tick serves only the protocols that the news concerns.
//
//   work.set(news::batches);                        // by the part that has news
//
//   co_await work.due().wait();                     // by the host
//   const news found = work.take();
//   if (includes(found, news::batches)) { ... }
#pragma once

#include <phoenix/net/event.hpp>

#include <cstdint>
#include <utility>

namespace phoenix::replication {

/// A set of topics.
enum class news : std::uint8_t {
    none = 0,
    /// Objects have changed, or a batch has arrived or is due. That concerns only the replicator.
    batches = 1,
    /// A peer has reported its progress, or batches were joined some time ago. That concerns the protocols that watch the
    /// shard.
    progress = 2,
    /// Raft has messages or commands.
    raft = 4,
    /// A rare event, such as a change of the links or the members.
    all = 7,
};

[[nodiscard]] constexpr news operator|(news one, news other) noexcept {
    return static_cast<news>(std::to_underlying(one) | std::to_underlying(other));
}

constexpr news& operator|=(news& one, news other) noexcept {
    return one = one | other;
}

/// True if the two sets have a topic in common.
[[nodiscard]] constexpr bool includes(news found, news topics) noexcept {
    return (std::to_underlying(found) & std::to_underlying(topics)) != 0;
}

/// The topics that concern a shard.
inline constexpr news shard_news = news::batches | news::progress;

class tick_agenda {
public:
    void set(news topics = news::all) noexcept {
        add(topics);
        due_.set();
    }

    /// Like set(), for a caller that has caused a tick in another way.
    void add(news topics) noexcept { topics_ |= topics; }

    /// Set until the next take(). A timer may set it, too.
    [[nodiscard]] net::event& due() noexcept { return due_; }

    [[nodiscard]] news take() noexcept {
        due_.reset();
        return std::exchange(topics_, news::none);
    }

private:
    net::event due_;
    news topics_ = news::none;
};

} // namespace phoenix::replication
