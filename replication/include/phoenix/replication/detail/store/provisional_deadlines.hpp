// Protects objects with deadlines while the cluster time of their store may be wrong.
//
//   deadlines.check_start_anew(object, deadline);       // before a write clears an expired object
//   deadlines.record(object, deadline, access);         // after a write has set a deadline
//   deadlines.time_stepped(1h);
//   while (deadlines.correct()) { ... }                 // moves the recorded deadlines by an hour
//
// A deadline that was computed from a slow clock may lie in the past of the other nodes. They delete nothing while this
// node's time is provisional, and it stays provisional until such deadlines are corrected. Objects of a crdt::expiring
// type and fields need none of these calls. All times are in microseconds since 1970. Not thread-safe.
#pragma once

#include <phoenix/replication/detail/cluster_clock.hpp>
#include <phoenix/replication/detail/store/stored_object.hpp>

#include <chrono>
#include <cstdint>
#include <limits>
#include <memory>
#include <string_view>
#include <utility>

namespace phoenix::replication {

class object_store;

/// The functions that read and replace the deadline of an object of one type.
struct deadline_access {
    std::uint64_t (*read)(const stored_object& object);
    void (*write)(object_store& objects, const object_type& type, std::string_view key,
                  std::uint64_t deadline);
};

class provisional_deadlines {
public:
    static constexpr std::uint64_t none = std::numeric_limits<std::uint64_t>::max();

    explicit provisional_deadlines(object_store& objects) noexcept;
    provisional_deadlines(const provisional_deadlines&) = delete;
    provisional_deadlines& operator=(const provisional_deadlines&) = delete;
    ~provisional_deadlines();

    void set_trust(time_trust trust) noexcept { trust_ = trust; }

    [[nodiscard]] bool is_time_provisional() const noexcept {
        return trust_ == time_trust::provisional || is_correcting_;
    }

    /// False if record() and changed_remotely() need not be called.
    [[nodiscard]] bool is_recording() const noexcept {
        return trust_ != time_trust::confirmed || table_ != nullptr;
    }

    /// Throws errc::provisional_time if the object has content, and only a provisional time says that its deadline has
    /// passed. A deadline that was itself set under this time is no obstacle.
    void check_start_anew(const stored_object& object, std::uint64_t deadline) const;

    /// Records that a local write has changed the object's deadline, possibly to `none`.
    void record(const stored_object& object, std::uint64_t deadline, deadline_access access);

    void changed_remotely(const stored_object& object) noexcept;

    void time_stepped(std::chrono::microseconds amount) noexcept;

    /// Corrects a bounded number of deadlines, or drops records that are no longer needed. Returns true if it should be
    /// called again at once. Does nothing while the store refuses changes.
    [[nodiscard]] bool correct();

private:
    struct entry {
        std::uint64_t deadline;
        /// The value of `steps_` that `deadline` includes.
        std::chrono::microseconds steps;
        deadline_access access;
        /// True if another node has changed the object since. `deadline` may then hide an earlier deadline of that
        /// node.
        bool is_contested = false;
    };

    /// A type id and a key.
    using name_view = std::pair<std::uint64_t, std::string_view>;

    struct table;

    [[nodiscard]] entry* find(const stored_object& object) const noexcept;

    /// Returns false if the object cannot be changed now.
    [[nodiscard]] bool try_correct(name_view name, entry& recorded);

    object_store& objects_;
    time_trust trust_ = time_trust::confirmed;
    /// The sum of all steps of the time.
    std::chrono::microseconds steps_{0};
    /// Null while nothing is recorded.
    std::unique_ptr<table> table_;
    /// True while some entries may lack a step.
    bool is_correcting_ = false;
};

} // namespace phoenix::replication
