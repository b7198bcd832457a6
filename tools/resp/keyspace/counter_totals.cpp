#include <resp/keyspace/counter_totals.hpp>

#include <phoenix/replication/unstable.hpp>

#include <resp/protocol/scope_guard.hpp>

#include <algorithm>
#include <iterator>
#include <utility>

template class phoenix::crdt::detail::share_table<3>;

namespace resp {

namespace {

/// Writes a field and its counter, and returns the size of the encoded field name, as crdt::entry_hashes requires.
std::size_t write_counter(crdt::byte_writer& out, const field_counters::table::value_type& each) {
    out.write_string(each.first);
    const std::size_t key_size = out.size();
    each.second.write(out);
    return key_size;
}

} // namespace

std::int64_t counter_totals::value(std::int64_t base) const noexcept {
    return crdt::detail::saturated(base + shares_.sum(shares::up) - shares_.sum(shares::down));
}

bool counter_totals::count(const crdt::replica_id& here, std::int64_t amount, counter_totals& delta,
                           std::uint64_t above) {
    const std::uint64_t units =
        amount > 0 ? static_cast<std::uint64_t>(amount) : 0 - static_cast<std::uint64_t>(amount);
    return units == 0 ||
           shares_.add(here, amount > 0 ? shares::up : shares::down, units, above, delta.shares_) > 0;
}

void counter_totals::replace_former_deadlines(const crdt::replica_id& here, counter_totals& delta) {
    shares_.reset_if(deadlines, delta.shares_, [&](const crdt::replica_id& writer) {
        return writer.node == here.node && writer < here;
    });
}

counter_totals counter_totals::delta_and_merge(const counter_totals& theirs) {
    counter_totals fresh = theirs.delta_since(*this);
    join(fresh);
    return fresh;
}

counter_totals counter_totals::delta_since(const counter_totals& theirs) const {
    counter_totals missing;
    missing.shares_ = shares_.delta_since(theirs.shares_);
    return missing;
}

std::vector<counter_totals> counter_totals::decompose() const {
    std::vector<counter_totals> parts;
    for (shares& each : shares_.decompose()) {
        parts.emplace_back().shares_ = std::move(each);
    }
    return parts;
}

counter_totals counter_totals::read(crdt::byte_reader& in) {
    counter_totals made;
    made.shares_ = shares::read(in);
    return made;
}

field_counters::field_counters(const field_counters& other) {
    if (other.counters_ != nullptr) {
        counters_ = crdt::make_reclaimed<counters>();
        counters_->present = other.present();
        counters_->with_garbage = other.counters_->with_garbage;
        for (const auto& [field, counter] : other.all()) {
            counters_->find_or_add(field)->second = counter;
        }
        index_names();
    }
}

field_counters& field_counters::operator=(const field_counters& other) {
    if (&other != this) {
        *this = field_counters(other);
    }
    return *this;
}

const field_counters::table& field_counters::all() const noexcept {
    static const table nothing;
    return counters_ != nullptr ? counters_->by_field : nothing;
}

const counter_totals* field_counters::find(std::string_view field) const {
    const auto found = all().find(field);
    return found != all().end() ? &found->second : nullptr;
}

void field_counters::index_names() {
    constexpr std::size_t unindexed_max = 256;
    if (all().size() > unindexed_max && counters_->names == nullptr) {
        auto made = std::make_unique<name_table>();
        for (const auto& each : all()) {
            made->insert(&each);
        }
        counters_->names = std::move(made);
    }
}

field_counters::table::iterator field_counters::counters::find_or_add(std::string_view field) {
    if (next != by_field.end() && next->first == field) {
        return next;
    }
    const bool is_last = by_field.empty() || by_field.rbegin()->first < field;
    const auto place = is_last ? by_field.end() : by_field.lower_bound(field);
    if (place != by_field.end() && place->first == field) {
        return place;
    }
    const auto added = by_field.emplace_hint(place, std::string(field), counter_totals());
    try {
        if (names != nullptr) {
            names->insert(&*added);
        }
    } catch (...) {
        by_field.erase(added);
        throw;
    }
    return added;
}

bool field_counters::counters::free_some() noexcept {
    if (is_large()) {
        by_field.erase(by_field.begin(), std::next(by_field.begin(), freed_at_once));
    }
    return is_large();
}

std::uint64_t field_counters::scan(std::uint64_t cursor, std::size_t count,
                                   std::vector<std::string_view>& names) const {
    if (counters_ != nullptr && counters_->names != nullptr) {
        return counters_->names->scan(
            cursor, count, [&](const table::value_type* each) { names.emplace_back(each->first); });
    }
    crdt::detail::scan_page page(cursor, count);
    for (const auto& each : all()) {
        page.offer(crdt::detail::upper_half(crdt::detail::hash_text(each.first)), &each.first);
    }
    return page.finish<std::string>([&](const std::string& each) { names.emplace_back(each); });
}

template <class Change>
decltype(auto) field_counters::change(std::string_view field, Change&& change) {
    if (counters_ == nullptr) {
        counters_ = crdt::make_reclaimed<counters>();
    }
    const auto index = counters_->find_or_add(field);
    counters_->next = std::next(index);
    counters_->with_garbage -= index->second.has_garbage() ? 1U : 0U;
    // Updates the counts and removes an empty counter, even after an exception.
    const scope_guard recount([&, was_present = index->second.is_present()] {
        counters_->present =
            counters_->present - (was_present ? 1 : 0) + (index->second.is_present() ? 1 : 0);
        counters_->with_garbage += index->second.has_garbage() ? 1U : 0U;
        if (index->second.is_bottom()) {
            if (counters_->names != nullptr) {
                counters_->names->erase(index->first);
            }
            counters_->by_field.erase(index);
        }
    });
    return std::forward<Change>(change)(index->second);
}

bool field_counters::count(std::string_view field, const crdt::replica_id& here, std::int64_t amount,
                           field_counters& delta, std::uint64_t above) {
    if (amount == 0) {
        return true;
    }
    index_names();
    return delta.change(field, [&](counter_totals& in_delta) {
        return change(field, [&](counter_totals& mine) { return mine.count(here, amount, in_delta, above); });
    });
}

void field_counters::reset(std::string_view field, field_counters& delta) {
    if (const counter_totals* const found = find(field); found != nullptr && found->is_present()) {
        reset_present(field, delta);
    }
}

void field_counters::reset(field_counters& delta) {
    if (present() > 0) {
        counters_->next = counters_->by_field.begin();
        reset_some(all().size(), delta);
    }
}

void field_counters::reset_some(std::size_t count, field_counters& delta) {
    for (; count > 0 && present() > 0; --count) {
        table::iterator& next = counters_->next;
        next = next != all().end() ? next : counters_->by_field.begin();
        if (next->second.is_present()) {
            reset_present(next->first, delta);
        } else {
            ++next;
        }
    }
}

void field_counters::reset_present(std::string_view field, field_counters& delta) {
    delta.change(field, [&](counter_totals& in_delta) {
        change(field, [&](counter_totals& mine) { mine.reset(in_delta); });
    });
}

template <class Change>
void field_counters::change_each(Change&& change) {
    for (auto next = all().begin(); next != all().end();) {
        // The change may erase the field.
        const std::string field = next++->first;
        this->change(field, [&](counter_totals& mine) { change(field, mine); });
    }
    if (is_bottom()) {
        counters_.reset();
    }
}

bool field_counters::has_garbage() const noexcept {
    return counters_ != nullptr && counters_->with_garbage > 0;
}

field_counters field_counters::garbage() const {
    field_counters part;
    const std::size_t wanted = has_garbage() ? counters_->with_garbage : 0;
    for (auto each = all().begin(); each != all().end() && part.all().size() < wanted; ++each) {
        if (each->second.has_garbage()) {
            part.change(each->first, [&](counter_totals& copy) { copy = each->second; });
        }
    }
    return part;
}

bool field_counters::has_writes_of(const crdt::replica_id& writer) const noexcept {
    return std::ranges::any_of(all(), [&](const auto& each) { return each.second.has_writes_of(writer); });
}

std::optional<std::uint64_t> field_counters::collect_all(const crdt::replica_id& here,
                                                         std::uint64_t above) const {
    if (counters_ == nullptr || counters_->names == nullptr) {
        return std::nullopt;
    }
    std::uint64_t used = 0;
    // The index allows prefetching. A walk through the tree would wait for memory at each counter.
    const std::vector<const table::value_type*> entries(counters_->names->begin(), counters_->names->end());
    for (std::size_t index = 0; index < entries.size(); ++index) {
        constexpr std::size_t distance = 16;
        const counter_totals* const later = &entries[std::min(index + distance, entries.size() - 1)]->second;
        __builtin_prefetch(later);
        __builtin_prefetch(later + 1);
        counter_totals rest = entries[index]->second;
        used = std::max(used, rest.collect(entries[index]->second, here, above));
        if (!rest.is_bottom()) {
            return std::nullopt;
        }
    }
    return used;
}

std::uint64_t field_counters::collect(const field_counters& stable, const crdt::replica_id& here,
                                      std::uint64_t above) {
    if (const auto all_used = &stable == this ? collect_all(here, above) : std::nullopt) {
        // The node frees the table in steps.
        counters_.reset();
        return *all_used;
    }
    std::uint64_t used = 0;
    for (auto next = stable.all().begin(); next != stable.all().end();) {
        // The change may erase the field, and `stable` may be this object.
        const auto& earlier = *next++;
        if (earlier.second.has_garbage()) {
            change(earlier.first, [&](counter_totals& mine) {
                used = std::max(used, mine.collect(earlier.second, here, above));
            });
        }
    }
    if (is_bottom()) {
        counters_.reset();
    }
    return used;
}

void field_counters::keep_only(std::span<const crdt::replica_id> writers) {
    change_each([&](const std::string& /*field*/, counter_totals& mine) { mine.keep_only(writers); });
}

template <class Write>
void field_counters::write_each(field_counters& delta, Write&& write) {
    change_each([&](const std::string& field, counter_totals& mine) {
        counter_totals written;
        write(mine, written);
        if (!written.is_bottom()) {
            delta.change(field, [&](counter_totals& in_delta) { in_delta.join(written); });
        }
    });
}

void field_counters::prepare_fold(const crdt::replica_id& here, field_counters& delta) {
    write_each(delta,
               [&](counter_totals& mine, counter_totals& in_delta) { mine.prepare_fold(here, in_delta); });
}

void field_counters::complete_fold(const crdt::replica_id& here, field_counters& delta) {
    write_each(delta,
               [&](counter_totals& mine, counter_totals& in_delta) { mine.complete_fold(here, in_delta); });
}

void field_counters::reset_all(field_counters& delta) {
    write_each(delta, [](counter_totals& mine, counter_totals& in_delta) { mine.reset(in_delta); });
}

void field_counters::join(const field_counters& theirs) {
    if (&theirs == this) {
        return;
    }
    for (const auto& [field, counter] : theirs.all()) {
        change(field, [&](counter_totals& mine) { mine.join(counter); });
    }
    index_names();
}

void field_counters::join(const field_counters& theirs, std::string_view field) {
    if (const counter_totals* const counter = theirs.find(field)) {
        change(field, [&](counter_totals& mine) { mine.join(*counter); });
    }
}

field_counters field_counters::delta_and_merge(const field_counters& theirs) {
    field_counters fresh;
    if (&theirs == this) {
        return fresh;
    }
    for (const auto& [field, counter] : theirs.all()) {
        const counter_totals added =
            change(field, [&](counter_totals& mine) { return mine.delta_and_merge(counter); });
        if (!added.is_bottom()) {
            fresh.change(field, [&](counter_totals& in_delta) { in_delta.join(added); });
        }
    }
    index_names();
    return fresh;
}

bool field_counters::leq(const field_counters& theirs) const {
    return std::ranges::all_of(all(), [&](const auto& each) {
        const counter_totals* const found = theirs.find(each.first);
        return found != nullptr && each.second.leq(*found);
    });
}

void field_counters::write(crdt::byte_writer& out) const {
    out.write_varint(all().size());
    for (const auto& [field, counter] : all()) {
        out.write_string(field);
        counter.write(out);
    }
}

field_counters field_counters::read(crdt::byte_reader& in) {
    field_counters made;
    for (std::size_t left = in.read_count(2, "counters of fields"); left > 0; --left) {
        const std::size_t at = in.position();
        const std::string_view field = in.read_string();
        if (!made.is_bottom() && field <= made.all().rbegin()->first) {
            crdt::byte_reader::fail_at(at, "fields in ascending order, each once");
        }
        made.change(field, [&](counter_totals& mine) {
            mine = counter_totals::read(in);
            if (mine.is_bottom()) {
                crdt::byte_reader::fail_at(at, "counters that are not empty");
            }
        });
    }
    return made;
}

field_counters::digest_type field_counters::digest(std::uint64_t seed) const {
    if (all().size() <= crdt::entry_hashes::most_listed) {
        return {*this, {}};
    }
    return {{}, crdt::entry_hashes(all(), seed, write_counter)};
}

field_counters field_counters::delta_since(const digest_type& theirs) const {
    field_counters missing;
    const auto take = [&](const std::string& field, const counter_totals& counter) {
        if (!counter.is_bottom()) {
            missing.change(field, [&](counter_totals& in_delta) { in_delta.join(counter); });
        }
    };
    if (!theirs.hashes.empty()) {
        theirs.hashes.for_each_different(all(), write_counter,
                                         [&](const auto& each) { take(each.first, each.second); });
        return missing;
    }
    for (const auto& [field, counter] : all()) {
        const counter_totals* const known = theirs.listed.find(field);
        take(field, known != nullptr ? counter.delta_since(*known) : counter);
    }
    return missing;
}

std::vector<field_counters> field_counters::decompose() const {
    std::vector<field_counters> parts;
    for (const auto& [field, counter] : all()) {
        for (const counter_totals& part : counter.decompose()) {
            parts.emplace_back().change(field, [&](counter_totals& in_delta) { in_delta = part; });
        }
    }
    return parts;
}

field_counters field_counters::slice(crdt::slice_cursor& cursor) const {
    if (cursor.purpose == crdt::slice_purpose::collect) {
        cursor.is_done = true;
        return garbage();
    }
    // New fields often ascend. Descending leaves them behind, and the limit ends a pass that they outrun anyway.
    field_counters part;
    auto next = cursor.key.empty() ? all().end() : all().lower_bound(cursor.key);
    cursor.entries_left = cursor.key.empty() ? 2 * all().size() : cursor.entries_left;
    const std::size_t count = cursor.entries_left > 0 ? cursor.count : all().size() + 1;
    while (next != all().begin() && part.all().size() < count) {
        --next;
        if (cursor.purpose != crdt::slice_purpose::hash || next->second.is_present()) {
            part.change(next->first, [&](counter_totals& copy) { copy = next->second; });
            cursor.key = next->first;
        }
    }
    cursor.entries_left -= std::min(cursor.entries_left, count);
    cursor.is_done = part.all().size() < count || cursor.key.empty();
    return part;
}

void field_counters_digest::write(crdt::byte_writer& out) const {
    hashes.write(out);
    if (hashes.empty()) {
        listed.write(out);
    }
}

field_counters_digest field_counters_digest::read(crdt::byte_reader& in) {
    field_counters_digest made;
    made.hashes = crdt::entry_hashes::read(in);
    if (made.hashes.empty()) {
        made.listed = field_counters::read(in);
    }
    return made;
}

} // namespace resp
