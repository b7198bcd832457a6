#include <phoenix/crdt/detail/counter_entry.hpp>

#include <phoenix/crdt/detail/compact_dot.hpp>
#include <phoenix/crdt/detail/replica_totals.hpp>

#include <functional>
#include <utility>

namespace phoenix::crdt::detail {

namespace {

/// The lowest two bits of an entry's first varint. The other bits have the age of a share. After `correction`, they are
/// 0 for a sum, and otherwise the age of a floor plus 1.
enum counter_form : std::uint64_t { only_plus, plus_and_minus, with_floor, correction };

void write_amounts(byte_writer& out, const counter_amounts& amounts) {
    out.write_varint(amounts.plus);
    out.write_varint(amounts.minus);
}

[[nodiscard]] counter_amounts read_amounts(byte_reader& in) {
    return {in.read_varint(), in.read_varint()};
}

[[gnu::cold]] void read_correction(byte_reader& in, std::size_t start, counter_entry& made) {
    made.share = read_value<dot>(in);
    if (made.age > 0) {
        --made.age;
        made.floor = read_amounts(in);
        if (made.age >= made.share.counter || made.floor.is_zero()) {
            byte_reader::fail_at(start, "a floor above zero, of a share that began at a dot");
        }
        return;
    }
    made.total = read_amounts(in);
    auto names = read_value<std::vector<dot>>(in);
    if ((made.total.plus > 0 && made.total.minus > 0) || names.empty() ||
        std::ranges::adjacent_find(names, std::greater_equal<>()) != names.end()) {
        byte_reader::fail_at(start, "a sum with one amount, and one or more dots in ascending order");
    }
    made.names = std::make_shared<const std::vector<dot>>(std::move(names));
}

} // namespace

bool operator==(const counter_entry& a, const counter_entry& b) noexcept {
    return a.share == b.share && a.age == b.age && a.total == b.total && a.floor == b.floor &&
           a.is_sum() == b.is_sum() && (!a.is_sum() || *a.names == *b.names);
}

void counter_entry::write(byte_writer& out) const {
    if (!is_share()) [[unlikely]] {
        out.write_varint((is_sum() ? 0 : age + 1) << 2 | correction);
        write_value(out, share);
        write_amounts(out, is_sum() ? total : floor);
        if (is_sum()) {
            write_value(out, *names);
        }
        return;
    }
    const counter_form form = !floor.is_zero() ? with_floor : total.minus > 0 ? plus_and_minus : only_plus;
    out.write_varint(age << 2 | form);
    out.write_varint(total.plus);
    if (form != only_plus) {
        out.write_varint(total.minus);
    }
    if (form == with_floor) {
        write_amounts(out, floor);
    }
}

counter_entry counter_entry::read(byte_reader& in) {
    const std::size_t start = in.position();
    const std::uint64_t head = in.read_varint();
    const std::uint64_t form = head & correction;
    counter_entry made;
    made.age = head >> 2;
    if (form == correction) [[unlikely]] {
        read_correction(in, start, made);
        return made;
    }
    made.total.plus = in.read_varint();
    bool is_valid = made.total.plus > 0;
    if (form != only_plus) {
        made.total.minus = in.read_varint();
        is_valid = made.total.minus > 0;
    }
    if (form == with_floor) {
        made.floor = read_amounts(in);
        is_valid = !made.floor.is_zero() && made.floor != made.total && made.floor.plus <= made.total.plus &&
                   made.floor.minus <= made.total.minus;
    }
    if (!is_valid) {
        byte_reader::fail_at(start, "a share above its floor, in its shortest form");
    }
    return made;
}

bool plain_count::read(byte_reader& in, std::uint64_t fields) {
    if (!dots.read(in, fields)) {
        return false;
    }
    const counter_entry found = counter_entry::read(in);
    age = found.age;
    total = found.total;
    floor = found.floor;
    return found.is_share() && age < dots.last;
}

void plain_count::write(byte_writer& out, std::uint64_t fields) const {
    dots.write(out, fields);
    entry().write(out);
}

void plain_count::write_content(byte_writer& out, std::uint64_t fields) const {
    dots.live().write(out, fields);
    entry().write(out);
}

} // namespace phoenix::crdt::detail
