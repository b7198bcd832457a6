#include <phoenix/codec/causal_messages.hpp>

#include <phoenix/codec/detail/flat.hpp>

#include <fmt/format.h>

#include <string_view>

#include <causal_generated.h>

namespace phoenix::codec {

namespace {

template <class Element>
[[nodiscard]] std::vector<Element> copied_rows(std::span<const Element> elements) {
    return {elements.begin(), elements.end()};
}

void check_causal_vector(std::string_view where, std::span<const vector_entry> entries,
                         const limits& bounds) {
    detail::require_at_most(where, bounds.vector_entries_max, entries.size());
    detail::require_version_vector(where, entries);
}

void check_causal(const causal_report& message, const limits& bounds) {
    check_causal_vector("causal_report.delivered", message.delivered, bounds);
    detail::require_at_most("causal_report.neighbours", bounds.neighbours_max, message.neighbours.size());
    detail::require_ascending("causal_report.neighbours", message.neighbours);
}

void check_causal(const causal_state& message, const limits& bounds) {
    check_causal_vector("causal_state.covered", message.covered, bounds);
    detail::require_at_most("causal_state.error", bounds.text_bytes_max, message.error.size());
    if (message.offset > message.total_bytes || message.data.size() > message.total_bytes - message.offset) {
        detail::refuse("causal_state.data", fmt::format("a part within {} bytes", message.total_bytes),
                       fmt::format("{} bytes at {}", message.data.size(), message.offset));
    }
    if (message.data.empty() && message.total_bytes > 0) {
        detail::refuse("causal_state.data", "at least one byte", "none");
    }
}

} // namespace

frame encode(const causal_report& message, const limits& bounds) {
    check_causal(message, bounds);
    const std::span delivered(message.delivered);
    const std::span neighbours(message.neighbours);
    detail::message_builder out(causal_report::kind, bounds,
                                delivered.size_bytes() + neighbours.size_bytes());
    const auto flat_delivered = out.rows<wire::CausalEntry>(delivered);
    const auto flat_neighbours = out.column(neighbours);
    return out.finish(wire::CreateCausalReport(out.flat(), message.about.node, message.about.incarnation,
                                               message.serial, message.view, message.is_open, flat_delivered,
                                               flat_neighbours));
}

template <>
causal_report decode<causal_report>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = detail::verified<wire::CausalReport>(causal_report::kind, payload, bounds);
    causal_report message{
        .about = {flat.node(), flat.incarnation()},
        .serial = flat.serial(),
        .view = flat.view(),
        .is_open = flat.is_open(),
        .delivered = copied_rows(detail::rows<vector_entry>("causal_report.delivered", flat.delivered())),
        .neighbours = copied_rows(detail::column("causal_report.neighbours", flat.neighbours()))};
    check_causal(message, bounds);
    return message;
}

frame encode(const causal_operations& message, const limits& bounds) {
    std::vector<identity> origins;
    std::vector<std::uint32_t> past_ends;
    std::vector<vector_entry> pasts;
    std::vector<std::uint32_t> payload_ends;
    std::vector<std::byte> payloads;
    std::size_t bytes = 0;
    for (const causal_operation& each : message.operations) {
        bytes += causal_operation::bytes(each.past.size(), each.payload.size());
        detail::require_at_most("causal_operations in bytes", bounds.frame_bytes_max, bytes);
        detail::require_version_vector("causal_operations.pasts", each.past);
        origins.push_back(each.origin);
        pasts.insert(pasts.end(), each.past.begin(), each.past.end());
        past_ends.push_back(static_cast<std::uint32_t>(pasts.size()));
        payloads.insert(payloads.end(), each.payload.begin(), each.payload.end());
        payload_ends.push_back(static_cast<std::uint32_t>(payloads.size()));
    }
    detail::require_at_most("causal_operations.pasts", bounds.vector_entries_max, pasts.size());
    detail::message_builder out(causal_operations::kind, bounds, bytes);
    const auto flat_origins = out.rows<wire::CausalOrigin, identity>(origins);
    const auto flat_pasts = out.rows<wire::CausalEntry, vector_entry>(pasts);
    const auto flat_past_ends = out.column<std::uint32_t>(past_ends);
    const auto flat_payload_ends = out.column<std::uint32_t>(payload_ends);
    const auto flat_payloads = out.column(std::span<const std::byte>(payloads));
    return out.finish(wire::CreateCausalOperations(out.flat(), flat_origins, flat_past_ends, flat_pasts,
                                                   flat_payload_ends, flat_payloads, message.is_reply));
}

