// A log whose acknowledged records survive, although disks fail, fill up and lose power, and processes are killed.
//
// Each machine appends records to its own log, and acknowledges them once they are synchronized. If an operation on a
// file fails, the program ends and is restarted. When the program starts, and when the log has become long, it copies
// the last 20 intact records to a new file, synchronizes that file, and replaces the log with it. This copy is
// necessary because a failed synchronization may leave data in memory that can be read but is not on the disk. Older
// records are no longer needed.
//
// After each start, the log must still contain the last acknowledged record. A disk that damages its content cannot
// guarantee this, but even then no record may be read that was never written.
#include <phoenix/codec/crc32c.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/sim/random.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/task.hpp>

#include "scenarios.hpp"

#include <algorithm>
#include <bit>
#include <cerrno>
#include <cstdint>
#include <cstring>
#include <memory>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;

constexpr net::nanoseconds files_faulty_time = 5s;
constexpr net::nanoseconds files_healing_max = 20s;

/// The header of a record. The checksum covers the other fields and the payload.
struct record_head {
    std::uint32_t checksum = 0;
    std::uint32_t payload_bytes = 0;
    std::uint64_t number = 0;
};

constexpr std::uint32_t payload_max = 2'000;
constexpr std::uint64_t log_bytes_max = 50'000;
constexpr std::size_t kept_max = 20;

std::vector<std::byte> payload_of(std::uint64_t number) {
    std::vector<std::byte> payload(net::sim::random_source::mix(~number) % payload_max);
    const std::uint64_t word = net::sim::random_source::mix(number);
    for (std::size_t at = 0; at < payload.size(); at += sizeof(word)) {
        std::memcpy(payload.data() + at, &word, std::min(sizeof(word), payload.size() - at));
    }
    return payload;
}

void append_record(std::vector<std::byte>& to, std::uint64_t number) {
    const std::vector<std::byte> payload = payload_of(number);
    record_head head{.payload_bytes = static_cast<std::uint32_t>(payload.size()), .number = number};
    std::vector<std::byte> bytes(sizeof(head));
    std::memcpy(bytes.data(), &head, sizeof(head));
    bytes.insert(bytes.end(), payload.begin(), payload.end());
    head.checksum = codec::crc32c(std::span(bytes).subspan(sizeof(head.checksum)));
    std::memcpy(bytes.data(), &head.checksum, sizeof(head.checksum));
    to.insert(to.end(), bytes.begin(), bytes.end());
}

/// The intact records at the start of a log.
struct whole_part {
    /// Number of the last record; 0 if there is none.
    std::uint64_t last = 0;
    /// Offsets of all records, and the end of the last one.
    std::vector<std::size_t> bounds{0};
    /// Number of the first record with a payload that was never written; 0 if there is none.
    std::uint64_t forged = 0;
};

whole_part find_whole(std::span<const std::byte> log) {
    whole_part found;
    while (log.size() - found.bounds.back() >= sizeof(record_head)) {
        const std::span<const std::byte> rest = log.subspan(found.bounds.back());
        record_head head;
        std::memcpy(&head, rest.data(), sizeof(head));
        if (head.payload_bytes > payload_max || rest.size() - sizeof(head) < head.payload_bytes) {
            break;
        }
        const auto record = rest.first(sizeof(head) + head.payload_bytes);
        const bool is_damaged = head.checksum != codec::crc32c(record.subspan(sizeof(head.checksum)));
        const bool follows = found.last == 0 || head.number == found.last + 1;
        if (is_damaged || !follows) {
            break;
        }
        found.last = head.number;
        if (found.forged == 0 && !std::ranges::equal(record.subspan(sizeof(head)), payload_of(head.number))) {
            found.forged = head.number;
        }
        found.bounds.push_back(found.bounds.back() + record.size());
    }
    return found;
}

/// The state of one machine, which outlives its processes.
struct log_state {
    std::uint64_t written = 0;
    std::uint64_t acknowledged = 0;
    /// Number of acknowledgements, including those of records that were later lost.
    std::uint64_t promises = 0;
    std::uint64_t readings = 0;
    std::string wrong;
};

class log_service {
public:
    /// If `damages` is true, the disk damages its content, and acknowledged records may be lost.
    explicit log_service(bool damages) noexcept : damages_(damages) {}

    void stop_writing() noexcept { is_writing_ = false; }

    /// Runs the program of a machine, until an operation on a file fails.
    [[nodiscard]] net::task<> run(net::sim::node& self, log_state& own) const {
        for (;;) {
            const std::uint64_t size = co_await recover(own);
            co_await append(self, own, size);
        }
    }

private:
    [[nodiscard]] net::task<> append(net::sim::node& self, log_state& own, std::uint64_t size) const {
        net::file log = co_await net::file::open("/log", rewritable());
        std::uint64_t last = own.acknowledged;
        while (size < log_bytes_max) {
            co_await net::sleep_for(net::nanoseconds(self.here().random() % 10'000'000));
            if (!is_writing_) {
                continue;
            }
            std::vector<std::byte> records;
            for (std::uint64_t left = 1 + self.here().random() % 4; left > 0; --left) {
                append_record(records, ++last);
            }
            own.written = std::max(own.written, last);
            co_await log.write_at(size, records);
            co_await synchronize(log);
            size += records.size();
            own.acknowledged = last;
            ++own.promises;
        }
    }

