// The signals of a simulated process; see driver::own_signals.
#pragma once

#include <phoenix/net/event.hpp>

#include "signal_inbox.hpp"

#include <bitset>

namespace phoenix::net::detail {

struct signal_source {
    signal_inbox inbox;
    event arrived;
    /// The signals for which until_signal() was called. All other signals have their default effect.
    std::bitset<signal_inbox::kinds> handled;
};

} // namespace phoenix::net::detail
