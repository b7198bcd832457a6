// Records events as text, for sets of strings and for plain values.
//
//   event_log log;
//   const subscription watching = guests.on_change(log.recorder());
//   BOOST_TEST(log.take() == "added +ann; expired -ann");
#pragma once

#include <phoenix/replication/events.hpp>

#include <array>
#include <sstream>
#include <string>
#include <utility>

namespace phoenix::replication::testing {

class event_log {
public:
    /// Returns a callback for on_change().
    [[nodiscard]] auto recorder(bool with_keys = false) {
        return [this, with_keys](const auto& /*value*/, const auto& event) {
            constexpr std::array kinds{"added", "changed", "removed", "expired"};
            text_ << (text_.view().empty() ? "" : "; ");
            if (with_keys) {
                text_ << event.key << ' ';
            }
            text_ << kinds[static_cast<std::size_t>(event.kind)];
            write(event);
        };
    }

    /// Returns the events since the last call.
    [[nodiscard]] std::string take() { return std::exchange(text_, {}).str(); }

private:
    void write(const crdt::set_diff<std::string>& changes) {
        for (const std::string& each : changes.added) {
            text_ << " +" << each;
        }
        for (const std::string& each : changes.removed) {
            text_ << " -" << each;
        }
    }

    template <class Value>
    void write(const crdt::value_diff<Value>& changes) {
        text_ << ' ' << changes.before << '>' << changes.after;
    }

    std::ostringstream text_;
};

} // namespace phoenix::replication::testing