template <>
causal_operations decode<causal_operations>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = detail::verified<wire::CausalOperations>(causal_operations::kind, payload, bounds);
    const auto origins = detail::rows<identity>("causal_operations.origins", flat.origins());
    const auto past_ends = detail::column("causal_operations.past_ends", flat.past_ends());
    const auto pasts = detail::rows<vector_entry>("causal_operations.pasts", flat.pasts());
    const auto payload_ends = detail::column("causal_operations.payload_ends", flat.payload_ends());
    const auto payloads = detail::bytes(flat.payloads());
    detail::require_at_most("causal_operations.pasts", bounds.vector_entries_max, pasts.size());
    detail::require_rows("causal_operations.past_ends", origins.size(), past_ends.size());
    detail::require_rows("causal_operations.payload_ends", origins.size(), payload_ends.size());
    detail::require_ends("causal_operations.past_ends", past_ends, pasts.size());
    detail::require_ends("causal_operations.payload_ends", payload_ends, payloads.size());

    causal_operations message{.is_reply = flat.is_reply()};
    message.operations.reserve(origins.size());
    for (std::size_t row = 0; row < origins.size(); ++row) {
        const auto past = pasts.first(past_ends[row]).subspan(row > 0 ? past_ends[row - 1] : 0);
        const auto bytes = payloads.first(payload_ends[row]).subspan(row > 0 ? payload_ends[row - 1] : 0);
        detail::require_version_vector("causal_operations.pasts", past);
        message.operations.push_back({origins[row], copied_rows(past), copied_rows(bytes)});
    }
    return message;
}

frame encode(const causal_fetch& message, const limits& bounds) {
    const std::span delivered(message.delivered);
    check_causal_vector("causal_fetch.delivered", delivered, bounds);
    detail::message_builder out(causal_fetch::kind, bounds, delivered.size_bytes());
    const auto flat_delivered = out.rows<wire::CausalEntry>(delivered);
    return out.finish(wire::CreateCausalFetch(out.flat(), flat_delivered, message.state_offset));
}

template <>
causal_fetch decode<causal_fetch>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = detail::verified<wire::CausalFetch>(causal_fetch::kind, payload, bounds);
    const auto delivered = detail::rows<vector_entry>("causal_fetch.delivered", flat.delivered());
    check_causal_vector("causal_fetch.delivered", delivered, bounds);
    return {copied_rows(delivered), flat.state_offset()};
}

frame encode(const causal_state& message, const limits& bounds) {
    check_causal(message, bounds);
    const std::span covered(message.covered);
    detail::message_builder out(causal_state::kind, bounds,
                                covered.size_bytes() + message.data.size() + message.error.size());
    const auto flat_covered = out.rows<wire::CausalEntry>(covered);
    const auto data = out.column(std::span(message.data));
    const auto error = out.text(message.error);
    return out.finish(
        wire::CreateCausalState(out.flat(), flat_covered, message.total_bytes, message.offset, data, error));
}

template <>
causal_state decode<causal_state>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = detail::verified<wire::CausalState>(causal_state::kind, payload, bounds);
    causal_state message{.covered =
                             copied_rows(detail::rows<vector_entry>("causal_state.covered", flat.covered())),
                         .total_bytes = flat.total_bytes(),
                         .offset = flat.offset(),
                         .data = copied_rows(detail::bytes(flat.data())),
                         .error = std::string(detail::text(flat.error()))};
    check_causal(message, bounds);
    return message;
}

} // namespace phoenix::codec
