// The part of a client_keyspace that the clients of one member follow, and the memory that it takes.
//
//   const auto copy = std::make_shared<followed_copy>(keyspace, bytes_max, wake);      // shared by the clients
//   client_selection selection(copy, subscribed, capabilities);                   // one for each client
//   if (selection.has_loaded()) { stream.emplace(copy->source(), frames, types, false, selection.topics()); }
//
// Not thread-safe.
#pragma once

#include <phoenix/codec/detail/generated/membership.hpp>

#include "services/client/client_keyspace.hpp"
#include "services/client/copy_source.hpp"

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

namespace phoenix::replication {

class followed_copy final : private change_observer, private erasure_observer {
public:
    /// `keyspace` must outlive the copy. `wake` is called when an object has changed, or a topic has loaded.
    followed_copy(client_keyspace& keyspace, std::size_t bytes_max, std::function<void()> wake);
    followed_copy(const followed_copy&) = delete;
    followed_copy& operator=(const followed_copy&) = delete;
    ~followed_copy() override;

    [[nodiscard]] client_keyspace& keyspace() const noexcept { return keyspace_; }

    [[nodiscard]] const std::shared_ptr<copy_source>& source() const noexcept { return source_; }

    /// Adds a follower of a topic. Throws errc::limit_exceeded, or like client_keyspace::follow().
    void add(const copy_topic& topic);
    void remove(const copy_topic& topic) noexcept;

    [[nodiscard]] bool has_loaded(const copy_topic& topic) const { return topics_.at(topic).has_loaded; }

    /// Returns the object that has grown most since the last call, if the copy exceeds its limit; otherwise null.
    [[nodiscard]] const stored_object* take_excess() noexcept;

private:
    struct followed_topic {
        std::size_t followers = 0;
        bool has_loaded = false;
        subscription source = {};
    };

    [[nodiscard]] std::size_t cost_of(const copy_topic& topic, bool is_first) const;

    void changed_locally(const stored_object& object) noexcept override { changed_remotely(object); }

    void changed_remotely(const stored_object& object) noexcept override;
    void erasing(const stored_object& object) noexcept override;
    void set_size(std::size_t index, std::size_t bytes) noexcept;

    client_keyspace& keyspace_;
    object_store& objects_;
    const std::size_t bytes_max_;
    const std::function<void()> wake_;
    const std::shared_ptr<copy_source> source_;
    /// These two have the same topics.
    std::map<copy_topic, followed_topic> topics_;
    topic_set selected_;
    /// The estimated memory of each followed object, by index.
    std::vector<std::size_t> sizes_;
    /// The sum of `sizes_` and of the costs of the topics.
    std::size_t bytes_ = 0;
    /// The candidate for take_excess(), and its growth in bytes; 0 if there is none.
    std::size_t grown_ = 0;
    std::size_t growth_ = 0;
};

/// The topics of one client: each of its keys and prefixes, for each of its types.
class client_selection {
public:
    /// Throws like followed_copy::add().
    client_selection(std::shared_ptr<followed_copy> copy, const codec::client_subscribe& wanted,
                     const codec::member& capabilities);
    client_selection(const client_selection&) = delete;
    client_selection& operator=(const client_selection&) = delete;

    ~client_selection() { release(); }

    [[nodiscard]] followed_copy& copy() const noexcept { return *copy_; }

    [[nodiscard]] const topic_set& topics() const noexcept { return topics_; }

    [[nodiscard]] bool has_loaded();

private:
    void add(copy_topic topic);
    void release() noexcept;

    const std::shared_ptr<followed_copy> copy_;
    topic_set topics_;
    /// The first `loaded_` of them have loaded.
    std::vector<copy_topic> added_;
    std::size_t loaded_ = 0;
};

} // namespace phoenix::replication
