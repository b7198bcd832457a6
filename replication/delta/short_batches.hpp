// The short forms (codec/short_frames.hpp) of the batches that this node has made since the last tick.
//
//   shortened.add(head, writer.entries());                   // when a batch is closed
//   const codec::frame* const found = shortened.find(head.last);
//   shortened.clear();                                       // after all links were served
//
// A short form is made once for all links. It refers to the previous batch, and must directly follow that batch on a
// link. A link that has fallen behind gets the ordinary frames from the log. Not thread-safe.
#pragma once

#include <phoenix/codec/short_frames.hpp>

#include <algorithm>
#include <cstdint>
#include <utility>
#include <vector>

namespace phoenix::replication {

class short_batches {
public:
    /// Adds a batch, if it has a short form. Batches are added in the order of their numbers.
    void add(const codec::batch_head& head, const codec::entries_view& entries) {
        if (codec::frame made = shortener_.shorten(head, entries); !made.empty()) {
            all_.push_back({head.last, std::move(made)});
        }
    }

    /// Returns null if the batch with this number has no short form, or if it was made before the last clear().
    [[nodiscard]] const codec::frame* find(std::uint64_t number) const noexcept {
        const auto found = std::ranges::lower_bound(all_, number, {}, &numbered::number);
        return found != all_.end() && found->number == number ? &found->frame : nullptr;
    }

    void clear() noexcept { all_.clear(); }

    /// Forgets all batches, including the last one. Must be called when a batch's number may be used again.
    void reset() noexcept { *this = {}; }

private:
    struct numbered {
        std::uint64_t number;
        codec::frame frame;
    };

    codec::batch_shortener shortener_;
    std::vector<numbered> all_;
};

} // namespace phoenix::replication
