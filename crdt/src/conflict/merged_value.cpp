#include <phoenix/crdt/detail/conflict/merged_value.hpp>

#include <phoenix/crdt/conflict/semantic.hpp>
#include <phoenix/crdt/detail/conflict/merge_plan.hpp>

#include "conflict/exact_sum.hpp"
#include "conflict/list_merge.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <limits>
#include <map>
#include <set>
#include <system_error>
#include <tuple>

namespace phoenix::crdt::conflict::detail {

namespace {

using kind = value::kind;

/// A step of a path: the kind of the containing value, and the name of a part in it. That is a key of a map, or the
/// encoding of an element, of the dot that identifies an item, or of the index of a digit.
using path_step = std::pair<kind, std::string>;

[[nodiscard]] std::string path_to(const std::string& parent, const path_step& step) {
    return parent + bytes_of(step);
}

[[nodiscard]] constexpr bool is_number(kind what) noexcept {
    return what == kind::integer || what == kind::real;
}

/// A part of a merged_value, with the parts in it.
struct part_tree {
    struct write {
        dot by;
        timestamp time;
        const merged_part* part;
    };

    /// The concurrent writes of the part's register, from the earliest to the latest.
    std::vector<write> writes;
    exact_sum digits;
    std::map<path_step, part_tree> children;

    /// Returns the kind that the part is split as; nothing if its latest write is a whole value.
    [[nodiscard]] std::optional<kind> split_kind() const {
        if (!writes.empty()) {
            const merged_part& last = *writes.back().part;
            return last.is_split ? std::optional(last.content.what()) : std::nullopt;
        }
        // A removal has seen the part's last write, but not all earlier changes inside it.
        return children.empty() ? kind::integer : children.begin()->first.first;
    }

    [[nodiscard]] bool empty() const noexcept { return writes.empty() && digits.empty() && children.empty(); }
};

[[nodiscard]] std::vector<path_step> steps_of(std::string_view path) {
    std::vector<path_step> steps;
    for (byte_reader in(std::as_bytes(std::span(path))); in.position() < path.size();) {
        steps.push_back(read_value<path_step>(in));
        if (steps.size() > value::depth_max + 2 || steps.back().first > kind::map) {
            byte_reader::fail_at(in.position(), "a path to a part of a value");
        }
    }
    return steps;
}

[[nodiscard]] part_tree tree_of(const merged_value& state) {
    part_tree root;
    const auto descend = [&root](std::span<const path_step> steps) -> part_tree& {
        part_tree* at = &root;
        for (const path_step& each : steps) {
            at = &at->children[each];
        }
        return *at;
    };
    for (const auto& [path, stored] : state.at(&merged_parts::parts)) {
        std::vector<part_tree::write>& writes = descend(steps_of(path)).writes;
        for (const auto& [by, time, part] : stored.siblings()) {
            // A replica's write replaces its earlier ones, even if the deltas that say so are late.
            if (!writes.empty() && writes.back().by.replica == by.replica) {
                writes.pop_back();
            }
            writes.push_back({by, time, &part});
        }
        std::ranges::sort(writes, {}, [](const auto& each) { return std::tie(each.time, each.by); });
    }
    for (const auto& [path, digit] : state.at(&merged_parts::digits)) {
        const std::vector<path_step> steps = steps_of(path);
        if (steps.empty()) {
            byte_reader::fail_at(0, "a path to a digit");
        }
        descend({steps.begin(), steps.end() - 1})
            .digits.add_digit(value_from<std::int8_t>(steps.back().second), digit.value());
    }
    return root;
}

/// The step from an item to the register for its moves. If a move wrote the item itself, it would undo a concurrent
/// removal.
[[nodiscard]] path_step to_moves() {
    return {kind::list, {}};
}

struct list_item {
    const path_step* step;
    const value* content;
    const list_position* position;
};

/// Returns the items of a list in order. Of concurrent moves of an item, the latest counts.
[[nodiscard]] std::vector<list_item> items_of(const part_tree& list) {
    std::vector<list_item> items;
    for (const auto& [step, child] : list.children) {
        if (step.first == kind::list && !child.writes.empty()) {
            const auto moves = child.children.find(to_moves());
            const part_tree& placed =
                moves != child.children.end() && !moves->second.writes.empty() ? moves->second : child;
            items.push_back(
                {&step, &child.writes.back().part->content, &placed.writes.back().part->position});
        }
    }
    std::ranges::sort(items, {}, [](const list_item& each) { return std::tie(*each.position, *each.step); });
    return items;
}

/// The strategy of a part, and the part's name below the whole value.
struct part_rule {
    const strategy<value>& rule;
    std::string name = {};

