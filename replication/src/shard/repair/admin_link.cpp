#include "shard/repair/admin_link.hpp"

#include <phoenix/codec/detail/repair_messages.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>

#include <algorithm>
#include <chrono>
#include <limits>
#include <string>
#include <utility>

namespace phoenix::replication {

admin_link::admin_link(const repair_context& context, state_budget& states, link_id id,
                       std::shared_ptr<state_index> partial)
    : context_(context), states_(states), partial_(std::move(partial)),
      index_(partial_ != nullptr ? *partial_ : context.index), id_(id), bounds_(context.frames),
      answers_(index_), server_(context.objects, index_) {}

void admin_link::receive(const codec::received_frame& frame) {
    if (probe_ || answers_.is_busy()) {
        throw_error(errc::protocol_violation,
                    "expected an admin client to wait for an answer before the next request");
    }
    probe_ = frame.share();
    if (frame.kind() == codec::frame_kind::state_digest) {
        changes_ = context_.objects.changes();
        scope_.reset();
    }
}

net::monotonic_time admin_link::serve(net::monotonic_time now, protocol_output& out) {
    // The objects of a type that has left the index would look removed, and a client would erase its copies.
    if ((probe_ || answers_.is_busy()) && scope_ && *scope_ != index_.summary().scope) {
        throw_error(
            errc::unavailable,
            "expected the members to keep their types during a comparison, found a change: connect again");
    }
    if (auto request = std::exchange(probe_, std::nullopt)) {
        switch (request->kind()) {
        case codec::frame_kind::state_digest:
            out.send(id_, digest());
            scope_ = index_.summary().scope;
            break;
        case codec::frame_kind::merkle_request:
            answers_.begin(codec::decode<codec::merkle_request>(request->payload(), context_.frames));
            break;
        case codec::frame_kind::object_request:
            if (!states_.is_queued(id_) &&
                !server_.prepare(codec::decode<codec::object_request>(request->payload(), context_.frames))) {
                probe_ = std::move(request);
                return now;
            }
            if (!send_objects(*request, out)) {
                probe_ = std::move(request);
                return net::later(now, std::chrono::milliseconds(50));
            }
            objects_sent_ = now;
            break;
        default:
            throw_error(errc::protocol_violation, "expected only requests from an admin client, found " +
                                                      std::string(codec::to_string(request->kind())));
        }
    }
    if (server_.kept_state() != nullptr) {
        states_.check_progress(now - objects_sent_);
    }
    if (answers_.is_busy() && answers_.work()) {
        out.send(id_, codec::encode(answers_.finish(), bounds_));
    }
    return answers_.is_busy() ? now : net::no_deadline;
}

bool admin_link::send_objects(const codec::frame& request, protocol_output& out) {
    if (states_.is_queued(id_) && states_.next() != id_) {
        return false;
    }
    codec::frame answer =
        server_.answer(codec::decode<codec::object_request>(request.payload(), context_.frames), bounds_,
                       std::numeric_limits<std::uint64_t>::max());
    if (const auto state = server_.kept_state();
        state != nullptr && !states_.admit(id_, state, state->size())) {
        server_.drop_kept_state();
        return false;
    }
    states_.dequeue(id_);
    out.send(id_, std::move(answer));
    return true;
}

codec::frame admin_link::digest() const {
    const state_index::totals all = index_.summary();
    codec::state_digest made{context_.objects.wall_time(), all.scope, all.objects, all.root,
                             to_wire(context_.others.joined())};
    const std::size_t room = std::min<std::size_t>(bounds_.vector_entries_max, bounds_.frame_bytes_max / 32);
    // Clients count batches, and a summary has no count.
    std::erase_if(made.has, [](const auto& each) { return batch_vector::is_summary(each.number); });
    made.has.resize(std::min(made.has.size(), room));
    return codec::encode(made, bounds_);
}

} // namespace phoenix::replication
