#include "sim/fault_injector.hpp"

#include <phoenix/net/sim/world.hpp>

#include "sim/world_core.hpp"

#include <utility>
#include <vector>

namespace phoenix::net::sim {

fault_injector::fault_injector(world& all, world_core& core)
    // Faults have their own generator, so that they do not affect other random draws.
    : all_(all), core_(core), random_(random_source::mix(core.seed() ^ 0x6661'756c'7473'0000U)) {
    const fault_plan& options = core_.options().faults;
    expect(options.partitions, &fault_injector::partition, 2);
    expect(options.cuts, &fault_injector::cut, 2);
    expect(options.one_way_cuts, &fault_injector::cut_one_way, 2);
    expect(options.clogs, &fault_injector::clog, 2);
    expect(options.resets, &fault_injector::reset);
    expect(options.silences, &fault_injector::silence);
    expect(options.kills, &fault_injector::kill);
    expect(options.power_losses, &fault_injector::lose_power);
    expect(options.pauses, &fault_injector::pause);
    expect(options.slow_readers, &fault_injector::slow_reader);
    expect(options.clock_jumps, &fault_injector::jump_clock);
}

void fault_injector::expect(const fault_rate& rate, fault what, std::size_t nodes) {
    if (rate.every == nanoseconds(0)) {
        return;
    }
    core_.at(core_.now() + draw(nanoseconds(0), 2 * rate.every),
             [this, &rate, what, nodes] { happen(rate, what, nodes); });
}

void fault_injector::happen(const fault_rate& rate, fault what, std::size_t nodes) {
    if (is_calm_) {
        return;
    }
    const nanoseconds lasts = draw(rate.shortest, rate.longest);
    if (all_.nodes().size() >= nodes) {
        if (std::function<void()> end = (this->*what)(lasts)) {
            const std::uint64_t number = ++begun_;
            ends_.emplace(number, std::move(end));
            core_.at(core_.now() + lasts, [this, number] {
                if (const auto found = ends_.extract(number)) {
                    found.mapped()();
                }
            });
        }
    }
    expect(rate, what, nodes);
}

void fault_injector::calm() {
    is_calm_ = true;
    core_.calm();
    for (const auto& [number, end] : std::exchange(ends_, {})) {
        end();
    }
    for (const auto& [number, by] : std::exchange(clock_errors_, {})) {
        core_.at_machine(number).clock_offset -= by;
        core_.tell({.what = happening::clock_jumped, .node = number, .duration = -by});
    }
}

nanoseconds fault_injector::draw(nanoseconds least, nanoseconds most) {
    return nanoseconds(
        random_.between(static_cast<std::uint64_t>(least.count()), static_cast<std::uint64_t>(most.count())));
}

nanoseconds fault_injector::draw_either_way(nanoseconds most) {
    return draw(nanoseconds(0), 2 * most) - most;
}

nanoseconds fault_injector::draw_clock_skew() {
    return draw_either_way(core_.options().faults.clock_skew);
}

std::int32_t fault_injector::draw_clock_drift() {
    const std::int64_t most = core_.options().faults.clock_drift;
    return static_cast<std::int32_t>(most == 0 ? 0 : draw_either_way(nanoseconds(most)).count());
}

node& fault_injector::any_node() {
    return *all_.nodes()[random_.below(all_.nodes().size())];
}

fault_injector::pair fault_injector::any_two() {
    const std::size_t nodes = all_.nodes().size();
    const std::size_t one = random_.below(nodes);
    const std::size_t other = (one + 1 + random_.below(nodes - 1)) % nodes;
    return {all_.nodes()[one].get(), all_.nodes()[other].get()};
}

std::function<void()> fault_injector::partition(nanoseconds) {
    const auto& nodes = all_.nodes();
    // The two nodes of `apart` are on different sides. The other nodes are divided at random.
    const pair apart = any_two();
    std::vector<node*> here;
    std::vector<node*> there;
    for (const auto& each : nodes) {
        const bool is_here = each.get() == apart.one || (each.get() != apart.other && random_.below(2) == 0);
        (is_here ? here : there).push_back(each.get());
    }
    for (const node* one : here) {
        for (const node* other : there) {
            all_.cut(*one, *other);
        }
    }
    return [this, here = std::move(here), there = std::move(there)] {
        for (const node* one : here) {
            for (const node* other : there) {
                all_.heal(*one, *other);
            }
        }
    };
}

std::function<void()> fault_injector::cut(nanoseconds) {
    const pair ends = any_two();
    all_.cut(*ends.one, *ends.other);
    return [this, ends] {
        all_.heal(*ends.one, *ends.other);
    };
}

std::function<void()> fault_injector::cut_one_way(nanoseconds) {
    const pair ends = any_two();
    all_.cut_one_way(*ends.one, *ends.other);
    return [this, ends] {
        all_.heal_one_way(*ends.one, *ends.other);
    };
}

std::function<void()> fault_injector::clog(nanoseconds) {
    const pair ends = any_two();
    all_.clog(*ends.one, *ends.other);
    return [this, ends] {
        all_.unclog(*ends.one, *ends.other);
    };
}

std::function<void()> fault_injector::reset(nanoseconds) {
    core_.reset_connection();
    return {};
}

std::function<void()> fault_injector::silence(nanoseconds) {
    core_.silence_connection();
    return {};
}

std::function<void()> fault_injector::kill(nanoseconds) {
    return take_down(false);
}

std::function<void()> fault_injector::lose_power(nanoseconds) {
    return take_down(true);
}

std::function<void()> fault_injector::take_down(bool loses_power) {
    node& who = any_node();
    if (down_ >= core_.options().faults.down_max || !who.is_up()) {
        return {};
    }
    ++down_;
    all_.end(who, loses_power ? ending::lost_power : ending::killed, true);
    return [this, &who] {
        --down_;
        all_.bring_back(who);
    };
}

std::function<void()> fault_injector::pause(nanoseconds lasts) {
    return hold_up(&machine::pauses, lasts);
}

std::function<void()> fault_injector::slow_reader(nanoseconds lasts) {
    return hold_up(&machine::slow_reader, lasts);
}

std::function<void()> fault_injector::hold_up(spells machine::* kind, nanoseconds lasts) {
    const node& befallen = any_node();
    if (!befallen.is_up()) {
        return {};
    }
    const node_number who = befallen.number();
    return [this, who, kind, number = core_.begin_spell(who, kind, lasts)] {
        core_.end_spell(who, kind, number);
    };
}

std::function<void()> fault_injector::jump_clock(nanoseconds) {
    const node& who = any_node();
    nanoseconds& error = clock_errors_[who.number()];
    const nanoseconds next = draw_either_way(core_.options().faults.clock_jump);
    all_.jump_clock(who, next - error);
    error = next;
    return {};
}

} // namespace phoenix::net::sim