    [[nodiscard]] bool splits(const value& held) const {
        const merge_plan* const plan = rule.plan.get();
        return plan != nullptr && plan->kinds.contains(held.what()) &&
               (!is_number(held.what()) || name.empty() || plan->counts_under_keys) &&
               (held.what() != kind::real || is_finite(*held.as<double>()));
    }

    [[nodiscard]] part_rule for_key(const std::string& key) const {
        const strategy<value>* found = &rule;
        if (const merge_plan* const plan = rule.plan.get()) {
            const auto own = plan->by_key.find(key);
            found = own != plan->by_key.end() ? &own->second : plan->otherwise ? &*plan->otherwise : found;
        }
        return {*found, name + "/" + key};
    }
};

class tree_reader {
public:
    /// The writes of `winner`, if it is given, win all conflicts.
    explicit tree_reader(const context<value>& about, const replica_id* winner = nullptr) noexcept
        : about_(about), winner_(winner) {}

    [[nodiscard]] value read(const part_tree& part, const part_rule& rule) {
        const std::optional<kind> split = part.split_kind();
        if (!split) {
            return read_whole(part, rule);
        }
        if (is_number(*split)) {
            return read_number(part, rule);
        }
        if (split == kind::list) {
            value::list items;
            for (const list_item& each : items_of(part)) {
                items.push_back(*each.content);
            }
            return value(std::move(items));
        }
        value::set elements;
        value::map entries;
        for (const auto& [step, child] : part.children) {
            if (step.first == split && split == kind::set) {
                elements.insert(value_from<value>(step.second));
            } else if (step.first == split) {
                entries.emplace(step.second, read(child, rule.for_key(step.second)));
            }
        }
        return split == kind::set ? value(std::move(elements)) : value(std::move(entries));
    }

    /// The reason for the first conflict, and each replica's latest write that is in conflict.
    std::string conflict;
    std::map<replica_id, part_tree::write> rivals;

private:
    [[nodiscard]] value read_whole(const part_tree& part, const part_rule& rule) {
        std::vector<sibling<value>> siblings;
        for (const auto& [by, time, written] : part.writes) {
            if (!written->is_split) {
                siblings.push_back({by, time, {}, written->content});
            }
        }
        if (siblings.size() == 1 || rule.rule.plan != nullptr) {
            return siblings.back().value;
        }
        const outcome<value> found = decide(rule.rule, {.object = about_.object + rule.name,
                                                        .data_type = data_type_of(siblings.back().value),
                                                        .operation_type = about_.operation_type,
                                                        .siblings = siblings,
                                                        .metadata = about_.metadata,
                                                        .is_part = true,
                                                        .has_unknown_past = true});
        if (found) {
            return found.result();
        }
        add_conflict(part, rule, found.why());
        const auto own = std::ranges::find_if(
            siblings, [&](const auto& each) { return winner_ != nullptr && each.by.replica == *winner_; });
        return (own != siblings.end() ? *own : siblings.back()).value;
    }

    [[nodiscard]] value read_number(const part_tree& part, const part_rule& rule) {
        const bool is_real = std::ranges::any_of(part.writes, [](const auto& each) {
            return each.part->is_split && each.part->content.what() == kind::real;
        });
        const double rounded = part.digits.to_real();
        if (is_real || part.digits.has_fraction()) {
            if (!is_finite(rounded)) {
                add_conflict(part, rule, "expected a total within the range of double, found a larger one");
            }
            return rounded;
        }
        if (const std::optional<std::int64_t> whole = part.digits.to_integer()) {
            return *whole;
        }
        add_conflict(part, rule, fmt::format("expected a total within 64 bits, found {}", rounded));
        return rounded < 0 ? std::numeric_limits<std::int64_t>::min()
                           : std::numeric_limits<std::int64_t>::max();
    }

