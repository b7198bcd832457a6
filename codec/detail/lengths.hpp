// Converts between end positions and lengths in the columns of `batch` and `transfer_objects` frames.
//
// End positions allow random access, but they never repeat, so they do not compress. Lengths repeat often.
#pragma once

#include <phoenix/codec/frame.hpp>
#include <phoenix/codec/frame_reader.hpp>

namespace phoenix::codec::detail {

/// Returns a `packed_batch` for a `batch`, or `packed_objects` for `transfer_objects`. Returns an empty frame if
/// with_ends() could not restore the original.
[[nodiscard]] frame with_lengths(const frame& original);

/// The reverse of with_lengths(). Throws errc::malformed_message if the payload is not a valid FlatBuffer.
[[nodiscard]] frame with_ends(const received_frame& converted);

} // namespace phoenix::codec::detail
