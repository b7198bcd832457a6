// Typical mistakes with objects and threads. This file must not compile: it must produce exactly the errors quoted after
// `says:`. A compiler reports a failed assertion once for each type, so similar mistakes use different types.
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/crdt/resettable.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/node_thread.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include <map>

using namespace phoenix;
using namespace phoenix::replication;
using namespace std::chrono_literals;

// --- Values, elements and keys.

struct without_encoding {
    int x = 0;
};

struct without_equality {
    static constexpr bool is_memberwise = true;
    int x = 0;
};

struct without_order {
    static constexpr bool is_memberwise = true;
    int x = 0;
    bool operator==(const without_order&) const = default;
};

struct without_hash {
    static constexpr bool is_memberwise = true;
    int x = 0;
    auto operator<=>(const without_hash&) const = default;
};

struct without_default {
    explicit without_default(int initial);
    bool operator==(const without_default&) const = default;
    void write(crdt::byte_writer& out) const;
    static without_default read(crdt::byte_reader& in);
};

int wrong_contents(node& here) {
    // says: a value, element or key must be serializable: add `static constexpr bool is_memberwise = true;`
    here.open<value<without_encoding>>("a").update([](auto value) { value.set({1}); });
    // says: a value, element or key must own its data: use std::string
    here.open<value<const char*>>("b").update([](auto value) { value.set("tea"); });
    // says: a value, element or key needs ==: add `bool operator==(const T&) const = default;`
    auto prices = here.open<map<std::string, without_equality>>("c");
    prices.update([](auto map) { map.update("tea", [](without_equality& price) { ++price.x; }); });
    // says: an element or key needs an order: add `auto operator<=>(const T&) const = default;`
    here.open<set<without_order>>("d").update([](auto set) { set.add(without_order{1}); });
    // says: an element or key needs a hash: specialize std::hash
    here.open<map<without_hash, int>>("e").update([](auto map) { map.put(without_hash{1}, 2); });
    // says: a value, element or key must be copyable, and needs a default constructor
    here.open<value<without_default>>("f").update([](auto value) { value.set(without_default(1)); });
    // says: a map cannot merge this CRDT: use counter, set, map, append_log or crdt::resettable<T>
    here.open<map<std::string, crdt::pn_counter>>("g").update([](auto map) { map.put("tea", {}); });
    // says: a value would replace this CRDT as a whole, and lose concurrent changes: open the CRDT itself
    here.open<value<counter>>("h").update([](auto value) { value.set(counter()); });
    return prices->find("tea")->x;
}

void habits_of_plain_containers(node& here) {
    // says: * and -> only read an object: change it with update(
    here.open<counter>("hits")->increment();
    // says: a map has no []: use put(key, value)
    here.open<map<std::string, int>>("stock").update([](auto map) { map["tea"] = 1; });
}

void wrong_nesting(map<std::string, counter>::timed_editor scores) {
    // says: a map of CRDTs has no put(): use update(key, function)
    scores.put("ann", counter());
    // says: a concurrent write would bring back the removed total of this counter: use counter
    const crdt::resettable<crdt::pn_counter> total;
    // says: resettable expects a lattice without removals of its own: use crdt::expiring
    const crdt::resettable<crdt::or_set<int>> numbers;
}

// --- The types of objects.

struct settings {
    int workers = 4;
};

struct without_leq {
    void join(const without_leq& other);
    bool operator==(const without_leq&) const = default;
    void write(crdt::byte_writer& out) const;
    static without_leq read(crdt::byte_reader& in);
};

void wrong_types(node& here, node_thread& thread, type_registry& types) {
    // says: an object must be a CRDT: use counter, value<T>, set<T> or map<Key, T>
    here.open<int>("a").update([](auto value) { value.set(1); });
    // says: an object must be a CRDT
    const auto prices = thread.view_of<std::map<std::string, int>>("b");
    // says: an object must be a CRDT
    types.add<settings>();
    // says: a state needs a member: bool leq(const T& theirs) const
    types.add<without_leq>("c");
}

// --- Calls of an object.

void wrong_calls(object<counter> hits, object<crdt::pn_counter> total) {
    // says: update() expects a function that takes an editor by value
    hits.update([](counter& /*count*/) {});
    // says: update() expects a function that takes an editor by value
    total.update([](auto& count) { count.increment(); });
    // says: update() expects a function that takes an editor by value
    hits.update(3);
    // says: on_change() expects a copyable function that takes the value
    const subscription watching = hits.on_change([] {});
    // says: remove() expects a removable type
    total.remove();
    // says: a deadline needs a counter, set, map, value or crdt::expiring<T>
    total.expire_after(1s);
}

// --- Calls from other threads.

void wrong_threads(node_thread& thread) {
    // says: call() cannot run this awaitable: return a net::task
    thread.call([](node& here) { return net::when_any(here.caught_up(), net::sleep_for(1s)); }).get();
    // says: call() expects a function that takes the node: write [](replication::node& n)
    thread.call([] { return 1; }).get();
    // says: an object must stay on the node's thread: return a copy of its value, or use node_thread::view_of()
    thread.call([](node& here) { return here.open<counter>("hits"); }).get();
    // says: the callback of call() takes the error first: write [](std::exception_ptr error, auto value)
    thread.call([](node& here) { return here.is_loading(); }, [](bool /*is_loading*/) {});
}

// --- Results that would outlive the state of a view.

void wrong_reads(const view<map<std::string, int>>& stock, const view<value<int>>& limit,
                 const view<set<int>>& numbers, const table_view<std::string>& routes,
                 const prefix_view<set<int>>& groups) {
    // says: this result would outlive the state that it refers to: write `const auto state = view.read();` first
    const int* tea = stock->find("tea");
    // says: this result would outlive
    const int* most = limit->get();
    // says: this result would outlive
    const std::string* menu = routes->find("menu");
    // says: this result would outlive
    const std::string& home = routes.read().get("home");
    // says: this result would outlive
    const int* coffee = stock.read()->find("coffee");
    // says: this result would outlive
    for (const int each : *numbers.read()) {
    }
    // says: call_read_for_other_members
    const auto first = numbers->begin();
    // says: call_read_for_other_members
    const auto last = groups->get("odd").end();
}

// --- A duration that could mean two things.

void wrong_writes(raft::kv& settings) {
    // says: write expiry::after(time) for a TTL, or call_options(time) for a timeout
    auto writing = settings.put("color", "red", std::chrono::seconds(2));
}
