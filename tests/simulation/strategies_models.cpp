#include "strategies_models.hpp"

#include <phoenix/crdt/conflict/semantic.hpp>

#include "agents/fields/field_cell.hpp"
#include "agents/fields/value_register.hpp"

#include <algorithm>
#include <array>
#include <functional>
#include <iterator>
#include <map>
#include <numeric>
#include <optional>
#include <set>
#include <stdexcept>
#include <tuple>
#include <utility>

namespace phoenix::simulation {

namespace strategies {

namespace agents = replication::agents;
namespace conflict = crdt::conflict;
using agents::conflict_strategy;
using agents::field;
using conflict::value;
using replication::outcome;
using replication::result;

constexpr int last_stage = 200;
constexpr std::int64_t pool_units = 12;

/// The policy of the schema that is being made.
agents::policy chosen_policy;

[[nodiscard]] agents::runtime_policy with(conflict_strategy strategy = conflict_strategy::last_writer) {
    return agents::runtime_policy(chosen_policy.with_conflicts(strategy));
}

[[nodiscard]] conflict::strategy<int> stages_in_a_row() {
    conflict::state_machine<int> machine;
    for (int stage = 0; stage < last_stage; ++stage) {
        machine.transitions.emplace(stage, stage + 1);
    }
    return conflict::legal_transition(machine);
}

[[nodiscard]] conflict::strategy<int> no_multiple_of_five() {
    return conflict::configuration<int>(
        [](int id) { return id % 5 != 0 ? std::nullopt : std::optional<std::string>("a multiple of five"); });
}

template <class Items = value::list>
[[nodiscard]] value::list items_in(const value& held) {
    const Items* const items = held.as<Items>();
    return items != nullptr ? value::list(items->begin(), items->end()) : value::list();
}

/// A user's own three-way merge of sorted lists. A wrong ancestor makes it lose items or repeat them. It throws,
/// and so leaves the conflict open, unless it has an ancestor.
[[nodiscard]] conflict::strategy<value> own_append() {
    return {"own_append", [](const conflict::context<value>& about) {
                const value::list common = items_in(about.ancestor.value());
                value::list all = common;
                for (const auto& each : about.siblings) {
                    std::ranges::set_difference(items_in(each.value), common, std::back_inserter(all));
                }
                std::ranges::sort(all);
                return conflict::outcome<value>::resolved(value(all), "the additions of all sides");
            }};
}

struct state {
    field<int> last{with()};
    field<int> first{with(conflict_strategy::first_writer)};
    field<int> manual{with(conflict_strategy::manual)};
    field<int> configuration{with(), no_multiple_of_five()};
    field<int> stage{with(), stages_in_a_row()};
    field<value> custom{with(), own_append()};
    field<value> integer{with(conflict_strategy::semantic)};
    field<value> real{with(conflict_strategy::vector_clock)};
    field<value> list{with(conflict_strategy::semantic)};
    field<value> set{with(), conflict::set_merge()};
    field<value> map{with(), conflict::map_merge({.otherwise = conflict::counter_merge()})};
    field<conflict::metric> counter{with(), conflict::metrics()};
    field<conflict::metric> histogram{with(), conflict::metrics()};
    field<conflict::claims> claims{with(), conflict::resource_allocation()};
    field<conflict::claims> pool{with(), conflict::resource_allocation({.available = pool_units})};
};

void expect(bool holds, const std::string& otherwise) {
    if (!holds) {
        throw std::logic_error(otherwise);
    }
}

/// Returns the conflict in the state that the node holds, without waiting for a later one.
template <class T>
[[nodiscard]] std::optional<agents::conflict_of<T>> conflict_at(const field<T>& source) {
    auto& slot =
        static_cast<agents::detail::value_slot<T>&>(*agents::detail::field_access::bound_slot(source));
    const std::optional<agents::detail::field_source> held = slot.held();
    const std::optional<agents::field_conflict> found = held ? slot.conflict(*held) : std::nullopt;
    return found ? std::optional(agents::conflict_of<T>{*found, slot.siblings(*held)}) : std::nullopt;
}

/// False while another replica answers for this node. It also does so right after a restart, and may then lack the
/// writes that this node has made in a partition.
template <class T>
[[nodiscard]] bool uses_own_copy(const field<T>& source) {
    return agents::detail::field_access::bound_slot(source)->find_cell()->is_here();
}

template <class T>
class field_model : public strategy_model {
public:
    field_model(std::string name, field<T> state::* member) : name_(std::move(name)), member_(member) {}

