// Guests start, stop, crash, pause and are cut off for up to an hour, while three members restart with and without their
// disks. Clients write and remove at all nodes, and removals_judge.hpp judges each copy after each event.
//
// Clients also add numbered tickets to a set, and count them in the same batch. A ticket must never be lost once a
// majority has confirmed it, or once its guest has ended without unconfirmed writes. In the end, all copies must be equal
// and free of garbage, and the count must be that of the tickets. There is no operator.
#include <phoenix/net/scope.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/health.hpp>

#include "node/node_impl.hpp"
#include "packing.hpp"
#include "removals_judge.hpp"
#include "scenario_nodes.hpp"
#include "scenarios.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <map>
#include <optional>
#include <ranges>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::simulation {

namespace removals {

namespace {

using namespace std::chrono_literals;
using replication::errc;
using ticket_set = replication::set<std::string>;

constexpr std::size_t inn_members = 3;
constexpr std::size_t inn_disturbances = 20;

struct lodger : test_node {
    [[nodiscard]] std::optional<shard_copy> find_copy() const {
        if (!has_objects()) {
            return std::nullopt;
        }
        replication::detail::shard& data = replication::detail::node_access::impl(**this).data();
        return shard_copy{0, data.objects(), data.subscribers().changes(), data.delta().joined()};
    }

    [[nodiscard]] bool is_ready() const { return is_running() && !get()->is_loading(); }

    /// The number of directories that a member has lost.
    std::size_t volumes = 0;
    bool is_cut_off = false;
    /// Called with the error that has ended a guest.
    std::function<void(const std::string&)> on_removal;

    /// These belong to the present process.
    bool was_disturbed = false;
    net::scope* tasks = nullptr;
    copy_history history;
    std::vector<std::string> tickets;

private:
    [[nodiscard]] net::task<> run(net::sim::node& on) override {
        was_disturbed = is_cut_off;
        try {
            co_await test_node::run(on);
        } catch (const std::system_error& e) {
            if (!options.is_guest || (e.code() != errc::banned && e.code() != errc::unavailable)) {
                throw;
            }
            note(e.what());
            if (e.code() == errc::banned) {
                on_removal(e.what());
            }
        }
    }
};

class inn {
public:
    explicit inn(const net::sim::run_options& run)
        : random_(run.seed, "guests"), disk_percent_(50 * random_.below(3)),
          longest_cut_(run.seed % 16 == 0 ? std::chrono::minutes(random_.between(2, 60)) : 0min),
          absence_max_(longest_cut_ > 0s ? replication::node_options().guest_absence_max
                                         : std::chrono::seconds(random_.between(3, 12))),
          has_short_logs_(random_.below(2) == 0), repairs_(random_.below(3) == 0),
          judge_(run.seed, {""}, run.journal ? [this](const std::string& text) { world_.note(text); }
                                             : std::function<void(const std::string&)>()),
          cluster_(run.seed, run.adjusted(draw_plan()), run.journal) {
        for (std::size_t left = inn_members + random_.between(2, 5); left > 0; --left) {
            add_machine();
        }
    }

