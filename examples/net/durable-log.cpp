// A log server: durable-log serve ADDRESS FOLDER. The server stores each line that it receives. It acknowledges a line
// once the line would survive a power failure.
//
// Try it with `durable-log serve 127.0.0.1:7000 .`, and `nc 127.0.0.1 7000`, or in bash:
//     exec 3<>/dev/tcp/127.0.0.1/7000; echo hello >&3; head -n 1 <&3
//
// `durable-log --seeds 1..1000` runs the same server 1,000 times on simulated machines with process crashes, disk
// errors and power failures. If you remove `log_.sync_data()`, for example, some runs fail.
#include <phoenix/codec/crc32c.hpp>
#include <phoenix/net/connect.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/line_reader.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/serve.hpp>
#include <phoenix/net/sim/scenario.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>

#include <algorithm>
#include <iostream>
#include <optional>

using namespace phoenix;
using namespace std::chrono_literals;

// --- The log.

/// Returns the line in the file's format. The checksum shows whether the line was written completely.
std::string record_of(std::string_view line) {
    const std::uint32_t checksum = codec::crc32c(std::as_bytes(std::span(line)));
    return std::to_string(checksum) + ' ' + std::string(line) + '\n';
}

/// Returns the lines of a log up to the first incomplete one. A line is acknowledged only once everything before it is
/// durable. So neither the incomplete line nor a later one was acknowledged, unless the disk has corrupted the file.
std::vector<std::string> lines_of(std::string_view log) {
    std::vector<std::string> lines;
    for (;;) {
        const std::string_view record = log.substr(0, log.find('\n') + 1);
        const std::size_t space = record.find(' ');
        if (space == std::string_view::npos) {
            return lines;
        }
        std::string line(record.substr(space + 1, record.size() - space - 2));
        if (record != record_of(line)) {
            return lines;
        }
        lines.push_back(std::move(line));
        log.remove_prefix(record.size());
    }
}

/// Reads the log of a folder into `lines`, and returns a file for appending to the log. If an earlier process failed to
/// sync the log, some lines may exist only in the page cache, and syncing the same file again might not write them. All
/// lines are therefore copied to a new file, which replaces the log once the copy is durable.
net::task<net::file> recover(std::string folder, std::vector<std::string>& lines) {
    net::file_options options;
    options.access = net::file_access::read_write;
    options.creation = net::file_creation::if_missing;
    net::file old = co_await net::file::open(folder + "/log", options);
    const std::uint64_t size = co_await old.size();
    std::string content(size, '\0');
    const std::size_t taken = co_await old.read_at(0, std::as_writable_bytes(std::span(content)));
    content.resize(taken);
    lines = lines_of(content);

    std::string whole;
    for (const std::string& each : lines) {
        whole += record_of(each);
    }
    options.truncate = true;
    if (whole.size() < content.size()) {
        // The rest of the log is usually an incomplete line that was never acknowledged. After disk corruption, though,
        // the rest may contain acknowledged lines, so save it in log.rest. A later recovery may overwrite that file.
        net::file rest = co_await net::file::open(folder + "/log.rest", options);
        const std::string_view unread = std::string_view(content).substr(whole.size());
        co_await rest.write_at(0, unread);
        co_await rest.sync_data();
    }
    net::file fresh = co_await net::file::open(folder + "/log.new", options);
    co_await fresh.write_at(0, whole);
    co_await fresh.sync_data();
    co_await net::rename_file(folder + "/log.new", folder + "/log");
    co_await net::sync_directory(folder);
    co_return fresh;
}

/// Appends to a file. Concurrent callers share one sync (group commit).
class log_writer {
public:
    log_writer(net::file log, std::uint64_t size) : log_(std::move(log)), gathered_(size), durable_(size) {}

    /// Returns when the line is durable.
    net::task<> append(std::string_view line) {
        const std::string record = record_of(line);
        next_ += record;
        gathered_ += record.size();
        const std::uint64_t end = gathered_;
        has_next_.set();
        while (durable_ < end) {
            co_await has_written_.wait();
        }
    }