    [[nodiscard]] std::string name() const final { return name_; }

    net::task<bool> write(strategy_client client) final {
        auto agent = client.node.open_agent<state>("7");
        const result<> done = co_await change(&(agent.*member_), client);
        co_return done.is_ok();
    }

    net::task<std::string> judge(strategy_client client, bool is_final) final {
        auto agent = client.node.open_agent<state>("7");
        field<T>& target = agent.*member_;
        const bool began_here = uses_own_copy(target);
        const result<T> read = co_await target.read();
        if (!read) {
            co_return std::string();
        }
        check(read.value, {target, client.writer, began_here && uses_own_copy(target), is_final});
        co_return "<" + conflict::shown(read.value) + ">";
    }

protected:
    struct reading {
        const field<T>& source;
        std::size_t writer;
        bool is_own_copy;
        bool is_final;
    };

    [[nodiscard]] virtual net::task<result<>> change(field<T>* target, strategy_client client) = 0;
    virtual void check(const T& found, const reading& by) = 0;

private:
    std::string name_;
    field<T> state::* member_;
};

// --- Counts. Each writer counts in a place of its own, so a value shows how often each writer's changes are in it.

using counts = std::array<std::int64_t, strategy_writers_max>;

/// The places of a single number are its digits in this base.
constexpr std::int64_t count_base = 1000;

[[nodiscard]] std::int64_t unit_of(std::size_t writer) {
    return writer == 0 ? 1 : count_base * unit_of(writer - 1);
}

[[nodiscard]] counts digits_of(std::int64_t number) {
    counts digits{};
    for (std::size_t writer = 0; writer < digits.size(); ++writer) {
        digits[writer] = number / unit_of(writer);
        digits[writer] %= writer + 1 < digits.size() ? count_base : INT64_MAX;
    }
    return digits;
}

template <class T>
class count_model : public field_model<T> {
public:
    using add_function = std::function<void(T&, std::size_t writer)>;
    using count_function = counts (*)(const T&);

    count_model(std::string name, field<T> state::* member, add_function add, count_function count)
        : field_model<T>(std::move(name), member), add_(std::move(add)), count_(count) {}

protected:
    net::task<result<>> change(field<T>* target, strategy_client client) override {
        const auto add = [&](T& held) {
            add_(held, client.writer);
        };
        ++possible_[client.writer];
        const bool began_here = uses_own_copy(*target);
        const result<> done = co_await target->update(add);
        possible_[client.writer] -= done.outcome == outcome::rejected ? 1 : 0;
        confirmed_[client.writer] += done ? 1 : 0;
        in_own_copy_[client.writer] += done && began_here && uses_own_copy(*target) ? 1 : 0;
        expect(done.error != replication::errc::invalid_request, to_string(done));
        co_return done;
    }

    void check(const T& found, const typename field_model<T>::reading& by) override {
        const counts seen = count_(found);
        for (std::size_t writer = 0; writer < seen.size(); ++writer) {
            const std::int64_t own = by.is_own_copy && writer == by.writer ? in_own_copy_[writer] : 0;
            const std::int64_t least = by.is_final ? confirmed_[writer] : own;
            expect(seen[writer] >= least && seen[writer] <= possible_[writer],
                   "expected " + std::to_string(least) + " to " + std::to_string(possible_[writer]) +
                       " changes of node " + std::to_string(writer + 1) + ", found " +
                       std::to_string(seen[writer]));
        }
    }

    counts possible_{};
    counts confirmed_{};
    counts in_own_copy_{};

private:
    add_function add_;
    count_function count_;
};

/// A strategy that needs an ancestor may leave a conflict open. The writers then decide it by the union.
///
/// Each change adds a mark of its own. A count for each writer would not do: after a restart, a writer may reach
/// another replica, so two sides can hold different changes of one writer.
class custom_model final : public count_model<value> {
public:
    custom_model()
        : count_model(
              "custom", &state::custom, [this](value& held, std::size_t writer) { add_mark(held, writer); },
              marks_in) {}

private:
    net::task<result<>> change(field<value>* target, strategy_client client) override {
        const auto open = co_await target->conflict();
        if (!open || !open.value) {
            co_return co_await count_model::change(target, client);
        }
        const value decided = union_of(open.value->values);
        co_return co_await target->resolve(*open.value, decided);
    }

    void check(const value& found, const reading& by) override {
        const std::optional<agents::conflict_of<value>> open = conflict_at(by.source);
        count_model::check(open ? union_of(open->values) : found, by);
    }

