#include "sim/world_core.hpp"

#include "sim/connection.hpp"
#include "sim/sim_driver.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <string>
#include <utility>

namespace phoenix::net::sim {

namespace {

constexpr std::uint64_t second_ns = 1'000'000'000;

// Time until a kernel first retransmits unacknowledged data.
constexpr nanoseconds first_retransmit = std::chrono::milliseconds(200);

} // namespace

bool host_name_less::operator()(std::string_view one, std::string_view other) const noexcept {
    one.remove_suffix(one.ends_with('.') ? 1 : 0);
    other.remove_suffix(other.ends_with('.') ? 1 : 0);
    const auto lower = [](char each) {
        return each >= 'A' && each <= 'Z' ? static_cast<char>(each - 'A' + 'a') : each;
    };
    return std::ranges::lexicographical_compare(one, other, {}, lower, lower);
}

world_core::world_core(std::uint64_t seed, const plan& options, journal_sink journal)
    : plan_(options), seed_(seed), random_(random_source::mix(seed)), schedule_(seed),
      journal_(std::move(journal)) {
    plan_.validate();
}

bool world_core::step_until(monotonic_time until) {
    if (!is_happening_ && !touched_.empty()) {
        // Since the last event, the test has given work to nodes. Nodes run only after an event, so add an empty one.
        at(now_, [] {});
    }
    if (schedule_.empty() || schedule_.next() > until) {
        if (until != no_deadline) {
            now_ = std::max(now_, until);
        }
        return false;
    }
    now_ = std::max(now_, schedule_.next());
    ++statistics_.steps;
    trace(static_cast<std::uint64_t>(now_.time_since_epoch().count()));
    // An event can call this function again, for example by running a loop until a task ends.
    const bool was_happening = std::exchange(is_happening_, true);
    schedule_.run_next();
    run_touched();
    is_happening_ = was_happening;
    while (!is_happening_ && !when_over_.empty()) {
        const std::vector<std::function<void()>> due = std::exchange(when_over_, {});
        for (const std::function<void()>& each : due) {
            each();
        }
        run_touched();
    }
    return true;
}

void world_core::when_over(std::function<void()> what) {
    if (is_happening_) {
        when_over_.push_back(std::move(what));
    } else {
        what();
    }
}

void world_core::touch(node_number who) {
    const auto position = std::ranges::lower_bound(touched_, who);
    if (position == touched_.end() || *position != who) {
        touched_.insert(position, who);
    }
    trace(who);
}

void world_core::run_touched() {
    while (!touched_.empty()) {
        machine& touched = at_machine(touched_.front());
        touched_.erase(touched_.begin());
        if (touched.pauses.is_any()) {
            touched.was_touched = true;
        } else if (touched.process != nullptr) {
            touched.process->run();
        }
    }
}

machine& world_core::at_machine(node_number number) noexcept {
    const auto [found, is_new] = machines_.try_emplace(number);
    if (is_new) {
        // Hashes the seed and the node number, since a draw from random_ would change all later draws.
        constexpr nanoseconds longest = std::chrono::hours(24 * 100);
        found->second.uptime_offset =
            nanoseconds(random_source::mix(seed_ + number) % static_cast<std::uint64_t>(longest.count()));
    }
    return found->second;
}

std::vector<endpoint> world_core::named(std::string_view host) const {
    const auto found = hosts_.find(host);
    return found != hosts_.end() ? found->second : std::vector<endpoint>();
}

std::vector<service_record> world_core::named_service(std::string_view name) const {
    const auto found = services_.find(name);
    return found != services_.end() ? found->second : std::vector<service_record>();
}

sim_driver* world_core::find(node_number number) const noexcept {
    const auto found = machines_.find(number);
    return found != machines_.end() ? found->second.process : nullptr;
}

std::uint64_t world_core::begin_spell(node_number who, spells machine::* kind, nanoseconds time) {
    const bool is_pause = kind == &machine::pauses;
    ++(is_pause ? statistics_.pauses : statistics_.slow_readers);
    tell({.what = is_pause ? happening::paused : happening::slow_reader, .node = who, .duration = time});
    const std::uint64_t number = (at_machine(who).*kind).begin();
    at(later(now_, time), [this, who, kind, number] { end_spell(who, kind, number); });
    return number;
}

void world_core::end_spell(node_number who, spells machine::* kind, std::uint64_t number) {
    if ((at_machine(who).*kind).end(number)) {
        spells_ended(who, kind);
    }
}

void world_core::resume(node_number who) {
    for (spells machine::* const kind : {&machine::pauses, &machine::slow_reader}) {
        if ((at_machine(who).*kind).end_all()) {
            spells_ended(who, kind);
        }
    }
}

void world_core::spells_ended(node_number who, spells machine::* kind) {
    if (kind == &machine::slow_reader) {
        tell({.what = happening::slow_reader, .node = who});
        return;
    }
    tell({.what = happening::resumed, .node = who});
    at_machine(who).continue_clock(now_);
    if (std::exchange(at_machine(who).was_touched, false)) {
        touch(who);
    }
}

disk& world_core::disk_of(node_number number) {
    // Each disk has its own generator, so that disks do not affect other random draws.
    constexpr std::uint64_t disk_streams = 0x6469'736b'7300'0000U;
    const auto [found, is_new] =
        disks_.try_emplace(number, random_source::mix(seed_ ^ (disk_streams + number)), plan_.disk);
    if (is_new && is_calm_) {
        found->second.calm();
    }
    return found->second;
}

void world_core::lose_power(node_number number) {
    machine& own = at_machine(number);
    own.has_power = false;
    own.power_losses.push_back(now_);
    ++statistics_.power_losses;
    if (const auto found = disks_.find(number); found != disks_.end()) {
        const disk_statistics before = found->second.counted();
        found->second.lose_power();
        trace(found->second.draw());
        tell_disk(number, before);
    }
}

disk_statistics world_core::counted_on_disks() const noexcept {
    disk_statistics all;
    for (const auto& [number, each] : disks_) {
        all += each.counted();
    }
    return all;
}

link& world_core::link_between(node_number from, node_number to) noexcept {
    return links_[{from, to}];
}

std::size_t world_core::bytes_sent_in(nanoseconds time) const noexcept {
    return static_cast<std::uint64_t>(time.count()) * plan_.bytes_per_second / second_ns;
}

nanoseconds world_core::time_to_send(std::size_t bytes) const noexcept {
    return nanoseconds(plan_.bytes_per_second == 0 ? 0 : bytes * second_ns / plan_.bytes_per_second);
}

monotonic_time world_core::due_over(node_number from, node_number to, std::size_t bytes) {
    if (from == to) {
        return now_ + plan_.loopback_latency;
    }
    nanoseconds time = plan_.latency;
    const auto up_to = [this](nanoseconds most) {
        return nanoseconds(random_.between(0, static_cast<std::uint64_t>(most.count())));
    };
    time += up_to(plan_.jitter);
    if (random_.chance(plan_.tail_rate)) {
        time += up_to(plan_.tail);
    }
    if (plan_.bytes_per_second == 0) {
        return now_ + time;
    }
    link& taken = link_between(from, to);
    taken.free_at = std::max(taken.free_at, now_) + time_to_send(bytes);
    return taken.free_at + time;
}

nanoseconds world_core::delay_after_opening(node_number from, node_number to) {
    if (!link_between(from, to).loses) {
        return plan_.latency;
    }
    // A kernel doubles the interval after each retransmission. So the current interval is about as long as the time
    // that the data has already waited.
    const nanoseconds waited = std::max(now_ - link_between(from, to).stands_since, first_retransmit);
    const auto most = static_cast<std::uint64_t>(std::min(waited, plan_.retransmit_max).count());
    return nanoseconds(random_.between(0, most));
}

void world_core::open_link(node_number from, node_number to) {
    link& opened = link_between(from, to);
    if (!opened.is_open() || !at_machine(to).has_power) {
        return;
    }
    ++opened.openings;
    for (const std::shared_ptr<one_way>& each : std::exchange(opened.waiting, {})) {
        each->try_again();
    }
    opened.loses = false;
}

void world_core::open_links_to(node_number to) {
    // open_link() adds no machines, so `machines_` does not change during the iteration.
    for (const auto& [number, other] : machines_) {
        open_link(number, to);
    }
}

void world_core::count_message(node_number from, node_number to, std::size_t bytes) noexcept {
    // Messages without data, such as resets, do not count.
    if (from != to && bytes > 0) {
        ++statistics_.messages;
        statistics_.bytes += bytes;
    }
}

std::uint64_t world_core::add_connection(const std::shared_ptr<connection_end>& one) {
    std::erase_if(connections_, [](const auto& each) { return each.expired(); });
    connections_.push_back(one);
    return ++statistics_.connections;
}

std::shared_ptr<connection_end> world_core::any_connection(node_number one, node_number other) {
    std::vector<std::shared_ptr<connection_end>> found;
    for (const std::weak_ptr<connection_end>& each : connections_) {
        const std::shared_ptr<connection_end> end = each.lock();
        if (end == nullptr || end->has_failed() || end->is_silent()) {
            continue;
        }
        const auto [here, there] = end->machines();
        if (one == 0 || (here == one && there == other) || (here == other && there == one)) {
            found.push_back(end);
        }
    }
    return found.empty() ? nullptr : found[random_.below(found.size())];
}

void world_core::tell_connection(happening what, const connection_end& which) {
    const auto [here, there] = which.machines();
    tell({.what = what, .node = here, .peer = there, .number = which.number()});
}

bool world_core::reset_connection(node_number one, node_number other) {
    const auto found = any_connection(one, other);
    if (found != nullptr) {
        ++statistics_.resets;
        tell_connection(happening::reset, *found);
        found->break_off();
    }
    return found != nullptr;
}

bool world_core::silence_connection(node_number one, node_number other) {
    const auto found = any_connection(one, other);
    if (found != nullptr) {
        ++statistics_.silences;
        tell_connection(happening::silenced, *found);
        found->fall_silent();
    }
    return found != nullptr;
}

void world_core::trace(std::span<const std::byte> data) noexcept {
    // A weak hash is enough, since it only has to show differences.
    std::uint64_t sum = data.size();
    static constexpr std::array<std::byte, 4096> empty_page{};
    while (data.size() >= empty_page.size() &&
           std::memcmp(data.data(), empty_page.data(), empty_page.size()) == 0) {
        data = data.subspan(empty_page.size());
        ++sum;
    }
    std::uint64_t word = 0;
    for (; data.size() >= sizeof(word); data = data.subspan(sizeof(word))) {
        std::memcpy(&word, data.data(), sizeof(word));
        sum = (std::rotl(sum, 23) ^ word) * 0x9e37'79b9'7f4a'7c15U;
    }
    if (!data.empty()) {
        word = 0;
        std::memcpy(&word, data.data(), data.size());
        sum ^= word;
    }
    trace(sum);
}

void world_core::calm() noexcept {
    is_calm_ = true;
    for (auto& [number, each] : disks_) {
        each.calm();
    }
}

bool world_core::fails_to_resolve() {
    const std::uint32_t rate = plan_.faults.resolve_error_rate;
    const bool does = rate != 0 && !is_calm_ && random_.chance(rate);
    statistics_.resolve_errors += does ? 1 : 0;
    return does;
}

int world_core::copies_of_datagram() {
    if (!is_calm_ && random_.chance(plan_.faults.datagram_loss_rate)) {
        ++statistics_.lost_datagrams;
        return 0;
    }
    if (!is_calm_ && random_.chance(plan_.faults.datagram_repeat_rate)) {
        ++statistics_.repeated_datagrams;
        return 2;
    }
    return 1;
}

bool world_core::buggify(std::string_view site) {
    if (is_calm_ || plan_.faults.buggify_sites == 0) {
        return false;
    }
    // A site is enabled based only on its name and the seed, so adding a site does not affect other sites.
    const std::uint64_t name = random_source::mix(seed_, site);
    if (name % 1'000'000 >= plan_.faults.buggify_sites || !random_.chance(plan_.faults.buggify_rate)) {
        return false;
    }
    ++statistics_.buggified;
    trace(name);
    return true;
}

void world_core::tell_now(journal_entry what) noexcept {
    what.at = elapsed();
    journal_(what);
}

void world_core::tell_disk(node_number whose, const disk_statistics& before, std::string_view befallen) {
    if (!keeps_journal()) {
        return;
    }
    const disk& its = disk_of(whose);
    std::string text = its.counted().describe_faults_since(before);
    if (!text.empty()) {
        text += befallen.empty() ? "" : fmt::format(" ({})", befallen);
        tell({.what = happening::disk,
              .node = whose,
              .number = its.counted().faults() - before.faults(),
              .duration = std::max(its.stands_until(), now_) - now_,
              .text = text});
    }
}

} // namespace phoenix::net::sim
