// The files of a recording: sets aside those of the previous run, and begins a new file when one is full.
#pragma once

#include <phoenix/codec/frame.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/task.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>

namespace phoenix::replication {

class recording_file {
public:
    /// Each file begins with `start`. Throws errc::invalid_options if that takes more than half of `bytes_max`.
    recording_file(std::string path, std::uint64_t bytes_max, codec::frame start);

    /// Appends whole records, of at most half of `bytes_max` together. Throws std::system_error. After an error, the
    /// next call must pass the same records, which overwrite any part that was written.
    [[nodiscard]] net::task<> append(std::span<const std::byte> records);

private:
    [[nodiscard]] net::task<> set_previous_aside();
    [[nodiscard]] net::task<> create();

    const std::string path_;
    const std::uint64_t bytes_max_;
    const codec::frame start_;
    std::optional<net::file> file_;
    /// The bytes of `file_` that were written completely.
    std::uint64_t size_ = 0;
    bool is_previous_aside_ = false;
};

} // namespace phoenix::replication