    void add_mark(value& held, std::size_t writer) {
        value::list marks = items_in(held);
        marks.emplace_back(++mark_count_ * strategy_writers_max + writer);
        held = value(std::move(marks));
    }

    [[nodiscard]] static counts marks_in(const value& held) {
        const value::list marks = items_in(held);
        expect(std::ranges::adjacent_find(marks) == marks.end(), "found a change twice");
        counts found{};
        for (const value& each : marks) {
            ++found[static_cast<std::size_t>(*each.as<std::int64_t>()) % strategy_writers_max];
        }
        return found;
    }

    [[nodiscard]] static value union_of(const std::vector<value>& sides) {
        value::list all;
        for (const value& each : sides) {
            const value::list earlier = std::exchange(all, {});
            std::ranges::set_union(earlier, items_in(each), std::back_inserter(all));
        }
        return value(std::move(all));
    }

    std::size_t mark_count_ = 0;
};

[[nodiscard]] counts amounts_of(const conflict::claims& held) {
    expect(held.amounts.size() <= strategy_writers_max, "expected one claim for each node");
    counts found{};
    for (const auto& [name, amount] : held.amounts) {
        found.at(std::stoul(name)) = amount;
    }
    return found;
}

/// Writers raise and lower their own claims on a small pool, so that concurrent claims must often be scaled.
class pool_model final : public field_model<conflict::claims> {
public:
    pool_model() : field_model("pool", &state::pool) {}

private:
    net::task<result<>> change(field<conflict::claims>* target, strategy_client client) override {
        const auto amount = static_cast<std::int64_t>(client.random.between(0, 6));
        std::int64_t sum = 0;
        const auto claim = [&](conflict::claims& held) {
            held.amounts[std::to_string(client.writer)] = amount;
            std::erase_if(held.amounts, [](const auto& each) { return each.second == 0; });
            const counts amounts = amounts_of(held);
            sum = std::reduce(amounts.begin(), amounts.end());
        };
        const result<> done = co_await target->update(claim);
        expect(!done || sum <= pool_units, "claims on " + std::to_string(sum) + " units were accepted");
        co_return done;
    }

    void check(const conflict::claims& found, const reading& /*by*/) override {
        const counts amounts = amounts_of(found);
        expect(std::reduce(amounts.begin(), amounts.end()) <= pool_units,
               "too much is granted: " + to_string(found));
    }
};

// --- Collections. Writers add unique numbers, and remove or move any.

template <class Items>
class collection_model final : public field_model<value> {
public:
    using field_model::field_model;

private:
    enum class fate : std::uint8_t { uncertain, present, absent };

    net::task<result<>> change(field<value>* target, strategy_client client) override {
        const value added(fates_.size());
        fates_.emplace(added, fate::uncertain);
        std::optional<value> removed;
        const auto edit = [&](value& held) {
            value::list items = items_in<Items>(held);
            const auto any_place = [&](std::size_t beyond) {
                return items.begin() +
                       static_cast<std::ptrdiff_t>(client.random.below(items.size() + beyond));
            };
            removed.reset();
            if (!items.empty() && client.random.below(2) == 0) {
                const auto taken = any_place(0);
                const value item = *taken;
                items.erase(taken);
                if (client.random.below(3) == 0) {
                    items.insert(any_place(1), item);
                } else {
                    removed = item;
                    threatened_.insert(item);
                }
            }
            items.insert(client.random.below(2) == 0 ? items.end() : any_place(1), added);
            held = value(Items(items.begin(), items.end()));
        };
        const result<> done = co_await target->update(edit);
        if (done.outcome == outcome::rejected) {
            fates_[added] = fate::absent;
        } else if (done) {
            fates_[added] = std::max(fates_[added], fate::present);
            if (removed) {
                fates_[*removed] = fate::absent;
            }
        }
        co_return done;
    }

    void check(const value& found, const reading& by) override {
        const value::list items = items_in<Items>(found);
        for (const auto& [item, expected] : fates_) {
            const auto count = std::ranges::count(items, item);
            expect(count <= 1, "found an item " + std::to_string(count) + " times");
            expect(!by.is_final || count == 0 || expected != fate::absent, "a removed item has returned");
            expect(!by.is_final || count == 1 || expected != fate::present || threatened_.contains(item),
                   "an item is lost");
        }
    }

