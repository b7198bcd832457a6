// Sends the objects of a store to one client: first all of them, then those that have changed.
//
//   copy_stream stream(source, frames, types, false);
//   stream.request(objects.changes());
//   while (stream.can_send(window)) {
//       if (auto frame = stream.next(window)) { send(*frame); }
//   }
//
// The stream queues no changes. It makes passes over the objects that have changed since its previous pass, and encodes
// each one when the window has room. So a slow client gets fewer states, and needs no more memory. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/generated/client.hpp>
#include <phoenix/codec/detail/generated/membership.hpp>

#include "services/client/change_pass.hpp"
#include "services/client/copy_source.hpp"
#include "services/client/topic_set.hpp"
#include "services/client/topic_walk.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace phoenix::replication {

class copy_stream {
public:
    /// Returns true if the stream may keep a state until it is sent.
    using admission = std::function<bool(const copy_source::encoding&)>;

    /// `types` are those that the client can read. With `selected`, all other objects are left out.
    copy_stream(std::shared_ptr<copy_source> source, const codec::limits& bounds,
                std::vector<std::uint64_t> types, bool whole_states, std::optional<topic_set> selected = {});

    /// A stream of only those objects that select() names. A frame has at most `loaded_max` of their first states.
    copy_stream(std::shared_ptr<copy_source> source, const codec::limits& bounds, std::size_t loaded_max);

    /// Sends the present objects of a topic, even if they were sent before, and then their changes. The frames are not
    /// `is_complete` until all of them are sent. The topic names a version of a type; an unknown type has no objects.
    /// Changes of other objects do not wait for the topic.
    void select(copy_topic topic);
    void deselect(copy_topic topic);

    /// The number of topics that are selected, or that wait for their turn if these are more.
    [[nodiscard]] std::size_t topics() const noexcept {
        return selected_ ? std::max(selected_->size(), loads_ ? loads_->unsent.size() : 0) : 0;
    }

    /// Asks for the changes up to this number (object_store::changes) to be sent.
    void request(std::uint64_t changes) noexcept { wanted_ = std::max(wanted_, changes); }

    /// Asks for a frame even if nothing has changed, so that the client learns the cluster time.
    void request_frame() noexcept { is_frame_due_ = true; }

    /// True if the frames so far contain all changes up to this number.
    [[nodiscard]] bool covers(std::uint64_t changes) const noexcept {
        // The end of a series of slices may follow the pass that has skipped its object, and take several frames.
        return is_complete_ && !is_loading() && !(loads_ && entry_) && covered_ >= changes;
    }

    /// True if there is work, and fewer than `window` bytes are unacknowledged.
    [[nodiscard]] bool can_send(std::size_t window) const noexcept {
        return (is_frame_due_ || has_work()) && unacknowledged_bytes_ < window;
    }

    /// Does a bounded amount of work, and returns the resulting frame, if any. Throws errc::limit_exceeded if the
    /// client's copy cannot be kept complete. Pauses before an object that `admit` refuses.
    [[nodiscard]] std::optional<codec::frame> next(std::size_t window, const admission& admit = {});

    /// True if only frames without objects are sent until resume().
    [[nodiscard]] bool is_paused() const noexcept { return is_paused_; }

    void resume() noexcept { is_paused_ = false; }

    [[nodiscard]] bool is_within_object() const noexcept { return entry_.has_value(); }

    /// Throws errc::protocol_violation if the number is impossible.
    void acknowledge(std::uint64_t frames);

    /// True if the client may be holding the last frames back.
    [[nodiscard]] bool is_partial() const noexcept { return was_partial_; }

    /// Marks the frames as partial until the client has all changes up to this number (shard::last_block_change).
    void set_last_block_change(std::uint64_t number) noexcept { last_block_change_ = number; }

private:
    /// The work that a stream of select() does beside its passes. These make no slices then, so that a large collection
    /// holds up no other object.
    struct topic_loads {
        /// The number of first states in a frame.
        std::size_t frame_states_max;
        topic_walk unsent = {};
        /// The topics that were selected since `unsent` was last empty.
        topic_set unfinished = {};
        /// The indices of the large objects that a pass has left to step_in_topic().
        std::set<std::size_t> postponed = {};
        /// True if the last step was one of step_in_topic().
        bool has_turn = false;
    };

