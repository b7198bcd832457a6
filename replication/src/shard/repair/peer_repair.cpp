#include "shard/repair/peer_repair.hpp"

#include <phoenix/config.hpp>

#include "shard/repair/difference_search.hpp"
#include "shard/repair/repair_methods.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <chrono>
#include <functional>
#include <set>
#include <utility>
#include <vector>

namespace phoenix::replication {

namespace {

/// Maximum rate at which this node requests objects from each peer.
constexpr double repair_bytes_per_second_max = 32.0 * 1024 * 1024;
/// Changes in flight look like differences. If at least this many changes are in flight, each round compares only a
/// part of the objects. The part is so small that it gets fewer than this many of the changes.
constexpr std::uint64_t unsettled_max = 20'000;
/// The smallest such part holds 1/1024 of the objects.
constexpr unsigned part_bits_max = 10;

} // namespace

net::task<> peer_repair::run() {
    // The roots differ, the peer has offered objects, or a vote has found a damaged copy.
    const change_signal::condition has_work = [this] {
        return search_.has_value() || fetcher_.has_wanted();
    };
    for (;;) {
        co_await link_.until(has_work);
        if (search_) {
            co_await search();
        }
        // A copy that was made before a removal would bring the removed data back once its tombstone is gone. So
        // garbage collection waits while this is true. A call that fails closes the link, and its reply is never joined.
        is_fetching_ = true;
        while (fetcher_.has_wanted()) {
            co_await fetch_and_offer();
        }
        is_fetching_ = false;
        context_.request_tick();
    }
}

net::task<> peer_repair::search() {
    const merkle_call ask = std::bind_front(&peer_repair::ask_for_hashes, this);
    const std::function<void(field_element)> found = [this](field_element key_hash) {
        if (comparison_.count(key_hash)) {
            fetcher_.add(key_hash.value(), object_fetcher::purpose::exchange);
        }
    };
    const planned_search planned = *search_;
    const search_options options{context_.bounds.frame_bytes_max, planned.part};
    const std::function<net::task<>()> pause =
        std::bind_front(&repair_link::pause, &link_, net::nanoseconds(0));
    co_await find_differences(&link_.index(), options, ask, found, pause);

    search_.reset();
    comparison_.end_search(planned.round, planned.part);
    link_.send(
        codec::merkle_end{planned.round, static_cast<std::uint8_t>(planned.part.bits), planned.part.prefix});
}

net::task<codec::merkle_reply> peer_repair::ask_for_hashes(const codec::merkle_request& request) {
    codec::merkle_reply reply = co_await link_.call<codec::merkle_reply>(merkle_method, request);
    if (reply.left_out > 0) {
        comparison_.record_left_out();
    }
    co_return reply;
}

net::task<> peer_repair::fetch_and_offer() {
    const objects_call ask = std::bind_front(&peer_repair::ask_for_objects, this);
    const std::vector<object_fetcher::outcome> fetched = co_await fetcher_.fetch_some(ask);
    std::vector<std::uint64_t> lacking;
    for (const object_fetcher::outcome& each : fetched) {
        comparison_.record_joined(each.found);
        context_.repaired += each.is_repaired ? 1 : 0;
        if (each.needs_offer) {
            lacking.push_back(each.found.key_hash.value());
        }
    }
    // The peer fetches them itself, since only its own requests hold up its garbage collection.
    std::ranges::sort(lacking);
    offer(lacking, {});
}

net::task<codec::object_copies> peer_repair::ask_for_objects(const codec::object_request& request) {
    if (const net::monotonic_time now = context_.loop.now(); now < next_request_) {
        co_await link_.pause(next_request_ - now);
    }
    PHOENIX_ASSERT(is_busy(), "no tombstone is freed while a copy can arrive", peer().node);
    codec::object_copies reply = co_await link_.call<codec::object_copies>(objects_method, request);
    std::size_t bytes = 0;
    for (const codec::object_copy& each : reply.copies) {
        bytes += each.key.size() + each.state.size();
    }
    const std::chrono::duration<double> rest(static_cast<double>(bytes) / repair_bytes_per_second_max);
    next_request_ = net::later(context_.loop.now(), std::chrono::duration_cast<net::nanoseconds>(rest));
    co_return reply;
}

// --- Rounds.

void peer_repair::begin_round(const codec::state_digest& ours) {
    comparison_.begin_round(ours.round);
    link_.send(ours);
    check_scope(ours.scope);
    compare_roots(ours);

    std::vector<std::uint64_t> key_hashes;
    std::vector<std::uint64_t> correct;
    for (const auto& [key_hash, value_hash] : std::exchange(replacements_, {})) {
        key_hashes.push_back(key_hash);
        correct.push_back(value_hash);
    }
    offer(key_hashes, correct);
}

void peer_repair::compare_roots(const codec::state_digest& ours) {
    if (!digest_ || digest_->round != ours.round || comparison_.round() != ours.round) {
        return;
    }
    if (digest_->scope != ours.scope) {
        comparison_.set_incomparable();
    } else if (digest_->root == ours.root) {
        comparison_.end_search(ours.round, {});
    } else if (!is_busy() && context_.objects.self().node < peer().node && link_.shared_watermark()) {
        search_ = planned_search{ours.round, next_part()};
        link_.notify();
    }
}

key_range peer_repair::next_part() {
    const std::uint64_t unsettled = context_.objects.changes() - link_.last_settled();
    const auto needed = static_cast<unsigned>(std::bit_width(unsettled / unsettled_max));
    return parts_.next(std::min(needed, part_bits_max));
}

void peer_repair::check_scope(std::uint64_t ours) {
    if (!digest_ || digest_->scope == ours) {
        incomparable_rounds_ = 0;
    } else if (++incomparable_rounds_ == 3) {
        context_.out.log(
            net::log_level::warning, "incomparable",
            fmt::format("objects are neither compared with node {} nor repaired: expected the same repair "
                        "method, secret and object types, found different ones: configure all nodes alike",
                        peer().node),
            {{"peer", peer().node}});
    }
}

// --- Offers.

void peer_repair::receive(const codec::object_offer& offer) {
    // With another scope, the names mean other things, and the peer's copy would be refused.
    if (offer.is_busy && (!digest_ || digest_->scope != link_.index().find_scope())) {
        return;
    }
    for (std::size_t row = 0; row < offer.names.size(); ++row) {
        if (offer.is_busy) {
            fetcher_.add(offer.names[row], object_fetcher::purpose::refresh);
        } else if (offer.correct.empty()) {
            fetcher_.add(offer.names[row], object_fetcher::purpose::receive);
        } else {
            fetcher_.add(offer.names[row], object_fetcher::purpose::replace, offer.correct[row]);
        }
    }
    link_.notify();
}

void peer_repair::fetch_replacement(field_element key_hash, field_element correct) {
    fetcher_.add(key_hash.value(), object_fetcher::purpose::replace, correct.value());
    link_.notify();
}

std::size_t peer_repair::offer_busy(std::size_t next) {
    // The peer collects no garbage while it fetches them, and each takes a second or more.
    constexpr std::size_t offered_max = 8;
    const std::set<std::size_t>& large = link_.index().large_collections();
    std::set<std::uint64_t> names;
    for (std::size_t left = large.size(); left > 0 && names.size() < offered_max; --left) {
        const auto found = large.lower_bound(next);
        next = found != large.end() ? *found : *large.begin();
        if (const field_element name = link_.index().key_hash(next++); !comparison_.is_settled(name)) {
            names.insert(name.value());
        }
    }
    if (!names.empty()) {
        link_.send(codec::object_offer{{names.begin(), names.end()}, {}, true});
    }
    return next;
}

void peer_repair::offer(std::span<const std::uint64_t> key_hashes, std::span<const std::uint64_t> correct) {
    const std::size_t most = context_.bounds.frame_bytes_max / 32;
    const auto part_of = [most](std::span<const std::uint64_t> all, std::size_t from) {
        const auto part = all.subspan(std::min(from, all.size()));
        return std::vector<std::uint64_t>(
            part.begin(), part.begin() + static_cast<std::ptrdiff_t>(std::min(most, part.size())));
    };
    for (std::size_t from = 0; from < key_hashes.size(); from += most) {
        link_.send(codec::object_offer{part_of(key_hashes, from), part_of(correct, from)});
    }
}

} // namespace phoenix::replication
