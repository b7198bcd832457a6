// The state that all nodes of a simulated world share: time, scheduled events, machines and links.
#pragma once

#include <phoenix/net/connect.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/sim/journal.hpp>
#include <phoenix/net/sim/plan.hpp>
#include <phoenix/net/sim/random.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/time.hpp>

#include "sim/disk.hpp"
#include "sim/link.hpp"
#include "sim/machine.hpp"
#include "sim/port_table.hpp"
#include "sim/schedule.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::net::sim {

class connection_end;
class sim_driver;

/// Orders host names without regard to case, or to a dot at the end.
struct host_name_less {
    using is_transparent = void;
    [[nodiscard]] bool operator()(std::string_view one, std::string_view other) const noexcept;
};

class world_core {
public:
    /// Initial monotonic time. It is not 0, so that times shortly before it are positive: later() does not accept
    /// negative times.
    static constexpr monotonic_time first_time{std::chrono::hours(1)};

    world_core(std::uint64_t seed, const plan& options, journal_sink journal);

    world_core(const world_core&) = delete;
    world_core& operator=(const world_core&) = delete;

    // --- Time and events.

    [[nodiscard]] monotonic_time now() const noexcept { return now_; }

    [[nodiscard]] nanoseconds elapsed() const noexcept { return now_ - first_time; }

    [[nodiscard]] const plan& options() const noexcept { return plan_; }

    [[nodiscard]] std::uint64_t seed() const noexcept { return seed_; }

    [[nodiscard]] random_source& random() noexcept { return random_; }

    /// Schedules what() for the time `when`, or for now if `when` is in the past.
    template <class F>
    void at(monotonic_time when, F what) {
        schedule_.add(std::max(when, now_), std::move(what));
    }

    /// Runs the next event, and then the nodes that the event has passed to touch(). If no event is due by `until`,
    /// only advances the time and returns false.
    bool step_until(monotonic_time until);

    /// Calls what() after the current event, or immediately if no event is running. Used to end nodes, since a node
    /// must not be destroyed by its own code.
    void when_over(std::function<void()> what);

    /// Runs the machine's process after the current event.
    void touch(node_number who);

    // --- Machines.

    /// Creates the machine when it is first used. Its monotonic clock is ahead of the world's by up to 100 days.
    [[nodiscard]] machine& at_machine(node_number number) noexcept;

    /// Returns the driver of the process on this machine; null if none runs.
    [[nodiscard]] sim_driver* find(node_number number) const noexcept;

    /// Starts a fault of the machine's process. The fault lasts at most `time`. Returns its number for end_spell().
    std::uint64_t begin_spell(node_number who, spells machine::* kind, nanoseconds time);
    /// Does nothing if the fault has already ended.
    void end_spell(node_number who, spells machine::* kind, std::uint64_t number);
    void resume(node_number who);

    /// Creates the disk when it is first used.
    [[nodiscard]] disk& disk_of(node_number number);
    void lose_power(node_number number);
    [[nodiscard]] disk_statistics counted_on_disks() const noexcept;

    void name_host(std::string host, std::vector<endpoint> addresses) {
        hosts_.insert_or_assign(std::move(host), std::move(addresses));
    }

    /// Returns an empty list for an unknown name.
    [[nodiscard]] std::vector<endpoint> named(std::string_view host) const;

    void name_service(std::string name, std::vector<service_record> records) {
        services_.insert_or_assign(std::move(name), std::move(records));
    }

    /// Returns an empty list for an unknown name.
    [[nodiscard]] std::vector<service_record> named_service(std::string_view name) const;

    // --- Links.

    [[nodiscard]] link& link_between(node_number from, node_number to) noexcept;

    /// Returns how long a link needs to send these bytes; 0 if the plan does not limit the bandwidth.
    [[nodiscard]] nanoseconds time_to_send(std::size_t bytes) const noexcept;
    /// The inverse of time_to_send(). Precondition: the plan limits the bandwidth.
    [[nodiscard]] std::size_t bytes_sent_in(nanoseconds time) const noexcept;

