// Applies the frames of one copy_stream to a store.
//
//   reader.assemble(message);
//   for (const codec::copy_entry& entry : message.entries) { reader.take(objects, entry); }
//
// The functions throw errc::protocol_violation or crdt::decode_error. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/generated/client.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>

#include <cstdint>
#include <memory>
#include <optional>

namespace phoenix::replication {

class copy_reader {
public:
    /// Prepares for another stream.
    void reset() noexcept {
        partial_.reset();
        staged_.reset();
    }

    /// The entry of which only a part has arrived, if any.
    [[nodiscard]] const std::optional<codec::copy_entry>& partial() const noexcept { return partial_; }

    /// Joins the parts of large states, and leaves only whole entries in the message.
    void assemble(codec::client_objects& message);

    /// Applies a whole entry of the stream, which may continue or end a series of slices.
    void take(object_store& target, const codec::copy_entry& entry);

    /// Applies a whole entry that is not a slice.
    static void store(object_store& target, const codec::copy_entry& entry);

    [[nodiscard]] static const object_type& type_of(const object_store& target,
                                                    const codec::copy_entry& entry);

private:
    std::optional<codec::copy_entry> partial_;
    /// The slices that are to replace an object; null if there are none.
    std::unique_ptr<unpacked_object> staged_;
};

} // namespace phoenix::replication
