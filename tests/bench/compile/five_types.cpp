// For `scripts/bench compile`: opens five common types, of which the library has compiled one.
#include <phoenix/replication/node.hpp>

using namespace phoenix::replication;

struct route {
    static constexpr bool is_memberwise = true;
    std::string host;
    std::int32_t port;
    bool operator==(const route&) const = default;
};

int main() {
    phoenix::net::loop loop;
    node node(loop, {.id = 1, .cluster = "tea", .secret = "read this from a file"});
    node.open<counter>("hits").update([](auto it) { it.increment(); });
    node.open<set<std::uint64_t>>("bans").update([](auto it) { it.add(7); });
    node.open<value<double>>("limit").update([](auto it) { it.set(0.5); });
    node.open<map<std::string, counter>>("quotas").update(
        [](auto it) { it.update("ann", [](auto n) { n.increment(); }); });
    node.open<map<std::string, route>>("routes").update([](auto it) { it.put("tea", {"ann", 80}); });
    loop.run(node.run());
}
