// The last writes of a node, each with its operation, its time and its logical clock.
//
//   {
//       const operation_label label(self.updates(), "checkout");      // optional
//       basket.update(...);
//   }
//   for (const logged_update& each : self.recent_updates(10)) {
//       std::cout << each.operation << ' ' << each.key << ' ' << each.time_us << ' ' << each.batch << '\n';
//   }
//
// The log is a ring of node_options::updates_kept entries in memory. Adding an entry allocates nothing. Each node logs
// only its own edits, including those that threw, and keeps no values. Use the log only on the loop's thread.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/crdt/version_vector.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/detail/store/stored_object.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication {

struct logged_update {
    /// Counts the writes of this process, from 1.
    std::uint64_t number = 0;
    /// The text of the operation_label. Without a label, "remove" if the write left the object empty, otherwise
    /// "change".
    std::string operation;
    /// The name under which the object's type is registered.
    std::string type;
    /// The first update_log::key_bytes_max bytes of the object's key, and the size of the whole key.
    std::string key;
    std::size_t key_bytes = 0;
    /// The cluster time of the turn in which the write was made, in microseconds since 1970.
    std::uint64_t time_us = 0;
    /// The logical clock: a node has this write once the entry for `origin` in its version vector has reached `batch`.
    /// Together, `origin` and `batch` form a write_mark. `batch` is 0 as long as the write is in no batch. The clock
    /// does not cover a change that is too large to be sent.
    crdt::replica_id origin;
    std::uint64_t batch = 0;
};

class update_log {
public:
    static constexpr std::size_t key_bytes_max = 72;

    /// A capacity of 0 turns the log off.
    explicit update_log(std::size_t capacity) : entries_(capacity) {}

    update_log(const update_log&) = delete;
    update_log& operator=(const update_log&) = delete;

    [[nodiscard]] bool is_enabled() const noexcept { return !entries_.empty(); }

    /// Records a write to `object`, and overwrites the oldest entry if the log is full. `last_batch` is the last batch
    /// that the incarnation made before the write. Precondition: is_enabled().
    void add(const stored_object& object, net::monotonic_time now, std::uint64_t incarnation,
             std::uint64_t last_batch) noexcept {
        entry& added = *next_;
        if (++next_ == entries_.end()) {
            next_ = entries_.begin();
        }
        ++count_;
        const std::string_view key = object.key();
        added.operation = operation_;
        added.type = &object.type();
        added.time = now;
        added.incarnation = incarnation;
        added.last_batch = last_batch;
        added.key_bytes = static_cast<std::uint32_t>(key.size());
        added.is_removal = object.is_removed();
        key.copy(added.key.data(), key_bytes_max);
    }

    /// Returns the last `count` writes, newest first. `node` and `joined` are the id and the version vector of the
    /// node. `now` and `cluster_time` are the same moment on two clocks.
    [[nodiscard]] std::vector<logged_update> last(std::size_t count, node_id node,
                                                  const crdt::version_vector& joined, net::monotonic_time now,
                                                  std::uint64_t cluster_time) const;

private:
    friend class operation_label;

    struct entry {
        std::string_view operation;
        const object_type* type = nullptr;
        net::monotonic_time time;
        std::uint64_t incarnation = 0;
        std::uint64_t last_batch = 0;
        std::uint32_t key_bytes = 0;
        bool is_removal = false;
        std::array<char, key_bytes_max> key{};
    };

    /// Never resized. Write number n is at the index (n - 1) modulo the size.
    std::vector<entry> entries_;
    std::vector<entry>::iterator next_ = entries_.begin();
    std::uint64_t count_ = 0;
    std::string_view operation_;
};

/// Names the operation of all writes that are made while the label exists. Labels can be nested. A label must not live
/// across a co_await, since it would also name the writes of other tasks.
class operation_label {
public:
    /// `operation` is not copied, and must live as long as the node: use a string literal.
    operation_label(update_log& log, std::string_view operation) noexcept
        : log_(log), outer_(std::exchange(log.operation_, operation)) {}

    operation_label(const operation_label&) = delete;
    operation_label& operator=(const operation_label&) = delete;

    ~operation_label() { log_.operation_ = outer_; }

private:
    update_log& log_;
    std::string_view outer_;
};

} // namespace phoenix::replication
