// A malicious peer can make a delta machine (replicator.hpp) join data that no valid batch contains: through a state
// transfer, or through a batch that the machine refuses after joining some entries. This class records such data.
//
// The other nodes may never get this data. If the peer claims to have batches that the machine lacks, the machine
// assumes that those batches contain the data and will reach all nodes. The machine forwards the data only if the
// batches do not arrive. If the batches arrive but contain different data, the machine does not notice, and no other
// node gets the recorded data. believed() returns such data, so that the test can allow for the difference.
#pragma once

#include <phoenix/codec/detail/batch.hpp>
#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/version_vector.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include "shard/delta/part_assembly.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

namespace phoenix::replication::testing {

class hearsay {
public:
    explicit hearsay(const codec::limits& bounds) : bounds_(bounds) {}

    /// Sets the transfer whose frames are recorded from now on; 0 for none.
    void asked(std::uint64_t transfer) {
        asked_ = transfer;
        part_ = {};
    }

    /// Records a received frame of a transfer. `callback` lists the batches that the peer has claimed to have so far.
    /// `is_believed` is true if the machine lacked some of these batches. In that case, the machine assumes that the
    /// missing batches contain the frame's data.
    void in_transfer(const codec::frame& frame, const crdt::version_vector& told, bool is_believed) {
        try {
            if (frame.kind() == codec::frame_kind::transfer_objects) {
                const auto message = codec::transfer_objects_view::read(frame.payload(), bounds_);
                if (message.transfer() == asked_ && is_believed) {
                    note(message.entries(), told);
                }
                return;
            }
            const auto message = codec::decode<codec::transfer_part>(frame.payload(), bounds_);
            if (message.transfer == asked_ && part_.take(message.part)) {
                if (is_believed) {
                    said_.push_back({told, part_.type(), part_.key(), {}});
                    said_.back().bytes.assign(part_.bytes().begin(), part_.bytes().end());
                }
                part_ = {};
            }
        } catch (const std::system_error&) {
            // The machine has refused the frame, too.
        }
    }

    /// Records a batch that was refused after some of its entries were joined.
    void in_broken(const codec::frame& frame) {
        const auto batch = codec::batch_view::read(frame.payload(), bounds_);
        crdt::version_vector told;
        told.advance(from_wire(batch.head().origin), batch.head().last);
        note(batch.entries(), told);
    }

    /// Returns the join of the data recorded for an object. `has` is the machine's version vector. Data is omitted
    /// while the batches that supposedly contain it are missing, because the machine then forwards that data itself.
    template <class T>
    [[nodiscard]] T believed(std::uint64_t type, std::string_view key,
                             const crdt::version_vector& has) const {
        T all;
        for (const piece& each : said_) {
            if (each.type == type && each.key == key && each.told.leq(has)) {
                try {
                    all.join(crdt::decode<T>(each.bytes));
                } catch (const std::system_error&) {
                    // The machine did not join this data either.
                }
            }
        }
        return all;
    }

private:
    struct piece {
        crdt::version_vector told;
        std::uint64_t type;
        std::string key;
        std::vector<std::byte> bytes;
    };

    template <class Entries>
    void note(const Entries& entries, const crdt::version_vector& told) {
        for (const codec::entry& each : entries) {
            said_.push_back({told, each.type, std::string(key_text(each.key)), {}});
            said_.back().bytes.assign(each.delta.begin(), each.delta.end());
        }
    }

    codec::limits bounds_;
    std::uint64_t asked_ = 0;
    part_assembly part_;
    std::vector<piece> said_;
};

} // namespace phoenix::replication::testing
