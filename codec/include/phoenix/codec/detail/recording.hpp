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

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace phoenix::codec {

/// Limits that admit the frames of any node.
inline constexpr limits recording_limits{.frame_bytes_max = 256 * 1024 * 1024};

struct recording_start {
    static constexpr frame_kind kind{192};

    std::uint64_t node = 0;
    /// The names of the node's types, by their ids.
    std::map<std::uint64_t, std::string> types = {};
};

struct recording_note {
    static constexpr frame_kind kind{193};

    /// The machine's wall time, in microseconds since 1970 UTC.
    std::uint64_t wall_us = 0;
    /// The number of the connection, from 1 in each run of the node.
    std::uint64_t link = 0;
    /// The node id that the peer has claimed in its hello; 0 before that.
    std::uint64_t peer = 0;
    bool is_sent = false;
    /// True if redact() was applied to the frame.
    bool is_redacted = false;
    /// The peer's address. Only the notes up to the peer's hello have it.
    std::string address = {};
    /// If this is not 0, that many frames are missing from `wall_us` on, and no frame follows the note.
    std::uint64_t dropped = 0;
};

[[nodiscard]] frame encode(const recording_start& message);
[[nodiscard]] frame encode(const recording_note& message);

/// True if the field is computed from the cluster's secret, so that guesses of the secret can be tested against it.
[[nodiscard]] bool depends_on_secret(frame_kind kind, std::string_view field) noexcept;

/// True if frames of this kind can contain such fields.
[[nodiscard]] bool depends_on_secret(frame_kind kind) noexcept;

/// True for the kinds that contain other frames.
[[nodiscard]] constexpr bool is_envelope(frame_kind kind) noexcept {
    return kind == frame_kind::keyspace_frames || kind == frame_kind::rpc_request ||
           kind == frame_kind::rpc_reply;
}

/// True if the field consists of whole frames.
[[nodiscard]] constexpr bool holds_frames(frame_kind kind, std::string_view field) noexcept {
    return is_envelope(kind) && (field == "frames" || field == "body");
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
