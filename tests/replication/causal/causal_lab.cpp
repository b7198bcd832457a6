#include "causal_lab.hpp"

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <stdexcept>

namespace phoenix::replication::testing {

namespace {

[[nodiscard]] protocol& protocol_of(const lab_process& process) noexcept {
    return process.service;
}

} // namespace

lab_process::lab_process(const crdt::replica_id& self, const std::vector<node_id>& configured,
                         const causal::causal_options& options, std::size_t frame_bytes_max,
                         causal::causal_service* other_service)
    : self(self), listed(self.node, configured), own_service_(*this, options, frame_bytes_max),
      service(other_service != nullptr ? *other_service : own_service_) {
    service.set_host([this] { wants_tick_ = true; });
    service.observe(this->self, *this);
}

std::error_code lab_process::say(std::string_view word, const crdt::version_vector& after) {
    const auto bytes = key_bytes_of(word);
    return service.publish({bytes.begin(), bytes.end()}, after).error;
}

void lab_process::deliver(const causal::operation& delivered) {
    const std::string word(key_text(delivered.payload));
    words_.push_back(word);
    heard += word + " ";
    if (on_word) {
        on_word(word);
    }
}

std::vector<std::byte> lab_process::save_state() const {
    return crdt::encode(words_);
}

void lab_process::merge_state(std::span<const std::byte> state, const crdt::version_vector& /*covered*/) {
    if (refuses_states) {
        throw std::runtime_error("no room");
    }
    for (const std::string& word : crdt::decode<std::vector<std::string>>(state)) {
        if (std::ranges::find(words_, word) == words_.end()) {
            words_.push_back(word);
            heard += "[" + word + "] ";
        }
    }
}

void lab_process::dropped(std::span<const std::byte> payload, const std::system_error& why) {
    lost.emplace(key_text(payload), why.code());
}

lab_process& causal_lab::start(node_id node, causal::causal_service* service) {
    const crdt::replica_id self{node, processes_.size() + 1};
    lab_process& made = processes_.emplace_back(self, configured_, options, frame_bytes_max, service);
    made.listed.merge({.node = node, .incarnation = self.incarnation});
    return made;
}

void causal_lab::connect(lab_process& one, lab_process& other) {
    const link_id link{++links_};
    for (const auto& [from, to] : {std::pair(&one, &other), std::pair(&other, &one)}) {
        wires_.push_back({from, to, link});
        const codec::member& row = from->listed.rows().at(from->self.node);
        to->listed.merge(row);
        protocol_of(*to).link_up(now_, link, {.replica = from->self, .capabilities = row});
        to->wants_tick_ = true;
    }
}

void causal_lab::link(lab_process& one, lab_process& other) {
    connect(one, other);
    run_for(std::chrono::seconds(1));
}

void causal_lab::isolate(lab_process& gone) {
    std::erase_if(wires_, [&](const wire& each) {
        const bool ends = each.from == &gone || each.to == &gone;
        if (ends) {
            protocol_of(*each.to).link_down(now_, each.link);
            each.to->wants_tick_ = true;
        }
        return ends;
    });
}

causal_lab::wire& causal_lab::between(const lab_process& from, const lab_process& to) {
    const auto found =
        std::ranges::find_if(wires_, [&](const wire& each) { return each.from == &from && each.to == &to; });
    BOOST_TEST_REQUIRE((found != wires_.end()));
    return *found;
}

std::string causal_lab::inject(const lab_process& from, lab_process& to, const codec::frame& frame) {
    try {
        protocol_of(to).receive(now_, between(from, to).link, frame);
        return "accepted";
    } catch (const std::system_error& e) {
        return e.what();
    }
}

bool causal_lab::step() {
    bool has_worked = false;
    for (wire& each : wires_) {
        if (each.is_held) {
            continue;
        }
        for (const auto& [node, row] : each.from->listed.rows()) {
            if (!each.holds_members && each.to->listed.merge(row)) {
                each.to->wants_tick_ = true;
            }
        }
        for (const codec::frame& frame : std::exchange(each.frames, {})) {
            if (each.holds_bulk && frame.on() == codec::lane::bulk) {
                each.frames.push_back(frame);
                continue;
            }
            protocol_of(*each.to).receive(now_, each.link, frame);
            each.to->wants_tick_ = true;
        }
    }
    for (lab_process& each : processes_) {
        if (!std::exchange(each.wants_tick_, false) && protocol_of(each).next_tick() > now_) {
            continue;
        }
        has_worked = true;
        protocol_output out;
        protocol_of(each).tick(now_, out);
        for (const protocol_output::outgoing& sent : out.frames) {
            wire& on = *std::ranges::find_if(
                wires_, [&](const wire& some) { return some.link == sent.link && some.from == &each; });
            BOOST_TEST_REQUIRE(sent.frame.payload().size() <= frame_bytes_max);
            on.frames.push_back(sent.frame);
            ++on.frames_sent;
        }
        for (const protocol_output::log_record& record : out.records) {
            each.said += record.text + "\n";
        }
    }
    return has_worked;
}

void causal_lab::run_for(net::nanoseconds time) {
    // The test may have changed a phase or a member list.
    for (lab_process& each : processes_) {
        each.wants_tick_ = true;
    }
    for (const net::monotonic_time end = now_ + time; now_ < end;) {
        for (int steps = 0; step(); ++steps) {
            BOOST_TEST_REQUIRE(steps < 1000, "the nodes never come to rest");
        }
        now_ = end;
        for (const lab_process& each : processes_) {
            now_ = std::min(now_, protocol_of(each).next_tick());
        }
    }
}

} // namespace phoenix::replication::testing
