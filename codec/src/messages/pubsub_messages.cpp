#include <phoenix/codec/detail/pubsub_messages.hpp>

#include "flat.hpp"

#include <pubsub_generated.h>

namespace phoenix::codec {

using namespace detail;

namespace {

void check_publication(const publication& message) {
    const publication_head& head = message.head;
    require_at_most("publication.total", publication::packet_bytes_max, head.total);
    if (head.offset + message.bytes.size() > head.total) {
        refuse("publication.bytes", "an end within the packet", head.offset + message.bytes.size());
    }
    if (head.number <= head.previous) {
        refuse("publication.number", "a number above that of the previous packet", head.number);
    }
}

} // namespace

frame encode(const publication& message, const limits& bounds) {
    check_publication(message);
    const publication_head& head = message.head;
    message_builder out(publication::kind, bounds, message.bytes.size());
    const auto piece = out.column(message.bytes);
    return out.finish(wire::CreatePublication(out.flat(), head.origin.node, head.origin.incarnation,
                                              head.target.node, head.target.incarnation, head.number,
                                              head.previous, head.after_batch, head.known_version, head.hops,
                                              head.offset, head.total, piece));
}

publication publication::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::Publication>(kind, payload, bounds);
    const publication message{{.origin = {flat.origin_node(), flat.origin_incarnation()},
                               .target = {flat.target_node(), flat.target_incarnation()},
                               .number = flat.number(),
                               .previous = flat.previous(),
                               .after_batch = flat.after_batch(),
                               .known_version = flat.known_version(),
                               .hops = flat.hops(),
                               .offset = flat.offset(),
                               .total = flat.total()},
                              detail::bytes(flat.bytes())};
    check_publication(message);
    return message;
}

} // namespace phoenix::codec