    void add_conflict(const part_tree& part, const part_rule& rule, const std::string& why) {
        if (conflict.empty()) {
            conflict = (rule.name.empty() ? "" : "key " + quoted_text(rule.name.substr(1)) + ": ") +
                       (why.empty() ? "the strategy gave no reason" : why);
        }
        for (const part_tree::write& each : part.writes) {
            part_tree::write& known = rivals.try_emplace(each.by.replica, each).first->second;
            known = known.by < each.by ? each : known;
        }
    }

    const context<value>& about_;
    const replica_id* winner_;
};

/// Returns a position between two neighbours, either of which may be null. `id` must be the writer's highest dot.
/// Next to its own item, a writer keeps the digit, so that no other writer's concurrent item can come between them.
[[nodiscard]] list_position position_between(const list_position* left, const list_position* right,
                                             const dot& id) {
    list_position made;
    for (std::size_t depth = 0;; ++depth) {
        const auto* const low = left != nullptr && depth < left->size() ? &(*left)[depth] : nullptr;
        const auto* const high = right != nullptr && depth < right->size() ? &(*right)[depth] : nullptr;
        if (low == nullptr) {
            made.emplace_back(high != nullptr ? high->first - 1 : 0, id);
            return made;
        }
        made.emplace_back(low->first + (low->second.replica == id.replica && low->second < id ? 0 : 1), id);
        if (high == nullptr || made.back() < *high) {
            return made;
        }
        made.back() = *low;
        right = *low == *high ? right : nullptr;
    }
}

/// For each item of `after`, returns the index of the item of `before` that stays in its place, if there is one.
[[nodiscard]] std::vector<std::optional<std::size_t>> staying_items(const value::list& before,
                                                                    const value::list& after) {
    // Leaving out the items that only one list has keeps the search short, however many are added or removed.
    const auto shared_items = [](const value::list& items, const value::list& others) {
        const value::set known(others.begin(), others.end());
        std::pair<value::list, std::vector<std::size_t>> found;
        for (std::size_t index = 0; index < items.size(); ++index) {
            if (known.contains(items[index])) {
                found.first.push_back(items[index]);
                found.second.push_back(index);
            }
        }
        return found;
    };
    const auto [old_items, old_indices] = shared_items(before, after);
    const auto [new_items, new_indices] = shared_items(after, before);
    std::vector<std::optional<std::size_t>> staying(after.size());
    try {
        for (const auto& [in_old, in_new] : common_items(old_items, new_items, list_options().edits_max)) {
            staying[new_indices[in_new]] = old_indices[in_old];
        }
    } catch (const std::system_error&) { // NOLINT(bugprone-empty-catch): a shuffled list moves all its items
    }
    return staying;
}

/// Collects the changes that turn a part_tree into a value. It applies them afterwards, since the tree refers to the
/// state.
class tree_writer {
public:
    tree_writer(const context<value>& about, const causal_context& seen, const replica_id& here) noexcept
        : about_(about), seen_(seen), last_dot_{here, seen.max(here)} {
        if (const dot_clock* const clock = dot_clock::of(here)) {
            last_dot_.counter = std::max(last_dot_.counter, clock->floor);
        }
    }

    /// Each part on the path to a change is written again, so that it survives a concurrent removal with the change.
    void write(const part_tree& part, const std::string& path, const part_rule& rule, const value& next) {
        const std::size_t changes_before = changes();
        const std::optional<kind> split = part.empty() ? std::nullopt : part.split_kind();
        if (!rule.splits(next)) {
            remove_inside(part, path, std::nullopt);
            tree_reader reader(about_);
            if (path.empty() || part.empty() || split || reader.read(part, rule) != next ||
                !reader.conflict.empty()) {
                written_.emplace_back(path, merged_part{.content = next});
            }
            return;
        }
        const bool continues =
            split && (split == next.what() || (is_number(*split) && is_number(next.what())));
        remove_inside(part, path, continues ? split : std::nullopt);
        const part_tree nothing;
        const value empty = write_inside(continues ? part : nothing, path, rule, next);
        if (path.empty() || split != next.what() || changes() != changes_before) {
            written_.emplace_back(path, merged_part{.is_split = true, .content = empty});
        }
    }

