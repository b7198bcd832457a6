#include "objects.hpp"

#include <phoenix/crdt/append_log.hpp>
#include <phoenix/crdt/bounded_counter.hpp>
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/extreme_register.hpp>
#include <phoenix/crdt/flag.hpp>
#include <phoenix/crdt/grow_counter.hpp>
#include <phoenix/crdt/grow_set.hpp>
#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/crdt/mv_register.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/register.hpp>
#include <phoenix/crdt/resettable.hpp>
#include <phoenix/crdt/rw_set.hpp>
#include <phoenix/crdt/sequence.hpp>
#include <phoenix/crdt/two_phase_set.hpp>
#include <phoenix/replication/flatbuffer.hpp>

#include "own_types.hpp"
#include "show.hpp"

#include <crate_generated.h>

namespace warehouse {

namespace {

using namespace phoenix::replication;
using namespace std::chrono_literals;
using std::string;

using crate_map = map<string, crdt::encoded<Crate>>;
using basket_map = crdt::or_map<string, crdt::or_set_store<string>>;
using limited_stock = crdt::bounded_counter<0>;

std::int64_t widen(std::int32_t narrow) {
    return narrow;
}

std::int32_t narrow(std::int64_t wide) {
    return static_cast<std::int32_t>(wide);
}

/// Opens the objects of one generation. Their keys are their names, after the generation.
class shelf {
public:
    shelf(node& owner, string generation) : node_(&owner), generation_(std::move(generation)) {}

    template <class T>
    [[nodiscard]] object<T> open(const string& name) const {
        return node_->open<T>(generation_ + name);
    }

    template <class T>
    void list(const string& name) {
        add(name, open<T>(name).read());
        if constexpr (expirable<stored_type<T>>) {
            add(name + " deadline", open<T>(name).deadline());
        }
    }

    void add(const string& name, const auto& shown) { add_line(listing_, generation_ + name, shown); }

