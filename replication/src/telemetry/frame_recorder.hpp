// Records the frames of a node's links, without ever making the node wait for the disk (docs/operating/admin.md).
//
//   frame_recorder recorder(loop, options, buffer_bytes_max, start);
//   frame_recorder::link link(recorder, "10.0.0.2:7000");        // one for each connection
//   link.sent(frame);
//   co_await recorder.write_during(serve());
//
// Use only on the loop's thread.
#pragma once

#include <phoenix/codec/detail/recording.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/options.hpp>

#include "telemetry/recording_file.hpp"

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::replication {

class frame_recorder {
public:
    class link {
    public:
        /// `recorder` must outlive the link.
        link(frame_recorder& recorder, std::string address);

        void sent(const codec::received_frame& frame);
        void received(const codec::received_frame& frame);

    private:
        frame_recorder& recorder_;
        codec::recording_note note_;
    };

    /// Throws errc::invalid_options.
    frame_recorder(net::loop& owner, const recording_options& options, std::size_t buffer_bytes_max,
                   const codec::recording_start& start);

    /// Runs `work` and meanwhile writes the file. Then writes the remaining frames, even if `work` has thrown. Errors
    /// of the file are only logged. Call once.
    [[nodiscard]] net::task<> write_during(net::task<> work);

private:
    void add(codec::recording_note note, const codec::received_frame& frame);
    void append(std::span<const std::byte> bytes);
    void append_gap();
    [[nodiscard]] static net::task<> serve(net::scope& children, frame_recorder* recorder, net::task<>* work);
    [[nodiscard]] net::task<> write_until_finished();
    [[nodiscard]] net::task<> write_buffer();

    net::loop& loop_;
    const node_id node_;
    const bool includes_hashes_;
    recording_file file_;
    /// The limit of each of the two buffers, in bytes.
    const std::size_t capacity_;
    std::vector<std::byte> filling_;
    /// Keeps its records until they were written without an error.
    std::vector<std::byte> writing_;
    /// Counts the frames that were dropped after the last one in `filling_`.
    codec::recording_note gap_;
    net::event has_work_;
    std::uint64_t links_ = 0;
    bool is_failing_ = false;
    bool is_finishing_ = false;
};

} // namespace phoenix::replication
