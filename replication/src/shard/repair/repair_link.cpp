#include "shard/repair/repair_link.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/error.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <chrono>
#include <utility>

namespace phoenix::replication {

namespace {

/// Maximum rate at which this node requests objects from each peer.
constexpr double repair_bytes_per_second_max = 32.0 * 1024 * 1024;

/// A peer sends its next request only after the answer to the previous one, so few frames wait here.
constexpr std::size_t inbox_max = 16;
/// Maximum size of a frame with an answer. Larger frames would delay other frames for too long.
constexpr std::uint32_t answer_bytes = 128UL * 1024;
/// Changes in flight look like differences. If at least this many changes are in flight, each round compares only a
/// part of the objects. The part is so small that it gets fewer than this many of the changes.
constexpr std::uint64_t unsettled_max = 20'000;
/// The smallest such part holds 1/1024 of the objects.
constexpr unsigned part_bits_max = 10;
/// A round records at most this many differences, and contradictions are found only among these.
constexpr std::size_t recorded_max = 4096;

[[nodiscard]] codec::limits limits_of_answers(codec::limits bounds) noexcept {
    bounds.frame_bytes_max = std::min(bounds.frame_bytes_max, answer_bytes);
    return bounds;
}

} // namespace

repair_link::repair_link(const repair_context& context, link_id id, const link_peer& to)
    : context_(context), id_(id), bounds_(limits_of_answers(context.frames)), answers_(context.index),
      fetcher_(context.objects, context.index), server_(context.objects, context.index), seen_{to.replica} {}

void repair_link::receive(const codec::received_frame& frame) {
    if (inbox_.size() == inbox_max) {
        throw_error(errc::protocol_violation,
                    "repairing objects: expected an answer to one request before the next request");
    }
    inbox_.push_back(frame.share());
}

void repair_link::begin_round(const codec::state_digest& ours, protocol_output& out) {
    round_ = ours.round;
    covered_ = context_.index.covered();
    earlier_ = std::exchange(differing_, {});
    std::erase_if(earlier_, [&, sent = server_.take_sent()](const auto& each) {
        const bool was_exchanged = sent.contains(each.first) && joined_.contains(each.first);
        return !was_exchanged;
    });
    joined_.clear();
    unknown_.clear();
    has_left_out_ = false;
    compared_.reset();
    found_ = 0;
    out.send(id_, codec::encode(ours, bounds_));
    check_scope(ours.scope, out);
    compare(ours);
}

void repair_link::check_scope(std::uint64_t ours, protocol_output& out) {
    if (!digest_ || digest_->scope == ours) {
        incomparable_rounds_ = 0;
    } else if (++incomparable_rounds_ == 3) {
        out.log(
            net::log_level::warning, "incomparable",
            fmt::format("objects are neither compared with node {} nor repaired: expected the same repair "
                        "method, secret and object types, found different ones: configure all nodes alike",
                        peer().node),
            {{"peer", peer().node}});
    }
}

void repair_link::compare(const codec::state_digest& ours) {
    if (!digest_ || digest_->round != ours.round || round_ != ours.round) {
        return;
    }
    if (digest_->scope != ours.scope) {
        set_state(agreement::unknown);
    } else if (digest_->root == ours.root) {
        end_comparison({});
    } else if (!is_busy() && context_.objects.self().node < peer().node) {
        search_.emplace(context_.index, next_part());
        searched_round_ = round_;
    }
}

key_range repair_link::next_part() {
    const std::uint64_t unsettled = context_.objects.changes() - last_settled();
    const auto needed = static_cast<unsigned>(std::bit_width(unsettled / unsettled_max));
    return parts_.next(std::min(needed, part_bits_max));
}

void repair_link::end_comparison(const key_range& part) {
    compared_ = part;
    set_state(found_ == 0 ? agreement::equal : agreement::different);
}

void repair_link::set_state(agreement state) {
    if (seen_.state != state) {
        seen_.state = state;
        seen_.since_us = round_;
    }
    seen_.differing_objects = state == agreement::different ? found_ : 0;
}

std::optional<field_element> repair_link::value_hash_of(field_element key_hash) const {
    const bool has_all = differing_.size() < recorded_max && unknown_.size() < recorded_max;
    if (!compared_ || !compared_->contains(tree_key(key_hash)) || is_busy() || !has_all ||
        unknown_.contains(key_hash)) {
        return std::nullopt;
    }
    if (const auto found = differing_.find(key_hash); found != differing_.end()) {
        return found->second.theirs;
    }
    if (has_left_out_) {
        return std::nullopt;
    }
    // The comparison found this object equal on both nodes. If the local copy has not changed since then, the index
    // still has the state that was compared.
    const std::optional<std::size_t> index = context_.index.find(key_hash);
    return index && context_.index.changed(*index) <= covered_
               ? std::optional(context_.index.value_hash(*index))
               : std::nullopt;
}

repair_link::differences repair_link::contradictions() const {
    differences found;
    if (is_busy()) {
        return found;
    }
    for (const auto& [key_hash, copies] : differing_) {
        const auto before = earlier_.find(key_hash);
        if (before != earlier_.end() && before->second == copies) {
            found.emplace(key_hash, copies);
        }
    }
    return found;
}

std::uint64_t repair_link::last_settled() const noexcept {
    return context_.others.last_change_at(peer());
}

bool repair_link::is_settled(field_element key_hash) const {
    const std::optional<std::size_t> index = context_.index.find(key_hash);
    if (!index) {
        // This node lacks the object, so only the peer can tell whether a change to it is still in flight.
        return true;
    }
    const std::uint64_t changed = context_.index.changed(*index);
    return changed <= last_settled() && context_.objects.at(*index).changed() == changed;
}

void repair_link::record(const difference& found) {
    if (differing_.size() < recorded_max) {
        differing_.insert_or_assign(found.key_hash,
                                    two_copies{context_.index.value_hash_of(found.key_hash), found.theirs});
    }
}

void repair_link::record_unknown(field_element key_hash) {
    if (unknown_.size() < recorded_max) {
        unknown_.insert(key_hash);
    }
}

net::monotonic_time repair_link::serve(net::monotonic_time now, protocol_output& out) {
    net::monotonic_time due = net::no_deadline;
    if (!inbox_.empty()) {
        const codec::frame next = std::move(inbox_.front());
        inbox_.pop_front();
        handle(now, next, out);
        due = inbox_.empty() ? due : now;
    }
    if (requested_) {
        due = std::min(due, answer_request(now, out));
    }
    if (answers_.is_busy() && answers_.work()) {
        finish_answer(out);
    }
    continue_search(out);
    if (!replacements_.empty()) {
        std::vector<std::uint64_t> key_hashes;
        std::vector<std::uint64_t> correct;
        for (const auto& [key_hash, value_hash] : std::exchange(replacements_, {})) {
            key_hashes.push_back(key_hash);
            correct.push_back(value_hash);
        }
        offer(key_hashes, correct, out);
    }
    if (fetcher_.has_slices()) {
        record_copies(fetcher_.join_slice(), out);
        due = now;
    } else if (next_request_ > now) {
        due = std::min(due, next_request_);
    } else if (!fetcher_.prepare()) {
        due = now;
    } else if (const auto request = fetcher_.ask(bounds_, last_settled())) {
        out.send(id_, codec::encode(*request, bounds_));
    }
    return answers_.is_busy() ? now : due;
}

net::monotonic_time repair_link::answer_request(net::monotonic_time now, protocol_output& out) {
    if (!server_.prepare(*requested_)) {
        return now;
    }
    if (const auto due = server_.prepare_slices(*requested_, last_settled(), now)) {
        return *due;
    }
    out.send(id_, server_.answer(*std::exchange(requested_, std::nullopt), bounds_, last_settled()));
    return net::no_deadline;
}

std::size_t repair_link::offer_busy(std::size_t next, protocol_output& out) {
    // The peer collects no garbage while it fetches them, and each takes a second or more.
    constexpr std::size_t offered_max = 8;
    const std::set<std::size_t>& large = context_.index.large_collections();
    std::set<std::uint64_t> names;
    for (std::size_t left = large.size(); left > 0 && names.size() < offered_max; --left) {
        const auto found = large.lower_bound(next);
        next = found != large.end() ? *found : *large.begin();
        if (const field_element name = context_.index.key_hash(next++); !is_settled(name)) {
            names.insert(name.value());
        }
    }
    if (!names.empty()) {
        out.send(id_, codec::encode(codec::object_offer{{names.begin(), names.end()}, {}, true}, bounds_));
    }
    return next;
}

void repair_link::finish_answer(protocol_output& out) {
    std::vector<difference>& found = answers_.found();
    const std::size_t all = found.size();
    std::erase_if(found, [&](const difference& each) {
        const bool is_real = is_settled(each.key_hash);
        if (is_real) {
            record(each);
        } else {
            record_unknown(each.key_hash);
        }
        return !is_real;
    });
    found_ += found.size();
    codec::merkle_reply answer = answers_.finish();
    answer.left_out = static_cast<std::uint32_t>(all - found.size());
    out.send(id_, codec::encode(answer, bounds_));
}

void repair_link::continue_search(protocol_output& out) {
    if (!search_ || search_->is_waiting()) {
        return;
    }
    if (const auto request = search_->ask(bounds_)) {
        out.send(id_, codec::encode(*request, bounds_));
        return;
    }
    // The search is over. A last request tells the peer which part of the objects was compared.
    const key_range part = search_->part();
    const codec::merkle_request end{
        searched_round_, codec::merkle_query::end, static_cast<std::uint8_t>(part.bits), {part.prefix}};
    out.send(id_, codec::encode(end, bounds_));
    search_.reset();
    if (searched_round_ == round_) {
        end_comparison(part);
    }
}

void repair_link::handle(net::monotonic_time now, const codec::frame& frame, protocol_output& out) {
    const auto payload = frame.payload();
    switch (frame.kind()) {
    case codec::frame_kind::merkle_request:
        take_probe(codec::decode<codec::merkle_request>(payload, context_.frames));
        break;
    case codec::frame_kind::merkle_reply:
        if (search_) {
            const auto answer = codec::decode<codec::merkle_reply>(payload, context_.frames);
            has_left_out_ = has_left_out_ || answer.left_out > 0;
            for (const std::uint64_t key_hash : search_->take(answer)) {
                if (is_settled(field_element(key_hash))) {
                    fetcher_.add(key_hash, object_fetcher::purpose::exchange);
                    ++found_;
                } else {
                    record_unknown(field_element(key_hash));
                }
            }
        }
        break;
    case codec::frame_kind::object_request:
        requested_ = codec::decode<codec::object_request>(payload, context_.frames);
        break;
    case codec::frame_kind::object_copies:
        take_copies(now, frame, out);
        break;
    default:
        PHOENIX_ASSERT(frame.kind() == codec::frame_kind::object_offer, "the kind belongs to repairs",
                       frame.kind());
        const auto offer = codec::decode<codec::object_offer>(payload, context_.frames);
        for (std::size_t row = 0; row < offer.names.size(); ++row) {
            if (offer.is_busy) {
                // With another scope, the names mean other things, and the peer's copy would be refused.
                if (digest_ && digest_->scope == context_.index.summary().scope) {
                    fetcher_.add(offer.names[row], object_fetcher::purpose::refresh);
                }
            } else if (offer.correct.empty()) {
                fetcher_.add(offer.names[row], object_fetcher::purpose::receive);
            } else {
                fetcher_.add(offer.names[row], object_fetcher::purpose::replace, offer.correct[row]);
            }
        }
    }
}

void repair_link::take_probe(codec::merkle_request request) {
    if (request.query == codec::merkle_query::end) {
        if (request.request == round_) {
            end_comparison({request.bits, request.prefixes.front()});
        }
    } else {
        answers_.begin(std::move(request));
    }
}

void repair_link::take_copies(net::monotonic_time now, const codec::frame& frame, protocol_output& out) {
    const std::vector<difference> joined =
        fetcher_.take(codec::decode<codec::object_copies>(frame.payload(), context_.frames));
    const std::chrono::duration<double> pause(static_cast<double>(frame.payload().size()) /
                                              repair_bytes_per_second_max);
    next_request_ =
        net::later(std::max(now, next_request_), std::chrono::duration_cast<net::nanoseconds>(pause));
    record_copies(joined, out);
}

void repair_link::record_copies(const std::vector<difference>& joined, protocol_output& out) {
    for (const difference& each : joined) {
        if (each.theirs != field_element()) {
            record(each);
            joined_.insert(each.key_hash);
        } else {
            // The peer may have left out its copy because of changes in flight.
            record_unknown(each.key_hash);
        }
    }
    offer(fetcher_.take_offers(), {}, out);
}

void repair_link::offer(std::span<const std::uint64_t> key_hashes, std::span<const std::uint64_t> correct,
                        protocol_output& out) {
    const std::size_t most = bounds_.frame_bytes_max / 32;
    const auto part_of = [most](std::span<const std::uint64_t> all, std::size_t from) {
        const auto part = all.subspan(std::min(from, all.size()));
        return std::vector<std::uint64_t>(
            part.begin(), part.begin() + static_cast<std::ptrdiff_t>(std::min(most, part.size())));
    };
    for (std::size_t from = 0; from < key_hashes.size(); from += most) {
        out.send(id_, codec::encode(codec::object_offer{part_of(key_hashes, from), part_of(correct, from)},
                                    bounds_));
    }
}

} // namespace phoenix::replication