    /// Repeats a failed synchronization, as careless programs do. net::file must refuse the second attempt.
    [[nodiscard]] static net::task<> synchronize(net::file& log) {
        bool has_failed = false;
        try {
            co_await log.sync_data();
        } catch (const std::system_error&) {
            has_failed = true;
        }
        if (has_failed) {
            co_await log.sync_data();
        }
    }

    /// Checks and rewrites the log, and returns its new size. All of its records are then durable and acknowledged.
    [[nodiscard]] net::task<std::uint64_t> recover(log_state& own) const {
        const std::vector<std::byte> log = co_await read_log();
        const whole_part whole = find_whole(log);
        ++own.readings;
        if (!damages_ && whole.last < own.acknowledged) {
            own.wrong = "record " + std::to_string(whole.last + 1) + " cannot be read, but records up to " +
                        std::to_string(own.acknowledged) + " were acknowledged";
        }
        if (whole.forged != 0 || whole.last > own.written) {
            own.wrong = "record " + std::to_string(whole.forged != 0 ? whole.forged : whole.last) +
                        " was read with content that was never written";
        }
        // The service needs only the last records, so the copy drops all others.
        const std::size_t from =
            whole.bounds[whole.bounds.size() - std::min(whole.bounds.size(), kept_max + 1)];
        const auto kept = std::span(log).subspan(from, whole.bounds.back() - from);
        net::file fresh = co_await net::file::open("/log.new", rewritable(true));
        co_await fresh.write_at(0, kept);
        co_await fresh.sync_data();
        co_await net::rename_file("/log.new", "/log");
        co_await net::sync_directory("/");
        own.acknowledged = whole.last;
        co_return kept.size();
    }

    [[nodiscard]] static net::task<std::vector<std::byte>> read_log() {
        std::vector<std::byte> all;
        try {
            const net::file log = co_await net::file::open("/log");
            const std::uint64_t size = co_await log.size();
            all.resize(size);
            const std::size_t taken = co_await log.read_at(0, all);
            all.resize(taken);
        } catch (const std::system_error& e) {
            if (e.code() != std::errc::no_such_file_or_directory) {
                throw;
            }
        }
        co_return all;
    }

    [[nodiscard]] static net::file_options rewritable(bool truncates = false) {
        net::file_options options;
        options.access = net::file_access::read_write;
        options.creation = net::file_creation::if_missing;
        options.truncate = truncates;
        return options;
    }

    const bool damages_;
    bool is_writing_ = true;
};

std::string judge(const std::vector<std::unique_ptr<log_state>>& logs) {
    for (std::size_t at = 0; at < logs.size(); ++at) {
        if (!logs[at]->wrong.empty()) {
            return "node " + std::to_string(at + 1) + ": " + logs[at]->wrong;
        }
    }
    return {};
}

/// Waits until the given counter has increased in every log_state. Returns false if that takes too long.
bool each_does(net::sim::world& all, const std::vector<std::unique_ptr<log_state>>& logs,
               std::uint64_t log_state::* count) {
    std::vector<std::uint64_t> before;
    for (const auto& each : logs) {
        before.push_back((*each).*count);
    }
    const auto have_done = [&] {
        return std::ranges::equal(
            logs, before, [count](const auto& log, std::uint64_t then) { return (*log).*count > then; });
    };
    return all.run_until(have_done, files_healing_max);
}

/// Checks that all logs work again, and that their acknowledged records survive a loss of power.
std::string judge_healing(net::sim::world& all, log_service& service,
                          const std::vector<std::unique_ptr<log_state>>& logs) {
    const std::string in_time =
        " within " + std::to_string(files_healing_max / 1s) + " s after the last fault";
    if (!each_does(all, logs, &log_state::promises)) {
        return "a machine acknowledged no record" + in_time;
    }
    service.stop_writing();
    for (const auto& each : all.nodes()) {
        all.lose_power(*each);
        all.after(100ms, [&all, &each] { all.start(*each); });
    }
    if (!each_does(all, logs, &log_state::readings)) {
        return "a machine did not read its log again" + in_time;
    }
    return judge(logs);
}

} // namespace

net::sim::outcome run_files(const net::sim::run_options& options) {
    net::sim::plan drawn = net::sim::plan::drawn_from(options.seed, files_faulty_time);
    drawn.restart_after = 20ms;
    const net::sim::plan plan = options.adjusted(drawn);
    const bool damages = plan.disk.corrupt_rate + plan.disk.misdirect_rate > 0;
    const std::uint64_t machines = net::sim::random_source(options.seed, "machines").between(1, 3);

    log_service service(damages);
    std::vector<std::unique_ptr<log_state>> logs;
    net::sim::world all(options.seed, plan, options.journal);
    for (std::uint64_t at = 0; at < machines; ++at) {
        log_state& own = *logs.emplace_back(std::make_unique<log_state>());
        all.add_node([&service, &own](net::sim::node& self) { return service.run(self, own); });
    }
    all.run_for(files_faulty_time);
    all.calm();
    std::string wrong = judge(logs);
    if (wrong.empty()) {
        wrong = judge_healing(all, service, logs);
    }

    net::sim::outcome found = net::sim::conclude(all, std::move(wrong));
    std::uint64_t readings = 0;
    found.operations = 0;
    for (const auto& each : logs) {
        found.operations += each->promises;
        readings += each->readings;
    }
    found.about = std::to_string(machines) + " machines, disks that " + (damages ? "" : "do not ") +
                  "damage their content; logs were read " + std::to_string(readings) + " times, " +
                  std::to_string(all.counted().crashes) +
                  " programs ended because an operation on a file failed";
    return found;
}

} // namespace phoenix::simulation