    [[nodiscard]] const string& listing() const { return listing_; }

private:
    node* node_;
    string generation_;
    string listing_;
};

/// Adds the word of the turn to a set. The step `change` removes the first word, and `write_on` the second.
void edit_words(auto words, const turn& now) {
    words.add(now.word());
    if (now.kind != step::fill) {
        words.remove(now.kind == step::change ? "word1" : "word2");
    }
}

void write_default_types(const shelf& all, const turn& now) {
    const int number = now.number;
    all.open<counter>("counter").update([&](auto count) {
        count.increment(std::int64_t{1} << 40);
        count.decrement(number);
    });
    all.open<set<string>>("set").update([&](auto words) { edit_words(words, now); });
    all.open<set<place>>("set of structs").update([&](auto places) { places.add({now.word(), -number}); });
    all.open<value<string>>("text").update([&](auto text) { text.set(now.word()); });
    all.open<value<article>>("struct").update([&](auto held) {
        if (now.kind == step::fill) {
            held.set(article::sample(number));
        } else {
            held.update([&](article& known) { known.sizes.push_back(number); });
        }
    });
    all.open<map<place, supplier>>("map").update([&](auto entries) {
        entries.put({"shared", 0}, {now.word(), 1});
        entries.put({"own", number}, {now.word(), 3});
        entries.remove({"own", number - 2});
    });
    all.open<map<string, counter>>("map of counters").update([&](auto entries) {
        entries.update("shared", [&](auto count) { count.increment(number); });
        entries.update(now.word(), [](auto count) { count.decrement(); });
        entries.remove("word" + std::to_string(number - 2));
    });
    all.open<map<std::int64_t, map<string, set<string>>>>("nested maps").update([&](auto outer) {
        outer.update(-7,
                     [&](auto inner) { inner.update("words", [&](auto words) { edit_words(words, now); }); });
    });
    all.open<crate_map>("flatbuffers").update([&](auto crates) {
        flatbuffers::FlatBufferBuilder builder;
        crates.put(now.word(), finish_table(builder, CreateCrateDirect(builder, "leaves", number)));
    });
}

void write_own_crdts(const shelf& all, const turn& now) {
    const peak load{100 - now.number * (now.kind == step::write_on ? -1 : 1)};
    all.open<crdt::resettable<peak>>("merge rule").update([&](auto highest) { highest.join(load); });
    all.open<map<string, crdt::resettable<peak>>>("map of merge rules").update([&](auto entries) {
        entries.update("shared", [&](auto highest) { highest.join(load); });
    });
    all.open<bids>("own crdt").update([&](bids& state, const crdt::replica_id&) {
        return state.delta_and_merge({{{"shared", load.load}, {now.word(), now.number}}});
    });
    all.open<crdt::record<account>>("record").update([&](auto& state, const crdt::replica_id& writer) {
        auto delta =
            state.update(&account::balance, [&](auto& sum) { return sum.decrement(writer, now.number); });
        delta.join(
            state.update(&account::owners, [&](auto& names) { return names.add(writer, now.word()); }));
        return delta;
    });
    all.open<crdt::composite<page>>("composite").update([&](auto& state, const crdt::replica_id& writer) {
        auto delta = state.update(writer, &page::tags, [&](auto&& tags) { edit_words(tags, now); });
        delta.join(state.update(writer, &page::visits, [&](auto&& visits) { visits.increment(now.number); }));
        return delta;
    });
    all.open<value<std::int64_t>>("converted").update([&](auto held) { held.set(-now.number); });
}

void write_counters_and_sets(const shelf& all, const turn& now) {
    const auto count = [&](auto sum) {
        sum.increment(now.number);
    };
    all.open<crdt::grow_counter>("grow_counter").update(count);
    all.open<crdt::resettable_counter>("resettable_counter").update([&](auto sum) {
        if (now.kind == step::change) {
            sum.reset();
        }
        count(sum);
    });
    all.open<crdt::pn_counter>("pn_counter").update([&](auto sum) {
        count(sum);
        sum.decrement(10);
    });
    const auto edit = [&](auto words) {
        edit_words(words, now);
    };
    all.open<crdt::or_set<string>>("or_set").update(edit);
    all.open<crdt::expiring<crdt::or_set<string>>>("expiring").update(edit);
    all.open<crdt::rw_set<string>>("rw_set").update(edit);
    all.open<crdt::grow_set<string>>("grow_set").update([&](auto words) { words.add(now.word()); });
    all.open<crdt::two_phase_set<string>>("two_phase_set").update([&](auto words) {
        edit(words);
        if (now.kind == step::write_on) {
            words.add("word1"); // has no effect, unless the tombstone was lost
        }
    });
    all.open<basket_map>("or_map").update([&](auto baskets) { baskets.update("shared", edit); });
}

void write_registers_and_lists(const shelf& all, const turn& now, crdt::timestamp time) {
    const auto toggle = [&](auto flag) {
        if (now.number % 2 == 1) {
            flag.enable();
        } else {
            flag.disable();
        }
    };
    all.open<crdt::max_register<std::int32_t>>("max_register").update([&](auto held) {
        held.set(now.number);
    });
    all.open<crdt::min_register<string>>("min_register").update([&](auto held) { held.set(now.word()); });
    all.open<crdt::lww_register<string>>("lww_register").update([&](auto held) {
        held.set(now.word(), time);
    });
    if (now.kind != step::change) { // keeps the concurrent writes
        all.open<crdt::enable_wins_flag>("enable_wins_flag").update(toggle);
        all.open<crdt::disable_wins_flag>("disable_wins_flag").update(toggle);
        all.open<crdt::mv_register<string>>("mv_register").update([&](auto held) { held.set(now.word()); });
        all.open<crdt::causal_register<string>>("causal_register").update([&](auto held) {
            held.set(now.word(), time);
        });
        all.open<value<string>>("concurrent text").update([&](auto text) { text.set(now.word()); });
    }
    all.open<crdt::lww_map<string, std::int32_t>>("lww_map").update([&](auto entries) {
        entries.put(now.word(), now.number, time);
        entries.remove("word" + std::to_string(now.number - 2), time);
    });
    all.open<crdt::sequence<char32_t>>("sequence").update([&](auto& text, const crdt::replica_id& writer) {
        auto delta = text.insert(writer, text.size() / 2, std::u32string(3, U'a' + now.number));
        delta.join(text.erase(writer, 1, 1));
        return delta;
    });
    all.open<crdt::append_log<string>>("append_log").update([&](auto log) {
        log.append(now.word());
        log.append("after " + now.word());
        log.trim(5);
    });
}

void write_lifetimes(const shelf& all, const turn& now) {
    auto removed = all.open<set<string>>("removed");
    auto expired = all.open<counter>("expired");
    auto persisted = all.open<value<string>>("persisted");
    if (now.kind == step::change) {
        removed.remove();
        expired.expire_after(1us);
        persisted.persist();
        all.open<counter>("counter").expire_at(far_deadline);
        all.open<value<string>>("text").expire_at(far_deadline + 1);
        all.open<map<place, supplier>>("map").expire_at(far_deadline + 2);
        all.open<crdt::expiring<crdt::or_set<string>>>("expiring").expire_at(far_deadline + 3);
        return;
    }
    removed.update([&](auto words) { words.add(now.word()); });
    expired.update([&](auto count) { count.increment(now.number); });
    if (now.kind == step::fill) {
        persisted.update([&](auto text) { text.set(now.word()); });
        persisted.expire_at(far_deadline);
    }
}

void list_plainly(shelf& all) {
    all.list<counter>("counter");
    all.list<set<string>>("set");
    all.list<set<place>>("set of structs");
    all.list<value<string>>("text");
    all.list<value<string>>("concurrent text");
    all.list<value<article>>("struct");
    all.list<map<place, supplier>>("map");
    all.list<map<string, counter>>("map of counters");
    all.list<map<std::int64_t, map<string, set<string>>>>("nested maps");
    all.list<crdt::resettable<peak>>("merge rule");
    all.list<map<string, crdt::resettable<peak>>>("map of merge rules");
    all.list<bids>("own crdt");
    all.list<value<std::int64_t>>("converted");
    all.list<crdt::grow_counter>("grow_counter");
    all.list<crdt::resettable_counter>("resettable_counter");
    all.list<crdt::pn_counter>("pn_counter");
    all.list<limited_stock>("bounded_counter");
    all.list<crdt::or_set<string>>("or_set");
    all.list<crdt::expiring<crdt::or_set<string>>>("expiring");
    all.list<crdt::rw_set<string>>("rw_set");
    all.list<crdt::grow_set<string>>("grow_set");
    all.list<crdt::two_phase_set<string>>("two_phase_set");
    all.list<basket_map>("or_map");
    all.list<crdt::max_register<std::int32_t>>("max_register");
    all.list<crdt::min_register<string>>("min_register");
    all.list<crdt::lww_register<string>>("lww_register");
    all.list<crdt::enable_wins_flag>("enable_wins_flag");
    all.list<crdt::disable_wins_flag>("disable_wins_flag");
    all.list<crdt::causal_register<string>>("causal_register");
    all.list<crdt::lww_map<string, std::int32_t>>("lww_map");
    all.list<crdt::sequence<char32_t>>("sequence");
    all.list<crdt::append_log<string>>("append_log");
    all.list<set<string>>("removed");
    all.list<counter>("expired");
    all.list<value<string>>("persisted");
}

void list_by_parts(shelf& all) {
    std::map<string, std::pair<string, std::uint32_t>> crates;
    for (const auto& [name, crate] : all.open<crate_map>("flatbuffers").read()) {
        crates[name] = {flatbuffers::GetString(crate->label()), crate->weight()};
    }
    all.add("flatbuffers", crates);
    const auto record = all.open<crdt::record<account>>("record");
    all.add("record", std::tie(record.read()->balance, record.read()->owners));
    const auto composite = all.open<crdt::composite<page>>("composite");
    all.add("composite tags", composite->at(&page::tags));
    all.add("composite visits", composite->at(&page::visits));
    std::set<string> titles;
    for (const string& each : all.open<crdt::mv_register<string>>("mv_register")->values()) {
        titles.insert(each);
    }
    all.add("mv_register", titles);

    std::map<string, std::tuple<std::uint64_t, std::uint32_t>> times;
    for (const auto& sibling : all.open<crdt::causal_register<string>>("causal_register")->siblings()) {
        times[sibling.value] = {sibling.time.wall_us, sibling.time.logical};
    }
    all.add("causal_register stamp", times);
    if (const auto stamp = all.open<crdt::lww_register<string>>("lww_register")->stamp()) {
        all.add("lww_register stamp", std::tie(stamp->time.wall_us, stamp->time.logical));
    }
}

} // namespace

void add_named_types(type_registry& types) {
    types.add<crdt::grow_set<string>>("seen", 3);
    types.add<counter>(durability::disk);
    // The upgrade is never finalized, so the disks keep the first version.
    types.add<value<std::int64_t>, value<std::int32_t>>("level", 2, widen, narrow);
}

phoenix::net::task<> write_objects(node& node, turn now) {
    const shelf all(node, now.generation);
    write_default_types(all, now);
    write_own_crdts(all, now);
    write_counters_and_sets(all, now);
    write_registers_and_lists(all, now, node.stamp());
    write_lifetimes(all, now);

    auto stock = all.open<limited_stock>("bounded_counter");
    if (now.kind == step::fill) {
        stock.update([](auto items) { items.increment(10); });
    } else if (now.kind == step::write_on) {
        // This needs the rights of both processes that have filled the stock.
        co_await or_throw(stock.acquire(15, 60s));
        stock.update([](auto items) { items.decrement(15); });
    }
}

string list_objects(node& node, const string& generation) {
    shelf all(node, generation);
    list_plainly(all);
    list_by_parts(all);
    return all.listing();
}

} // namespace warehouse
