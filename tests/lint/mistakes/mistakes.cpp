// Typical mistakes of users. This file must not compile: it must produce exactly the errors quoted after
// `says:`. These errors tell users how to correct the code.
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/net/serve.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>

using namespace phoenix::net;

task<int> work() {
    co_return 1;
}

task<> await_a_named_task() {
    auto named = work();
    co_await named; // says: await a task where it is created, as in `co_await work()`, or a named one as `co_await std::move(t)`
}

task<> talk(stream& peer) {
    co_await peer.write("hello");
}

task<> serve_by_reference(listener& door) {
    co_await serve(
        door,
        talk); // says: serve expects a handler that takes its connection by value and returns a task
}

void change_without_a_delta(phoenix::replication::object_store& objects) {
    // says: change() expects a function that returns the delta of its change
    objects.change<phoenix::crdt::pn_counter>("hits", [](auto& hits, auto& self) { hits.increment(self); });
}

struct high_water {
    std::uint64_t mark = 0;

    void join(const high_water& other) { mark = other.mark > mark ? other.mark : mark; }

    bool leq(const high_water& other) const { return mark <= other.mark; }

    friend bool operator==(const high_water&, const high_water&) = default;
    void write(phoenix::crdt::byte_writer& out) const;
    static high_water read(phoenix::crdt::byte_reader& in);
};

void edit_without_an_editor(phoenix::replication::object_store& objects) {
    // says: edit() expects a type with an editor: use change()
    objects.edit<high_water>("lake", [](auto lake) { lake.raise(3); });
}
