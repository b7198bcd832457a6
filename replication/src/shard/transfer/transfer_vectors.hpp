// The vectors that a state transfer or a snapshot brings, and their form in `transfer_begin` frames.
#pragma once

#include <phoenix/codec/detail/delta_messages.hpp>
#include <phoenix/crdt/dot_vector.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include "base/batch_vector.hpp"
#include "shard/delta/watermarks.hpp"

namespace phoenix::replication {

/// The sender's vectors at one moment, before it has read the first object.
struct transfer_vectors {
    /// The joined batches. A transfer leaves out the entries that its receiver has.
    batch_vector has = {};
    /// The dots that all joined batches have created.
    crdt::dot_vector dots = {};
    watermark mark = {};
    /// See block_record::last(). These entries rise while the objects are read.
    batch_vector blocks = {};

    void write_to(codec::transfer_begin& message) const {
        message.has = to_wire(has);
        message.dots = dots_to_wire(dots);
        message.mark_batches = to_wire(mark.batches);
        message.mark_dots = dots_to_wire(mark.dots);
        message.blocks = to_wire(blocks);
    }

    void merge(const codec::transfer_begin& page) {
        has.merge(from_wire(page.has));
        dots.merge(dots_from_wire(page.dots));
        mark.batches.merge(from_wire(page.mark_batches));
        mark.dots.merge(dots_from_wire(page.mark_dots));
        blocks.merge(from_wire(page.blocks));
    }
};

} // namespace phoenix::replication
