#include <resp/keyspace/redis_value.hpp>

#include <phoenix/replication/unstable.hpp>

#include <resp/protocol/protocol.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <string>

namespace resp {

namespace {

/// The bits with which an encoded value names its slots, in the order of redis_slots::fields().
constexpr std::uint64_t string_slot = 1;
constexpr std::uint64_t counter_slot = 8;
constexpr std::uint64_t deadlines_slot = 32;

} // namespace

std::optional<crdt::detail::wide_sum> scalar::exact_sum() const noexcept {
    std::int64_t base = 0;
    if (written_ != nullptr) {
        const auto parsed = parse_integer(*written_);
        if (!parsed) {
            return std::nullopt;
        }
        base = *parsed;
    }
    return counted_ != nullptr ? base + counted_->exact_value() : base;
}

std::optional<std::int64_t> scalar::number() const noexcept {
    const auto sum = exact_sum();
    if (!sum || *sum != static_cast<std::int64_t>(*sum)) {
        return std::nullopt;
    }
    return static_cast<std::int64_t>(*sum);
}

std::string_view scalar::text(digits& room) const noexcept {
    if (counted_ != nullptr && shared() == nullptr) {
        if (const auto sum = exact_sum()) {
            const char* const end = fmt::format_to(room.data(), "{}", *sum);
            return {room.data(), static_cast<std::size_t>(end - room.data())};
        }
    }
    return written_ != nullptr ? std::string_view(*written_) : std::string_view();
}

bool redis_value::has_hash() const noexcept {
    return !at(&slots::hash).empty() || !at(&slots::field_counters).empty();
}

redis_value::type redis_value::visible() const noexcept {
    if (has_hash()) {
        return type::hash;
    }
    if (set().size() > 0) {
        return type::set;
    }
    return string().exists() ? type::string : type::none;
}

std::size_t redis_value::types() const noexcept {
    return (has_hash() ? 1U : 0U) + (set().size() > 0 ? 1U : 0U) + (string().exists() ? 1U : 0U);
}

scalar redis_value::string() const noexcept {
    const expiring_text* const written = at(&slots::string).value();
    return {written != nullptr ? &written->text : nullptr, &at(&slots::counter)};
}

scalar redis_value::field(std::string_view name) const {
    const auto found = at(&slots::hash).find(name);
    const auto counters = at(&slots::field_counters);
    return {found ? found->value() : nullptr, counters.empty() ? nullptr : counters.find(name)};
}

std::size_t redis_value::field_count() const {
    const auto hash = at(&slots::hash);
    const auto counters = at(&slots::field_counters);
    // A field can have a register and a counter. The smaller table is searched for such fields.
    const auto count_common = [](const auto& few, const auto& many) {
        std::size_t count = 0;
        for (const auto& each : few) {
            count += many.contains(each.key) ? 1U : 0U;
        }
        return count;
    };
    const std::size_t sum = hash.size() + counters.size();
    if (counters.empty()) {
        return sum;
    }
    return sum - (hash.size() < counters.size() + counters.hidden() ? count_common(hash, counters)
                                                                    : count_common(counters, hash));
}

std::vector<std::pair<std::string_view, scalar>> redis_value::fields() const {
    auto found = unsorted_fields();
    std::ranges::sort(found, {}, [](const auto& each) { return each.first; });
    return found;
}

std::vector<std::pair<std::string_view, scalar>> redis_value::unsorted_fields() const {
    std::vector<std::pair<std::string_view, scalar>> found;
    const auto hash = at(&slots::hash);
    const auto counters = at(&slots::field_counters);
    found.reserve(hash.size());
    for (const auto& [name, text] : hash) {
        found.emplace_back(name, scalar(text.value(), counters.empty() ? nullptr : counters.find(name)));
    }
    for (const auto& [name, counter] : counters) {
        if (!hash.contains(name)) {
            found.emplace_back(name, scalar(nullptr, &counter));
        }
    }
    return found;
}

std::vector<std::string_view> redis_value::members() const {
    auto found = unsorted_members();
    std::ranges::sort(found);
    return found;
}

std::vector<std::string_view> redis_value::unsorted_members() const {
    return {set().begin(), set().end()};
}

redis_value::page redis_value::scan_members(std::uint64_t cursor, std::size_t count) const {
    if (set().size() <= scanned_at_once) {
        return {0, members()};
    }
    page found;
    found.next_cursor =
        set().scan(cursor, count, [&](std::string_view each) { found.names.push_back(each); });
    std::ranges::sort(found.names);
    return found;
}

redis_value::page redis_value::scan_fields(std::uint64_t cursor, std::size_t count) const {
    const auto hash = at(&slots::hash);
    const auto counters = at(&slots::field_counters);
    if (std::max(hash.size(), counters.size() + counters.hidden()) <= scanned_at_once) {
        cursor = 0;
        count = scanned_at_once;
    }
    // A field can turn from a counter into a register and back. So both are scanned together, as far as both get.
    page found;
    const auto add = [&](const auto& each) {
        found.names.emplace_back(each.key);
    };
    const std::uint64_t after_registers = hash.scan(cursor, count, add);
    const std::uint64_t after_counters = counters.scan(cursor, count, add);
    const auto [lower, higher] = std::minmax(after_registers, after_counters);
    found.next_cursor = lower != 0 ? lower : higher;
    std::erase_if(found.names, [&](std::string_view each) {
        const std::uint64_t position = crdt::detail::upper_half(crdt::detail::hash_text(each));
        return found.next_cursor != 0 && position >= found.next_cursor;
    });
    std::ranges::sort(found.names);
    found.names.erase(std::ranges::unique(found.names).begin(), found.names.end());
    return found;
}

void redis_value::prefetch(std::span<const std::string_view> names) const {
    set().prefetch(names);
    at(&slots::hash).prefetch(names);
}

unix_milliseconds redis_value::deadline() const {
    const auto strings = at(&slots::string);
    const deadline_store& others = at(&slots::deadlines);
    if (others.empty() && strings.size() <= 1) [[likely]] {
        return strings.empty() ? never : strings.value()->deadline;
    }
    const unix_milliseconds latest = others.latest(strings);
    return latest != 0 ? latest : others.latest_spare();
}

bool redis_value::has_garbage() const {
    return causal::has_garbage() || (has_deadlines() && is_removed());
}

redis_value redis_value::tidy(const crdt::replica_id& here) {
    redis_value delta = causal::tidy(here);
    if (has_deadlines() && is_removed()) {
        // The renewal of another writer may have overtaken the contents that it applies to.
        causal::edit(here, delta, [](store_type::editor open) { open.at(&slots::deadlines).remove_own(); });
    }
    return delta;
}

redis_value redis_value::fold(const crdt::replica_id& here, const crdt::dot_vector& ended) {
    redis_value delta = causal::fold(here, ended);
    // All replicas have the additions of closed writers, so no removal can miss them any more. Their spares are then
    // needed only if they already apply.
    if (has_deadlines() && (is_removed() || at(&slots::deadlines).latest(at(&slots::string)) != 0)) {
        const bool only_spares = !is_removed();
        causal::edit(here, delta, [&](store_type::editor open) {
            open.at(&slots::deadlines).remove_closed(ended, only_spares);
        });
    }
    return delta;
}

void redis_value::write_content(crdt::byte_writer& out) const {
    if (!is_removed()) {
        causal::write_content(out);
    }
}

void redis_value::explain(crdt::explanation& facts) const {
    causal::explain(facts);
    facts.path.emplace_back("deadline");
    const auto strings = at(&slots::string);
    for (const auto& each : strings.siblings()) {
        if (const unix_milliseconds time = each.value.deadline; time != never) {
            using enum crdt::explanation::verdict;
            facts.add(time == deadline() ? stands : loses, std::to_string(time), "ms since 1970", {each.by});
        }
    }
    facts.path.pop_back();
}

bool redis_value::join_plain(plain_form& delta) {
    if (!delta.is_string_) {
        return delta.renewal_ == 0 && join_register(delta.counter_, &slots::counter);
    }
    plain_form::plain_write<expiring_text> string{
        delta.string_.dots, delta.string_.time, {crdt::shared_string(delta.string_.value)}};
    return join_register(string, &slots::string);
}

std::optional<std::string_view> redis_value::peek_string(std::span<const std::byte> encoded) {
    crdt::byte_reader in(encoded);
    const auto skip_numbers = [&](std::uint64_t count) {
        for (; count > 0; --count) {
            while (in.read_byte() >= 0x80) {
            }
        }
    };
    // The format is described in tools/resp/README.md.
    skip_numbers(1); // the version of the encoding
    for (std::uint64_t writers = in.read_varint(); writers > 0; --writers) {
        skip_numbers(2);                    // the replica
        skip_numbers(2 * in.read_varint()); // its intervals of dots
    }
    const std::uint64_t filled = in.read_byte();
    constexpr std::uint8_t one_sibling = 1;
    if ((filled & ~(counter_slot | deadlines_slot)) != string_slot || in.read_byte() != one_sibling) {
        return std::nullopt;
    }
    skip_numbers(4); // the dot and the timestamp
    const std::string_view text = in.read_string();
    return (filled & counter_slot) != 0 && parse_integer(text) ? std::nullopt : std::optional(text);
}

bool redis_value::plain_form::read(crdt::byte_reader& in) {
    crdt::detail::plain_dots& dots = string_.dots;
    if (!dots.read_context(in)) {
        return false;
    }
    const std::uint64_t filled = in.read_varint();
    is_string_ = filled == string_slot;
    if (!is_string_) {
        counter_.dots = dots;
        return (filled & ~deadlines_slot) == counter_slot && read_counter(in) &&
               (filled == counter_slot || read_renewal(in));
    }
    if (!dots.read_only_dot(in)) {
        return false;
    }
    const auto [time, has_deadline] = string_stamp::read(in);
    string_.time = time;
    string_.value = in.read_string();
    return !has_deadline;
}

bool redis_value::plain_form::read_counter(crdt::byte_reader& in) {
    if (!counter_.dots.read_only_dot(in)) {
        return false;
    }
    const auto found = crdt::detail::counter_entry::read(in);
    counter_.age = found.age;
    counter_.total = found.total;
    counter_.floor = found.floor;
    return found.is_share() && found.age < counter_.dots.last;
}

bool redis_value::plain_form::read_renewal(crdt::byte_reader& in) {
    if (in.read_varint() != 1 || in.read_varint() != 0) {
        return false;
    }
    renewal_ = in.read_varint();
    return renewal_ >= counter_.dots.first && renewal_ < counter_.dots.last &&
           deadline_entry::read(in) == deadline_entry();
}

bool redis_value::plain_form::join(plain_form& delta) {
    if (is_string_ || delta.is_string_) {
        const crdt::detail::plain_dots before = string_.dots;
        string_ = delta.string_;
        string_.dots.first = std::min(before.first, string_.dots.first);
        return is_string_ == delta.is_string_ && delta.string_.dots.replaces(before.writer, before.last);
    }
    return delta.renewal_ == 0 && delta.counter_.dots.first > renewal_ && counter_.join(delta.counter_);
}

void redis_value::plain_form::write(crdt::byte_writer& out) const {
    if (is_string_) {
        write_string(out, string_.dots);
    } else if (renewal_ == 0) {
        counter_.write(out, counter_slot);
    } else {
        counter_.write(out, counter_slot | deadlines_slot);
        write_renewal(out);
    }
}

void redis_value::plain_form::write_content(crdt::byte_writer& out) const {
    if (is_string_) {
        write_string(out, string_.dots.live());
    } else if (renewal_ == 0) {
        counter_.write_content(out, counter_slot);
    } else {
        crdt::causal_context live;
        live.insert({counter_.dots.writer, renewal_});
        live.insert({counter_.dots.writer, counter_.dots.last});
        live.write(out);
        out.write_varint(counter_slot | deadlines_slot);
        out.write_varint(1);
        crdt::detail::slot_ranks(live).write_dot(out, {0, counter_.dots.last});
        counter_.entry().write(out);
        write_renewal(out);
    }
}

void redis_value::plain_form::write_string(crdt::byte_writer& out,
                                           const crdt::detail::plain_dots& dots) const {
    dots.write(out, string_slot);
    string_stamp{string_.time}.write(out);
    out.write_string(string_.value);
}

void redis_value::plain_form::write_renewal(crdt::byte_writer& out) const {
    out.write_varint(1);
    // The renewal is not the highest dot, so its counter is written in full.
    out.write_varint(0);
    out.write_varint(renewal_);
    deadline_entry().write(out);
}

bool redis_value::plain_form::set_string(crdt::dot_clock& clock, std::string_view text,
                                         const crdt::timestamp& time) noexcept {
    crdt::detail::plain_dots& dots = string_.dots;
    if (!is_string_ || dots.writer != clock.writer ||
        std::max(dots.last, clock.floor) >= crdt::detail::max_counter) {
        return false;
    }
    dots.last = clock.next(dots.last);
    string_.time = time;
    string_.value = text;
    return true;
}

void redis_value::editor::start_anew() {
    remove();
    set_deadline(never);
}

void redis_value::editor::set_string(std::string_view text, const crdt::timestamp& time,
                                     const crdt::shared_bytes* owner, unix_milliseconds deadline) {
    open_.reset_except(&slots::string);
    open_.at(&slots::string).set({crdt::shared_string(text, owner), deadline}, time);
    has_spare_ = false;
}

void redis_value::editor::set_deadline(unix_milliseconds at) {
    open_.at(&slots::deadlines).renew(at, mine_.at(&slots::string));
    has_spare_ = false;
}

void redis_value::editor::leave_spare() {
    if (!std::exchange(has_spare_, true)) {
        if (const unix_milliseconds deadline = mine_.deadline(); deadline != never) {
            open_.at(&slots::deadlines).leave_spare(deadline);
        }
    }
}

bool redis_value::editor::count(std::int64_t amount) {
    const bool fits = open_.at(&slots::counter).try_add(amount);
    if (fits && amount != 0) {
        leave_spare();
    }
    return fits;
}

void redis_value::editor::remove() {
    open_.reset();
    has_spare_ = false;
}

void redis_value::editor::remove_expired() {
    constexpr std::size_t reset_at_once = crdt::unsliced_entries_max / 4;
    const auto counters = mine_.at(&slots::field_counters);
    if (counters.size() <= reset_at_once) {
        return remove();
    }
    std::vector<crdt::short_string> names;
    for (auto each = counters.begin(); names.size() < reset_at_once; ++each) {
        names.push_back((*each).key);
    }
    for (const crdt::short_string& name : names) {
        open_.at(&slots::field_counters).remove(name);
    }
}

void redis_value::editor::remove_deadlines_if_empty() {
    if (mine_.has_deadlines() && mine_.is_removed()) {
        open_.at(&slots::deadlines).clear();
        has_spare_ = false;
    }
}

void redis_value::editor::remove_member(std::string_view member) {
    open_.at(&slots::set).remove(member);
    remove_deadlines_if_empty();
}

void redis_value::editor::set_field(std::string_view name, std::string_view text, const crdt::timestamp& time,
                                    const crdt::shared_bytes* owner) {
    open_.at(&slots::hash).update(name, [&](auto&& field) {
        field.set(crdt::shared_string(text, owner), time);
    });
    reset_counter(name);
    leave_spare();
}

bool redis_value::editor::count_field(std::string_view name, std::int64_t amount) {
    bool fits = true;
    open_.at(&slots::field_counters).update(name, [&](auto&& counter) { fits = counter.try_add(amount); });
    if (fits && amount != 0) {
        leave_spare();
    }
    return fits;
}

void redis_value::editor::remove_field(std::string_view name) {
    open_.at(&slots::hash).remove(name);
    reset_counter(name);
    remove_deadlines_if_empty();
}

void redis_value::editor::reset_counter(std::string_view name) {
    // An editor allocates its slot, which most hashes never need.
    if (!mine_.at(&slots::field_counters).empty()) {
        open_.at(&slots::field_counters).remove(name);
    }
}

void add_redis_value(phoenix::replication::type_registry& types, phoenix::replication::durability kept) {
    types.add<redis_value>("redis_value", 2, kept);
}

} // namespace resp
