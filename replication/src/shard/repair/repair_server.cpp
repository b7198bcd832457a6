#include "shard/repair/repair_server.hpp"

#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>

#include "shard/repair/difference_server.hpp"

#include <algorithm>
#include <chrono>
#include <functional>
#include <utility>

namespace phoenix::replication {

net::task<> repair_server::answer(call_id call, codec::merkle_request request) {
    const std::function<bool(const difference&)> accept = [this](const difference& found) {
        if (member_ == nullptr) {
            return true;
        }
        const bool counts = member_->count(found.key_hash);
        if (counts) {
            member_->record(found);
        }
        return counts;
    };
    co_await link_.until_hashed();
    const codec::merkle_reply reply =
        co_await compare_ranges(&link_.index(), &link_, std::move(request), accept);
    expect_same_scope();
    context_.calls.reply(call, reply);
}

net::task<> repair_server::answer(call_id call, codec::object_request request) {
    co_await link_.until_hashed();
    if (member_ == nullptr) {
        ++object_requests_;
        link_.notify();
        codec::object_copies reply = co_await answer_within_budget(request);
        expect_same_scope();
        context_.calls.reply(call, std::exchange(reply, {}));
        co_await expect_next_request();
        co_return;
    }
    const codec::object_copies reply = co_await objects_.answer(request);
    for (std::size_t row = 0; row < reply.copies.size(); ++row) {
        const codec::object_copy& copy = reply.copies[row];
        if (copy.type != 0 && reply.offset + copy.state.size() >= reply.total) {
            member_->record_sent(field_element(request.names[row]));
        }
    }
    context_.calls.reply(call, reply);
}

// --- Clients and admin clients.

net::task<> repair_server::describe() {
    if (std::exchange(owes_digest_, true)) {
        throw_error(errc::protocol_violation,
                    "expected an admin client to wait for an answer before the next request");
    }
    link_.cover_present_changes();
    return send_digest();
}

net::task<> repair_server::send_digest() {
    co_await link_.until_hashed();
    const state_index::totals all = link_.index().summary();
    codec::state_digest digest{context_.objects.wall_time(), all.scope, all.objects, all.root,
                               to_wire(context_.others.joined())};
    // Clients count batches, and a summary has no count.
    std::erase_if(digest.has, [](const auto& each) { return batch_vector::is_summary(each.number); });
    const codec::limits& bounds = context_.bounds;
    digest.has.resize(
        std::min<std::size_t>({digest.has.size(), bounds.vector_entries_max, bounds.frame_bytes_max / 32}));
    link_.send(digest);
    scope_ = all.scope;
    owes_digest_ = false;
}

void repair_server::expect_same_scope() const {
    // The objects of a type that has left the index would look removed, and a client would erase its copies.
    if (scope_ && *scope_ != link_.index().find_scope()) {
        throw_error(
            errc::unavailable,
            "expected the members to keep their types during a comparison, found a change: connect again");
    }
}

net::task<codec::object_copies> repair_server::answer_within_budget(const codec::object_request& request) {
    constexpr net::nanoseconds poll_interval = std::chrono::milliseconds(50);
    for (;;) {
        codec::object_copies reply = co_await objects_.answer(request);
        if (const auto state = objects_.kept_state();
            !state || states_.admit(link_.id(), state, state->size())) {
            states_.dequeue(link_.id());
            co_return reply;
        }
        reply = {};
        objects_.drop_kept_state();
        while (states_.next() != link_.id()) {
            co_await link_.pause(poll_interval);
        }
    }
}

net::task<> repair_server::expect_next_request() {
    constexpr net::nanoseconds poll_interval = std::chrono::seconds(1);
    const net::monotonic_time answered = context_.loop.now();
    const change_signal::condition has_asked = [this, before = object_requests_] {
        return object_requests_ != before;
    };
    while (objects_.kept_state() != nullptr && !has_asked()) {
        const net::monotonic_time now = context_.loop.now();
        states_.check_progress(now - answered);
        const net::monotonic_time next_check = net::later(now, poll_interval);
        co_await link_.until(has_asked, next_check);
    }
}

} // namespace phoenix::replication