    [[nodiscard]] net::sim::outcome run() {
        await_members();
        is_writing_ = true;
        for (std::size_t step = 0; step < inn_disturbances && !cluster_.has_failed(); ++step) {
            if (step == inn_disturbances / 2 && longest_cut_ > 0s) {
                stay_apart();
            }
            disturb();
            pass(50ms, 1500ms);
        }
        is_writing_ = false;
        world_.calm();
        heal_guests();
        // Two closings may each wait for guests that have crashed.
        cluster_.blame(cluster_.repeat(3 * absence_max_ + 90s, [this] {
            cluster_.start_machines();
            pass(absence_max_ / 10, absence_max_ / 10);
            return find_unfinished();
        }));
        if (!cluster_.has_failed()) {
            cluster_.blame(check_tickets());
        }
        std::ranges::for_each(cluster_, [this](const lodger& each) { count_events(each); });
        tallies_["judged_reads"] = judge_.reads();
        tallies_["confirmed_tickets"] = confirmed_.size();
        net::sim::outcome found = cluster_.conclude();
        found.about = fmt::format("{} guests, removed after {} s; {} % of the members with disks{}{}",
                                  cluster_.size() - inn_members, absence_max_ / 1s, disk_percent_,
                                  has_short_logs_ ? ", short logs" : "", repairs_ ? ", repairs" : "");
        found.operations = judge_.writes();
        found.tallies = tallies_;
        return found;
    }

private:
    [[nodiscard]] net::sim::plan draw_plan() {
        net::sim::plan plan;
        plan.latency = plan.jitter = std::chrono::microseconds(random_.between(100, 5'000));
        plan.disk.sync = std::chrono::microseconds(random_.between(200, 10'000));
        plan.connect_retry = plan.retransmit_max = 500ms;
        return plan;
    }

    // --- Processes.

    void add_machine() {
        lodger& own = cluster_.add();
        if (cluster_.size() <= inn_members) {
            own.options =
                scenario_options("guests", node_id(cluster_.size()), test_cluster::addresses(inn_members));
            own.options.members = {1, 2, 3};
            own.options.directory = random_.below(100) < disk_percent_ ? "/volume0" : "";
        } else {
            own.options =
                scenario_options("guests", 0, {test_cluster::address_of(random_.between(1, inn_members))});
            own.options.is_guest = true;
            own.options.listen.clear();
        }
        configure(own.options);
        own.types = types_;
        own.serve = [&own](replication::node& /*peer*/) {
            return net::with_scope(&inn::serve, &own);
        };
        own.on_end = [this, &own] {
            end_process(own);
        };
        own.on_removal = [this, &own](const std::string& error) {
            ++tallies_["removed_guests"];
            cluster_.blame(own.was_disturbed ? "" : "a guest that was never cut off has ended: " + error);
        };
    }

    void configure(replication::node_options& options) {
        vary_packing(options);
        options.guest_absence_max = absence_max_;
        options.links.compression = replication::link_compression::none;
        options.life.handover_max = 300ms;
        options.repair.interval = repairs_ ? 2s : 0s;
        options.updates_kept = 0;
        options.gc.incarnation_retention = 0s;
        replication::node_tuning& tuning = options.tuning;
        tuning.loading = {.links_max = 1s, .links_max_beside_open = 300ms};
        tuning.repair.scrub_interval = {};
        tuning.gc = {.interval = 200ms, .search_interval = 800ms, .incarnations_kept = 1};
        tuning.durability.journal.first_segment_bytes = tuning.durability.journal.segment_bytes = 16UL * 1024;
        tuning.delta.frames.entries_max = 4;
        if (has_short_logs_) {
            tuning.delta.buffer_batches_max = random_.between(2, 30);
        }
        // An idle hour is cheap only with the usual intervals.
        if (longest_cut_ == 0s) {
            options.links.silence_max = 1200ms;
            tuning.session.ping_interval = tuning.session.longest_pause = 500ms;
            tuning.delta.acks.repeat_interval = 1s;
        }
    }

    [[nodiscard]] static net::task<> serve(net::scope& children, lodger* own) {
        own->tasks = &children;
        const replication::scope_exit at_end([own] { own->tasks = nullptr; });
        co_await own->get()->run();
    }

    void end_process(lodger& own) {
        count_events(own);
        if (own.options.is_guest && &own != killed_ && replication::stop_result(*own)) {
            confirmed_.append_range(own.tickets);
        }
        own.history = {};
        own.tickets.clear();
    }

    void count_events(const lodger& own) {
        if (own.is_running()) {
            const replication::node_status status = own->status();
            tallies_["transfers"] += status.delta.transfers_joined;
            tallies_["collected_objects"] += status.gc.collected_objects;
            tallies_["folded_objects"] += status.gc.folded_objects;
        }
    }

    // --- Clients.

    void write(lodger& own) {
        const std::optional<shard_copy> copy = own.find_copy();
        if (!copy || own.tasks == nullptr) {
            return;
        }
        try {
            judge_.inspect(*copy, own.history);
            for (std::uint64_t left = random_.between(1, 3); left > 0; --left) {
                judge_.write(*copy, own.history);
            }
            if (random_.below(4) == 0) {
                const std::string ticket = std::to_string(++last_ticket_);
                own->batch([&] {
                    own->open<ticket_set>("tickets").update([&](auto set) { set.add(ticket); });
                    own->open<replication::counter>("count").update([](auto count) { count.increment(); });
                });
                own.tickets.push_back(ticket);
                own.tasks->spawn(confirm(own.get(), ticket));
            }
        } catch (const std::system_error& e) {
            if (e.code().category() != replication::category()) {
                throw;
            }
            ++tallies_["refused_writes"];
        }
    }

    [[nodiscard]] net::task<> confirm(replication::node* writer, std::string ticket) {
        if (co_await writer->until_acknowledged(writer->mark(),
                                                {replication::consistency_level::majority, 1s})) {
            confirmed_.push_back(ticket);
        }
    }

    /// Lets a random time pass, in which clients write.
    void pass(net::nanoseconds shortest, net::nanoseconds longest) {
        const auto spread = static_cast<std::uint64_t>((longest - shortest).count());
        const net::nanoseconds end =
            world_.elapsed() + shortest + net::nanoseconds(random_.between(0, spread));
        const auto finds_fault = [this] {
            for (lodger& each : cluster_) {
                if (const std::optional<shard_copy> copy = each.find_copy()) {
                    static_cast<void>(judge_.look(*copy, each.history));
                }
            }
            return !judge_.failure().empty();
        };
        while (world_.elapsed() < end && !cluster_.has_failed()) {
            net::nanoseconds step = end - world_.elapsed();
            if (lodger& writer = cluster_.any(random_); is_writing_) {
                writer.post([this, &writer] { write(writer); });
                step = std::chrono::milliseconds(1 + random_.below(20) * random_.below(20));
            }
            world_.after(step, [] {});
            static_cast<void>(world_.run_until(finds_fault, step));
            cluster_.blame(judge_.failure());
        }
    }

    // --- Faults.

    void disturb() {
        lodger& member = cluster_[random_.between(1, inn_members)];
        lodger& guest = any_guest();
        const std::uint64_t event = random_.below(20);
        if (!guest.machine().is_up()) {
            ++tallies_["started_guests"];
            world_.start(guest.machine());
        } else if (event < 3) {
            world_.stop(guest.machine());
        } else if (event < 6) {
            kill(guest);
        } else if (event < 8) {
            const net::nanoseconds pause = std::chrono::milliseconds(random_.between(100, 8'000));
            guest.was_disturbed = true;
            world_.pause(guest.machine(), pause);
        } else if (event < 12) {
            // The side may include a member, which can then leave its last writes with these guests.
            cut_off({&guest, &any_guest(), event == 8 ? &member : &guest});
            pass(1s, 6s);
        } else if (event < 15) {
            heal_guests();
        } else if (event < 16) {
            // Removals then overtake the writes that they remove.
            guest.was_disturbed = true;
            world_.clog(guest.machine(), member.machine());
            world_.after(900ms,
                         [this, &guest, &member] { world_.unclog(guest.machine(), member.machine()); });
        } else {
            restart(member, event == 19);
        }
    }

    [[nodiscard]] lodger& any_guest() { return cluster_[random_.between(inn_members + 1, cluster_.size())]; }

    void kill(lodger& own) {
        killed_ = &own;
        random_.below(2) == 0 ? world_.kill(own.machine()) : world_.lose_power(own.machine());
        cluster_.await([&own] { return !own.is_running(); });
        killed_ = nullptr;
    }

    void cut_off(const std::vector<lodger*>& side) {
        heal_guests();
        std::vector<std::size_t> numbers;
        for (lodger* const each : side) {
            each->is_cut_off = each->was_disturbed = true;
            numbers.push_back(each->machine().number());
        }
        cluster_.partition(numbers);
    }

    void heal_guests() {
        cluster_.heal();
        for (lodger& each : cluster_) {
            each.is_cut_off = false;
        }
    }

    void stay_apart() {
        ++tallies_["long_cuts"];
        cut_off({&any_guest(), &any_guest()});
        pass(2s, 4s);
        is_writing_ = false;
        pass(longest_cut_, longest_cut_);
        is_writing_ = true;
    }

    /// A majority that was confirmed in memory outlasts the loss of one member, but not of the next before that has loaded.
    void restart(lodger& own, bool is_emptied) {
        ++tallies_["member_restarts"];
        if (random_.below(3) == 0) {
            world_.stop(own.machine());
            pass(400ms, 500ms);
        }
        kill(own);
        pass(10ms, 2s);
        if (is_emptied && !own.options.directory.empty()) {
            own.options.directory = "/volume" + std::to_string(++own.volumes);
        }
        world_.start(own.machine());
        await_members();
    }

    /// Lets the members reach each other, and waits until each has the writes of the others.
    void await_members() {
        std::vector<lodger*> side;
        for (lodger& each : cluster_) {
            if (each.is_cut_off && each.options.is_guest) {
                side.push_back(&each);
            }
        }
        cut_off(side);
        const bool was_writing = std::exchange(is_writing_, false);
        cluster_.blame(cluster_.repeat(30s, [this]() -> std::string {
            pass(200ms, 200ms);
            const auto members = cluster_.nodes() | std::views::take(inn_members);
            const bool are_ready = std::ranges::all_of(members, [](const lodger& each) {
                return each.is_ready() && each->admin().lag().missing_batches == 0 &&
                       each->status(replication::status_scope::brief).links.size() == inn_members - 1;
            });
            return are_ready ? "" : "the members do not load";
        }));
        is_writing_ = was_writing;
    }

    // --- The end.

    [[nodiscard]] std::string find_unfinished() const {
        std::vector<shard_copy> copies;
        for (const lodger& each : cluster_) {
            if (!each.is_ready() || each.links() + 1 != cluster_.size()) {
                return fmt::format("machine {} does not settle {}", each.machine().number(),
                                   each.machine().failure());
            }
            copies.push_back(each.find_copy().value());
        }
        if (cluster_[1]->status().guests.absent > 0) {
            return "an absent guest is not removed";
        }
        return compare_at_rest(copies);
    }

    [[nodiscard]] std::string check_tickets() const {
        const auto tickets = cluster_[1]->open<ticket_set>("tickets");
        for (const std::string& each : confirmed_) {
            if (!tickets->contains(each)) {
                return "the confirmed ticket " + each + " is lost";
            }
        }
        const std::int64_t count = cluster_[1]->open<replication::counter>("count")->value();
        return std::cmp_equal(count, tickets->size())
                   ? ""
                   : fmt::format("{} tickets count {}", tickets->size(), count);
    }

    net::sim::random_source random_;
    const std::uint64_t disk_percent_;
    /// 0 in most runs, whose guests are removed within seconds instead.
    const net::nanoseconds longest_cut_;
    const net::nanoseconds absence_max_;
    const bool has_short_logs_;
    const bool repairs_;
    const replication::type_registry types_ = object_types();
    judge judge_;
    bool is_writing_ = false;
    const lodger* killed_ = nullptr;
    std::uint64_t last_ticket_ = 0;
    std::vector<std::string> confirmed_;
    std::map<std::string, std::uint64_t> tallies_;
    scenario_cluster<lodger> cluster_;
    net::sim::world& world_ = cluster_.world;
};

} // namespace

} // namespace removals

net::sim::outcome run_guests(const net::sim::run_options& options) {
    return removals::inn(options).run();
}

} // namespace phoenix::simulation