    std::map<value, fate> fates_;
    /// The items whose removal was attempted.
    value::set threatened_;
};

// --- State machines. Each write takes one step, or tries to skip one.

class stage_model final : public field_model<int> {
public:
    stage_model() : field_model("stage", &state::stage) {}

private:
    net::task<result<>> change(field<int>* target, strategy_client client) override {
        const bool skips = client.random.below(8) == 0;
        int next = 0;
        const auto advance = [&](int& stage) {
            next = stage = skips ? stage + 2 : std::min(stage + 1, last_stage);
            possible_ = std::max(possible_, skips ? 0 : next);
        };
        const bool began_here = uses_own_copy(*target);
        const result<> done = co_await target->update(advance);
        expect(!done || !skips, "a step without a transition was accepted");
        confirmed_ = done ? std::max(confirmed_, next) : confirmed_;
        if (done && began_here && uses_own_copy(*target)) {
            in_own_copy_[client.writer] = next;
        }
        co_return done;
    }

    void check(const int& found, const reading& by) override {
        const int least = by.is_final ? confirmed_ : by.is_own_copy ? in_own_copy_[by.writer] : 0;
        expect(found >= least && found <= possible_, "expected a stage from " + std::to_string(least) +
                                                         " to " + std::to_string(possible_) + ", found " +
                                                         std::to_string(found));
    }

    int possible_ = 0;
    int confirmed_ = 0;
    std::array<int, strategy_writers_max> in_own_copy_{};
};

// --- Strategies that choose a write. Each write has a unique number, and the model knows which others it has seen.

class choice_model final : public field_model<int> {
public:
    enum class rule : std::uint8_t { last, first, manual, valid };

    choice_model(std::string name, field<int> state::* member, rule chooses)
        : field_model(std::move(name), member), rule_(chooses) {}

private:
    struct held_write {
        crdt::timestamp time;
        crdt::dot by;
        int id;
    };

    /// Returns the writes in this node's copy of the field.
    [[nodiscard]] static std::vector<held_write> writes_at(const field<int>& source) {
        using cells = agents::detail::cell_type_of<agents::detail::value_register>;
        std::vector<held_write> found;
        const auto held = agents::detail::field_access::bound_slot(source)->held();
        if (held && held->object != nullptr) {
            for (const auto& [by, time, written] : cells::cell_in(*held->object).state().siblings()) {
                found.push_back({time, by, agents::detail::from_bytes<int>(written.bytes)});
            }
        }
        std::ranges::sort(found, {}, [](const held_write& each) { return std::tie(each.time, each.by); });
        return found;
    }

    net::task<result<>> change(field<int>* target, strategy_client client) override {
        const auto open = co_await target->conflict();
        const std::vector<node_id> replicas = target->replicas();
        if (!open || std::ranges::count(replicas, node_id(client.writer + 1)) == 0) {
            // The model cannot tell what a write has seen if another node applies it.
            co_return result<>::rejected(replication::errc::unavailable, "this node is no replica");
        }
        const int id = static_cast<int>(pasts_.size()) + 1;
        std::set<int>& past = pasts_[id];
        const auto note_past = [&] {
            for (const held_write& each : writes_at(*target)) {
                past.insert(each.id);
                past.insert(pasts_[each.id].begin(), pasts_[each.id].end());
            }
        };
        const auto replace = [&](int& held) {
            note_past();
            held = id;
        };
        result<> done;
        if (open.value) {
            note_past();
            done = co_await target->resolve(*open.value, id);
        } else {
            done = co_await target->update(replace);
        }
        expect(!done || rule_ != rule::valid || id % 5 != 0, "an invalid value was accepted");
        if (done) {
            confirmed_.insert(id);
        }
        co_return done;
    }

    void check(const int& found, const reading& by) override {
        std::vector<int> concurrent;
        std::set<int> seen;
        const std::vector<held_write> writes = writes_at(by.source);
        for (const held_write& each : writes) {
            seen.insert(pasts_[each.id].begin(), pasts_[each.id].end());
        }
        for (const held_write& each : writes) {
            // The write that has replaced this one may be missing, although one of its own successors has arrived.
            if (seen.insert(each.id).second) {
                concurrent.push_back(each.id);
            }
        }
        expect(!by.is_final || std::ranges::includes(seen, confirmed_), "a write is lost");
        const int expected = concurrent.empty()     ? 0
                             : rule_ == rule::first ? concurrent.front()
                                                    : concurrent.back();
        expect(found == expected,
               "expected write " + std::to_string(expected) + ", found " + std::to_string(found));
        const std::optional<agents::conflict_of<int>> open = conflict_at(by.source);
        const std::size_t rivals = rule_ == rule::manual && concurrent.size() > 1 ? concurrent.size() : 0;
        expect(rivals == 0 ? !open : open && std::ranges::is_permutation(open->values, concurrent),
               "expected a conflict of " + std::to_string(rivals) + " writes");
    }

