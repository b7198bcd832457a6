#include <phoenix/crdt/conflict/semantic.hpp>
#include <phoenix/crdt/detail/conflict/merge_plan.hpp>
#include <phoenix/crdt/error.hpp>
#include <phoenix/crdt/explain.hpp>

#include "conflict/apportion.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

namespace phoenix::crdt::conflict {

namespace {

void add(std::int64_t& total, std::int64_t amount) {
    if (__builtin_add_overflow(total, amount, &total)) {
        throw_error(errc::counter_overflow, "expected claims with a sum within 64 bits, found a larger one");
    }
}

void expect_positive(const std::string& name, std::int64_t amount) {
    if (amount < 1) {
        throw_error(
            errc::invalid_operation,
            fmt::format("expected claims of 1 or more, found {} for {}: omit names that claim nothing",
                        amount, quoted_text(name)));
    }
}

void expect_available(std::int64_t available) {
    if (available < 0) {
        throw_error(errc::negative_amount,
                    fmt::format("expected 0 or more units to be available, found {}", available));
    }
}

std::int64_t amount_of(const claims& all, const std::string& name) {
    const auto found = all.amounts.find(name);
    return found != all.amounts.end() ? found->second : 0;
}

/// Returns the ancestor's claims, plus the difference of each sibling from them.
claims total_of(const sibling_set<claims>& siblings, const claims& ancestor) {
    claims all = ancestor;
    for (const sibling<claims>& each : siblings) {
        for (const auto& [name, amount] : each.value.amounts) {
            expect_positive(name, amount);
            add(all.amounts[name], amount - amount_of(ancestor, name));
        }
        for (const auto& [name, amount] : ancestor.amounts) {
            add(all.amounts[name], each.value.amounts.contains(name) ? 0 : -amount);
        }
    }
    std::erase_if(all.amounts, [](const auto& each) { return each.second < 1; });
    return all;
}

std::int64_t sum_of(const claims& all) {
    std::int64_t sum = 0;
    for (const auto& [name, amount] : all.amounts) {
        expect_positive(name, amount);
        add(sum, amount);
    }
    return sum;
}

std::int64_t number_from(const std::string& text) {
    std::int64_t number = 0;
    const auto end = std::from_chars(text.data(), text.data() + text.size(), number);
    if (text.empty() || end.ec != std::errc() || end.ptr != text.data() + text.size()) {
        throw_error(errc::invalid_operation,
                    "expected a whole number in the metadata \"available\", found " + quoted_text(text));
    }
    return number;
}

outcome<claims> merge_claims(const resource_options& options, context<claims> about) {
    about.siblings = latest(about.siblings);
    if (const std::optional<outcome<claims>> refused = detail::without_ancestor(about)) {
        return *refused;
    }
    const claims asked = total_of(about.siblings, about.ancestor.value_or(claims()));
    const std::int64_t sum = sum_of(asked);
    const auto given = about.metadata.find("available");
    const std::int64_t available =
        given != about.metadata.end() ? number_from(given->second) : options.available.value_or(sum);
    return outcome<claims>::resolved(share(asked, available),
                                     fmt::format("{} asked for, {} available: {}", sum, available,
                                                 sum <= available ? "all granted" : "scaled in proportion"));
}

std::optional<std::string> check_claims(const resource_options& options, const claims* /*before*/,
                                        const claims& after) {
    try {
        if (const std::int64_t sum = sum_of(after); sum > options.available.value_or(sum)) {
            return fmt::format("expected claims on at most {} units, found {}", *options.available, sum);
        }
        return std::nullopt;
    } catch (const std::system_error& e) {
        return e.what();
    }
}

// --- Claims as a merged_value. Each name has a map of entries, usually one. An entry has three parts:
//
// - "claimed" is a counter.
// - "cut" is a register for the part of it that was not granted. Each writer that sees scaled claims makes the same cut,
//   so subtracting it from the counter would repeat it.
// - "intact" is written once. If it is missing, a concurrent release has taken the units to which the cut refers.

/// A new claim has no cut, and must not get one that was meant for an earlier claim with its name.
outcome<value> smallest_cut(const context<value>& about) {
    return outcome<value>::resolved(std::ranges::min(about.siblings, {}, &sibling<value>::value).value,
                                    "the smallest cut");
}

std::int64_t cut_of(const value& entry) {
    return detail::find_key(&entry, "intact") != nullptr ? detail::integer_at(&entry, "cut") : 0;
}

/// Returns the amount before any new scaling. It is negative if concurrent writers have released the same units.
std::int64_t asked_in(const value::map& entries) {
    std::int64_t amount = 0;
    for (const auto& [key, entry] : entries) {
        add(amount, detail::integer_at(&entry, "claimed"));
        add(amount, -cut_of(entry));
    }
    return amount;
}

claims claims_from_value(const resource_options& options, const value& stored) {
    claims asked;
    for (const auto& [name, entries] : detail::entries_of(&stored)) {
        if (const std::int64_t amount = asked_in(detail::entries_of(&entries)); amount > 0) {
            asked.amounts.emplace(name, amount);
        }
    }
    claims granted = options.available ? share(asked, *options.available) : asked;
    std::erase_if(granted.amounts, [](const auto& each) { return each.second == 0; });
    return granted;
}

/// Returns the entries of a name whose grant changes from `before` to `after`.
value::map entries_after(value::map entries, std::int64_t before, std::int64_t after) {
    if (before == 0) {
        // A key that the writer does not see yet removes the earlier entries. Making up for their remains instead
        // would go wrong if another writer removed them.
        std::size_t unused = 0;
        while (entries.contains(std::to_string(unused))) {
            ++unused;
        }
        entries = {{std::to_string(unused), value()}};
    }
    const std::int64_t withheld = asked_in(entries) - before;
    value& entry = entries.begin()->second;
    std::int64_t claimed = detail::integer_at(&entry, "claimed");
    add(claimed, after - before);
    entry = value(value::map{{"claimed", claimed}, {"cut", cut_of(entry) + withheld}, {"intact", 1}});
    return entries;
}

value claims_to_value(const resource_options& options, const claims& after, const value* stored) {
    const claims before = stored != nullptr ? claims_from_value(options, *stored) : claims();
    value::map names;
    for (const auto& [name, amount] : after.amounts) {
        names.emplace(name, value(entries_after(detail::entries_of(detail::find_key(stored, name)),
                                                amount_of(before, name), amount)));
    }
    return value(std::move(names));
}

} // namespace

void claims::write(byte_writer& out) const {
    out.write_varint(amounts.size());
    for (const auto& [name, amount] : amounts) {
        out.write_string(name);
        write_value(out, amount);
    }
}

claims claims::read(byte_reader& in) {
    claims made;
    for (std::size_t left = in.read_count(2, "claims"); left > 0; --left) {
        const std::size_t at = in.position();
        std::string name(in.read_string());
        if (!made.amounts.empty() && name <= made.amounts.rbegin()->first) {
            byte_reader::fail_at(at, "names in ascending order, each once");
        }
        const auto amount = read_value<std::int64_t>(in);
        made.amounts.emplace_hint(made.amounts.end(), std::move(name), amount);
    }
    return made;
}

std::string to_string(const claims& shown) {
    std::string text;
    for (const auto& [name, amount] : shown.amounts) {
        text += fmt::format("{}{} {}", text.empty() ? "" : ", ", name, amount);
    }
    return text;
}

void resource_options::validate() const {
    if (available && *available < 0) {
        throw_error(errc::negative_amount,
                    fmt::format("resource_options: expected the field `available` to be at least 0, found {}",
                                *available));
    }
}

claims share(const claims& asked, std::int64_t available) {
    expect_available(available);
    if (sum_of(asked) <= available) {
        return asked;
    }
    std::vector<std::uint64_t> weights;
    for (const auto& [name, amount] : asked.amounts) {
        weights.push_back(static_cast<std::uint64_t>(amount));
    }
    const auto parts = apportion(static_cast<std::uint64_t>(available), weights);
    claims granted = asked;
    auto part = parts.begin();
    for (auto& [name, amount] : granted.amounts) {
        amount = static_cast<std::int64_t>(*part++);
    }
    return granted;
}

strategy<claims> resource_allocation(const resource_options& options) {
    options.validate();
    const strategy<value> entry =
        map_merge({.by_key = {{"claimed", counter_merge()}, {"cut", {"cut", smallest_cut}}}});
    detail::merge_plan plan{.kinds = {value::kind::map}, .otherwise = map_merge({.otherwise = entry})};
    plan.translate<claims>(std::bind_front(claims_to_value, options),
                           std::bind_front(claims_from_value, options));
    return {"resource_allocation", std::bind_front(merge_claims, options),
            std::bind_front(check_claims, options), std::make_shared<detail::merge_plan>(std::move(plan))};
}

} // namespace phoenix::crdt::conflict
