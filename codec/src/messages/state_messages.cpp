#include <phoenix/codec/detail/state_messages.hpp>

#include "flat.hpp"

#include <fmt/format.h>

#include <string_view>
#include <utility>

#include <state_generated.h>

namespace phoenix::codec {

using namespace detail;

namespace {

/// A field has a name, a type and a policy. A conflict has a field, an agent and a reason.
constexpr std::size_t texts_per_row = 3;

/// Reads the columns `text_ends` and `texts`, which must contain `count` texts.
class text_column_reader {
public:
    template <class Table>
    text_column_reader(std::string_view where, const Table& flat, std::size_t count)
        : texts_(read_lists(where, count, flat.text_ends(), bytes(flat.texts()))) {}

    [[nodiscard]] std::string next() { return std::string(text(texts_[row_++])); }

private:
    lists<std::byte> texts_;
    std::size_t row_ = 0;
};

void check_declared_fields(std::span<const declared_field> fields) {
    require_at_most("field_schema.fields", field_schema::fields_max, fields.size());
    std::size_t bytes = 0;
    for (std::size_t row = 0; row < fields.size(); ++row) {
        if (row > 0 && fields[row].name <= fields[row - 1].name) {
            refuse("field_schema.fields", "ascending names",
                   fmt::format("a name out of order in row {}", row));
        }
        bytes += fields[row].name.size() + fields[row].type.size() + fields[row].policy.size();
    }
    require_at_most("field_schema.texts", field_schema::text_bytes_max, bytes);
}

} // namespace

// --- Fields.

frame encode(const field_schema& message, const limits& bounds) {
    check_declared_fields(message.fields);
    lists_writer<std::byte> column;
    for (const declared_field& each : message.fields) {
        column.add_text(each.name);
        column.add_text(each.type);
        column.add_text(each.policy);
    }
    require_at_most("texts in bytes", bounds.frame_bytes_max, column.values.size());
    message_builder out(field_schema::kind, bounds,
                        std::span(column.ends).size_bytes() + column.values.size());
    const auto text_ends = out.column(column.ends);
    const auto texts = out.column(column.values);
    return out.finish(wire::CreateFieldSchema(out.flat(), text_ends, texts));
}

field_schema field_schema::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::FieldSchema>(kind, payload, bounds);
    const std::size_t rows = (flat.text_ends() != nullptr ? flat.text_ends()->size() : 0) / texts_per_row;
    require_at_most("field_schema.fields", field_schema::fields_max, rows);
    text_column_reader texts("field_schema.text_ends", flat, texts_per_row * rows);
    field_schema message;
    while (message.fields.size() < rows) {
        message.fields.push_back({texts.next(), texts.next(), texts.next()});
    }
    check_declared_fields(message.fields);
    return message;
}

// --- Commits.

frame encode(const commit_query& message, const limits& bounds) {
    message_builder out(commit_query::kind, bounds, 0);
    return out.finish(wire::CreateCommitQuery(out.flat(), message.index));
}

commit_query commit_query::read(std::span<const std::byte> payload, const limits& bounds) {
    return {verified<wire::CommitQuery>(kind, payload, bounds).index()};
}

frame encode(const commit_reply& message, const limits& bounds) {
    message_builder out(commit_reply::kind, bounds, 0);
    return out.finish(wire::CreateCommitReply(out.flat(), message.applied, message.is_durable));
}

commit_reply commit_reply::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::CommitReply>(kind, payload, bounds);
    return {flat.applied(), flat.is_durable()};
}

// --- Conflicts.

frame encode(const conflict_request& message, const limits& bounds) {
    const std::size_t bytes = message.field.size() + message.agent.size();
    require_at_most("conflict_request in bytes", bounds.frame_bytes_max, bytes);
    message_builder out(conflict_request::kind, bounds, bytes);
    const auto field = out.text(message.field);
    const auto agent = out.text(message.agent);
    return out.finish(wire::CreateConflictRequest(out.flat(), static_cast<std::uint8_t>(message.action),
                                                  field, agent, message.ticket, message.write));
}

conflict_request conflict_request::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::ConflictRequest>(kind, payload, bounds);
    return {read_enum("conflict_request.action", flat.action(), conflict_action::resolve),
            std::string(text(flat.field())), std::string(text(flat.agent())), flat.ticket(), flat.write()};
}

std::size_t listed_conflict::bytes() const noexcept {
    constexpr std::size_t end_bytes = sizeof(std::uint32_t);
    std::size_t sum =
        sizeof(ticket) + (1 + texts_per_row) * end_bytes + field.size() + agent.size() + reason.size();
    for (const conflicting_write& each : writes) {
        sum += sizeof(wire::ConflictingWrite) + end_bytes + each.value.size();
    }
    return sum;
}

frame encode(const conflict_reply& message, const limits& bounds) {
    std::vector<std::uint64_t> tickets;
    std::vector<std::uint32_t> write_ends;
    std::vector<wire::ConflictingWrite> writes;
    lists_writer<std::byte> column;
    std::size_t bytes = 0;
    for (const listed_conflict& each : message.conflicts) {
        bytes += each.bytes();
        require_at_most("conflict_reply in bytes", bounds.frame_bytes_max, bytes);
        column.add_text(each.field);
        column.add_text(each.agent);
        column.add_text(each.reason);
        for (const conflicting_write& write : each.writes) {
            writes.emplace_back(write.node, write.time.wall_us, write.time.logical);
            column.add_text(write.value);
        }
        tickets.push_back(each.ticket);
        write_ends.push_back(static_cast<std::uint32_t>(writes.size()));
    }
    message_builder out(conflict_reply::kind, bounds, bytes);
    const auto flat_tickets = out.column(tickets);
    const auto flat_write_ends = out.column(write_ends);
    const auto flat_writes = out.rows<wire::ConflictingWrite>(writes);
    const auto text_ends = out.column(column.ends);
    const auto texts = out.column(column.values);
    return out.finish(wire::CreateConflictReply(out.flat(), message.omitted, flat_tickets, flat_write_ends,
                                                flat_writes, text_ends, texts));
}

conflict_reply conflict_reply::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::ConflictReply>(kind, payload, bounds);
    const auto tickets = column("conflict_reply.tickets", flat.tickets());
    const auto writes = read_lists("conflict_reply.write_ends", tickets.size(), flat.write_ends(),
                                   rows<wire::ConflictingWrite>("conflict_reply.writes", flat.writes()));
    text_column_reader texts("conflict_reply.text_ends", flat,
                             texts_per_row * tickets.size() + writes.values.size());

    conflict_reply message{.omitted = flat.omitted()};
    for (std::size_t row = 0; row < tickets.size(); ++row) {
        listed_conflict conflict{texts.next(), texts.next(), tickets[row], texts.next()};
        for (const auto& each : writes[row]) {
            conflict.writes.push_back({each.node(), {each.wall_us(), each.logical()}, texts.next()});
        }
        message.conflicts.push_back(std::move(conflict));
    }
    return message;
}

} // namespace phoenix::codec