    /// Returns the arrival time of a message that is sent now over an open link, and reserves the bandwidth for it.
    [[nodiscard]] monotonic_time due_over(node_number from, node_number to, std::size_t bytes);

    /// Returns the time from the opening of a link to the arrival of waiting messages. This is normally the plan's
    /// latency. If the link lost data, the result is a random time until the next retransmission.
    [[nodiscard]] nanoseconds delay_after_opening(node_number from, node_number to);

    /// Called when a fault of the link ends. Waiting connections continue unless another fault keeps the link closed.
    void open_link(node_number from, node_number to);
    void open_links_to(node_number to);

    void count_message(node_number from, node_number to, std::size_t bytes) noexcept;

    [[nodiscard]] port_table& tcp_ports() noexcept { return tcp_ports_; }

    [[nodiscard]] port_table& udp_ports() noexcept { return udp_ports_; }

    // --- Faults of connections.

    std::uint64_t add_connection(const std::shared_ptr<connection_end>& one);
    /// Resets or silences a random connection between two nodes (default: any two). Returns false if there is none.
    bool reset_connection(node_number one = 0, node_number other = 0);
    bool silence_connection(node_number one = 0, node_number other = 0);

    // --- Other faults.

    [[nodiscard]] bool buggify(std::string_view site);

    [[nodiscard]] bool fails_to_resolve();

    /// Returns how often a datagram between two machines arrives: 0, 1 or 2 times.
    [[nodiscard]] int copies_of_datagram();

    /// Disables buggify(), lookup errors, and the faults of datagrams and disks.
    void calm() noexcept;

    // --- Records.

    [[nodiscard]] std::uint64_t trace_hash() const noexcept { return trace_; }

    void trace(std::uint64_t what) noexcept { trace_ = random_source::mix(trace_ ^ what) + trace_; }

    /// Adds sent or written data to the hash of this run. Diverging runs of a seed often differ first in this data.
    void trace(std::span<const std::byte> data) noexcept;

    [[nodiscard]] statistics& counted() noexcept { return statistics_; }

    [[nodiscard]] bool keeps_journal() const noexcept { return static_cast<bool>(journal_); }

    void end_journal() noexcept { journal_ = nullptr; }

    void tell(const journal_entry& what) {
        if (journal_) {
            tell_now(what);
        }
    }

    /// Records the disk's faults since the snapshot `before`. `befallen` describes the affected operation.
    void tell_disk(node_number whose, const disk_statistics& before, std::string_view befallen = {});

    [[nodiscard]] std::uint64_t number_message() noexcept { return ++messages_told_; }

private:
    /// Terminates the program if the sink throws, since the current event would remain incomplete.
    void tell_now(journal_entry what) noexcept;
    void spells_ended(node_number who, spells machine::* kind);
    void run_touched();
    [[nodiscard]] std::shared_ptr<connection_end> any_connection(node_number one, node_number other);
    void tell_connection(happening what, const connection_end& which);

    const plan plan_;
    const std::uint64_t seed_;
    random_source random_;
    schedule schedule_;
    monotonic_time now_ = first_time;
    std::uint64_t trace_ = 0;
    statistics statistics_;
    bool is_happening_ = false;
    std::vector<std::function<void()>> when_over_;
    std::map<node_number, machine> machines_;
    std::map<std::string, std::vector<endpoint>, host_name_less> hosts_;
    std::map<std::string, std::vector<service_record>, host_name_less> services_;
    std::map<node_number, disk> disks_;
    std::map<std::pair<node_number, node_number>, link> links_;
    /// Sorted, without duplicates.
    std::vector<node_number> touched_;
    port_table tcp_ports_{seed_};
    port_table udp_ports_{seed_};
    std::vector<std::weak_ptr<connection_end>> connections_;
    bool is_calm_ = false;
    journal_sink journal_;
    std::uint64_t messages_told_ = 0;
};

} // namespace phoenix::net::sim
