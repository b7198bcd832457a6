// Prints frames as text or as JSON lines, with keys, type names and decoded deltas (docs/operating/admin.md).
//
//   printable_types types;
//   types.add<counter>();
//   frame_printer printer(types, {.is_json = true});
//   std::cout << printer.print(frame);
//   printer.print_file("node1.frames", std::cout);
#pragma once

#include <phoenix/codec/detail/recording.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/printable_types.hpp>

#include <cstddef>
#include <cstdint>
#include <iosfwd>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

namespace phoenix::replication {

/// A frame is printed if it passes all filters. An empty filter passes everything.
struct print_options {
    bool is_json = false;
    /// Also selects frames inside `placement_frames`, and the bodies of calls.
    std::set<codec::frame_kind> kinds = {};
    /// Selects the frames that contain one of these keys, and hides their other objects.
    std::set<std::string, std::less<>> keys = {};
    std::set<node_id> peers = {};
    std::set<std::uint64_t> links = {};
    std::optional<bool> is_sent = {};
    /// Memory for objects that arrive in parts. The parts of larger objects are not decoded.
    std::size_t parts_bytes_max = 256UL * 1024 * 1024;
};

class frame_printer {
public:
    explicit frame_printer(printable_types types, print_options options = {});

    /// Learns the names of a recording's types, including those that cannot be decoded.
    void add_names(const codec::recording_start& start);

    /// Returns whole lines, or an empty text if the filters reject the frame. Malformed contents are printed with an
    /// `error`. Pass frames in their order: an object that travels in parts is decoded at its last part.
    [[nodiscard]] std::string print(const codec::received_frame& frame);

    /// Also prints the time, direction, link and peer. Notes about dropped frames pass all filters.
    [[nodiscard]] std::string print(const codec::recorded_frame& recorded);

    /// Prints all frames of a recording. Blocks while it reads. Returns false if the file ends within a frame, as it
    /// may after a crash. Throws std::system_error if the file is unreadable or damaged; earlier frames are still
    /// printed.
    bool print_file(const std::string& path, std::ostream& out);

private:
    class rendering;

    /// The link, direction, kind, type, key and stated size of an object in parts.
    using part_key =
        std::tuple<std::uint64_t, bool, codec::frame_kind, std::uint64_t, std::string, std::uint64_t>;

    printable_types types_;
    print_options options_;
    std::map<std::uint64_t, std::string> names_;
    std::map<part_key, std::vector<std::byte>> parts_;
    /// The size of the values in `parts_`; at most print_options::parts_bytes_max.
    std::size_t parts_bytes_ = 0;
};

} // namespace phoenix::replication