    void apply(composite_store<merged_parts>::editor target, const timestamp& time) {
        auto parts = target.at(&merged_parts::parts);
        auto digits = target.at(&merged_parts::digits);
        const auto set_all = [&](part_writes& writes) {
            for (auto& each : writes) {
                parts.update(each.first, [&](auto stored) { stored.set(std::move(each.second), time); });
            }
        };
        set_all(placed_);
        for (const std::string& path : removed_) {
            parts.remove(path);
            digits.remove(path);
        }
        set_all(written_);
        for (const auto& each : added_) {
            digits.update(each.first, [amount = each.second](auto digit) {
                amount > 0 ? digit.increment(amount) : digit.decrement(-amount);
            });
        }
    }

private:
    [[nodiscard]] std::size_t changes() const noexcept {
        return removed_.size() + placed_.size() + written_.size() + added_.size();
    }

    [[nodiscard]] static std::string path_to_digit(const std::string& parent, std::int8_t index) {
        return path_to(parent, {kind::integer, bytes_of(index)});
    }

    void remove(const part_tree& part, const std::string& path) {
        removed_.push_back(path);
        remove_inside(part, path, std::nullopt);
    }

    /// Removes the content of a part, except for that of one kind.
    void remove_inside(const part_tree& part, const std::string& path, std::optional<kind> kept) {
        for (const auto& [step, child] : part.children) {
            if (step.first != kept) {
                remove(child, path_to(path, step));
            }
        }
        if (!kept || !is_number(*kept)) {
            for (const auto& each : part.digits) {
                removed_.push_back(path_to_digit(path, each.first));
            }
        }
    }

    /// Returns the empty value of the kind of `next`.
    value write_inside(const part_tree& part, const std::string& path, const part_rule& rule,
                       const value& next) {
        if (const auto* const items = next.as<value::list>()) {
            write_list(part, path, *items);
            return value(value::list());
        }
        if (const auto* const elements = next.as<value::set>()) {
            write_set(part, path, *elements);
            return value(value::set());
        }
        if (const auto* const entries = next.as<value::map>()) {
            write_map(part, path, rule, *entries);
            return value(value::map());
        }
        const auto* const whole = next.as<std::int64_t>();
        if (whole != nullptr) {
            write_number(part, path, exact_sum(*whole));
            return 0;
        }
        // A real that stays as it was read must not change by the error of its rounding.
        if (!crdt::detail::same_value(part.digits.to_real(), *next.as<double>())) {
            write_number(part, path, exact_sum(*next.as<double>()));
        }
        return 0.0;
    }

    /// Adds the difference of the numbers, and not those of their digits. Concurrent writers would otherwise all move
    /// the same carry, each time with a larger error in the digits.
    void write_number(const part_tree& part, const std::string& path, const exact_sum& next) {
        for (const auto& [index, amount] : next.minus(part.digits)) {
            added_.emplace_back(path_to_digit(path, index), amount);
        }
    }

    void write_set(const part_tree& part, const std::string& path, const value::set& next) {
        for (const auto& [step, child] : part.children) {
            if (step.first == kind::set && !next.contains(value_from<value>(step.second))) {
                remove(child, path_to(path, step));
            }
        }
        for (const value& each : next) {
            if (const path_step step{kind::set, bytes_of(each)}; !part.children.contains(step)) {
                written_.emplace_back(path_to(path, step), merged_part());
            }
        }
    }

    void write_map(const part_tree& part, const std::string& path, const part_rule& rule,
                   const value::map& next) {
        for (const auto& [step, child] : part.children) {
            if (step.first == kind::map && !next.contains(step.second)) {
                remove(child, path_to(path, step));
            }
        }
        const part_tree nothing;
        for (const auto& [key, held] : next) {
            const path_step step{kind::map, key};
            const auto found = part.children.find(step);
            write(found != part.children.end() ? found->second : nothing, path_to(path, step),
                  rule.for_key(key), held);
        }
    }

