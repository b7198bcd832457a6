#include <phoenix/replication/admin/frames_tool.hpp>

#include <phoenix/config.hpp>
#include <phoenix/net/parse_number.hpp>
#include <phoenix/replication/admin/frame_printer.hpp>

#include <cerrno>
#include <cstdio>
#include <memory>
#include <stdexcept>
#include <string_view>
#include <system_error>

namespace phoenix::replication {

namespace {

constexpr std::string_view frames_usage = R"(usage: phoenix-frames [OPTION]... FILE...
Prints the frames that a node has recorded, as with phoenix-peer --record FILE.

  --json           one JSON object for each frame
  --kind KIND      only frames of this kind: a name such as batch, or a number
  --key KEY        only objects with this key
  --peer ID        only frames from and to this node
  --link NUMBER    only frames of this connection
  --direction WAY  only frames that were sent, or received
  --help, --version

Repeat --kind, --key, --peer or --link to select several.
)";

void write_text(std::FILE* stream, std::string_view text) {
    static_cast<void>(std::fwrite(text.data(), 1, text.size(), stream));
}

[[nodiscard]] codec::frame_kind parse_frame_kind(std::string_view text) {
    for (int number = 1; number < 256 && !text.empty(); ++number) {
        const auto kind = static_cast<codec::frame_kind>(number);
        if (text == codec::to_string(kind) || text == std::to_string(number)) {
            return kind;
        }
    }
    throw std::invalid_argument("expected a kind of frame, such as batch, found '" + std::string(text) + "'");
}

/// `argument` is null at the end of the command line.
void set_frames_filter(print_options& options, std::string_view name, const char* argument) {
    const auto value = [argument] {
        if (argument == nullptr) {
            throw std::invalid_argument("expected a value, found none");
        }
        return std::string(argument);
    };
    if (name == "--kind") {
        options.kinds.insert(parse_frame_kind(value()));
    } else if (name == "--key") {
        options.keys.insert(value());
    } else if (name == "--link") {
        options.links.insert(net::parse_number<std::uint64_t>(value()));
    } else if (name == "--peer") {
        options.peers.emplace(net::parse_number<std::uint64_t>(value()));
    } else if (name != "--direction") {
        throw std::invalid_argument("expected one of the options that --help lists");
    } else if (value() == "sent" || value() == "received") {
        options.is_sent = value() == "sent";
    } else {
        throw std::invalid_argument("expected sent or received, found '" + value() + "'");
    }
}

void print_recording(const std::string& path, frame_printer& printer) {
    const auto close = [](std::FILE* opened) {
        static_cast<void>(std::fclose(opened));
    };
    const std::unique_ptr<std::FILE, decltype(close)> file(std::fopen(path.c_str(), "rb"), close);
    if (file == nullptr) {
        throw std::system_error(errno, std::generic_category());
    }
    codec::recording_reader reader;
    std::vector<std::byte> buffer(64UL * 1024);
    bool has_names = false;
    while (const std::size_t count = std::fread(buffer.data(), 1, buffer.size(), file.get())) {
        std::span<const std::byte> data(buffer.data(), count);
        while (const std::optional<codec::recorded_frame> each = reader.next(data)) {
            if (!std::exchange(has_names, true)) {
                printer.add_names(reader.start().value());
            }
            write_text(stdout, printer.print(*each));
        }
    }
    if (std::ferror(file.get()) != 0) {
        throw std::system_error(errno, std::generic_category());
    }
    if (reader.is_torn()) {
        write_text(stderr, "phoenix-frames: " + path + " ends within a frame, which is not shown\n");
    }
}

} // namespace

int run_frames_tool(int argc, const char* const* argv, const printable_types& types) {
    print_options options;
    std::vector<std::string> paths;
    for (int index = 1; index < argc; ++index) {
        const std::string argument = argv[index];
        if (argument == "--help" || argument == "--version") {
            write_text(stdout,
                       argument == "--help" ? frames_usage : "phoenix-frames " PHOENIX_VERSION_STRING "\n");
            return 0;
        }
        try {
            if (argument == "--json") {
                options.is_json = true;
            } else if (argument.starts_with('-')) {
                set_frames_filter(options, argument, ++index < argc ? argv[index] : nullptr);
            } else {
                paths.push_back(argument);
            }
        } catch (const std::invalid_argument& error) {
            write_text(stderr, "phoenix-frames: " + argument + ": " + error.what() + "\n");
            return 2;
        }
    }
    if (paths.empty()) {
        write_text(stderr, frames_usage);
        return 2;
    }
    frame_printer printer(types, options);
    int status = 0;
    for (const std::string& path : paths) {
        try {
            print_recording(path, printer);
        } catch (const std::system_error& error) {
            write_text(stderr, "phoenix-frames: expected an intact recording in " + path + ": " +
                                   error.what() + "\n");
            status = 1;
        }
    }
    if (std::fflush(stdout) != 0 || std::ferror(stdout) != 0) {
        write_text(stderr, "phoenix-frames: the output could not be written\n");
        return 1;
    }
    return status;
}

} // namespace phoenix::replication