    struct unsent_entry {
        codec::copy_action action;
        std::uint64_t type;
        std::string key;
        /// Null for an erasure.
        copy_source::encoding state = {};
        std::size_t offset = 0;
    };

    /// A large collection. The client shows nothing before the first pass ends, so it joins the slices of that pass at
    /// once. It stages later ones.
    struct sliced_object {
        const object_type* type;
        std::string key;
        crdt::slice_cursor cursor{crdt::slice_purpose::transfer};
        std::size_t bytes = 0;
    };

    [[nodiscard]] bool has_work() const noexcept {
        return !is_paused_ && (entry_ || pass_ || !covers(wanted_));
    }

    /// True if step_in_topic() has work.
    [[nodiscard]] bool is_loading() const noexcept {
        return loads_ && (!loads_->unsent.empty() || !loads_->postponed.empty() || sliced_);
    }

    [[nodiscard]] bool is_sliced(const object_type& type, std::string_view key) const noexcept {
        return sliced_ && sliced_->type == &type && sliced_->key == key;
    }

    /// Returns the id of the latest version that the client reads; 0 if it does not want the object.
    [[nodiscard]] std::uint64_t version_of(const object_type& type, std::string_view key) const;
    /// Visits one slice, or one unsent or postponed object of `loads_`, which may set `entry_`.
    void step_in_topic(std::size_t& budget);
    /// Visits one object for the present pass, or for a new one, which may set `entry_`.
    void step_in_pass(const admission& admit, std::size_t& budget);
    /// Visits one erasure or object. `budget` limits the search for the objects of topics. Returns true if the step has
    /// loaded an object of a topic.
    bool step(const admission& admit, std::size_t& budget);
    void end_pass() noexcept;
    /// Takes back the visit of an object that was not admitted.
    void pause_before(const stored_object& object) noexcept;
    void visit(const stored_object& object);
    [[nodiscard]] copy_source::encoding state_of(const stored_object& object, std::uint64_t version) const;
    /// Makes the next entry of a series of slices, or begins one.
    void visit_slice(const stored_object& object, std::uint64_t version);
    void commit_slices(const stored_object& object, std::uint64_t version);
    /// Moves `entry`, or a part with at most `state_bytes_max` bytes, into the message.
    static void append(unsent_entry& entry, std::size_t state_bytes_max, codec::client_objects& message);
    void check_key(const unsent_entry& entry) const;
    /// Asserts the invariants that hold between two frames.
    void check() const noexcept;

    std::shared_ptr<copy_source> source_;
    std::vector<std::uint64_t> types_;
    codec::limits bounds_;
    bool whole_states_;
    std::uint64_t last_block_change_ = 0;
    /// True if the last frame was marked as partial.
    bool was_partial_ = false;
    /// True once the first pass has ended.
    bool is_complete_ = false;
    bool is_paused_ = false;
    bool is_frame_due_ = true;
    std::uint64_t covered_ = 0;
    std::uint64_t wanted_ = 0;
    std::uint64_t next_erasure_;
    /// Empty if the client wants all objects of its types.
    std::optional<topic_set> selected_;
    /// Empty unless this is a stream of select().
    std::optional<topic_loads> loads_;
    std::optional<change_pass> pass_;
    std::optional<unsent_entry> entry_;
    std::optional<sliced_object> sliced_;
    /// The last change that the slices of each object are known to contain, by index.
    std::map<std::size_t, std::uint64_t> sliced_after_;
    /// An object that is sent whole, because a slice of it was not admitted and cannot be made again.
    std::size_t unsliced_ = no_index;
    /// The sizes of the frames after the first `acknowledged_` ones, and their sum.
    std::deque<std::size_t> unacknowledged_;
    std::size_t unacknowledged_bytes_ = 0;
    std::uint64_t acknowledged_ = 0;
};

} // namespace phoenix::replication
