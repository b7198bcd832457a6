// The bugs of a member: each alters one number in a frame, by one, by a factor, or to an extreme value.
//
//   frame_bugs bugs(seed, [&](const std::string& text) { world.note(text); });
//   bugs.set_active(true);
//   send(bugs.strikes(frame.kind()) ? bugs.alter(frame) : frame);
//
// Each seed has bugs in some kinds of frames and bodies. Half of these bugs repeat the same mistake. The lies that
// docs/operating/security.md lists as undetectable are left out.
#pragma once

#include <phoenix/codec/detail/message.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/net/sim/random.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::simulation {

/// A part of the keys of all objects that the buggy member does not write.
inline constexpr std::string_view sound_mark = "sound";

/// Returns true if the frame contains `sound_mark`. The frame must not be compressed.
[[nodiscard]] bool has_sound_data(const codec::frame& frame);

class frame_bugs {
public:
    /// `note` is called with a description of each change.
    frame_bugs(std::uint64_t seed, std::function<void(const std::string&)> note);

    void set_active(bool is_active) noexcept { is_active_ = is_active; }

    /// Decides whether the next frame of this kind is altered.
    [[nodiscard]] bool strikes(codec::frame_kind kind) { return strikes(codec::to_string(kind)); }

    [[nodiscard]] bool strikes(std::string_view kind);

    /// Returns the frame with one wrong number; the original if no permitted mistake was found.
    [[nodiscard]] codec::frame alter(const codec::frame& original);

    /// Likewise for a payload, or for the body of a call.
    [[nodiscard]] std::vector<std::byte> alter(const std::string& kind, std::span<const std::byte> original);

    /// Returns a wrong value for a number outside of a payload's table.
    [[nodiscard]] std::uint64_t alter(codec::frame_kind kind, const std::string& field, std::uint64_t value,
                                      std::size_t width);

    [[nodiscard]] std::uint64_t random(std::uint64_t bound) { return random_.below(bound); }

    /// Returns the number of altered frames of every kind that has a name.
    [[nodiscard]] std::map<std::string, std::uint64_t> counts() const;

private:
    struct bug {
        bool exists = false;
        bool repeats = false;
        std::uint64_t seen = 0;
        std::uint64_t altered = 0;
        /// The last field and mistake.
        std::string field = {};
        std::uint64_t mistake = 0;
    };

    void record(const std::string& kind, const std::string& field, std::uint64_t right, std::uint64_t wrong);

    net::sim::random_source random_;
    std::function<void(const std::string&)> note_;
    std::map<std::string, bug> bugs_;
    bool is_active_ = false;
};

} // namespace phoenix::simulation
