#include <peer/server/request_timer.hpp>

#include <peer/commands/command.hpp>

#include <chrono>
#include <utility>

namespace resp {

void request_durations::write_metrics(replication::telemetry::metric_writer& out) const {
    constexpr std::array names{"quick", "consensus", "forwarded", "spanning", "other"};
    static_assert(names.size() == std::tuple_size_v<decltype(histograms_)>);
    const replication::telemetry::histogram_scale scale{
        .bounds = {1e-6, 1e-5, 1e-4, 3e-4, 1e-3, 3e-3, 0.01, 0.03, 0.1, 0.3, 1, 10}, .divisor = 1e9};
    for (std::size_t index = 0; index < names.size(); ++index) {
        out.histogram("phoenix_resp_command_duration_seconds",
                      "Durations of commands. Quick commands in a pipeline are sampled.",
                      {{"class", names[index]}}, histograms_[index].snapshot(), scale);
    }
}

void request_timer::start() {
    block_.clear();
    if (what_->handler == run_exec && client_.block != nullptr) {
        block_ = slow_log::abridge(*client_.block);
    }
    began_ = share_.read_clock();
}

void request_timer::note(outcome::kind what) {
    using enum outcome::kind;
    outcome_ = what;
    if (what == wait || what == wait_durable || what == reach || what == login) {
        // These delays are intended. Besides, input that arrives during a wait invalidates the arguments.
        began_.reset();
    } else if (!began_ && what_ != nullptr && what != place) {
        // A placed key is as quick as an ordinary one if this peer has a copy. Otherwise, stop() starts the clock.
        start();
    }
}

void request_timer::stop(arguments request, std::size_t owed) {
    const net::monotonic_time now = share_.read_clock();
    const bool is_owed = owed > waiting_.size();
    const request_class kind = classify(is_owed);
    const net::monotonic_time began = began_.value_or(now);
    const auto abridge = [&] {
        return began_ && !block_.empty() ? std::move(block_) : slow_log::abridge(request);
    };
    if (is_owed) {
        waiting_.push_back({kind, began, abridge()});
    } else if (!client_.login.user->is_anonymous() && record(kind, now - began)) {
        // Strangers are left out, so that they cannot displace the entries of the log.
        log(abridge(), now - began);
    }
}

void request_timer::settle(std::size_t owed) {
    for (; waiting_.size() > owed; waiting_.pop_front()) {
        waiting_request& oldest = waiting_.front();
        if (const net::nanoseconds duration = share_.read_clock() - oldest.began;
            record(oldest.kind, duration)) {
            log(std::move(oldest.abridged), duration);
        }
    }
}

request_class request_timer::classify(bool is_owed) const noexcept {
    if (outcome_ == outcome::kind::place && is_owed) {
        return request_class::forwarded;
    }
    if (outcome_ == outcome::kind::span) {
        return request_class::spanning;
    }
    // A backup or a change of the voters says nothing about the latency of consensus keys.
    if (outcome_ == outcome::kind::agree && !what_->has(command_flag::admin)) {
        return request_class::consensus;
    }
    return units_ < time_share::timed_units ? request_class::quick : request_class::other;
}

bool request_timer::record(request_class kind, net::nanoseconds duration) noexcept {
    durations_.record(kind, duration);
    return log_.is_slow(std::chrono::floor<std::chrono::microseconds>(duration));
}

void request_timer::log(std::vector<std::string> abridged, net::nanoseconds duration) {
    log_.add({.time = std::chrono::floor<std::chrono::seconds>(loop_.wall_now().time_since_epoch()),
              .duration = std::chrono::floor<std::chrono::microseconds>(duration),
              .arguments = std::move(abridged),
              .client_address = client_.address,
              .client_name = client_.name});
}

} // namespace resp
