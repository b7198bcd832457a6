#include <phoenix/net/sim/world.hpp>

#include <phoenix/detail/hash_seed.hpp>

#include "sim/fault_injector.hpp"
#include "sim/world_core.hpp"

#include <utility>

namespace phoenix::net::sim {

world::world(std::uint64_t seed, const plan& options, journal_sink journal)
    : core_(std::make_unique<world_core>(seed, options, std::move(journal))) {
    // The sizes of hash tables, and so the decisions about memory, would otherwise differ between runs.
    phoenix::detail::propose_hash_seed(0);
    faults_ = std::make_unique<fault_injector>(*this, *core_);
}

world::~world() {
    // The nodes end here only because the test is over, so the journal does not record that they end.
    core_->end_journal();
}

node& world::add_node(program runs, const loop_options& options) {
    const auto number = static_cast<node_number>(nodes_.size() + 1);
    const nanoseconds skew = faults_->draw_clock_skew();
    core_->at_machine(number).clock_offset = skew;
    core_->at_machine(number).clock_drift = faults_->draw_clock_drift();
    if (skew != nanoseconds(0)) {
        core_->tell({.what = happening::clock_jumped, .node = number, .duration = skew});
    }
    return *nodes_.emplace_back(std::make_unique<node>(*core_, number, std::move(runs), options));
}

void world::name_host(const node& who, std::string host) {
    name_host(std::vector{who.address()}, std::move(host));
}

void world::name_host(std::vector<endpoint> addresses, std::string host) {
    core_->name_host(std::move(host), std::move(addresses));
}

void world::name_service(std::vector<service_record> records, std::string name) {
    core_->name_service(std::move(name), std::move(records));
}

nanoseconds world::elapsed() const noexcept {
    return core_->elapsed();
}

void world::run_for(nanoseconds time) {
    const monotonic_time until = later(core_->now(), time);
    while (core_->step_until(until)) {
    }
}

bool world::run_until(const std::function<bool()>& done, nanoseconds at_most) {
    const monotonic_time until = later(core_->now(), at_most);
    while (!done()) {
        if (!core_->step_until(until)) {
            return done();
        }
    }
    return true;
}

void world::after(nanoseconds time, std::function<void()> what) {
    core_->at(later(core_->now(), time), std::move(what));
}

void world::cut(const node& one, const node& other) {
    cut_one_way(one, other);
    cut_one_way(other, one);
}

void world::heal(const node& one, const node& other) {
    heal_one_way(one, other);
    heal_one_way(other, one);
}

void world::isolate(const node& who) {
    for (const auto& other : nodes_) {
        if (other.get() != &who) {
            cut(who, *other);
        }
    }
}

void world::rejoin(const node& who) {
    for (const auto& other : nodes_) {
        if (other.get() != &who) {
            heal(who, *other);
        }
    }
}

void world::cut_one_way(const node& from, const node& to) {
    link& way = core_->link_between(from.number(), to.number());
    ++way.cuts;
    ++core_->counted().cuts;
    way.loses = true;
    core_->tell({.what = happening::cut, .node = from.number(), .peer = to.number(), .number = way.cuts});
}

void world::heal_one_way(const node& from, const node& to) {
    link& way = core_->link_between(from.number(), to.number());
    if (way.cuts > 0) {
        --way.cuts;
        core_->tell(
            {.what = happening::healed, .node = from.number(), .peer = to.number(), .number = way.cuts});
        core_->open_link(from.number(), to.number());
    }
}

void world::clog(const node& from, const node& to) {
    link& way = core_->link_between(from.number(), to.number());
    ++way.clogs;
    ++core_->counted().clogs;
    core_->tell(
        {.what = happening::clogged, .node = from.number(), .peer = to.number(), .number = way.clogs});
}

void world::unclog(const node& from, const node& to) {
    link& way = core_->link_between(from.number(), to.number());
    if (way.clogs > 0) {
        --way.clogs;
        core_->tell(
            {.what = happening::unclogged, .node = from.number(), .peer = to.number(), .number = way.clogs});
        core_->open_link(from.number(), to.number());
    }
}

bool world::reset_connection(const node& one, const node& other) {
    return core_->reset_connection(one.number(), other.number());
}

bool world::silence_connection(const node& one, const node& other) {
    return core_->silence_connection(one.number(), other.number());
}

void world::end(node& who, ending kind, bool comes_back) {
    core_->when_over([this, &who, kind, comes_back] {
        // A node that was already ending is restarted only if start() was called meanwhile.
        who.comes_back_ = comes_back && (who.starts_anew_ || !(who.is_ending_ || who.is_over_));
        if (who.is_up()) {
            core_->counted().kills += kind == ending::killed ? 1 : 0;
            who.end(kind);
        } else if (kind == ending::lost_power && core_->at_machine(who.number()).has_power) {
            core_->tell({.what = happening::lost_power, .node = who.number()});
            core_->lose_power(who.number());
        }
    });
}

void world::bring_back(node& who) {
    core_->when_over([&who] {
        if (who.comes_back_) {
            who.start();
        }
    });
}

void world::kill(node& who) {
    end(who, ending::killed);
}

void world::lose_power(node& who) {
    end(who, ending::lost_power);
}

void world::stop(node& who) {
    resume(who);
    end(who, ending::stopped);
}

void world::signal(node& who, int signal) {
    core_->when_over([this, &who, signal] {
        if (who.is_up() && !who.take_signal(signal)) {
            kill(who);
        }
    });
}

void world::start(node& who) {
    core_->when_over([&who] { who.start(); });
}

void world::pause(const node& who, nanoseconds time) {
    core_->begin_spell(who.number(), &machine::pauses, time);
}

void world::suspend(const node& who, nanoseconds time, suspension kind) {
    pause(who, time);
    if (kind == suspension::unnoticed) {
        core_->at_machine(who.number()).stop_clock(core_->now());
    }
    isolate(who);
    after(time, [this, &who] { rejoin(who); });
}

void world::suspend_all(nanoseconds time, suspension kind) {
    for (const auto& each : nodes_) {
        suspend(*each, time, kind);
    }
}

void world::resume(const node& who) {
    core_->resume(who.number());
}

void world::slow_reader(const node& who, nanoseconds time) {
    core_->begin_spell(who.number(), &machine::slow_reader, time);
}

void world::jump_clock(const node& who, nanoseconds by) {
    ++core_->counted().clock_jumps;
    core_->at_machine(who.number()).clock_offset += by;
    core_->tell({.what = happening::clock_jumped, .node = who.number(), .duration = by});
}

void world::change_disk(const node& who, const disk_plan& options) {
    core_->disk_of(who.number()).behave(options);
}

void world::stall_disk(const node& who, nanoseconds time) {
    disk& its = core_->disk_of(who.number());
    const disk_statistics before = its.counted();
    its.stand(core_->now(), time);
    core_->tell_disk(who.number(), before);
}

void world::cause_shortage(const node& who, const shortage& lack) {
    core_->disk_of(who.number()).expect(lack);
}

std::string to_string(const file_damage& damage) {
    if (damage.what == file_damage::kind::deleted) {
        return damage.path + " is deleted";
    }
    return damage.path +
           (damage.what == file_damage::kind::cut ? " is cut at byte " : " has a zeroed block at byte ") +
           std::to_string(damage.offset);
}

std::vector<stored_file> world::list_files(const node& who, const std::string& directory) {
    return core_->disk_of(who.number()).list_files(directory);
}

void world::damage_file(const node& who, const file_damage& damage) {
    who.note(to_string(damage));
    core_->disk_of(who.number()).inflict(damage);
}

void world::damage_any_file(const node& who, const std::string& directory) {
    const std::vector<stored_file> files = list_files(who, directory);
    if (files.empty()) {
        return;
    }
    random_source random(core_->disk_of(who.number()).draw());
    const stored_file& chosen = files[random.below(files.size())];
    const auto what = static_cast<file_damage::kind>(random.below(3));
    const bool is_at_start = chosen.used_bytes == 0 || random.below(4) == 0;
    damage_file(who, {chosen.path, what, is_at_start ? 0 : random.below(chosen.used_bytes)});
}

void world::calm() {
    core_->tell({.what = happening::calm});
    faults_->calm();
    calm_since_ = elapsed();
}

nanoseconds world::calm_for() const noexcept {
    return calm_since_ ? elapsed() - *calm_since_ : nanoseconds(0);
}

const statistics& world::counted() const noexcept {
    return core_->counted();
}

disk_statistics world::counted_on_disks() const noexcept {
    return core_->counted_on_disks();
}

std::uint64_t world::trace_hash() const noexcept {
    return core_->trace_hash();
}

bool world::keeps_journal() const noexcept {
    return core_->keeps_journal();
}

void world::note(std::string_view text) {
    core_->tell({.what = happening::note, .text = text});
}

} // namespace phoenix::net::sim
