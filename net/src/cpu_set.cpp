#include <phoenix/net/cpu_set.hpp>

#include "kernel/require_option.hpp"

#include <fmt/format.h>

namespace phoenix::net {

cpu_set cpu_set::of_this_thread() noexcept {
    cpu_set found;
    static_cast<void>(::sched_getaffinity(0, sizeof found.cpus_, &found.cpus_));
    return found;
}

cpu_set cpu_set::of(unsigned cpu) noexcept {
    cpu_set made;
    CPU_SET(cpu, &made.cpus_);
    return made;
}

bool cpu_set::apply() const noexcept {
    return ::sched_setaffinity(0, sizeof cpus_, &cpus_) == 0;
}

std::string cpu_set::to_string() const {
    std::string text;
    for (unsigned cpu = 0; cpu <= cpu_max; ++cpu) {
        if (!CPU_ISSET(cpu, &cpus_)) {
            continue;
        }
        const unsigned first = cpu;
        while (cpu < cpu_max && CPU_ISSET(cpu + 1, &cpus_)) {
            ++cpu;
        }
        text += (text.empty() ? "" : ",") + std::to_string(first);
        text += cpu > first ? fmt::format("-{}", cpu) : "";
    }
    return text;
}

cpu_pin::cpu_pin(std::optional<unsigned> cpu) {
    if (!cpu) {
        return;
    }
    before_ = cpu_set::of_this_thread();
    if (!cpu_set::of(*cpu).apply()) {
        detail::refuse_option("loop_options", "cpu", std::to_string(*cpu),
                              "a CPU that this process may use, such as one of " + before_->to_string());
    }
}

cpu_pin::~cpu_pin() {
    if (before_) {
        before_->apply();
    }
}

} // namespace phoenix::net
