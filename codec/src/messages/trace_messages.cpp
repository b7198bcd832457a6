#include <phoenix/codec/detail/trace_messages.hpp>

#include "flat.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>

#include <trace_generated.h>

namespace phoenix::codec {

using namespace detail;

namespace {

void check_trace_id(std::string_view where, std::span<const std::byte> id, std::size_t size) {
    if (id.size() != size) {
        refuse(where, fmt::format("{} bytes", size), id.size());
    }
    if (std::ranges::all_of(id, [](std::byte each) { return each == std::byte{0}; })) {
        refuse(where, "an id other than zero", "zero");
    }
}

void check_trace(std::uint64_t number, std::span<const std::byte> trace_id,
                 std::span<const std::byte> parent_id, std::string_view state) {
    if (number == 0) {
        refuse("batch_trace.number", "at least 1", number);
    }
    check_trace_id("batch_trace.trace_id", trace_id, sizeof(batch_trace::trace_id));
    check_trace_id("batch_trace.parent_id", parent_id, sizeof(batch_trace::parent_id));
    require_at_most("batch_trace.state", batch_trace::state_bytes_max, state.size());
}

} // namespace

frame encode(const batch_trace& message, const limits& bounds) {
    check_trace(message.number, message.trace_id, message.parent_id, message.state);
    message_builder out(batch_trace::kind, bounds,
                        message.trace_id.size() + message.parent_id.size() + message.state.size());
    const auto trace_id = out.column(message.trace_id);
    const auto parent_id = out.column(message.parent_id);
    const auto state = out.text(message.state);
    return out.finish(wire::CreateBatchTrace(out.flat(), message.origin.node, message.origin.incarnation,
                                             message.number, trace_id, parent_id, message.flags, state));
}

batch_trace batch_trace::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::BatchTrace>(kind, payload, bounds);
    const auto trace_id = bytes(flat.trace_id());
    const auto parent_id = bytes(flat.parent_id());
    const std::string_view state = text(flat.state());
    check_trace(flat.number(), trace_id, parent_id, state);
    batch_trace message{{flat.node(), flat.incarnation()}, flat.number()};
    std::ranges::copy(trace_id, message.trace_id.begin());
    std::ranges::copy(parent_id, message.parent_id.begin());
    message.flags = flat.flags();
    message.state = state;
    return message;
}

} // namespace phoenix::codec
