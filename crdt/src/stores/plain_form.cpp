#include <phoenix/crdt/detail/plain_form.hpp>

#include <phoenix/crdt/detail/compact_dot.hpp>

namespace phoenix::crdt::detail {

// causal_context::write() and dot_fun::write() define the format.

bool plain_dots::read(byte_reader& in, std::uint64_t fields) {
    return read_context(in) && (fields == 0 || in.read_varint() == fields) && read_only_dot(in);
}

bool plain_dots::read_context(byte_reader& in) {
    if (in.read_varint() != 1) {
        return false;
    }
    writer.node = node_id(in.read_varint());
    writer.incarnation = in.read_varint();
    if (in.read_varint() != 1) {
        return false;
    }
    const std::uint64_t gap = in.read_varint();
    const std::uint64_t further = in.read_varint();
    first = gap + 1;
    last = first + further;
    return (gap | further | last) <= max_counter;
}

bool plain_dots::read_only_dot(byte_reader& in) const {
    const bool has_one_value = in.read_varint() == 1;
    return has_one_value && in.read_varint() == 0 && in.read_varint() == written_counter(last, last);
}

void plain_dots::write(byte_writer& out, std::uint64_t fields) const {
    out.write_varint(1);
    out.write_varint(writer.node);
    out.write_varint(writer.incarnation);
    out.write_varint(1);
    out.write_varint(first - 1);
    out.write_varint(last - first);
    if (fields != 0) {
        out.write_varint(fields);
    }
    out.write_varint(1);
    out.write_varint(0);
    out.write_varint(written_counter(last, last));
}

} // namespace phoenix::crdt::detail
