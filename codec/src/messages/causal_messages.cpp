#include <phoenix/codec/detail/causal_messages.hpp>

#include "flat.hpp"

#include <fmt/format.h>

#include <causal_generated.h>

namespace phoenix::codec {

using namespace detail;

namespace {

void check_causal(const causal_report& message, const limits& bounds) {
    require_version_vector("causal_report.delivered", message.delivered, bounds);
    require_at_most("causal_report.neighbours", bounds.neighbours_max, message.neighbours.size());
    require_ascending("causal_report.neighbours", message.neighbours);
}

void check_causal(const causal_state& message, const limits& bounds) {
    require_version_vector("causal_state.covered", message.covered, bounds);
    require_at_most("causal_state.error", bounds.text_bytes_max, message.error.size());
    if (message.offset > message.total_bytes || message.data.size() > message.total_bytes - message.offset) {
        refuse("causal_state.data", fmt::format("a part within {} bytes", message.total_bytes),
               fmt::format("{} bytes at {}", message.data.size(), message.offset));
    }
    if (message.data.empty() && message.total_bytes > 0) {
        refuse("causal_state.data", "at least one byte", "none");
    }
}

} // namespace

frame encode(const causal_report& message, const limits& bounds) {
    check_causal(message, bounds);
    const std::span delivered(message.delivered);
    const std::span neighbours(message.neighbours);
    message_builder out(causal_report::kind, bounds, delivered.size_bytes() + neighbours.size_bytes());
    const auto flat_delivered = out.rows<wire::CausalEntry>(delivered);
    const auto flat_neighbours = out.column(neighbours);
    return out.finish(wire::CreateCausalReport(out.flat(), message.about.node, message.about.incarnation,
                                               message.serial, message.view, message.is_open, flat_delivered,
                                               flat_neighbours));
}

causal_report causal_report::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::CausalReport>(kind, payload, bounds);
    causal_report message{.about = {flat.node(), flat.incarnation()},
                          .serial = flat.serial(),
                          .view = flat.view(),
                          .is_open = flat.is_open(),
                          .delivered = owned(rows<vector_entry>("causal_report.delivered", flat.delivered())),
                          .neighbours = owned(column("causal_report.neighbours", flat.neighbours()))};
    check_causal(message, bounds);
    return message;
}

frame encode(const causal_operations& message, const limits& bounds) {
    std::vector<identity> origins;
    lists_writer<vector_entry> pasts;
    lists_writer<std::byte> payloads;
    std::size_t bytes = 0;
    for (const causal_operation& each : message.operations) {
        bytes += causal_operation::bytes(each.past.size(), each.payload.size());
        require_at_most("causal_operations in bytes", bounds.frame_bytes_max, bytes);
        require_version_vector("causal_operations.pasts", each.past);
        origins.push_back(each.origin);
        pasts.add(each.past);
        payloads.add(each.payload);
    }
    require_at_most("causal_operations.pasts", bounds.vector_entries_max, pasts.values.size());
    message_builder out(causal_operations::kind, bounds, bytes);
    const auto flat_origins = out.rows<wire::CausalOrigin>(origins);
    const auto flat_pasts = out.rows<wire::CausalEntry>(pasts.values);
    const auto flat_past_ends = out.column(pasts.ends);
    const auto flat_payload_ends = out.column(payloads.ends);
    const auto flat_payloads = out.column(payloads.values);
    return out.finish(wire::CreateCausalOperations(out.flat(), flat_origins, flat_past_ends, flat_pasts,
                                                   flat_payload_ends, flat_payloads, message.is_reply));
}

causal_operations causal_operations::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::CausalOperations>(kind, payload, bounds);
    const auto origins = rows<identity>("causal_operations.origins", flat.origins());
    const auto entries = rows<vector_entry>("causal_operations.pasts", flat.pasts());
    require_at_most("causal_operations.pasts", bounds.vector_entries_max, entries.size());
    const auto pasts = read_lists("causal_operations.past_ends", origins.size(), flat.past_ends(), entries);
    const auto payloads = read_lists("causal_operations.payload_ends", origins.size(), flat.payload_ends(),
                                     bytes(flat.payloads()));

    causal_operations message{.is_reply = flat.is_reply()};
    message.operations.reserve(origins.size());
    for (std::size_t row = 0; row < origins.size(); ++row) {
        require_version_vector("causal_operations.pasts", pasts[row]);
        message.operations.push_back({origins[row], owned(pasts[row]), owned(payloads[row])});
    }
    return message;
}

frame encode(const causal_fetch& message, const limits& bounds) {
    const std::span delivered(message.delivered);
    require_version_vector("causal_fetch.delivered", delivered, bounds);
    message_builder out(causal_fetch::kind, bounds, delivered.size_bytes());
    return out.finish(
        wire::CreateCausalFetch(out.flat(), out.rows<wire::CausalEntry>(delivered), message.state_offset));
}

causal_fetch causal_fetch::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::CausalFetch>(kind, payload, bounds);
    const auto delivered = rows<vector_entry>("causal_fetch.delivered", flat.delivered());
    require_version_vector("causal_fetch.delivered", delivered, bounds);
    return {owned(delivered), flat.state_offset()};
}

frame encode(const causal_state& message, const limits& bounds) {
    check_causal(message, bounds);
    const std::span covered(message.covered);
    message_builder out(causal_state::kind, bounds,
                        covered.size_bytes() + message.data.size() + message.error.size());
    const auto flat_covered = out.rows<wire::CausalEntry>(covered);
    const auto data = out.column(message.data);
    const auto error = out.text(message.error);
    return out.finish(
        wire::CreateCausalState(out.flat(), flat_covered, message.total_bytes, message.offset, data, error));
}

causal_state causal_state::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::CausalState>(kind, payload, bounds);
    causal_state message{.covered = owned(rows<vector_entry>("causal_state.covered", flat.covered())),
                         .total_bytes = flat.total_bytes(),
                         .offset = flat.offset(),
                         .data = owned(bytes(flat.data())),
                         .error = std::string(text(flat.error()))};
    check_causal(message, bounds);
    return message;
}

} // namespace phoenix::codec
