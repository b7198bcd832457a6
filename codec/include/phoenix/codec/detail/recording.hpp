// The format of a file of recorded frames.
//
//   recording_reader reader;
//   while (const std::optional<recorded_frame> each = reader.next(bytes))
//       print(each->note, each->content);
//
// The file is itself a stream of frames (docs/reference/wire.md): a `recording_start`, then pairs of a `recording_note`
// and the frame that it describes. A note about dropped frames stands alone. The position in the file tells notes from
// recorded frames, so the kinds of notes remain free for applications.
#pragma once

#include <phoenix/codec/detail/frame_reader.hpp>
#include <phoenix/codec/detail/generated/recording.hpp>

#include <cstddef>
#include <optional>
#include <span>
#include <string_view>

namespace phoenix::codec {

/// Limits that admit the frames of any node.
inline constexpr limits recording_limits{.frame_bytes_max = 256 * 1024 * 1024};

/// True if a field of a table, or of its structs, is computed from the cluster's secret, so that guesses of the secret
/// can be tested against it.
[[nodiscard]] bool depends_on_secret(std::string_view table, std::string_view field) noexcept;

/// True if frames of this kind can contain such fields.
[[nodiscard]] bool depends_on_secret(frame_kind kind) noexcept;

/// True for the kinds that contain other messages.
[[nodiscard]] constexpr bool is_envelope(frame_kind kind) noexcept {
    return kind == frame_kind::keyspace_frames || kind == frame_kind::rpc_request ||
           kind == frame_kind::rpc_reply;
}

/// Returns a copy with zeros in the fields that depend on the secret. A malformed payload becomes all zeros.
[[nodiscard]] frame redact(const received_frame& original);

struct recorded_frame {
    recording_note note;
    /// Empty if the note is about dropped frames.
    frame content;
};

class recording_reader {
public:
    /// Removes the next record from the front of `data`. If it is incomplete, buffers all of `data` and returns
    /// nothing. Throws like frame_reader for damaged bytes, and errc::malformed_message for a file in another format.
    [[nodiscard]] std::optional<recorded_frame> next(std::span<const std::byte>& data);

    /// Has a value once next() has returned a record.
    [[nodiscard]] const std::optional<recording_start>& start() const noexcept { return start_; }

    /// True if the bytes so far end within a record.
    [[nodiscard]] bool is_torn() const noexcept { return note_ || frames_.buffered() > 0; }

private:
    frame_reader frames_{recording_limits};
    std::optional<recording_start> start_;
    /// A note that waits for its frame.
    std::optional<recording_note> note_;
};

} // namespace phoenix::codec
