// A W3C trace context: the values of the headers `traceparent` and `tracestate`.
//
//   const std::optional<trace_context> context = trace_context::parse(
//       "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", "congo=t61rcWkgMzE");
//   if (context)
//       self.traced(*context, [&] { hits.update(...); });       // `self` is a node; see docs/guides/tracing.md
//
// Follows Trace Context Level 2 (https://www.w3.org/TR/trace-context-2/). Level 2 accepts all headers of Level 1, and
// adds the flag `random` and a few more forms of keys.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

namespace phoenix::replication {

/// An immutable value that is always valid.
class trace_context {
public:
    using trace_id_bytes = std::array<std::byte, 16>;
    using parent_id_bytes = std::array<std::byte, 8>;

    /// The caller may be recording this trace.
    static constexpr std::uint8_t sampled = 1;
    /// The last seven bytes of the trace id are random.
    static constexpr std::uint8_t random = 2;

    /// Clears unknown flags. An invalid `tracestate` is dropped as a whole. Otherwise, whitespace, empty members and
    /// repeated keys are removed. If the rest exceeds 512 bytes, whole members are removed, starting with those over
    /// 128 bytes. Throws errc::invalid_options if an id is all zeros.
    trace_context(const trace_id_bytes& trace_id, const parent_id_bytes& parent_id,
                  std::uint8_t flags = sampled, std::string_view tracestate = {});

    /// Returns nothing if `traceparent` is invalid; the caller should then start a new trace. Later versions are read
    /// as version 00. If a request has several `tracestate` headers, join them with commas first.
    [[nodiscard]] static std::optional<trace_context> parse(std::string_view traceparent,
                                                            std::string_view tracestate = {});

    [[nodiscard]] const trace_id_bytes& trace_id() const noexcept { return trace_id_; }

    /// The id of the caller's span.
    [[nodiscard]] const parent_id_bytes& parent_id() const noexcept { return parent_id_; }

    [[nodiscard]] std::uint8_t flags() const noexcept { return flags_; }

    [[nodiscard]] bool is_sampled() const noexcept { return (flags_ & sampled) != 0; }

    /// Returns the header's value in version 00.
    [[nodiscard]] std::string traceparent() const;

    /// The header's value. If it is empty, send no header.
    [[nodiscard]] const std::string& tracestate() const noexcept { return state_; }

    friend bool operator==(const trace_context&, const trace_context&) = default;

private:
    trace_id_bytes trace_id_;
    parent_id_bytes parent_id_;
    std::uint8_t flags_;
    std::string state_;
};

/// The context of a write that is made later; null if the write is not traced.
using shared_trace = std::shared_ptr<const trace_context>;

} // namespace phoenix::replication
