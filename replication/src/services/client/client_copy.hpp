// A client's copy of the objects.
//
//   client_copy copy(types, frames, on_complete);
//   copy.begin();                                   // for each link
//   copy.apply(message);
//
// Each link fills a new store. Readers keep the previous store until the new one is complete. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/generated/client.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>

#include "services/client/copy_reader.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

namespace phoenix::replication {

class client_copy {
public:
    /// Called with a complete store, just before it replaces objects().
    using completion_handler = std::function<void(object_store&)>;

    /// `types` must outlive the copy. `on_complete` may be empty.
    client_copy(const type_registry& types, completion_handler on_complete);

    /// The last complete copy; empty before the first. Valid until a further copy is complete.
    [[nodiscard]] object_store& objects() const noexcept { return *current_; }

    /// Begins a new copy, and drops an incomplete one.
    void begin();

    /// True if the copy that was begun last is complete.
    [[nodiscard]] bool is_complete() const noexcept { return next_ == nullptr; }

    /// The entry of which only a part has arrived, if any.
    [[nodiscard]] const std::optional<codec::copy_entry>& partial() const noexcept {
        return reader_.partial();
    }

    /// True while objects() may show a part of a node::batch(), since the rest took too long to arrive.
    [[nodiscard]] bool is_torn() const noexcept { return is_torn_; }

    [[nodiscard]] const std::vector<codec::copy_entry>& held() const noexcept { return held_; }

    /// Applies the entries, or holds them back until a frame completes their batch. Throws errc::protocol_violation or
    /// crdt::decode_error.
    void apply(codec::client_objects message);

    /// Applies one whole entry, for example from a repair. Throws like apply().
    void store(const codec::copy_entry& entry) { copy_reader::store(target(), entry); }

    /// Packs some unused objects, and frees a part of the removed ones. Returns the time for the next call.
    [[nodiscard]] net::monotonic_time tidy(net::monotonic_time now) noexcept;

private:
    [[nodiscard]] std::unique_ptr<object_store> make_store() const;

    [[nodiscard]] object_store& target() const noexcept { return is_complete() ? *current_ : *next_; }

    const type_registry& types_;
    const completion_handler on_complete_;
    std::unique_ptr<object_store> current_;
    std::unique_ptr<object_store> next_;
    copy_reader reader_;
    std::vector<codec::copy_entry> held_;
    std::size_t held_bytes_ = 0;
    /// The member's time in the first of these frames.
    std::uint64_t held_since_us_ = 0;
    bool is_torn_ = false;
};

} // namespace phoenix::replication