    /// Writes the appended lines. Throws if the disk fails. The program must then exit, since only recover() can
    /// determine which lines are durable.
    net::task<> run() {
        for (;;) {
            co_await has_next_.wait();
            has_next_.reset();
            const std::string records = std::exchange(next_, {});
            co_await log_.write_at(durable_, records);
            co_await log_.sync_data();
            durable_ += records.size();
            has_written_.set(); // wakes the current waiters
            has_written_.reset();
        }
    }

private:
    net::file log_;
    std::string next_;
    std::uint64_t gathered_; // the log's size once everything appended is written
    std::uint64_t durable_;
    net::event has_next_;
    net::event has_written_;
};

// --- The service.

net::task<> talk(log_writer& log, net::stream peer) {
    net::line_reader lines(peer);
    while (const auto line = co_await lines.next()) {
        co_await log.append(*line);
        co_await peer.write("kept\n");
    }
}

/// Serves clients until the disk fails. `found` receives the lines that the log held at the start.
net::task<> serve_log(net::endpoint where, std::string folder, std::vector<std::string>& found) {
    net::loop& here = co_await net::this_loop();
    // Open the port first. If another instance uses the port, opening fails after 2 s, before the log is touched.
    std::optional<net::listener> door;
    co_await net::until_free([&] { door.emplace(here, where); });
    net::file opened = co_await recover(folder, found);
    const std::uint64_t size = co_await opened.size();
    log_writer log(std::move(opened), size);
    co_await net::when_any(net::serve(*door, [&log](net::stream peer) { return talk(log, std::move(peer)); }),
                           log.run());
}

// --- The simulation.

/// A client that records acknowledged lines, and reconnects after each failure.
net::task<> send_lines(net::sim::node& machine, std::vector<std::string>& acknowledged) {
    for (;;) {
        try {
            net::stream server = co_await net::with_deadline(net::connect_to("10.0.0.1:7000"), 2s);
            net::line_reader answers(server);
            for (;;) {
                const std::string line = "line " + std::to_string(machine.here().random());
                co_await server.write(line + '\n');
                if (!co_await net::with_deadline(answers.next(), 2s)) {
                    break;
                }
                acknowledged.push_back(line);
                co_await net::sleep_for(net::nanoseconds(machine.here().random() % 50'000'000));
            }
        } catch (const std::system_error& error) {
            if (net::is_canceled(error.code())) {
                throw; // this node was killed
            }
        }
        co_await net::sleep_for(100ms);
    }
}

/// Runs for ten seconds with the faults that the seed selects. Afterwards, the server must acknowledge lines again.
/// After one more power failure, it must still have every acknowledged line.
net::sim::outcome keep(const net::sim::run_options& options) {
    std::vector<std::string> found;
    std::vector<std::string> acknowledged;
    net::sim::plan drawn = net::sim::plan::drawn_from(options.seed, 10s);
    drawn.restart_after = 100ms; // like a service manager
    drawn.disk.corrupt_rate = 0; // corrupted lines are lost, since there is only one copy of the log
    drawn.disk.misdirect_rate = 0;
    net::sim::world all = options.make_world(drawn);
    net::sim::node& server = all.add_node(
        [&found](net::sim::node&) { return serve_log(net::endpoint::any_v4(7000), "/", found); });
    for (int clients = 0; clients < 3; ++clients) {
        all.add_node([&acknowledged](net::sim::node& machine) { return send_lines(machine, acknowledged); });
    }
    all.run_for(10s);
    all.calm();
    const std::size_t before = acknowledged.size();
    if (!all.run_until([&] { return acknowledged.size() > before; }, 60s)) {
        return net::sim::conclude(all, "no line was acknowledged within a minute after the last fault");
    }
    all.lose_power(server);
    all.run_for(1s);
    found.clear();
    all.start(server);
    if (!all.run_until([&] { return !found.empty(); }, 60s)) {
        return net::sim::conclude(all, "the log was not recovered, or is empty");
    }
    for (const std::string& line : acknowledged) {
        if (!std::ranges::contains(found, line)) {
            return net::sim::conclude(all, "\"" + line + "\" was acknowledged, but is lost");
        }
    }
    return net::sim::conclude(all, "");
}

int main(int count, char** arguments) try {
    if (count != 4 || std::string_view(arguments[1]) != "serve") {
        return net::sim::run_scenarios(count, arguments, {{"log", "three clients write to one log", &keep}});
    }
    std::vector<std::string> found;
    net::loop here;
    here.run(serve_log(net::endpoint::parse(arguments[2]), arguments[3], found));
} catch (const std::exception& error) {

    std::cerr << "durable-log: " << error.what() << '\n';
    return 1;
}