    rule rule_;
    std::map<int, std::set<int>> pasts_;
    std::set<int> confirmed_;
};

template <class T>
[[nodiscard]] std::unique_ptr<strategy_model> counting(std::string name, field<T> state::* member,
                                                       typename count_model<T>::add_function add,
                                                       typename count_model<T>::count_function count) {
    return std::make_unique<count_model<T>>(std::move(name), member, add, count);
}

void add_numbers(std::vector<std::unique_ptr<strategy_model>>& all) {
    all.push_back(counting(
        "integer", &state::integer,
        [](value& held, std::size_t writer) { held = *held.as<std::int64_t>() + unit_of(writer); },
        [](const value& held) { return digits_of(*held.as<std::int64_t>()); }));
    // These reals fall by quarters, and doubles hold all of their sums.
    static constexpr auto real_in = [](const value& held) {
        return held.as<double>() != nullptr ? *held.as<double>() : 0;
    };
    all.push_back(counting(
        "real", &state::real,
        [](value& held, std::size_t writer) {
            held = real_in(held) - static_cast<double>(unit_of(writer)) / 4;
        },
        [](const value& held) { return digits_of(static_cast<std::int64_t>(real_in(held) * -4)); }));
    static constexpr auto entries_in = [](const value& held) {
        return held.as<value::map>() != nullptr ? *held.as<value::map>() : value::map();
    };
    all.push_back(counting(
        "map", &state::map,
        [](value& held, std::size_t writer) {
            value::map entries = entries_in(held);
            value& count = entries[writer % 2 == 0 ? "even" : "odd"];
            count = *count.as<std::int64_t>() + unit_of(writer);
            held = value(std::move(entries));
        },
        [](const value& held) {
            value::map entries = entries_in(held);
            return digits_of(*entries["even"].as<std::int64_t>() + *entries["odd"].as<std::int64_t>());
        }));
}

void add_metrics(std::vector<std::unique_ptr<strategy_model>>& all) {
    using conflict::metric;
    all.push_back(counting(
        "counter", &state::counter,
        [](metric& held, std::size_t writer) {
            std::get<conflict::metric_counter>(held).count += unit_of(writer);
        },
        [](const metric& held) { return digits_of(std::get<conflict::metric_counter>(held).count); }));
    static constexpr auto histogram_in = [](const metric& held) {
        const auto* const found = std::get_if<conflict::metric_histogram>(&held);
        return found != nullptr ? *found : conflict::metric_histogram{{1, 2, 3, 4}, {0, 0, 0, 0, 0}};
    };
    all.push_back(counting(
        "histogram", &state::histogram,
        [](metric& held, std::size_t writer) {
            conflict::metric_histogram next = histogram_in(held);
            ++next.counts.at(writer);
            held = next;
        },
        [](const metric& held) {
            counts found{};
            std::ranges::copy(histogram_in(held).counts, found.begin());
            return found;
        }));
}

} // namespace strategies

replication::agents::schema strategy_schema(const replication::agents::policy& chosen) {
    strategies::chosen_policy = chosen;
    return replication::agents::schema().add<strategies::state>("contested");
}

std::vector<std::unique_ptr<strategy_model>> strategy_models() {
    using namespace strategies;
    std::vector<std::unique_ptr<strategy_model>> all;
    all.push_back(std::make_unique<choice_model>("last", &state::last, choice_model::rule::last));
    all.push_back(std::make_unique<choice_model>("first", &state::first, choice_model::rule::first));
    all.push_back(std::make_unique<choice_model>("manual", &state::manual, choice_model::rule::manual));
    all.push_back(
        std::make_unique<choice_model>("configuration", &state::configuration, choice_model::rule::valid));
    all.push_back(std::make_unique<stage_model>());
    all.push_back(std::make_unique<custom_model>());
    add_numbers(all);
    all.push_back(std::make_unique<collection_model<value::list>>("list", &state::list));
    all.push_back(std::make_unique<collection_model<value::set>>("set", &state::set));
    add_metrics(all);
    all.push_back(counting(
        "claims", &state::claims,
        [](conflict::claims& held, std::size_t writer) { ++held.amounts[std::to_string(writer)]; },
        amounts_of));
    all.push_back(std::make_unique<pool_model>());
    return all;
}

} // namespace phoenix::simulation
