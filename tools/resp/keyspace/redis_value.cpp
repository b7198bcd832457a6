#include <resp/keyspace/redis_value.hpp>

#include <phoenix/replication/unstable.hpp>

#include <resp/protocol/protocol.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <limits>
#include <string>

namespace resp {

namespace {

/// Flags for the parts of a value that are not empty. An encoded value begins with them.
constexpr std::uint64_t content_part = 1;
constexpr std::uint64_t counter_part = 2;
constexpr std::uint64_t deadlines_part = 4;
constexpr std::uint64_t field_counters_part = 8;
constexpr std::uint64_t all_parts = 15;

template <class Part>
void read_part(crdt::byte_reader& in, Part& part) {
    const std::size_t at = in.position();
    crdt::detail::assign_in_place(part, [&] { return Part::read(in); });
    if (part.is_bottom()) {
        crdt::byte_reader::fail_at(at, "a part that is not empty");
    }
}

} // namespace

std::optional<std::int64_t> scalar::number() const noexcept {
    std::int64_t base = 0;
    if (written_ != nullptr) {
        const auto parsed = parse_integer(*written_);
        if (!parsed) {
            return std::nullopt;
        }
        base = *parsed;
    }
    return counted_ != nullptr ? counted_->value(base) : base;
}

std::string_view scalar::text(digits& room) const noexcept {
    if (counted_ != nullptr && shared() == nullptr) {
        if (const auto sum = number()) {
            const char* const end = std::to_chars(room.data(), room.data() + room.size(), *sum).ptr;
            return {room.data(), static_cast<std::size_t>(end - room.data())};
        }
    }
    return written_ != nullptr ? std::string_view(*written_) : std::string_view();
}

bool redis_value::has_hash() const noexcept {
    return !content_.at(&slots::hash).empty() || fields_counted_.present() > 0;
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
    return {content_.at(&slots::string).value(), &counted_};
}

scalar redis_value::field(std::string_view name) const {
    const auto hash = content_.at(&slots::hash);
    const auto found = hash.find(name);
    return {found ? found->value() : nullptr, fields_counted_.find(name)};
}

std::size_t redis_value::field_count() const {
    const auto hash = content_.at(&slots::hash);
    std::size_t count = hash.size() + fields_counted_.present();
    if (fields_counted_.present() == 0) {
        return count;
    }
    // Fields with a register and a counter were counted twice. The smaller table is searched for them.
    if (hash.size() < fields_counted_.all().size()) {
        for (const auto& [name, text] : hash) {
            count -= scalar(nullptr, fields_counted_.find(name)).exists() ? 1U : 0U;
        }
    } else {
        for (const auto& [name, counter] : fields_counted_.all()) {
            count -= counter.is_present() && hash.contains(name) ? 1U : 0U;
        }
    }
    return count;
}

std::vector<std::pair<std::string_view, scalar>> redis_value::fields() const {
    auto found = unsorted_fields();
    std::ranges::sort(found, {}, [](const auto& each) { return each.first; });
    return found;
}

std::vector<std::pair<std::string_view, scalar>> redis_value::unsorted_fields() const {
    std::vector<std::pair<std::string_view, scalar>> found;
    const auto hash = content_.at(&slots::hash);
    found.reserve(hash.size());
    for (const auto& [name, text] : hash) {
        found.emplace_back(name, scalar(text.value(), fields_counted_.find(name)));
    }
    if (fields_counted_.present() > 0) {
        for (const auto& [name, counter] : fields_counted_.all()) {
            if (counter.is_present() && !hash.contains(name)) {
                found.emplace_back(name, scalar(nullptr, &counter));
            }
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
    const auto hash = content_.at(&slots::hash);
    if (std::max(hash.size(), fields_counted_.all().size()) <= scanned_at_once) {
        cursor = 0;
        count = scanned_at_once;
    }
    // A field can turn from a counter into a register and back. So both are scanned together, as far as both get.
    page found;
    const std::uint64_t after_registers =
        hash.scan(cursor, count, [&](const auto& each) { found.names.emplace_back(each.key); });
    const std::uint64_t after_counters = fields_counted_.scan(cursor, count, found.names);
    const auto [lower, higher] = std::minmax(after_registers, after_counters);
    found.next_cursor = lower != 0 ? lower : higher;
    std::erase_if(found.names, [&](std::string_view each) {
        const std::uint64_t at = crdt::detail::upper_half(crdt::detail::hash_text(each));
        return (found.next_cursor != 0 && at >= found.next_cursor) || !field(each).exists();
    });
    std::ranges::sort(found.names);
    found.names.erase(std::ranges::unique(found.names).begin(), found.names.end());
    return found;
}

void redis_value::prefetch(std::span<const std::string_view> names) const {
    set().prefetch(names);
    content_.at(&slots::hash).prefetch(names);
}

unix_milliseconds redis_value::latest_deadline() const {
    unix_milliseconds latest = 0;
    counted_.for_each_deadline([&](const crdt::replica_id& replica, std::uint64_t number) {
        latest = std::max(latest, deadlines_.find(replica, number));
    });
    if (latest == 0) {
        return never;
    }
    // A string can expire only if a replica has seen the string and then set a deadline.
    const auto strings = content_.at(&slots::string);
    const auto is_covered = [&](const auto& each) {
        return deadlines_.covers(each.by);
    };
    return latest == never || std::ranges::all_of(strings.siblings(), is_covered) ? latest : never;
}

void redis_value::explain(crdt::explanation& facts) const {
    content_.explain(facts);
    facts.path.emplace_back("counter");
    counted_.explain(facts);
    for (const auto& [name, counter] : fields_counted_.all()) {
        facts.path.back() = "hash/" + crdt::value_text(name);
        counter.explain(facts);
    }
    facts.path.back() = "deadline";
    const std::size_t first = facts.entries.size();
    counted_.explain_deadlines(facts);
    // The counter only numbers these writes.
    for (crdt::explanation::entry& each : std::span(facts.entries).subspan(first)) {
        if (each.outcome == crdt::explanation::verdict::stands) {
            const unix_milliseconds at =
                deadlines_.find(each.dots.front().replica, each.dots.front().counter);
            each.value = at == never ? "never" : std::to_string(at);
            each.why = at == never ? "" : "ms since 1970";
        }
    }
    facts.path.pop_back();
}

redis_value redis_value::remove_all(const crdt::replica_id& here) {
    redis_value delta;
    edit(here, delta, [](editor& value) { value.remove(); });
    return delta;
}

void redis_value::start_above(const crdt::used_numbers& used) noexcept {
    content_.start_above(used);
    above_ = std::max(above_, used.totals);
}

bool redis_value::needs_deadlines_of(const crdt::replica_id& replica) const {
    bool is_needed = false;
    counted_.for_each_deadline([&](const crdt::replica_id& writer, std::uint64_t number) {
        is_needed = is_needed || (writer == replica && deadlines_.find(writer, number) != never);
    });
    const auto strings = content_.at(&slots::string);
    return is_needed || std::ranges::any_of(strings.siblings(), [&](const auto& each) {
               return each.by.replica == replica && deadlines_.covers(each.by);
           });
}

bool redis_value::has_garbage() const {
    return content_.has_garbage() || counted_.has_garbage() || fields_counted_.has_garbage() ||
           !std::ranges::all_of(deadlines_.writers(),
                                [&](const auto& each) { return needs_deadlines_of(each); });
}

bool redis_value::has_writes_of(const crdt::replica_id& writer) const noexcept {
    return content_.has_writes_of(writer) || counted_.has_writes_of(writer) ||
           fields_counted_.has_writes_of(writer);
}

void redis_value::collect(const redis_value& stable, const crdt::replica_id& here) {
    for (const crdt::replica_id& each : deadlines_.writers()) {
        if (!needs_deadlines_of(each) && !stable.needs_deadlines_of(each)) {
            deadlines_.collect(each, stable.deadlines_);
        }
    }
    content_.collect(stable.content_, here);
    const std::uint64_t of_key = counted_.collect(stable.counted_, here, above_);
    const std::uint64_t of_fields = fields_counted_.collect(stable.fields_counted_, here, above_);
    above_ = std::max({above_, of_key, of_fields});
}

redis_value redis_value::retire(const crdt::replica_id& /*here*/, const redis_value& stable) {
    redis_value delta;
    if (is_removed() && *this == stable) {
        counted_.reset(delta.counted_);
        fields_counted_.reset_all(delta.fields_counted_);
        counted_.replace_deadlines(delta.counted_);
    }
    return delta;
}

void redis_value::keep_only(std::span<const crdt::replica_id> writers) {
    content_.keep_only(writers);
    counted_.keep_only(writers);
    fields_counted_.keep_only(writers);
}

redis_value redis_value::prepare_fold(const crdt::replica_id& here) {
    redis_value delta;
    counted_.prepare_fold(here, delta.counted_);
    fields_counted_.prepare_fold(here, delta.fields_counted_);
    return delta;
}

redis_value redis_value::complete_fold(const crdt::replica_id& here) {
    redis_value delta;
    // The replica that created the counter also wrote the deadline "never", and that write keeps its share from being
    // forgotten. The write only overrides concurrent deadlines. No such deadline can still arrive, so remove the write.
    if (counted_.complete_fold(here, delta.counted_) && deadlines_.is_bottom()) {
        counted_.replace_former_deadlines(here, delta.counted_);
    }
    fields_counted_.complete_fold(here, delta.fields_counted_);
    return delta;
}

bool operator==(const redis_value& a, const redis_value& b) {
    return a.counted_ == b.counted_ && a.deadlines_ == b.deadlines_ &&
           a.fields_counted_ == b.fields_counted_ && a.content_ == b.content_;
}

void redis_value::join(const redis_value& theirs) {
    content_.join(theirs.content_);
    counted_.join(theirs.counted_);
    deadlines_.join(theirs.deadlines_);
    fields_counted_.join(theirs.fields_counted_);
}

bool redis_value::join_plain(plain_form& delta) {
    if (delta.is_string_) {
        return content_.join_register(delta.string_, &slots::string);
    }
    counted_.join(delta.counter_);
    return true;
}

redis_value redis_value::delta_and_merge(const redis_value& theirs) {
    redis_value fresh;
    fresh.content_ = content_.delta_and_merge(theirs.content_);
    fresh.counted_ = counted_.delta_and_merge(theirs.counted_);
    fresh.deadlines_ = deadlines_.delta_and_merge(theirs.deadlines_);
    fresh.fields_counted_ = fields_counted_.delta_and_merge(theirs.fields_counted_);
    return fresh;
}

bool redis_value::leq(const redis_value& theirs) const {
    return content_.leq(theirs.content_) && counted_.leq(theirs.counted_) &&
           deadlines_.leq(theirs.deadlines_) && fields_counted_.leq(theirs.fields_counted_);
}

bool redis_value::is_bottom() const noexcept {
    return content_.is_bottom() && counted_.is_bottom() && deadlines_.is_bottom() &&
           fields_counted_.is_bottom();
}

redis_value::digest_type redis_value::digest(std::uint64_t seed) const {
    return {content_.digest(seed), counted_, deadlines_, fields_counted_.digest(seed)};
}

redis_value redis_value::delta_since(const digest_type& theirs) const {
    const auto& [their_content, their_counts, their_deadlines, their_fields] = theirs;
    redis_value missing;
    missing.content_ = content_.delta_since(their_content);
    missing.counted_ = counted_.delta_since(their_counts);
    missing.deadlines_ = deadlines_.delta_since(their_deadlines);
    missing.fields_counted_ = fields_counted_.delta_since(their_fields);
    return missing;
}

std::vector<redis_value> redis_value::decompose() const {
    std::vector<redis_value> parts;
    const auto append = [&](auto redis_value::* member) {
        for (auto& each : (this->*member).decompose()) {
            parts.emplace_back().*member = std::move(each);
        }
    };
    append(&redis_value::content_);
    append(&redis_value::counted_);
    append(&redis_value::deadlines_);
    append(&redis_value::fields_counted_);
    return parts;
}

bool redis_value::is_large(crdt::slice_purpose purpose) const {
    const std::size_t counters =
        purpose == crdt::slice_purpose::transfer ? fields_counted_.all().size() : fields_counted_.present();
    return content_.is_large(purpose) || counters > crdt::unsliced_entries_max;
}

redis_value redis_value::slice(crdt::slice_cursor& cursor) const {
    redis_value part;
    if (cursor.part == 0) {
        // Counters come first: the write that has reset one is then among the later slices.
        part.fields_counted_ = fields_counted_.slice(cursor);
        if (cursor.is_done) {
            cursor.next_part();
        }
    }
    if (cursor.part > 0) {
        part.content_ = content_.slice(cursor);
    }
    if (cursor.needs_small_members()) {
        part.counted_ = counted_;
        part.deadlines_ = deadlines_;
    }
    if (cursor.purpose == crdt::slice_purpose::transfer && !fields_counted_.is_bottom()) {
        // The counters may have changed since their slices. If they are many, each register brings at least its own.
        if (fields_counted_.all().size() > crdt::unsliced_entries_max) {
            for (const auto& [name, text] : part.content_.at(&slots::hash)) {
                part.fields_counted_.join(fields_counted_, name);
            }
        } else if (cursor.is_done) {
            part.fields_counted_ = fields_counted_;
        }
    }
    return part;
}

void redis_value::write(crdt::byte_writer& out) const {
    std::uint64_t parts = 0;
    parts |= content_.is_bottom() ? 0 : content_part;
    parts |= counted_.is_bottom() ? 0 : counter_part;
    parts |= deadlines_.is_bottom() ? 0 : deadlines_part;
    parts |= fields_counted_.is_bottom() ? 0 : field_counters_part;
    out.write_varint(parts);
    if ((parts & content_part) != 0) {
        content_.write(out);
    }
    if ((parts & counter_part) != 0) {
        counted_.write(out);
    }
    if ((parts & deadlines_part) != 0) {
        deadlines_.write(out);
    }
    if ((parts & field_counters_part) != 0) {
        fields_counted_.write(out);
    }
}

void redis_value::write_content(crdt::byte_writer& out) const {
    if (types() == 0) {
        return;
    }
    content_.write_content(out);
    counted_.write_content(out);
    out.write_varint(deadline());
    out.write_varint(fields_counted_.present());
    for (const auto& [name, counter] : fields_counted_.all()) {
        if (counter.is_present()) {
            out.write_string(name);
            counter.write_content(out);
        }
    }
}

std::optional<std::string_view> redis_value::peek_string(std::span<const std::byte> encoded) {
    crdt::byte_reader in(encoded);
    const auto skip_numbers = [&](std::uint64_t count) {
        for (; count > 0; --count) {
            while (in.read_byte() >= 0x80) {
            }
        }
    };
    // The format is described in docs/reference/wire-encodings.md.
    skip_numbers(1); // the version of the encoding
    const std::uint8_t parts = in.read_byte();
    if ((parts & (content_part | field_counters_part)) != content_part) {
        return std::nullopt;
    }
    for (std::uint64_t writers = in.read_varint(); writers > 0; --writers) {
        skip_numbers(2);                    // the replica
        skip_numbers(2 * in.read_varint()); // its intervals of dots
    }
    constexpr std::uint8_t only_string_slot = 1;
    constexpr std::uint8_t one_sibling = 1;
    if (in.read_byte() != only_string_slot || in.read_byte() != one_sibling) {
        return std::nullopt;
    }
    skip_numbers(4); // the dot and the timestamp
    const std::string_view text = in.read_string();
    return (parts & counter_part) != 0 && parse_integer(text) ? std::nullopt : std::optional(text);
}

redis_value redis_value::read(crdt::byte_reader& in) {
    const std::size_t at = in.position();
    const std::uint64_t parts = in.read_varint();
    if ((parts & ~all_parts) != 0) {
        crdt::byte_reader::fail_at(
            at, fmt::format("part flags of at most {}, found {}, which a later release may know", all_parts,
                            parts));
    }
    redis_value made;
    if ((parts & content_part) != 0) {
        read_part(in, made.content_);
    }
    if ((parts & counter_part) != 0) {
        read_part(in, made.counted_);
    }
    if ((parts & deadlines_part) != 0) {
        read_part(in, made.deadlines_);
    }
    if ((parts & field_counters_part) != 0) {
        read_part(in, made.fields_counted_);
    }
    return made;
}

bool redis_value::plain_form::read(crdt::byte_reader& in) {
    const std::uint64_t parts = in.read_varint();
    is_string_ = parts == content_part;
    return is_string_ ? string_.read(in) : parts == counter_part && counter_.read(in);
}

bool redis_value::plain_form::join(plain_form& delta) {
    return is_string_ == delta.is_string_ &&
           (is_string_ ? string_.join(delta.string_) : counter_.join(delta.counter_));
}

void redis_value::plain_form::write(crdt::byte_writer& out) const {
    out.write_varint(is_string_ ? content_part : counter_part);
    is_string_ ? string_.write(out) : counter_.write(out);
}

void redis_value::plain_form::write_content(crdt::byte_writer& out) const {
    if (is_string_) {
        string_.write_content(out);
        out.write_varint(0); // the shares
    } else {
        out.write_varint(0); // the replicas of the slots
        out.write_varint(0); // the filled slots
        counter_.write_content(out);
    }
    out.write_varint(never);
    out.write_varint(0); // the counters of fields
}

bool redis_value::plain_form::set_string(const crdt::replica_id& here, const crdt::used_numbers& start,
                                         std::string_view text, const crdt::timestamp& time) noexcept {
    crdt::detail::plain_dots& dots = string_.dots;
    if (!is_string_ || dots.writer != here || dots.last < start.dots ||
        dots.last == crdt::detail::max_counter) {
        return false;
    }
    ++dots.last;
    string_.time = time;
    string_.value = text;
    return true;
}

void redis_value::editor::start_anew() {
    remove_content();
    set_deadline(never);
}

void redis_value::editor::set_string(std::string_view text, const crdt::timestamp& time,
                                     const crdt::shared_bytes* owner) {
    change([&](auto&& open) {
        if (mine_.set().size() > 0) {
            open.at(&slots::set).clear();
        }
        if (!mine_.content_.at(&slots::hash).empty()) {
            open.at(&slots::hash).clear();
        }
        open.at(&slots::string).set(crdt::shared_string(text, owner), time);
    });
    mine_.counted_.reset(delta_.counted_);
    mine_.counted_.replace_deadlines(delta_.counted_);
    mine_.fields_counted_.reset(delta_.fields_counted_);
}

void redis_value::editor::rewrite_string(std::string_view text, const crdt::timestamp& time,
                                         const crdt::shared_bytes* owner) {
    const unix_milliseconds at = mine_.deadline();
    set_string(text, time, owner);
    if (at != never) {
        set_deadline(at);
    }
}

void redis_value::editor::set_deadline(unix_milliseconds at) {
    const std::uint64_t number = mine_.counted_.write_deadline(here_, delta_.counted_, mine_.above_);
    if (at != never) {
        mine_.deadlines_.write(here_, number, at, delta_.deadlines_);
    }
    const auto strings = mine_.content_.at(&slots::string);
    for (const auto& each : strings.siblings()) {
        if (!mine_.deadlines_.covers(each.by)) {
            mine_.deadlines_.cover(each.by, delta_.deadlines_);
        }
    }
}

bool redis_value::editor::count(std::int64_t amount) {
    return mine_.counted_.count(here_, amount, delta_.counted_, mine_.above_);
}

void redis_value::editor::remove() {
    const bool expires = mine_.deadline() != never;
    remove_content();
    // The removed string overrode any deadline that was set concurrently with it. Such a deadline must not take effect
    // now, or it would apply to the concurrent additions that survive the removal.
    if (!expires && mine_.deadline() != never) {
        set_deadline(never);
    }
}

void redis_value::editor::remove_expired() {
    mine_.fields_counted_.reset_some(crdt::unsliced_entries_max / 4, delta_.fields_counted_);
    if (mine_.fields_counted_.present() == 0) {
        remove();
    } else {
        change([](auto&& open) { open.reset(); });
    }
}

void redis_value::editor::remove_content() {
    if (!mine_.content_.is_bottom()) {
        change([](auto&& open) { open.reset(); });
    }
    mine_.counted_.reset(delta_.counted_);
    mine_.fields_counted_.reset(delta_.fields_counted_);
}

void redis_value::editor::set_field(std::string_view name, std::string_view text, const crdt::timestamp& time,
                                    const crdt::shared_bytes* owner) {
    change([&](auto&& open) {
        open.at(&slots::hash).update(name, [&](auto&& field) {
            field.set(crdt::shared_string(text, owner), time);
        });
    });
    mine_.fields_counted_.reset(name, delta_.fields_counted_);
}

bool redis_value::editor::count_field(std::string_view name, std::int64_t amount) {
    return mine_.fields_counted_.count(name, here_, amount, delta_.fields_counted_, mine_.above_);
}

void redis_value::editor::remove_field(std::string_view name) {
    change([&](auto&& open) { open.at(&slots::hash).remove(name); });
    mine_.fields_counted_.reset(name, delta_.fields_counted_);
}

void add_redis_value(phoenix::replication::type_registry& types, phoenix::replication::durability kept) {
    types.add<redis_value>("redis_value", 2, kept);
}

} // namespace resp
