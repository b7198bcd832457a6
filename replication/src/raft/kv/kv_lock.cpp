#include "raft/kv/kv_lock.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/shielded.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>

#include "raft/group/hosted_group.hpp"
#include "raft/raft_component.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <exception>
#include <utility>

namespace phoenix::replication::raft {

namespace {

/// The pause after a request that has failed.
constexpr net::nanoseconds lock_retry_pause = std::chrono::milliseconds(20);
constexpr net::nanoseconds rejection_pause = std::chrono::milliseconds(500);
/// This is longer than an election, and than the default delay of a bootstrap.
constexpr net::nanoseconds claim_patience = std::chrono::seconds(10);

[[nodiscard]] std::string name_of_claim(const kv_lock::request& wanted) {
    return wanted.key ? fmt::format("the lock \"{}\"", *wanted.key) : "a lease";
}

} // namespace

kv::held_lock::held_lock(net::loop& owner, std::string key) noexcept
    : held_lease(owner), key_(std::move(key)) {}

bool kv::held_lease::is_valid() const noexcept {
    // loop::now() stands still during a turn, and so would miss a pause.
    return loop_.backend().now() < valid_until_;
}

kv_lock::kv_lock(kv& map, kv_machine& machine, const request& wanted)
    : map_(map), machine_(machine), group_(machine.feed().group()), loop_(group_.context().loop),
      wanted_(wanted), deadline_(net::later(loop_.now(), wanted.options.timeout)),
      held_(loop_, wanted.key.value_or("")), entry_(machine.feed().claimants.emplace(lease_id(), &changed_)),
      renewed_at_(loop_.now()) {}

kv_lock::~kv_lock() {
    machine_.feed().claimants.erase(entry_);
}

net::task<result<>> kv_lock::run(kv map, std::shared_ptr<kv_machine> machine, request wanted) {
    if (wanted.length < std::chrono::milliseconds(100) || wanted.length > std::chrono::hours(24)) {
        throw_error(errc::invalid_options,
                    fmt::format("taking {}: expected a lease of 100 ms to 24 h, found {} ms",
                                name_of_claim(wanted), wanted.length.count()));
    }
    result<> done;
    net::monotonic_time pause_end;
    {
        kv_lock lock(map, *machine, wanted);
        net::event_timer timer(lock.loop_, lock.changed_);
        timer.set(lock.deadline_);
        // A claim that was abandoned would block all others for the length of its lease.
        co_await net::shielded(lock.run_shielded(), lock.cancelled_);
        if (lock.cancelled_.is_set() && !lock.result_) {
            net::throw_error(net::errc::canceled, "holding a lock");
        }
        done = lock.result_     ? *lock.result_
               : lock.is_late() ? result<>::rejected(net::errc::timed_out, lock.describe_delay())
                                : result<>::rejected(errc::unavailable, lock.describe_stop());
        const net::monotonic_time now = lock.loop_.now();
        pause_end = std::clamp(lock.deadline_, now + std::chrono::milliseconds(1), now + rejection_pause);
    }
    if (done.outcome == outcome::rejected) {
        // An election repeats the call, and must not keep the loop busy or flood a log.
        co_await net::sleep_until(pause_end);
    }
    co_return done;
}

net::task<> kv_lock::run_shielded() {
    co_await net::when_any(try_until_done(), forward_cancellation(), warn_of_delay());
}

net::task<> kv_lock::forward_cancellation() {
    const auto cancelled = co_await net::as_result(cancelled_.wait());
    if (!cancelled) {
        co_return co_await net::detail::fail_with(net::detail::failure_of(cancelled));
    }
    changed_.set();
    co_await net::sleep_until(net::no_deadline);
}

net::task<> kv_lock::warn_of_delay() {
    // Other requests fail with the reason. A lock keeps trying, so its caller would never learn it.
    const auto asked_at = [this] {
        return entry_->first == lease_id() ? renewed_at_ : renewed_at_ + wanted_.length / 3;
    };
    do {
        const auto slept = co_await net::as_result(net::sleep_for(claim_patience));
        if (!slept) {
            co_return co_await net::detail::fail_with(net::detail::failure_of(slept));
        }
    } while (is_stopped() || loop_.now() < asked_at() + claim_patience);
    const std::string reason = group_.diagnose();
    loop_.log(net::log_level::warning, raft_component, "raft_lock_delayed",
              fmt::format("a {} is waiting for group {}: {}", wanted_.key ? "lock" : "lease", group_.name(),
                          reason),
              {{"group", group_.name()}, {"reason", reason}});
    co_await net::sleep_until(net::no_deadline);
}

net::task<> kv_lock::try_until_done() {
    while (!result_ && !is_stopped()) {
        co_await net::when_any(claim(), until_impatient());
        if (entry_->first == lease_id()) {
            continue;
        }
        std::exception_ptr failure;
        try {
            // The renewals go on until cancelled work has really ended.
            co_await net::when_any(wait_and_work(), keep_renewing());
        } catch (...) {
            failure = std::current_exception();
        }
        // If this fails, the lease runs out.
        co_await net::when_any(send(kv_action::revoke, default_timeout), until_impatient());
        set_lease(lease_id());
        if (failure) {
            std::rethrow_exception(failure);
        }
    }
}

net::task<result<kv::receipt>> kv_lock::send(kv_action action, net::nanoseconds timeout) {
    const kv_step step{action, static_cast<std::uint64_t>(entry_->first)};
    return await_kv_reply(&group_, map_.group().propose(encode_kv_command({step}), timeout));
}

net::task<> kv_lock::claim() {
    const kv_step step{wanted_.key ? kv_action::claim : kv_action::grant,
                       static_cast<std::uint64_t>(wanted_.length.count()), held_.key_, wanted_.holder};
    call_options options = wanted_.options;
    options.timeout = default_timeout;
    net::task<result<receipt>> proposal = map_.group().propose(encode_kv_command({step}), options);
    const net::monotonic_time proposed = loop_.now();
    // The outcome must be settled: a second claim would have to wait behind the first one, if that was applied.
    const result<kv::receipt> claimed =
        co_await await_kv_reply(&group_, std::move(proposal), net::nanoseconds::max());
    if (claimed) {
        set_lease(claimed.value.lease);
        extend(proposed);
    } else if (claimed.error == errc::limit_exceeded || claimed.error == errc::invalid_request) {
        claimed.throw_if_failed();
    } else {
        co_await net::sleep_for(lock_retry_pause);
    }
}

void kv_lock::set_lease(lease_id lease) noexcept {
    auto& claimants = machine_.feed().claimants;
    auto own = claimants.extract(entry_);
    own.key() = lease;
    entry_ = claimants.insert(std::move(own));
    renewed_at_ = loop_.now();
    has_ended_ = false;
    held_.lease_ = lease;
    held_.fencing_number_ = kv::absent;
}

void kv_lock::extend(net::monotonic_time proposed) noexcept {
    // The lease began when the leader appended the command. The reply may have taken any time, so only the time of the
    // proposal is known to be earlier.
    const net::nanoseconds length = wanted_.length;
    const net::nanoseconds certain =
        length / 100 * (100 - group_.context().options.group.clock_drift_percent);
    renewed_at_ = proposed;
    if (!has_ended_ && (!has_begun_ || held_.is_valid())) {
        held_.valid_until_ = proposed + certain - length / 10;
    }
    changed_.set();
}

net::task<> kv_lock::keep_renewing() {
    for (;;) {
        const auto slept = co_await net::as_result(net::sleep_until(renewed_at_ + wanted_.length / 3));
        if (!slept) {
            co_return co_await net::detail::fail_with(net::detail::failure_of(slept));
        }
        const net::monotonic_time proposed = loop_.now();
        const result<kv::receipt> renewed = co_await send(kv_action::renew, wanted_.length);
        if (renewed) {
            extend(proposed);
        } else if (renewed.error == errc::conflict) {
            has_ended_ = true;
            changed_.set();
            co_await net::sleep_until(net::no_deadline);
        } else {
            co_await net::sleep_for(lock_retry_pause);
        }
    }
}

bool kv_lock::check_claim() {
    // While a member replays its log, the state may be older than the lease, whose id is a revision.
    if (machine_.feed().check_ready() &&
        machine_.revision().value >= static_cast<std::uint64_t>(entry_->first)) {
        const std::optional<log_index> number = machine_.fencing_number(entry_->first);
        has_ended_ = has_ended_ || !number;
        held_.fencing_number_ = std::max(held_.fencing_number_, number.value_or(kv::absent));
    }
    if (has_ended_) {
        held_.valid_until_ = {};
    }
    return !has_ended_;
}

net::task<> kv_lock::wait_and_work() {
    net::event_timer timer(loop_, changed_);
    for (net::monotonic_time give_up_at = net::no_deadline;;) {
        if (is_stopped() || !check_claim() || loop_.now() >= give_up_at) {
            co_return;
        }
        if (held_.fencing_number_ != kv::absent) {
            // This node may learn of its turn when the lease has run out already, or is about to.
            if (loop_.backend().now() + wanted_.length / 4 < held_.valid_until_) {
                break;
            }
            // If its renewals are always too slow, it must not keep the lock from the others.
            give_up_at = std::min(give_up_at, loop_.now() + wanted_.length);
            timer.set(give_up_at);
        }
        changed_.reset();
        co_await changed_.wait();
    }
    has_begun_ = true;
    const auto first = co_await net::when_any(wanted_.work(held_), until_lost());
    if (first.index() == 0) {
        result_ = check_claim() && held_.is_valid()
                      ? result<>()
                      : result<>::unconfirmed(errc::interrupted, describe_loss());
    } else if (!cancelled_.is_set()) {
        result_ = is_stopped() ? result<>::unknown(errc::unavailable, describe_stop())
                               : result<>::unknown(errc::interrupted, describe_loss());
    }
}

net::task<> kv_lock::until_lost() {
    net::event_timer timer(loop_, changed_);
    while (!is_stopped() && check_claim() && held_.is_valid()) {
        timer.set(held_.valid_until_);
        changed_.reset();
        const auto woken = co_await net::as_result(changed_.wait());
        if (!woken) {
            co_return co_await net::detail::fail_with(net::detail::failure_of(woken));
        }
    }
}

net::task<> kv_lock::until_impatient() {
    while (!is_stopped()) {
        changed_.reset();
        const auto woken = co_await net::as_result(changed_.wait());
        if (!woken) {
            co_return co_await net::detail::fail_with(net::detail::failure_of(woken));
        }
    }
    if (group_.is_running()) {
        co_await net::sleep_for(2 * group_.election_timeout());
    }
}

bool kv_lock::is_late() const noexcept {
    return !has_begun_ && loop_.now() >= deadline_;
}

bool kv_lock::is_stopped() const noexcept {
    return cancelled_.is_set() || is_late() || has_left_group(group_);
}

std::string kv_lock::describe_delay() const {
    const kv_value* const shown = wanted_.key ? machine_.find(*wanted_.key) : nullptr;
    return fmt::format("timed out waiting for {}: {}", name_of_claim(wanted_),
                       shown != nullptr ? fmt::format("its last known holder is \"{}\"", shown->text)
                                        : group_.diagnose());
}

std::string kv_lock::describe_stop() const {
    return fmt::format("{} cannot be held here: {}", name_of_claim(wanted_),
                       !group_.failure().empty() ? group_.failure()
                       : group_.was_removed()    ? group_.diagnose()
                                                 : "this node is stopping");
}

std::string kv_lock::describe_loss() const {
    return fmt::format("{} was lost: {}", name_of_claim(wanted_),
                       !has_ended_   ? "it was not renewed in time"
                       : wanted_.key ? "its lease has ended, or its key was written"
                                     : "it has run out, or was revoked");
}

} // namespace phoenix::replication::raft