    void write_list(const part_tree& part, const std::string& path, const value::list& next) {
        const std::vector<list_item> items = items_of(part);
        value::list before;
        for (const list_item& each : items) {
            before.push_back(*each.content);
        }
        const std::vector<std::optional<std::size_t>> staying = staying_items(before, next);
        std::vector<bool> stays(items.size());
        std::vector<const list_position*> right_of(next.size() + 1);
        for (std::size_t index = next.size(); index-- > 0;) {
            right_of[index] = right_of[index + 1];
            if (staying[index]) {
                stays[*staying[index]] = true;
                right_of[index] = items[*staying[index]].position;
            }
        }
        std::multimap<value, const path_step*> taken_out;
        for (std::size_t index = 0; index < items.size(); ++index) {
            if (!stays[index]) {
                taken_out.emplace(before[index], items[index].step);
            }
        }
        list_position left;
        for (std::size_t index = 0; index < next.size(); ++index) {
            if (staying[index]) {
                left = *right_of[index];
                continue;
            }
            const dot id{last_dot_.replica, last_dot_.counter + placed_.size() + 1};
            left = position_between(&left, right_of[index], id);
            // An item that was taken out moves here. As a new item, it would double if two writers moved it at once.
            if (const auto moved = taken_out.lower_bound(next[index]);
                moved != taken_out.end() && moved->first == next[index]) {
                placed_.emplace_back(path_to(path_to(path, *taken_out.extract(moved).mapped()), to_moves()),
                                     merged_part{.position = left});
            } else {
                placed_.emplace_back(path_to(path, {kind::list, bytes_of(id)}),
                                     merged_part{.content = next[index], .position = left});
            }
        }
        for (const auto& each : taken_out) {
            remove(part.children.at(*each.second), path_to(path, *each.second));
        }
        for (const auto& [step, child] : part.children) {
            // The moves of an item that was removed are garbage. Those of an item that has yet to arrive are not.
            if (step.first == kind::list && child.writes.empty() &&
                seen_.contains(value_from<dot>(step.second))) {
                remove(child, path_to(path, step));
            }
        }
    }

    using part_writes = std::vector<std::pair<std::string, merged_part>>;

    const context<value>& about_;
    const causal_context& seen_;
    dot last_dot_;
    std::vector<std::string> removed_;
    /// The writes that have a position. apply() makes them first, so each gets the dot that its position names.
    part_writes placed_;
    part_writes written_;
    std::vector<std::pair<std::string, std::int64_t>> added_;
};

} // namespace

void merged_part::write(byte_writer& out) const {
    write_value(out, is_split);
    write_value(out, content);
    write_value(out, position);
}

merged_part merged_part::read(byte_reader& in) {
    const std::size_t at = in.position();
    merged_part made{read_value<bool>(in), read_value<value>(in), read_value<list_position>(in)};
    constexpr std::int64_t digit_max = std::int64_t(1) << 62;
    if (std::ranges::any_of(made.position, [](const auto& each) {
            return each.first < -digit_max || each.first > digit_max;
        })) {
        byte_reader::fail_at(at, "a position with digits of at most 62 bits");
    }
    return made;
}

std::uint64_t fingerprint_of(const merge_plan* plan) {
    if (plan == nullptr) {
        return 0;
    }
    std::vector<std::pair<std::string, std::uint64_t>> keys;
    for (const auto& [key, rule] : plan->by_key) {
        keys.emplace_back(key, fingerprint_of(rule.plan.get()));
    }
    const auto otherwise =
        plan->otherwise ? std::optional(fingerprint_of(plan->otherwise->plan.get())) : std::nullopt;
    return bytes_hash(std::tuple(std::vector(plan->kinds.begin(), plan->kinds.end()), plan->counts_under_keys,
                                 keys, otherwise));
}

merged_reading read(const merged_value& state, const strategy<value>& rule, const context<value>& about) {
    const part_tree root = tree_of(state);
    if (root.empty()) {
        return {};
    }
    tree_reader reader(about);
    merged_reading made{reader.read(root, {rule}), reader.conflict, {}};
    for (const auto& [replica, write] : reader.rivals) {
        made.choices.push_back({write.by, write.time, {}, tree_reader(about, &replica).read(root, {rule})});
    }
    return made;
}

void assign(merged_value& state, merged_value& delta, const strategy<value>& rule, const value& next,
            const replica_id& here, const timestamp& time, const context<value>& about) {
    tree_writer writer(about, state.context(), here);
    writer.write(tree_of(state), {}, {rule}, next);
    state.edit(here, delta, [&](auto target) { writer.apply(target, time); });
}

} // namespace phoenix::crdt::conflict::detail
