// Options for recording the frames of a node's links to a file (docs/operating/admin.md).
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

namespace phoenix::replication {

struct recording_options {
    /// The file, in an existing directory; empty for no recording. The node also uses this path with the endings ".1",
    /// ".previous" and ".previous.1". If it cannot write the file, it logs a warning and keeps trying.
    std::string path = {};
    /// Maximum size of each of these four files; at least 64 KiB.
    std::uint64_t file_bytes_max = 128UL * 1024 * 1024;
    /// Memory for frames that wait for the disk; at least 4 KiB. One half is filled while the other is written. Frames
    /// that do not fit are left out of the recording.
    std::size_t buffer_bytes_max = 16UL * 1024 * 1024;
    /// Also records the hashes of repairs. A reader of the file can then test guesses of the cluster's secret.
    bool includes_hashes = false;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

} // namespace phoenix::replication
