// For `scripts/bench compile`: opens five types that the library has not compiled.
#include <phoenix/crdt/record.hpp>
#include <phoenix/replication/node.hpp>

using namespace phoenix::replication;

struct limits {
    static constexpr bool is_memberwise = true;
    std::int64_t rate;
    std::int32_t burst;
    bool operator==(const limits&) const = default;
};

struct session {
    static constexpr bool is_memberwise = true;
    std::string user;
    std::uint64_t since;
    bool operator==(const session&) const = default;
};

struct article {
    phoenix::crdt::resettable_counter likes;
    phoenix::crdt::or_set<std::string> tags;

    static constexpr auto fields() {
        return std::tuple(phoenix::crdt::field("likes", &article::likes),
                          phoenix::crdt::field("tags", &article::tags));
    }
};

int main() {
    phoenix::net::loop loop;
    node node(loop, {.id = 1, .cluster = "tea", .secret = "read this from a file"});
    node.open<set<std::int32_t>>("ports").update([](auto it) { it.add(7); });
    node.open<value<limits>>("limits").update([](auto it) { it.set({5, 9}); });
    node.open<map<std::uint64_t, set<std::string>>>("tags").update(
        [](auto it) { it.update(1, [](auto tags) { tags.add("tea"); }); });
    node.open<map<std::string, session>>("sessions").update([](auto it) { it.put("a", {"ann", 80}); });
    node.open<phoenix::crdt::record<article>>("news").update(
        [](auto it) { it.update(&article::likes, [](auto n) { n.increment(); }); });
    loop.run(node.run());
}
