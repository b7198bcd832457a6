#include "transport/compression_choice.hpp"

#include <phoenix/codec/detail/compressor.hpp>
#include <phoenix/config.hpp>

#include <algorithm>

namespace phoenix::replication {

namespace {

/// A method is tried only if compressing a sample predicts at least this speedup.
constexpr double promised_gain = 1.25;
/// A method stays in use only if its trial shows at least this speedup.
constexpr double proven_gain = 1.05;

/// The network is the bottleneck if the connection uses at least this fraction of the network's speed.
constexpr double full_use = 0.8;

/// Number of successive intervals in which the network must be the bottleneck before a method is tried. A single slow
/// interval can have another cause, such as a busy peer.
constexpr int intervals_to_try = 2;

/// Compression ends when the uncompressed data would use less than this fraction of the network's speed.
constexpr double low_use = 0.5;

constexpr net::nanoseconds trial_time = std::chrono::milliseconds(20);
constexpr net::nanoseconds proven_interval = std::chrono::milliseconds(100);

/// A link counts as idle if observe() was not called for this long.
constexpr net::nanoseconds idle_time = std::chrono::milliseconds(250);

/// Only a saturated network reveals its speed. If compressed frames have not saturated the network for this long,
/// compression ends, so that the speed can be measured again with uncompressed frames.
constexpr net::nanoseconds speed_lifetime = std::chrono::seconds(2);

constexpr net::nanoseconds first_rest = std::chrono::milliseconds(250);
constexpr net::nanoseconds longest_rest = std::chrono::seconds(30);

[[nodiscard]] double seconds_of(net::nanoseconds time) noexcept {
    return std::chrono::duration<double>(time).count();
}

} // namespace

codec::compression forced_method(link_compression chosen) noexcept {
    return static_cast<codec::compression>(static_cast<int>(chosen) -
                                           static_cast<int>(link_compression::none));
}

compression_choice::compression_choice(link_compression chosen_method, std::uint32_t methods,
                                       std::uint32_t window_bytes)
    : window_bytes_(window_bytes) {
    const auto is_common = [methods](codec::compression method) {
        return (methods >> static_cast<unsigned>(method) & 1) != 0;
    };
    if (chosen_method == link_compression::automatic) {
        for (const auto each :
             {codec::compression::zstd, codec::compression::lz4, codec::compression::zlib}) {
            if (is_common(each)) {
                methods_.push_back({.method = each});
            }
        }
    } else if (chosen_method != link_compression::none) {
        const codec::compression forced = forced_method(chosen_method);
        method_ = is_common(forced) ? forced : codec::compression::none;
    }
}

void compression_choice::observe(net::monotonic_time now, std::uint64_t raw_bytes,
                                 const transport_progress& progress) {
    const mark before = begun_;
    const net::nanoseconds passed = now - before.at;
    if ((stage_ == stage::trial && passed < trial_time) ||
        (stage_ == stage::proven && passed < proven_interval)) {
        return;
    }
    begun_ = {now, raw_bytes, progress};
    // On a very slow network, a single write can take longer than idle_time.
    if (passed > idle_time && !had_to_wait_since(before)) {
        stop_compressing();
        return;
    }
    update_network_speed(before);
    if (stage_ == stage::plain) {
        const auto can_be_tried = [now](const candidate& each) {
            return each.rests_until <= now;
        };
        wants_sample_ = full_intervals_ >= intervals_to_try && std::ranges::any_of(methods_, can_be_tried);
    } else if (stage_ == stage::draining) {
        const bool has_drained = progress.delivered_bytes >= chosen_.progress.written_bytes;
        stage_ = has_drained ? stage::trial : stage::draining;
    } else if (progress.written_bytes > chosen_.progress.written_bytes) {
        const auto raw = static_cast<double>(raw_bytes - chosen_.raw_bytes);
        const auto packed = static_cast<double>(progress.written_bytes - chosen_.progress.written_bytes);
        const auto delivered =
            static_cast<double>(progress.delivered_bytes - before.progress.delivered_bytes);
        judge_method(delivered / seconds_of(passed) * raw / packed);
    }
}

bool compression_choice::had_to_wait_since(const mark& before) const noexcept {
    const transport_progress& then = before.progress;
    const transport_progress& now = begun_.progress;
    return (then.waiting_bytes > 0 && now.waiting_bytes > 0) ||
           now.write_time - then.write_time > (begun_.at - before.at) / 2;
}

void compression_choice::update_network_speed(const mark& before) {
    const transport_progress& then = before.progress;
    const transport_progress& now = begun_.progress;
    const net::nanoseconds passed = begun_.at - before.at;
    const double speed = static_cast<double>(now.delivered_bytes - then.delivered_bytes) / seconds_of(passed);
    const double possible = now.bytes_a_second > 0 ? static_cast<double>(now.bytes_a_second) : speed;
    const bool is_held_up_by_peer = now.held_up_by_peer - then.held_up_by_peer > passed / 2;
    if (had_to_wait_since(before) && !is_held_up_by_peer && speed > 0 && speed >= full_use * possible) {
        network_speed_ = possible;
        network_was_full_ = begun_.at;
        ++full_intervals_;
    } else {
        full_intervals_ = 0;
    }
}

void compression_choice::judge_method(double raw_speed) {
    if (stage_ == stage::proven) {
        const bool is_outdated = begun_.at - network_was_full_ > speed_lifetime;
        if (is_outdated || raw_speed < low_use * network_speed_) {
            stop_compressing();
        }
        return;
    }
    candidate& tried = current();
    if (raw_speed >= proven_gain * network_speed_) {
        stage_ = stage::proven;
        tried.rest = net::nanoseconds(0);
        return;
    }
    tried.rest = std::clamp(2 * tried.rest, first_rest, longest_rest);
    // The other methods would probably fail for the same reason, so they are not tried for a while either.
    for (candidate& each : methods_) {
        each.rests_until =
            std::max(each.rests_until, begun_.at + (&each == &tried ? tried.rest : first_rest));
    }
    stop_compressing();
}

void compression_choice::try_methods(std::span<const std::byte> sample,
                                     const std::function<net::monotonic_time()>& read_time) {
    PHOENIX_ASSERT(stage_ == stage::plain, "methods are compared while none is in use", stage_);
    wants_sample_ = false;
    // Only the second half is measured. The first half warms up the compressor, which starts out slower and weaker.
    const auto first = sample.first(sample.size() / 2);
    const auto second = sample.subspan(first.size());
    std::vector<std::byte> out(codec::compressed_bytes_max(second.size()));
    double best = static_cast<double>(second.size()) / network_speed_ / promised_gain;
    for (const candidate& each : methods_) {
        if (each.rests_until > begun_.at) {
            continue;
        }
        const auto with = codec::make_compressor(each.method, window_bytes_);
        static_cast<void>(with->compress(first, out));
        const net::monotonic_time begun = read_time();
        const auto packed = static_cast<double>(with->compress(second, out));
        const double seconds = seconds_of(read_time() - begun) + packed / network_speed_;
        if (seconds < best) {
            best = seconds;
            method_ = each.method;
        }
    }
    if (method_ != codec::compression::none) {
        stage_ = stage::draining;
        chosen_ = begun_;
    }
}

void compression_choice::stop_compressing() noexcept {
    method_ = codec::compression::none;
    stage_ = stage::plain;
    wants_sample_ = false;
}

compression_choice::candidate& compression_choice::current() noexcept {
    return *std::ranges::find(methods_, method_, &candidate::method);
}

} // namespace phoenix::replication
